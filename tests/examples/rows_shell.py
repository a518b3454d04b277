"""The shell recipes of the manual."""

from manual import Display, Session
from roles import Counter, Follower, OneShot, Writer
from table import ENDS, REPEATS, SURVIVES, Row, expect

OPERATIONS = "logbroker-operations.7"

ROWS = [
    Row("shipper", Session(OPERATIONS, "tail -n 0 -F"), Writer(into="app.log", endless=True),
        expect(restart=SURVIVES, kill=REPEATS, frozen=SURVIVES, slow=SURVIVES, lost=REPEATS, full=SURVIVES)),
    Row("batches", Session("logbroker.1", "--exec 'gzip"), OneShot(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS, slow=SURVIVES, retention=ENDS, restore=ENDS),
        command="sh example; status=$?; zcat all.gz; exit $status"),
    Row("stock", Display("logbroker.1", "--expect"), Counter(),
        expect(restart=ENDS, kill=ENDS, frozen=ENDS, slow=SURVIVES, lost=ENDS, full=ENDS), topic="stock", needs=("jq",)),
    Row("forward", Display(OPERATIONS, "--checkpoint events.pos"), Follower(copy_to="copy"),
        expect(restart=SURVIVES, kill=REPEATS, frozen=ENDS | SURVIVES, slow=SURVIVES, lost=REPEATS, full=SURVIVES,
               retention=ENDS, restore=ENDS),
        edits={"central:": "localhost:", '_PARTITION" events': '_PARTITION" copy'}, ini="[topics]\ncopy = 8"),
]
