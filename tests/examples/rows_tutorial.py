"""The programs of logbroker-tutorial(7), logbroker-libraries(3) and README, and the consumer of logbroker-operations(7)."""

import json
from base64 import b64decode
from dataclasses import dataclass, field

from case import Case, Failure, wait_for
from manual import Display, File
from roles import Follower, OneShot, Writer
from table import ENDS, REPEATS, SURVIVES, Row, expect
from verdict import Observed

PAGE = "logbroker-tutorial.7"
GATEWAY = {"127.0.0.1:9194": "localhost:9094"}
WITH_LIBRARY = 'PYTHONPATH="$TOP/client/python" python3 -B example'
FROM_INPUT = {"for n in range(1000):": "for line in open(0):", "n % 10": "line.split()[0]",
              '{"id": f"old-{n}", "customer": key}': "line.split()[1]", "json.dumps(event)": "event"}
FAILS = ENDS.saying("Unavailable|OutcomeUnknown")
APPENDS = expect(restart=SURVIVES | FAILS, kill=FAILS, frozen=FAILS, slow=SURVIVES, lost=FAILS, full=SURVIVES | FAILS)
FOLLOWS = expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES, retention=ENDS.saying("--to earliest"),
                 restore=ENDS.saying("409"))
INSTALL_PANDAS = """bash -c '. "$0"; install_once pandas "$here/pandas.txt"' "$TOP/tests/clients/common.sh" """
CUT = ENDS.saying("IncompleteRead|ConnectionResetError")
BAD_ORDERS = {
    b"no JSON": "JSONDecodeError",
    b"\xff": "UnicodeDecodeError",
    b"[]": "TypeError",
    b'{"id":"no customer"}': "KeyError",
    b'{"id":"long key","customer":"%s"}' % (b"7" * 2000): "ValueError",
}


@dataclass(kw_only=True)
class Pipeline(Follower):
    """Gets bad orders before and after the mishap. Each needs a dead letter with its place, its error and its bytes."""

    letters: set[tuple[int, int, str, bytes]] = field(default_factory=set, init=False)

    def append(self, case: Case, partition: int, count: int, size: int = 1000) -> range:
        self.record = '{{"id":"{record}","customer":' + str(partition) + "}}"  # one key for each partition, so its order stays
        return super().append(case, partition, count, size)

    def _add_bad_orders(self, case: Case, partition: int) -> None:
        end = len(self.log[partition])
        case.broker.append(case.row.topic, partition, list(BAD_ORDERS))
        self.letters |= {(partition, end + n, error, data) for n, (data, error) in enumerate(BAD_ORDERS.items())}

    def _check_letters(self, case: Case) -> None:
        def read_letters() -> set[tuple[int, int, str, bytes]]:
            return {(letter["partition"], letter["offset"], letter["error"].partition(":")[0], b64decode(letter["base64"]))
                    for letter in (json.loads(record) for _, record in case.broker.read("failed"))}

        if not wait_for(lambda: read_letters() == self.letters, case.row.timeout):
            raise Failure(f"these dead letters are missing or wrong: {[letter[:3] for letter in read_letters() ^ self.letters]}")

    def back_up(self, case: Case) -> None:
        self._add_bad_orders(case, 1)  # the example has not started, and the partition has its first good orders
        super().back_up(case)

    def keep_copy(self, case: Case) -> None:
        self._check_letters(case)
        super().keep_copy(case)

    def finish(self, case: Case) -> Observed:
        seen = super().finish(case)
        if seen.status is None:
            self._add_bad_orders(case, 2)
            self._check_letters(case)
        return seen


ROWS = [
    # Each record is a request. Half of them may come during a mishap, and must not count as spinning.
    Row("tutorial-append", Display(PAGE, "key=str(key)"), Writer(line="{key} {record}\n", records=320, backlog=200), APPENDS,
        edits=GATEWAY | FROM_INPUT, command=WITH_LIBRARY, topic="orders", timeout=5),
    Row("tutorial-consumer", Display(PAGE, "def send_mail"), Follower(record='{{"id":"{record}"}}'), FOLLOWS,
        edits=GATEWAY | {"Path.home()": "Path()"}, command=WITH_LIBRARY, topic="orders", timeout=40),
    Row("tutorial-pipeline", Display(PAGE, "run_batches"), Pipeline(copy_to="invoices"),
        FOLLOWS | expect(restart=REPEATS, kill=REPEATS, frozen=REPEATS, lost=REPEATS, full=SURVIVES),
        edits=GATEWAY | {"Path.home()": "Path()"}, command=WITH_LIBRARY, topic="orders", timeout=40,
        ini="[topics]\ninvoices = 4\nfailed = 1"),
    # pandas has no timeout, so it waits for a frozen broker. The backlog exceeds what the sockets hold.
    Row("tutorial-pandas", Display(PAGE, "read_json"), OneShot(record='{{"text":"{record}"}}', backlog=15000),
        expect(restart=CUT, kill=CUT, frozen=SURVIVES, slow=SURVIVES, retention=CUT, restore=CUT),
        edits=GATEWAY | {"print(table)": "print(table.to_csv())"}, build=INSTALL_PANDAS,
        command='PYTHONPATH="$TOP/build/clients/pandas" python3 example', topic="orders",
        ini="[topic orders]\ncontent_type = application/json"),
]

LIBRARIES = "logbroker-libraries.3"
SERVICES = [
    *(Display(LIBRARIES, text) for text in ("asyncio", "console.log", "NewConsumer", "as producer", "stopping", "NewProducer")),
]
RECIPES = [
    Display(PAGE, "orders.read()"),
    *(Display("logbroker-operations.7", text) for text in ("send_mail", "User=mailer")),
    Display(LIBRARIES, "expect=end"),
]
RELAY = ("CREATE TABLE", "LOCK", "min(time)", "UPDATE outbox_ends", "outbox_ends VALUES", "TO relay")
LOADER = ("template0 shop", "INDEX ON orders", "ADD customer", "$ query=", "loader.prom",
          "UPDATE orders_position", "TO loader")
POSTGRES = [
    *(Display(PAGE, text) for text in ("dbname=store", "dbname=reports", "BEGIN")),
    *(Display("logbroker-postgres.7", text) for text in RELAY + LOADER),
    *(File(f"client/examples/{name}.service") for name in ("relay", "loader")),
]
FROM_KAFKA = [Display("logbroker-from-kafka.7", text) for text in ("import logbroker", "get_value", "-m venv")]
EXEMPT = {
    Display(PAGE, "@contextmanager"): "it appends and reads nothing; tests/clients/tutorial.sh runs it",
    Display("README.md", "events.consumer"): "tests/blackbox/dev.sh runs it, and tests/libraries has the mishaps",
    File("client/examples/load_postgres.py"): "tests/postgres runs it, and tests/libraries has the mishaps",
    File("client/examples/relay_postgres.py"): "tests/postgres runs it through its mishaps",
    File("client/examples/from_kafka.py"): "tests/from_kafka runs it through its mishaps",
    **dict.fromkeys(FROM_KAFKA, "tests/from_kafka runs it"),
    **dict.fromkeys(POSTGRES, "tests/postgres runs it"),
    Display(LIBRARIES, "tls=None"): "a list of calls",
    **dict.fromkeys(RECIPES, "tests/clients/recipes.sh runs it, and tests/libraries has the mishaps"),
    **dict.fromkeys(SERVICES, "tests/clients/services.sh runs it, and tests/libraries has the mishaps"),
}
