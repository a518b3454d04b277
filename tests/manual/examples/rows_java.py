"""client/examples/Worker.java. Each row compiles it once, because compiling at each start costs seconds."""

import base64
import re
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from socketserver import TCPServer

from kit.case import Case, require
from kit.checks import Failure, run, wait_for
from kit.manual import File, Session
from kit.roles import Fixed, Follower, Role, after_marks
from kit.table import ENDS, SURVIVES, Expected, Row, expect
from kit.verdict import Observed
from losses import AddedPartition, OldPartitions

URL = "http://localhost:9094/topics/events"
OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]  # cheaper starts
JAVA = f"java {' '.join(OPTIONS)}"
FOLLOW = f"exec {JAVA} Worker follow {URL} position"
STEP_OVER = Session("loggateway.8", "logbroker seek")
UNKNOWN, NOT_STORED = ENDS.saying("outcome unknown"), ENDS.saying("NotStored")
# The HTTP client loses the first body that has records, and reports no error.
CARELESS_CLIENT = {"HttpResponse.BodyHandlers.ofByteArray()": """info -> HttpResponse.BodySubscribers.mapping(
    HttpResponse.BodySubscribers.ofByteArray(),
    body -> body.length > 0 && System.setProperty("cut", "") == null ? new byte[0] : body)"""}
SAY_PAUSE = 'System.err.println("pause")'
KEY_FROM_RECORD = {"appendRecord(Topic.parse(args[1]), null, System.in.readAllBytes());": """byte[] all = System.in.readAllBytes();
    appendRecord(Topic.parse(args[1]), args[1].contains("?") ? null : java.util.Arrays.copyOf(all, 2), all);"""}


def add_login(url: str, login: str) -> str:
    return url.replace("//", f"//{login}@")


def expect_failure(pattern: str, *arguments: str, stdin: str = "a\n") -> None:
    """The program must exit with 1 and a matching message, which shows neither a password nor a stack trace."""
    ended = subprocess.run(["java", *OPTIONS, "Worker", *arguments], input=stdin, capture_output=True, text=True)
    if ended.returncode != 1 or not re.search(pattern, ended.stderr) or re.search("secret|\tat ", ended.stderr):
        raise Failure(f"{arguments} must fail with a plain '{pattern}'; status {ended.returncode}:\n{ended.stderr}")


class Append(Fixed):
    """Also compares the program's claim with the log."""

    def finish(self, case: Case) -> Observed:
        seen = super().finish(case)
        if "NotStored" in seen.stderr and seen.missing < len(self.wanted):
            raise Failure("it reports NotStored, but the log has its records")
        return seen


class BrokenBodies(Follower):
    """One answer stalls for ever after its headers, and a later one is cut there."""

    mishaps = ("drill",)

    def begin(self, case: Case) -> None:
        case.start()
        for is_cut in False, True:
            case.relay.held = None
            case.relay.hold_at(after_marks(100), upstream=False)
            self.owed.update(self.append(case, 0, 200))
            require(lambda: case.relay.held or case.has_ended(), "the middle of a body")
            case.relay.held.mute = True
            if is_cut:
                case.relay.held.cut()
            case.relay.release()
            case.await_work(lambda: self._has_all(case), lambda: None)
            if not self._has_all(case) or "TimeoutException" not in case.stderr():
                raise Failure(f"it does not recover from a body that {'is cut' if is_cut else 'stalls'}")


class FailingRecord(Role):
    """The steps of an operator, from the source file: the failure, the lag alert, and the step over the record."""

    mishaps = ("drill",)

    @staticmethod
    def read_lag(partitions: int = 8) -> int:
        report = run("logbroker", "topics", "-o", "prometheus", "--checkpoint", "position", "events").decode()
        lags = re.findall(r"(?m)^logbroker_checkpoint_lag_records\{.*\} (\d+)$", report)
        if len(lags) != partitions:
            raise Failure(f"the report lacks a partition:\n{report}")
        return sum(map(int, lags))

    def begin(self, case: Case) -> None:
        case.broker.append("events", 3, [b"good"] * 17 + [b"bad", "two\nlinés".encode()])
        failed = subprocess.run(["java", *OPTIONS, "Worker.java", "follow", URL, "position"], capture_output=True, text=True)
        if failed.returncode != 1 or "partition 3, offset 17" not in failed.stderr or self.read_lag() != 19:
            raise Failure(f"it must name the record, and keep its position:\n{failed.stderr}")
        Path("billing.position").write_text(Path("position").read_text())
        run("bash", "-c", STEP_OVER.text())
        run("bash", "-c", re.findall("logbroker seek .*", failed.stderr)[0] + " --apply")
        if Path("position").read_text() != Path("billing.position").read_text():
            raise Failure("the printed command must do the same as the manual's")
        Path("position").write_text(f"\ufeff{Path('position').read_text().strip()}\r\n")  # as an editor on Windows saves it
        case.start()
        require(lambda: case.has_ended() or self.read_lag() == 0, "the saved position")
        if case.stdout() != "3\t18\ttwo\nlinés\n".encode():
            raise Failure(f"after the step over the record, it printed {case.stdout()!r}")
        requests = case.relay.requests
        require(lambda: case.has_ended() or case.relay.requests > requests + 1, "a long poll that ends with 204")

    def finish(self, case: Case) -> Observed:
        case.relay.close()
        expect_failure("NotStored", "append", add_login(URL, "ann:secret"))
        return Observed(case.status(), case.stderr(), endless=True)


@dataclass
class Drill(Role):
    """Runs functions that raise Failure."""

    checks: tuple[Callable[[Case], None], ...]
    mishaps = ("drill",)

    def begin(self, case: Case) -> None:
        for check in self.checks:
            check(case)

    def finish(self, case: Case) -> Observed:
        return Observed(0, "")


@contextmanager
def serve_statuses(statuses: list[int], login: str = "", tls: ssl.SSLContext | None = None) -> Iterator[str]:
    """Yields the URL of a proxy that gives these statuses in turn, or 401 if a request has another login."""
    authorization = f"Basic {base64.b64encode(login.encode()).decode()}" if login else None

    class Proxy(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.headers["Authorization"] != authorization:
                self.send_error(401)
            else:
                self.send_error(statuses.pop(0) if statuses else 404)

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.do_GET()

        def end_headers(self) -> None:
            if "stored=no" in self.path:
                self.send_header("Logbroker-Stored", "no")
            super().end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        if tls:
            proxy.socket = tls.wrap_socket(proxy.socket, server_side=True)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{proxy.server_port}/topics/events"
        proxy.shutdown()


def await_lines(case: Case, count: int) -> None:
    require(lambda: case.has_ended() or case.stdout().count(b"\n") >= count, f"{count} lines")


def has_only_first_start(case: Case) -> bool:
    return case.stderr() == (f"first start, because {Path('position').resolve()} had no position; reading from the log start; "
                             'other consumers may also be named "position", so stop this one and rename its file\n')


def only_temporary_statuses_are_retried(case: Case) -> None:
    with serve_statuses([408, 429, 502, 503, 504, 500]) as url:
        expect_failure("Worker: 500", "follow", url, "position")


def an_append_is_retried_only_if_nothing_is_stored(case: Case) -> None:
    with serve_statuses([503, 429, 413, 408, 503]) as url:
        expect_failure("NotStored: 413", "append", f"{url}?stored=no")
        expect_failure("outcome unknown: 503", "append", url)


def the_retries_of_an_append_end(case: Case) -> None:
    """The drill retries for a second, which allows six attempts at most."""
    with serve_statuses([503] * 10 + [413]) as url:
        expect_failure("NotStored: 503", "append", f"{url}?stored=no")


def expect_retry(url: str) -> None:
    """The drill reports each pause."""
    with subprocess.Popen(["java", *OPTIONS, "Worker", "append", url], stdin=subprocess.DEVNULL, stderr=subprocess.PIPE) as worker:
        first = worker.stderr.readline()
        worker.kill()
    if first != b"pause\n":
        raise Failure(f"it must retry the connection to {url}: {first!r}")


def an_append_waits_for_the_gateway(case: Case) -> None:
    case.relay.close()
    expect_retry(URL)


def a_cut_handshake_is_retried(case: Case) -> None:
    with TCPServer(("127.0.0.1", 0), lambda connection, *_: connection.recv(65536)) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        expect_retry(f"https://127.0.0.1:{proxy.server_address[1]}/topics/events")
        proxy.shutdown()


def an_untrusted_certificate_stores_nothing(case: Case) -> None:
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=proxy",
        "-keyout", "key.pem", "-out", "cert.pem")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("cert.pem", "key.pem")
    with serve_statuses([], tls=tls) as url:
        expect_failure("^Worker: NotStored: .*certification path", "append", url.replace("http", "https"))


def a_login_is_sent_as_basic_authentication(case: Case) -> None:
    with serve_statuses([503, 500, 502], "ann:secret/+@é") as url:
        expect_failure("Worker: 500", "follow", add_login(url, "ann:secret%2F+@%C3%A9"), "position")
        expect_failure("outcome unknown: 502", "append", add_login(url, "ann:secret%2F+@%C3%A9"))
        expect_failure("Worker: 401", "follow", add_login(url, "bob:secret"), "position")


def a_retry_shows_no_password(case: Case) -> None:
    case.relay.close()
    case.start()
    require(lambda: case.has_ended() or "\n" in case.stderr(), "a retry")
    if f"retrying {URL}" not in case.stderr() or "secret" in case.stderr():
        raise Failure("a retry must name the URL without its password")


def wrong_arguments_get_a_plain_message(case: Case) -> None:
    expect_failure("^usage: ")
    expect_failure("without a query", "follow", f"{URL}?key=alice", "position")
    expect_failure("404", "append", "http://localhost:9094/@alias")  # a proxy may give a topic any path
    expect_failure("NotStored: 400", "append", f"{URL}?framing=none")
    expect_failure("URL must be like", "append", add_login(f"{URL}?key=a b", "ann:secret"))
    for login in "localhost:secret/secret", "localhost:9094?secret", "ann:secret%":
        expect_failure("URL must be like", "append", add_login(URL, login))


def a_key_in_the_url_chooses_the_partition(case: Case) -> None:
    for suffix, key in ("?key=alice", "alice"), ("/?key=b%26b@example.org", "b&b@example.org"):
        lines = f"{key} 1\n{key} 2\n".encode()
        run("java", *OPTIONS, "Worker", "append", URL + suffix, stdin=lines)
        case.broker.tool("produce", "-k", key, "events", stdin=lines)
    stored = case.broker.read("events")
    if any(stored.count(record) != 2 for record in stored):
        raise Failure(f"it must store the lines as the tool does: {stored}")


def a_record_keeps_its_bytes(case: Case) -> None:
    """The drill gives the record's first two bytes as its key, unless the URL has one."""
    for suffix, key in ("?key=alice", "alice"), ("", "&+"), ("", "é"):
        record = key.encode() + b"\n\0\r\n\n"
        run("java", *OPTIONS, "Worker", "append-record", URL + suffix, stdin=record)
        case.broker.tool("produce", "--framing", "none", "-k", key, "events", stdin=record)
    stored = case.broker.read("events")
    if len(stored) != 6 or any(stored.count(record) != 2 for record in stored):
        raise Failure(f"it must store each record as the tool does: {stored}")
    expect_failure("NotStored: 400", "append-record", f"{URL}?key=alice", stdin="")


def a_stop_finishes_and_saves_one_page(case: Case) -> None:
    case.broker.append("events", 0, [b"a"] * 1500)
    follower = case.start()
    await_lines(case, 5)
    follower.terminate()
    require(case.has_ended, "the stop")
    if (count := case.stdout().count(b"\n")) != 1000 or case.status() != 143:
        raise Failure(f"it must stop after a page of 1000 records, not after {count} with status {case.status()}")
    follower = case.start()
    await_lines(case, 1500)
    follower.terminate()
    require(case.has_ended, "the second stop")
    if case.stdout() != b"".join(b"0\t%d\ta\n" % offset for offset in range(1500)) or not has_only_first_start(case):
        raise Failure("two runs must print each record once, and announce one first start")


def a_stop_gives_up_on_work_that_hangs(case: Case) -> None:
    case.broker.append("events", 0, [b"a"] * 10)
    follower = case.start()
    await_lines(case, 5)
    follower.terminate()
    require(case.has_ended, "the stop")
    if "the next run repeats" not in case.stderr() or FailingRecord.read_lag() != 10:
        raise Failure("it must report the unfinished page, and keep its position")


def records_gather_only_at_the_end_of_the_log(case: Case) -> None:
    """The drill gathers for an hour. Neither a large page, nor a full page, nor a stop may wait for that."""
    case.broker.append("events", 0, [b"a" * 100_000] * 11 + [b"a"] * 999)
    follower = case.start()
    await_lines(case, 1010)
    case.broker.append("events", 0, [b"last"])
    require(lambda: case.has_ended() or FailingRecord.read_lag() == 0, "the saved position")
    case.broker.append("events", 0, [b"gathers"])
    if wait_for(lambda: case.has_ended() or b"gathers" in case.stdout(), 1):
        raise Failure("it must wait after a small page at the end of the log")
    follower.terminate()
    require(case.has_ended, "the stop")
    if not has_only_first_start(case):
        raise Failure("a stop must not wait while records gather")


def a_short_body_is_read_again(case: Case) -> None:
    case.broker.append("events", 0, [b"a"])
    case.start()
    require(lambda: case.has_ended() or Path("position").exists() and FailingRecord.read_lag() == 0, "the saved position")
    if case.stdout() != b"0\t0\ta\n" or "0 of 21 bytes" not in case.stderr():
        raise Failure(f"after a short body, it printed {case.stdout()!r}")


def a_closed_partition_is_reported_once(case: Case) -> None:
    case.broker.append("events", 3, [b"closed"])
    case.broker.process.terminate()
    case.broker.await_end()
    next(case.broker.data.glob("events-3/*.log")).unlink()
    case.broker.start()
    for partition in 0, 2, 5:
        case.broker.append("events", partition, [b"backlog"] * 3000)
    case.start()
    for count in 9001, 9002, 9003:
        case.broker.append("events", 0, [b"open"])
        await_lines(case, count)
    if case.has_ended() or len(re.findall("partitions are closed.*: 3;", case.stderr())) != 1:
        raise Failure("it must report partition 3 once, and read the others")


def skippable_gaps_are_passed_and_counted_once(case: Case) -> None:
    case.broker.process.terminate()
    case.broker.await_end()
    records = case.broker.make_gaps()
    case.broker.start()
    case.start()
    require(lambda: case.has_ended() or case.stdout() and FailingRecord.read_lag(2) == 0, "a position after the last gap")
    case.broker.append("events", 0, [b"next"])
    records.append([0, 105, "next"])
    await_lines(case, len(records))
    lines = sorted(case.stdout().decode().splitlines(), key=lambda line: line[0])
    if lines != ["\t".join(map(str, record)) for record in sorted(records)]:
        raise Failure(f"it must print exactly the survivors and the next record: {lines}")
    if sum(map(int, re.findall(r"skipped (\d+) records .* lost", case.stderr()))) != 27:
        raise Failure("it must report 27 lost records")


def the_position_file_names_the_reader(case: Case) -> None:
    case.start()
    name = b" billing___mail.of-all-o-7f016c1c\n"
    require(lambda: name in run("logbroker", "clients", "--summary"), "the name of the position file")


def a_running_worker_locks_its_file(case: Case) -> None:
    case.start()
    require(lambda: case.has_ended() or Path("position").exists(), "the first save")
    with serve_statuses([]) as url:  # Without the lock, the second worker ends with 404.
        expect_failure("another follower uses position", "follow", url, "position")
        Path("link").symlink_to("position")
        expect_failure("another follower uses /.*/position", "follow", url, "link")
    seek = subprocess.run(["logbroker", "seek", "--checkpoint", "position", "events", "--to=end", "--apply"], capture_output=True)
    if seek.returncode != 9:
        raise Failure(f"seek must exit with 9: {seek}")


def run_advised_seek(messages: str) -> int:
    [(command, partition)] = re.findall(r"run: (logbroker seek .* events/(\d+) .*)", messages)
    run("bash", "-c", command)
    return int(partition)


def make_row(name: str, role: Role, results: dict[str, Expected], command: str, edits: dict[str, str], timeout: int = 25) -> Row:
    return Row(f"java-{name}", File("client/examples/Worker.java"), role, results, file="Worker.java", command=command,
               edits={"DEADLINE_SECONDS = 60": f"DEADLINE_SECONDS = {timeout}"} | edits, timeout=timeout, needs=("curl",),
               build='"$TOP/tests/kit/runtimes.sh" javac >&2 && '
                     f"javac {' '.join(f'-J{option}' for option in OPTIONS)} -Xlint:all -Werror Worker.java")


def hold_work(condition: str) -> dict[str, str]:
    """Returns an edit that lets the work on offset 5 last while the condition holds."""
    return {"System.out.write(": f"while (offset == 5 && {condition}) Thread.sleep(20); System.out.write("}


def make_drill(name: str, edits: dict[str, str], *checks: Callable[[Case], None]) -> Row:
    return make_row(name, Drill(checks), expect(drill=SURVIVES), add_login(FOLLOW, "ann:secret"), edits)


ROWS = [
    make_row("follow", Follower(),
             expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES,
                    retention=ENDS.saying("events/3 --to earliest --apply"), restore=ENDS.saying("409 in partition .*--at-most")),
             FOLLOW, {}),
    # The GET leaves an open connection. If a client repeats a POST by itself, it does so on a reused connection.
    make_row("append", Append(makes=lambda count: [b"%d" % (n + 1) for n in range(count)]),
             expect(restart=SURVIVES | ENDS.saying("NotStored|outcome unknown"), kill=UNKNOWN, frozen=UNKNOWN,
                    slow=SURVIVES, lost=UNKNOWN, full=SURVIVES | NOT_STORED),
             f"seq $RECORDS | {JAVA} Worker append {URL}",
             {"append(Topic.parse(": 'readPage(Topic.parse(args[1]), null, "limit=0"); append(Topic.parse('}),
    make_row("losses", OldPartitions(run_advised_seek, endless=True), expect(drill=SURVIVES), f"{FOLLOW} $FLAGS", {}),
    make_row("added", AddedPartition(run_advised_seek, endless=True), expect(drill=SURVIVES), f"{FOLLOW} $FLAGS", {}),
    make_row("bodies", BrokenBodies(), expect(drill=SURVIVES), FOLLOW, {}, timeout=5),
    make_drill("statuses", {"sleep(1000)": "sleep(1)", "RETRY_SECONDS = 5": "RETRY_SECONDS = 1"},
               only_temporary_statuses_are_retried, a_login_is_sent_as_basic_authentication, the_retries_of_an_append_end),
    make_drill("retries", {"RETRY_SECONDS = 5": "RETRY_SECONDS = 100", "Thread.sleep(200)": "Thread.sleep(200); " + SAY_PAUSE},
               an_append_is_retried_only_if_nothing_is_stored, an_untrusted_certificate_stores_nothing,
               a_cut_handshake_is_retried, an_append_waits_for_the_gateway),
    make_drill("arguments", {}, a_key_in_the_url_chooses_the_partition, wrong_arguments_get_a_plain_message),
    make_row("name", Drill((the_position_file_names_the_reader,)), expect(drill=SURVIVES),
             FOLLOW.replace("position", "'./billing & mail.of-all-our-customers'"), {}),
    make_drill("lock", {}, a_running_worker_locks_its_file),
    make_drill("record", KEY_FROM_RECORD, a_record_keeps_its_bytes),
    make_drill("password", {}, a_retry_shows_no_password),
    make_drill("stop", hold_work("!((ReentrantLock) PAGE_LOCK).hasQueuedThreads()"), a_stop_finishes_and_saves_one_page),
    make_drill("hang", hold_work("true") | {"STOP_SECONDS = 60": "STOP_SECONDS = 1"}, a_stop_gives_up_on_work_that_hangs),
    make_drill("gather", {"MILLISECONDS = 250": "MILLISECONDS = 3_600_000"}, records_gather_only_at_the_end_of_the_log),
    make_drill("size", CARELESS_CLIENT, a_short_body_is_read_again),
    make_drill("closed", {}, a_closed_partition_is_reported_once),
    replace(make_drill("gaps", {}, skippable_gaps_are_passed_and_counted_once), partitions=2, ini="[log]\nskippable_gaps = yes"),
    make_row("failure", FailingRecord(), expect(drill=SURVIVES), f"LC_ALL=C {FOLLOW}".replace(URL, f"{URL}/"),
             {"System.out.write(": 'if (record.length == 3) throw new Exception("bad"); System.out.write(',
              "live=long-poll": "live=long-poll&timeout=1"}),
]
