"""client/examples/Worker.java. Each row compiles it once, because compiling at each start costs seconds."""

import re
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from case import Case, Failure, require, run
from manual import File, Session
from roles import Fixed, Follower, Role, after_marks
from table import ENDS, REPORTS, SURVIVES, Expected, Row, expect
from verdict import Observed

URL = "http://localhost:9094/topics/events"
OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]  # cheaper starts
JAVA = f"java {' '.join(OPTIONS)}"
FOLLOW = f"exec {JAVA} Worker follow {URL} position"
STEP_OVER = Session("loggateway.8", ">plain")
UNKNOWN, NOT_STORED = ENDS.saying("outcome unknown"), ENDS.saying("NotStored")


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
    def read_lag() -> int:
        report = run("logbroker", "topics", "-o", "prometheus", "--checkpoint", "position", "events").decode()
        lags = re.findall(r"(?m)^logbroker_checkpoint_lag_records\{.*\} (\d+)$", report)
        if len(lags) != 8:
            raise Failure(f"the report lacks a partition:\n{report}")
        return sum(map(int, lags))

    def begin(self, case: Case) -> None:
        case.broker.append("events", 3, [b"good"] * 17 + [b"bad", "two\nlinés".encode()])
        failed = subprocess.run(["java", *OPTIONS, "Worker.java", "follow", URL, "position"], capture_output=True, text=True)
        if failed.returncode != 1 or "partition 3, offset 17" not in failed.stderr or self.read_lag() != 19:
            raise Failure(f"it must name the record, and keep its position:\n{failed.stderr}")
        run("bash", "-c", f"url={URL} p=3 next=18; {STEP_OVER.text()}")
        Path("position").write_text(f"\ufeff{Path('position').read_text().strip()}\r\n")  # as an editor on Windows saves it
        case.start()
        require(lambda: case.has_ended() or self.read_lag() == 0, "the saved position")
        if case.stdout() != "3\t18\ttwo\nlinés\n".encode():
            raise Failure(f"after the step over the record, it printed {case.stdout()!r}")
        requests = case.relay.requests
        require(lambda: case.has_ended() or case.relay.requests > requests + 1, "a long poll that ends with 204")

    def finish(self, case: Case) -> Observed:
        case.relay.close()
        refused = subprocess.run(["java", *OPTIONS, "Worker", "append", URL], input="a\n", capture_output=True, text=True)
        if refused.returncode != 1 or "NotStored" not in refused.stderr:
            raise Failure(f"a refused connection must give NotStored:\n{refused.stderr}")
        if len(Path("Worker.java").read_text().splitlines()) > 100:
            raise Failure("the example has more than 100 lines")
        return Observed(case.status(), case.stderr(), endless=True)


class Statuses(Role):
    """A proxy gives each status that waiting can cure, and then one that it cannot."""

    mishaps = ("drill",)

    def begin(self, case: Case) -> None:
        statuses = [408, 429, 502, 503, 504, 500]

        class Proxy(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.send_error(statuses.pop(0) if statuses else 404)

            def log_message(self, *_: object) -> None:
                pass

        with HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
            url = f"http://127.0.0.1:{proxy.server_port}/topics/events"
            ended = subprocess.run(["java", *OPTIONS, "Worker", "follow", url, "position"], capture_output=True, text=True)
            proxy.shutdown()
        if "Exception: 500" not in ended.stderr:
            raise Failure(f"it must retry up to the 500, and stop there:\n{ended.stderr}")
        case.start()

    def finish(self, case: Case) -> Observed:
        return Observed(case.status(), case.stderr(), endless=True)


def make_row(name: str, role: Role, results: dict[str, Expected], command: str, edits: dict[str, str], timeout: int = 25) -> Row:
    return Row(f"java-{name}", File("client/examples/Worker.java"), role, results, file="Worker.java", command=command,
               edits={"DEADLINE_SECONDS = 60": f"DEADLINE_SECONDS = {timeout}"} | edits, timeout=timeout, needs=("javac", "curl"),
               build=f"javac {' '.join(f'-J{option}' for option in OPTIONS)} -Xlint:all -Werror Worker.java")


ROWS = [
    make_row("follow", Follower(),
             expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES,
                    retention=REPORTS.saying(r"retention removed \d+"), restore=ENDS.saying("409 in partition .*Rewind consumers")),
             FOLLOW, {}),
    # The GET leaves an open connection. If a client repeats a POST by itself, it does so on a reused connection.
    make_row("append", Append(makes=lambda count: [b"%d" % (n + 1) for n in range(count)]),
             expect(restart=SURVIVES | ENDS.saying("NotStored|outcome unknown"), kill=UNKNOWN, frozen=UNKNOWN,
                    slow=SURVIVES, lost=UNKNOWN, full=NOT_STORED),
             f"seq $RECORDS | {JAVA} Worker append {URL}",
             {"var request =": 'read(topic + "/records"); var request ='}),
    make_row("bodies", BrokenBodies(), expect(drill=SURVIVES), FOLLOW, {}, timeout=5),
    make_row("statuses", Statuses(), expect(drill=SURVIVES), FOLLOW, {"sleep(1000)": "sleep(1)"}),
    make_row("failure", FailingRecord(), expect(drill=SURVIVES), f"LC_ALL=C {FOLLOW}".replace(URL, f"{URL}/"),
             {"System.out.write(": 'if (record.length == 3) throw new Exception("bad"); System.out.write(',
              "live=long-poll": "live=long-poll&timeout=1"}),
]
