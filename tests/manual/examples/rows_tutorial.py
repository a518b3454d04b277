"""The programs of logbroker-tutorial(7), logbroker-libraries(3) and the READMEs, and the consumer of logbroker-consumers(7)."""

import json
from base64 import b64decode
from dataclasses import dataclass, field

from kit.case import Case
from kit.checks import Failure, wait_for
from kit.manual import Commands, Display, File
from kit.roles import FOR_WRITERS, OUTAGES, Follower, OneShot, Reader, Writer, is_append
from kit.table import ENDS, REPEATS, SURVIVES, Row, expect
from kit.verdict import Observed

PAGE = "logbroker-tutorial.7"
GATEWAY = {"127.0.0.1:9194": "localhost:9094"}
WITH_LIBRARY = 'PYTHONPATH="$TOP/client/python" python3 -B example'
FROM_INPUT = {"for n in range(1000):": "for line in open(0):", "n % 10": "line.split()[0]",
              '{"id": f"old-{n}", "customer": key}': "line.split()[1]", "json.dumps(event)": "event"}
FAILS = ENDS.saying("Unavailable|OutcomeUnknown")
APPENDS = expect(restart=SURVIVES | FAILS, kill=FAILS, frozen=FAILS, slow=SURVIVES, lost=FAILS, full=SURVIVES | FAILS)
FOLLOWS = expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES, retention=ENDS.saying("--to earliest"),
                 restore=ENDS.saying("409"))
COPIES = FOLLOWS | expect(restart=REPEATS, kill=REPEATS, frozen=REPEATS, lost=REPEATS, full=SURVIVES)
INVOICES = "[topics]\ninvoices = 4\nfailed = 1"
INSTALL_FASTAPI = """bash -c '. "$0"; install_once fastapi "$top/tests/libraries/sites/requirements.txt"' \
"$TOP/tests/gateway/clients/common.sh" """
UVICORN = 'PYTHONPATH="$TOP/client/python:$TOP/build/clients/fastapi" python3 -B -m uvicorn intake:app'
COPIER_IN_GO = """package main

import (
	"context"
	"log"

	"example.com/shop/internal/logbroker"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	events := must(logbroker.NewTopic("http://localhost:9094/topics/events"))
	copies := must(logbroker.NewTopic("http://localhost:9094/topics/copies"))
	log.Fatal(copyAll(context.Background(), must(events.NewConsumer("copier")), copies))
}
"""
BUILD_COPIER = """printf 'module example.com/shop\\ngo 1.27\\n' >go.mod
mkdir -p internal/logbroker
cp "$TOP"/client/go/*.go internal/logbroker
go build -trimpath -buildvcs=false -o example"""
INSTALL_PANDAS = """bash -c '. "$0"; install_once pandas "${0%/*}/pandas.txt"' "$TOP/tests/gateway/clients/common.sh" """
CUT = ENDS.saying("IncompleteRead|ConnectionResetError")
BAD_ORDERS = {
    b"no JSON": "JSONDecodeError",
    b"\xff": "UnicodeDecodeError",
    b"[]": "TypeError",
    b"[" * 300_000: "RecursionError",
    b'{"id":"no customer"}': "KeyError",
    b'{"id":"long key","customer":"%s"}' % (b"7" * 2000): "ValueError",
}


@dataclass(kw_only=True)
class Keyed(Reader):
    """Copies orders, and is in an append when an outage begins. The copies of each customer must be in one partition."""

    during_append: tuple[str, ...] = FOR_WRITERS + OUTAGES

    def append(self, case: Case, partition: int, count: int, size: int = 1000) -> range:
        self.record = '{{"id":"{record}","customer":' + str(partition) + "}}"
        return super().append(case, partition, count, size)

    def observe(self, case: Case, endless: bool) -> Observed:
        copies = [(json.loads(record), partition) for partition, record in case.broker.read(self.copy_to)]
        homes = {(copy.get("payer", copy.get("customer")), partition) for copy, partition in copies}
        if len(homes) > len(dict(homes)):
            raise Failure("the copies of one customer are in several partitions")
        return super().observe(case, endless)


class Copier(Keyed, Follower):
    """Runs until it is stopped."""


class Backfill(Keyed, OneShot):
    """Copies the orders that exist at its start, and exits."""


@dataclass(kw_only=True)
class Pipeline(Copier):
    """Gets bad orders before and after the mishap. Each needs a dead letter with its place, its error and its bytes."""

    letters: set[tuple[int, int, str, bytes]] = field(default_factory=set, init=False)

    def set_hold(self, case: Case) -> None:
        """The kill meets the append of a dead letter."""
        if case.mishap == "kill":
            case.relay.hold_at(lambda chunk: is_append(chunk) and b"/topics/failed" in chunk, upstream=True)
            self._add_bad_orders(case, 4)
        else:
            super().set_hold(case)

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


def make_copier(language: str, file: str, command: str, build: str = "", files: dict[str, str] | None = None) -> Row:
    return Row(f"readme-copy-{language}", Display(f"client/{language}/README.md", "copies"), Copier(copy_to="copies"), COPIES,
               file=file, command=f"HOME=$PWD {command}", build=build, files={**(files or {})}, timeout=40,
               needs=("python3" if language == "python" else language,), ini="[topics]\ncopies = 4")


ROWS = [
    # Each record is a request. Half of them may come during a mishap, and must not count as spinning.
    Row("tutorial-append", Display(PAGE, "key=str(key)"), Writer(line="{key} {record}\n", records=320, backlog=200), APPENDS,
        edits=GATEWAY | FROM_INPUT, command=WITH_LIBRARY, topic="orders", timeout=5),
    Row("tutorial-consumer", Display(PAGE, "def send_mail"), Follower(record='{{"id":"{record}"}}'), FOLLOWS,
        edits=GATEWAY | {"Path.home()": "Path()"}, command=WITH_LIBRARY, topic="orders", timeout=40),
    *(Row(f"tutorial-{name}", Display(PAGE, mark), Pipeline(copy_to="invoices"), COPIES,
          edits=GATEWAY | {"Path.home()": "Path()"}, command=WITH_LIBRARY, topic="orders", timeout=40, ini=INVOICES)
      for name, mark in (("pipeline", "def send_invoice"), ("asyncio", "def add_price"))),
    # The site runs as printed, and curl sends each line of the input.
    Row("tutorial-intake", Commands(PAGE, "--json '"), Writer(line="{key} {record}\n", records=120, backlog=120),
        expect(restart=REPEATS, kill=REPEATS, frozen=REPEATS, slow=SURVIVES, lost=REPEATS, full=SURVIVES),
        files={"intake.py": Display(PAGE, "FastAPI")}, edits=GATEWAY | {'"c"': """"'$id'\"""", ":7}": ":'${key#key}'}"},
        build=INSTALL_FASTAPI, setup=lambda case: case.serve(UVICORN, 8000), needs=("curl",), costly=True, forks_for_records=True,
        command="while read -r key id; do . ./example || exit; done", topic="orders", partitions=2, timeout=5),
    # Yesterday has orders only if the case has begun before midnight.
    Row("tutorial-backfill", Display(PAGE, "backfill-"), Backfill(copy_to="invoices"),
        COPIES | expect(frozen=ENDS.saying("(?s)will come again.*OutcomeUnknown")), edits=GATEWAY | {"Path.home()": "Path()"},
        command=f"for day in yesterday today; do {WITH_LIBRARY} $(date -u -d $day +%F) || exit; done", topic="orders", timeout=40,
        ini=INVOICES),
    Row("readme-asyncio", Display("client/python/README.md", "AsyncTopic"), Follower(), FOLLOWS,
        command=f"HOME=$PWD {WITH_LIBRARY}", timeout=40),
    make_copier("python", "example", WITH_LIBRARY),
    make_copier("node", "example.mjs", "node example.mjs", 'mkdir node_modules; cp -r "$TOP/client/node" node_modules/logbroker'),
    make_copier("go", "copy.go", "./example", BUILD_COPIER, {"main.go": COPIER_IN_GO}),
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
    *(Display("logbroker-consumers.7", text) for text in ("send_mail", "User=mailer")),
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
FIRST_PROGRAMS = [Display(f"client/{language}/README.md", "printer") for language in ("python", "go", "node")]
TESTS = [Display(LIBRARIES, text) for text in ("def test_append", "startBroker", "StartTestBroker")]
EXEMPT = {
    **dict.fromkeys(FIRST_PROGRAMS, "tests/libraries/installs runs it, and tests/libraries has the mishaps"),
    **dict.fromkeys(TESTS, "it starts its own broker; tests/libraries/installs runs it"),
    Display("README.md", "events.consumer"): "tests/blackbox/service/dev.sh runs it, and tests/libraries has the mishaps",
    File("client/examples/load_postgres.py"): "tests/manual/postgres runs it, and tests/libraries has the mishaps",
    File("client/examples/relay_postgres.py"): "tests/manual/postgres runs it through its mishaps",
    File("client/examples/from_kafka.py"): "tests/kafka/from_kafka runs it through its mishaps",
    **dict.fromkeys(FROM_KAFKA, "tests/kafka/from_kafka runs it"),
    **dict.fromkeys(POSTGRES, "tests/manual/postgres runs it"),
    Display(LIBRARIES, "tls=None"): "a list of calls",
    **dict.fromkeys(RECIPES, "tests/gateway/clients/recipes.sh runs it, and tests/libraries has the mishaps"),
    **dict.fromkeys(SERVICES, "tests/gateway/clients/services.sh runs it, and tests/libraries has the mishaps"),
}
