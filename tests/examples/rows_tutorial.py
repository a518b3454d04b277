"""The programs of logbroker-tutorial(7) and README."""

from manual import Display, File
from roles import Follower, OneShot, Writer
from table import ENDS, REPEATS, REPORTS, SURVIVES, Row, expect

PAGE = "logbroker-tutorial.7"
RECORDS_PY = File("client/examples/records.py")
SILENCE_SECONDS = 40  # of records.py
README = Display("README.md", "import Producer")
GATEWAY = {"127.0.0.1:9194": "localhost:9094"}
BESIDE_RECORDS_PY = GATEWAY | {"client.examples.": ""}
FROM_INPUT = {"for n in range(1000):": "for line in open(0):", 'n % 10, {"customer": n % 10, "order": n}': "line.split()",
              "json.dumps(event)": "event"}
PRODUCES = expect(restart=REPEATS, kill=REPEATS, frozen=REPEATS, slow=SURVIVES, lost=REPEATS, full=SURVIVES)
FOLLOWS = expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES, retention=REPORTS.saying("skipped"),
                 restore=ENDS.saying("409"))
INSTALL_PANDAS = """bash -c '. "$0"; install_once pandas "$here/pandas.txt"' "$TOP/tests/clients/common.sh" """
CUT = ENDS.saying("IncompleteRead|ConnectionResetError")

ROWS = [
    # Each of these two rows runs one half of the program.
    Row("readme-producer", README, Writer(line="{key} {record}\n"), PRODUCES,
        edits=BESIDE_RECORDS_PY | {"for n in range(3):": "for line in open(0):", 'follow(url, "events.pos")': "[]",
                                   'key=b"alice", record=b"order %d" % n': "*line.encode().split()"},
        files={"records.py": RECORDS_PY}, command="python3 example", timeout=SILENCE_SECONDS),
    Row("readme-follower", README, Follower(), FOLLOWS, edits=BESIDE_RECORDS_PY | {"range(3)": "[]"},
        files={"records.py": RECORDS_PY}, command="python3 example", timeout=SILENCE_SECONDS),
    Row("tutorial-producer", Display(PAGE, "import Producer"), Writer(line="{key} {record}\n"), PRODUCES,
        edits=GATEWAY | FROM_INPUT,
        files={"records.py": RECORDS_PY}, command="python3 example", topic="orders", timeout=SILENCE_SECONDS),
    Row("tutorial-follower", Display(PAGE, "import follow"), Follower(), FOLLOWS, edits=GATEWAY,
        files={"records.py": RECORDS_PY}, command="python3 example", topic="orders", timeout=SILENCE_SECONDS),
    Row("tutorial-pipe", Display(PAGE, "os.popen"), Writer(line="{key} {record}\n"),
        expect(restart=SURVIVES, kill=REPEATS, frozen=ENDS, slow=SURVIVES, lost=REPEATS, full=ENDS),
        edits=FROM_INPUT, command="python3 example", topic="orders"),
    # pandas has no timeout, so it waits for a frozen broker. The backlog exceeds what the sockets hold.
    Row("tutorial-pandas", Display(PAGE, "read_json"), OneShot(record='{{"text":"{record}"}}', backlog=15000),
        expect(restart=CUT, kill=CUT, frozen=SURVIVES, slow=SURVIVES, retention=CUT, restore=CUT),
        edits=GATEWAY | {"print(table)": "print(table.to_csv())"}, build=INSTALL_PANDAS,
        command='PYTHONPATH="$TOP/build/clients/pandas" python3 example', topic="orders",
        ini="[topic orders]\ncontent_type = application/json"),
]

EXEMPT = {Display(PAGE, "@contextmanager"): "it appends and reads nothing; tests/clients/tutorial.sh runs it"}
