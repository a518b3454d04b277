"""The programs of liblogbroker(3), and the C files of client/examples."""

from manual import Display, File
from roles import Follower, OneShot, Writer
from table import ENDS, SURVIVES, Row, expect

PAGE = "liblogbroker.3"
COMPILE = 'cc -Wall -Wextra -Werror -pthread -I"$TOP/client/lib" -L"$LOGBROKER_BUILD/.libs" example.c -o example'
BUILD = f"{COMPILE} -l:liblogbroker.a"
BUILD_WITH_LIBEVENT = f"{COMPILE} -l:liblogbroker-event.a -l:liblogbroker.a $(pkg-config --cflags --libs libevent_core)"

UNKNOWN = ENDS.saying("OUTCOME_UNKNOWN")
FULL = ENDS.saying("STORAGE_FAILURE")
SILENT = ENDS.saying("did not answer|no answer")
GAP = ENDS.saying("records are gone")
OTHER_LOG = ENDS.saying("OFFSET_OUT_OF_RANGE")

ROWS = [
    # This backlog needs 40 s, which is more than both of the program's timeouts.
    Row("c-producer", Display(PAGE, "lb_threaded_open(&"), Writer(backlog=50000),
        expect(restart=SURVIVES, kill=UNKNOWN, frozen=UNKNOWN, slow=SURVIVES, lost=UNKNOWN, full=FULL),
        file="example.c", build=BUILD, command="./example", timeout=40),
    Row("c-consumer", Display(PAGE, "lb_subscription_open(&"), OneShot(),
        expect(restart=SURVIVES, kill=ENDS.saying("cannot connect"), frozen=SILENT, slow=SURVIVES,
               retention=GAP, restore=OTHER_LOG),
        file="example.c", build=BUILD, command="./example", timeout=20),
    Row("produce.c", File("client/examples/produce.c"), Writer(line="{key} {record}\n"),
        expect(restart=SURVIVES, kill=UNKNOWN, frozen=UNKNOWN, slow=SURVIVES, lost=UNKNOWN, full=FULL),
        file="example.c", build=BUILD, command="./example localhost:9092 events", timeout=40),
    Row("follow.c", File("client/examples/follow.c"), Follower(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=SILENT, slow=SURVIVES, retention=GAP, restore=OTHER_LOG),
        file="example.c", build=BUILD, command="./example localhost:9092 events .", timeout=55, outage=4),
    Row("relay.c", File("client/examples/relay.c"), OneShot(copy_to="copy"),
        expect(restart=SURVIVES, kill=SURVIVES | UNKNOWN, frozen=SILENT, slow=SURVIVES, lost=UNKNOWN, full=FULL,
               retention=GAP, restore=OTHER_LOG),
        file="example.c", build=BUILD_WITH_LIBEVENT, command="./example localhost:9092 events copy", ini="[topics]\ncopy = 8",
        timeout=45),
]
