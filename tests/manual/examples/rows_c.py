"""The programs of liblogbroker(3), and the C files of client/examples."""

import os
import re
import subprocess
from pathlib import Path

from kit.case import Case
from kit.checks import Failure, run
from kit.manual import Display, File
from kit.roles import Follower, OneShot, Role, Writer
from kit.table import ENDS, REPORTS, SURVIVES, Row, expect
from losses import AddedPartition, OldPartitions
from rows_java import Drill

PAGE = "liblogbroker.3"
COMPILE = 'cc -Wall -Wextra -Werror -pthread -I"$TOP/client/lib" -L"$LOGBROKER_BUILD/.libs" example.c -o example'
BUILD = f"{COMPILE} -l:liblogbroker.a"
BUILD_WITH_LIBEVENT = f"{COMPILE} -l:liblogbroker-event.a -l:liblogbroker.a $(pkg-config --cflags --libs libevent_core)"

UNKNOWN = ENDS.saying("OUTCOME_UNKNOWN")
FULL = ENDS.saying("STORAGE_FAILURE")
SILENT = ENDS.saying("did not answer|no answer")
GAP = ENDS.saying("records are gone")
OTHER_LOG = ENDS.saying("OFFSET_OUT_OF_RANGE")
FOLLOW_TO_END = "./example localhost:9092 events . end $FLAGS"


def write_advised_offset(messages: str) -> int:
    [(path, partition, offset)] = re.findall(r"replace the content of (.*-(\d+)) with (\d+)", messages)
    Path(path).write_text(offset)
    return int(partition)


def a_linked_position_is_refused(case: Case) -> None:
    case.broker.append("events", 0, [b"a"])
    Path("target").write_text("0\n")
    Path("events-0").symlink_to("target")
    if case.start().wait() != 1 or "link its directory" not in case.stderr() or not Path("events-0").is_symlink():
        raise Failure("it must refuse the link, and keep it")


def a_line_that_a_terminal_has_cut_is_not_stored(case: Case) -> None:
    keyboard, terminal = os.openpty()
    run("stty", "-F", os.ttyname(terminal), "-echo")
    producer = case.start(stdin=terminal)
    subprocess.run(["cat"], input=b"a whole\n" + b"a " * 3000 + b"\n\x04", stdout=keyboard, check=True)
    if producer.wait() != 1 or "line 2: the terminal" not in case.stderr() or case.broker.count("events") != 1:
        raise Failure("it must store only the first line, and name the second")


def make_drill(name: str, file: str, role: Role, command: str) -> Row:
    return Row(f"{file}-{name}", File(f"client/examples/{file}"), role, expect(drill=SURVIVES), file="example.c", build=BUILD,
               command=command)


class Overtaken(OneShot):
    """Only for the mishap retention."""

    mishaps = ("retention",)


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
               retention=ENDS.saying("events/3 .*records are gone.*\n.*add --on-gap earliest"), restore=OTHER_LOG),
        file="example.c", build=BUILD_WITH_LIBEVENT, command="./example localhost:9092 events copy", ini="[topics]\ncopy = 8",
        timeout=45),
    Row("relay.c-skips", File("client/examples/relay.c"), Overtaken(copy_to="copy"),
        expect(retention=REPORTS.saying(r"events/3: skipped \d+ records")), file="example.c", build=BUILD_WITH_LIBEVENT,
        command="./example localhost:9092 events copy --on-gap earliest", ini="[topics]\ncopy = 8", timeout=45),
    make_drill("losses", "follow.c", OldPartitions(write_advised_offset), FOLLOW_TO_END),
    make_drill("added", "follow.c", AddedPartition(write_advised_offset), FOLLOW_TO_END),
    make_drill("link", "follow.c", Drill((a_linked_position_is_refused,)), FOLLOW_TO_END),
    make_drill("terminal", "produce.c", Drill((a_line_that_a_terminal_has_cut_is_not_stored,)), "./example localhost:9092 events"),
]
