"""A broker, a writer and restores on the bucket of store.py.

The writer, the restore and the bucket share a held clock. It moves only while the program naps, so a test acts between the
program's steps, and a busy machine changes no result.
"""

import contextlib
import mmap
import os
import re
import shutil
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from kit import BUILD
from kit.broker import BrokerProcess, list_children
from kit.checks import wait_or_fail
from store import Store

TOP = "logs/"  # of the backup in the bucket
ROUND_S = 10
PATIENCE_S = 180  # of real time, for one step of a program
# rclone's notation of two made-up passwords.
PASSWORD = "lGAXN6YpmCjG3blco8GSwnN8EQ8HLoE"
OTHER_PASSWORD = "xw4HEWY7OfYOhhdt6E6xkgDvMSScdeM"
wait_until = partial(wait_or_fail, seconds=PATIENCE_S, pause=0.03)


def is_asleep(pid: int) -> bool:
    """Also considers its threads and descendants."""
    states = [(task / "stat").read_text().rpartition(") ")[2][0] for task in Path(f"/proc/{pid}/task").iterdir()]
    return set(states) == {"S"} and all(map(is_asleep, list_children(pid)))


class Clock:
    """struct clockhold of tests/kit/clockhold.h."""

    def __init__(self, path: Path) -> None:
        path.write_bytes(bytes(24))
        with open(path, "r+b") as file:
            self.memory = memoryview(mmap.mmap(file.fileno(), 0))
        self.memory[0] = 1
        self.numbers = self.memory.cast("q")
        self.advance(1000)

    def read(self) -> float:
        return self.numbers[1] / 1e9

    def advance(self, seconds: int) -> None:
        self.numbers[1] += seconds * 10**9


class Program:
    """The tool under the held clock."""

    def __init__(self, site: Site, name: str, *arguments: str) -> None:
        self.site = site
        self.log = site.home / f"{name}.err"
        self.reports = site.home / f"{name}.reports"
        self.reports.touch()
        self.report_count = 0
        self.good_at = 0.0  # the start of the last round that the writer reported as good
        self.seen_sleeps = 0
        preload = {"LD_PRELOAD": f"{BUILD}/tests/faults/wallclock.so {BUILD}/tests/backup/continuous/reports.so",
                   "CLOCKHOLD_FILE": "monotonic", "REPORTS_FILE": str(self.reports)}
        self.process = site.start(self.log, ["logbroker", *arguments], preload)

    def said(self, pattern: str) -> list[str]:
        return re.findall(pattern, self.log.read_text())

    def count_sleeps(self) -> int:
        return int(re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[0])

    def naps(self) -> bool:
        """It has read the clock since the last move, and waits neither for rclone nor for the broker."""
        pid = self.process.pid
        if list_children(pid):
            return False
        sleeps = self.count_sleeps()
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            is_quiet = sleeps > self.seen_sleeps and is_asleep(pid) and is_asleep(self.site.broker.pid)
            return is_quiet and not list_children(pid) and sleeps == self.count_sleeps()
        return False

    def await_nap(self) -> None:
        wait_until(lambda: self.process.poll() is not None or self.naps(), f"a nap in {self.log.name}")
        lines = self.reports.read_text().splitlines()
        for age_ms in re.findall(r"age_ms=(\d+)", " ".join(lines[self.report_count:])):
            self.good_at = self.site.clock.read() - int(age_ms) / 1000
        self.report_count = len(lines)

    def step(self, seconds: int = ROUND_S) -> None:
        """Moves the clock, and waits until the program naps again or has ended."""
        self.await_nap()
        self.site.clock.advance(seconds)
        if self.process.returncode is None:
            self.seen_sleeps = self.count_sleeps()
        self.await_nap()

    def run_until(self, what: str, condition: Callable[[], object], limit_s: int = 300, step_s: int = ROUND_S) -> None:
        deadline = self.site.clock.read() + limit_s
        self.await_nap()
        while not condition():
            assert self.process.returncode is None, f"status {self.process.returncode} before {what}"
            assert self.site.clock.read() < deadline, f"{limit_s} s passed without {what}"
            self.step(step_s)

    def await_line(self, pattern: str, limit_s: int = 300) -> None:
        self.run_until(f"the line '{pattern}'", lambda: self.said(pattern), limit_s)

    def catch_up(self, step_s: int = ROUND_S) -> None:
        began = self.site.clock.read()
        self.run_until("a good round", lambda: self.good_at > began, step_s=step_s)

    def await_expiry(self, keep_s: int) -> None:
        """It cannot wait for a nap, because the child that deletes stays until the next round."""
        self.site.clock.advance(keep_s)
        wait_until(lambda: self.site.clock.advance(1) or self.said("the expired folder"), "the expiry")

    def finish(self, limit_s: int = 900, step_s: int = ROUND_S) -> int:
        self.run_until("the end", lambda: self.process.returncode is not None, limit_s, step_s)
        return self.process.returncode

    def stop(self) -> int:
        self.await_nap()
        self.process.terminate()
        return self.finish(step_s=5)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Site:
    """`rclone` is the directory of that program, if it is not the first in PATH."""

    def __init__(self, home: Path, stack: contextlib.ExitStack, encrypts: bool, rclone: str) -> None:
        self.home = home
        self.stack = stack
        self.encrypts = encrypts
        self.records: list[str] = []
        self.program_count = 0
        self.clock = Clock(home / "monotonic")
        self.store = stack.enter_context(contextlib.closing(Store(self.clock.read)))
        # rclone must find none of the user's remotes, keys or proxies. The last two variables halve the cost of its start.
        self.environment = {"PATH": ":".join(filter(None, [str(BUILD), rclone, os.environ["PATH"]])), "HOME": str(home),
                            "RCLONE_CONFIG": "rclone.conf", "LOGBROKER_CONTROL": "control.sock",
                            "GOGC": "800", "TCELL_MINIMIZE": "1"}
        self.use_server(f"type = s3\nprovider = Other\nendpoint = http://127.0.0.1:{self.store.port}\nlist_version = 1\n"
                        "access_key_id = made-up\nsecret_access_key = made-up")
        self.start_broker()

    def use_server(self, keys: str) -> None:
        (self.home / "rclone.conf").write_text(f"[server]\n{keys}\n[secret]\ntype = crypt\nremote = server:bucket/{TOP}\n"
                                               f"filename_encryption = off\npassword = {PASSWORD}\n")
        self.dest = "rclone:secret:" if self.encrypts else f"rclone:server:bucket/{TOP.rstrip('/')}"

    def start(self, log: Path, command: list[str], variables: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
        with open(log, "w") as file:
            process = subprocess.Popen(command, cwd=self.home, env=self.environment | (variables or {}), stdin=subprocess.DEVNULL,
                                       stdout=file, stderr=file)
        self.kill_at_end(process)
        return process

    def kill_at_end(self, process: subprocess.Popen[bytes]) -> None:
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def run(self, *command: str, text: str = "") -> str:
        done = subprocess.run(command, cwd=self.home, env=self.environment, input=text, capture_output=True, text=True)
        assert done.returncode == 0, f"status {done.returncode} of {' '.join(command)}: {done.stderr}"
        return done.stdout

    def start_broker(self) -> None:
        (self.home / "broker.ini").write_text(f"[broker]\nlisten = 127.0.0.1:0\nhttp = off\ncontrol = {self.home}/control.sock\n"
                                              f"data_dir = {self.home}/data\nworkers = 1\n[topics]\nt = 1\n")
        self.broker = BrokerProcess(self.home, env=self.environment, stdin=subprocess.DEVNULL)
        self.kill_at_end(self.broker)
        self.stack.callback(self.broker.wait)
        self.stack.callback(self.broker.terminate)
        ready = wait_until(lambda: self.broker.find_line(r"ready: listen=(\S+)"), "the broker")
        self.environment["LOGBROKER_ADDR"] = ready[1]

    def restart_broker(self) -> None:
        self.broker.terminate()
        expect_status(self.broker.wait(), 0)
        self.start_broker()

    def produce(self, count: int = 10) -> None:
        """Each record adds about 55 bytes to a piece."""
        records = [os.urandom(50).hex() for _ in range(count)]
        self.run("logbroker", "produce", "t", text="\n".join(records) + "\n")
        self.records += records

    def launch(self, name: str, *arguments: str) -> Program:
        self.program_count += 1
        return Program(self, f"{self.program_count:02}-{name}", *arguments)

    def launch_writer(self, dest: str = "") -> Program:
        """Each step of the clock begins a round."""
        return self.launch("writer", "backup", "--continuous", "--state", "state", "--every", "50ms", dest or self.dest)

    def send(self, writer: Program, pieces: int = 1, records: int = 10) -> None:
        for _ in range(pieces):
            writer.await_nap()
            self.produce(records)
            writer.catch_up()

    def launch_restore(self, *options: str) -> Program:
        shutil.rmtree(self.home / "restored", ignore_errors=True)
        return self.launch("restore", "restore", *options, self.dest, "restored")

    def launch_guard(self, root: str = "") -> Program:
        return self.launch("guard", "restore", "--guard", root or self.dest, "new")

    def read_restored(self) -> list[str]:
        return self.run("logbroker", "dump", "--framing", "lines", "restored/t-0").split()

    def expect_records(self, restore: Program, count: int | None = None, status: int = 0) -> None:
        """The restore has the first `count` records, or all."""
        expect_status(restore.finish(), status)
        restored, wanted = self.read_restored(), self.records[:count]
        assert restored == wanted, f"restored {len(restored)} records, which are not the {len(wanted)} wanted ones"

    def expect_exact_restore(self) -> None:
        self.expect_records(self.launch_restore())

    def list_pieces(self) -> list[str]:
        with self.store.lock:
            return sorted(self.store.objects)

    def count_folders(self) -> int:
        """Also counts those whose uploads failed."""
        return len({request.key.split("/")[1] for request in self.store.requests if request.kind == "put"})


def expect_status(status: int, *wanted: int) -> None:
    assert status in wanted, f"status {status} instead of {' or '.join(map(str, wanted))}"


@contextlib.contextmanager
def open_site(encrypts: bool, rclone: str = "") -> Iterator[Site]:
    """A failure gets the ends of the logs as a note. LOGBROKER_TEST_KEEP keeps the directory."""
    home = Path(tempfile.mkdtemp(prefix="store."))
    try:
        with contextlib.ExitStack() as stack:
            yield Site(home, stack, encrypts, rclone)
    except Exception as error:
        for log in sorted(home.glob("*.err")):
            error.add_note("\n".join([f"==> {log}", *log.read_text().splitlines()[-12:]]))
        raise
    finally:
        if not os.environ.get("LOGBROKER_TEST_KEEP"):
            shutil.rmtree(home)


def passes(name: str, check: Callable[[], None]) -> bool:
    try:
        check()
    except Exception as error:
        summary = str(error).partition("\n")[0]
        print(f"{traceback.format_exc()}{sys.argv[0]}:1:F:store:{name}:0: {summary}\n", end="", flush=True)
        return False
    return True


def finish(results: list[bool]) -> None:
    """Prints the sums as Check does, and exits."""
    print(f"{100 * sum(results) // len(results)}%: Checks: {len(results)}, Failures: {results.count(False)}, Errors: 0")
    sys.exit(not all(results))
