"""A campaign against the tool's checkpoint: --exec, --exec-batch and a pipe, through failing records, signals and kills.

    tests/blackbox/readers.sh [PATTERN]

PATTERN selects cases, as in 'pipe-*-sh'. LOGBROKER_TEST_SCALE=N gives each case each mishap N times. LOGBROKER_TEST_SEED repeats
the choices, but not the timing.

A case runs the tool again and again with one checkpoint, and one mishap ends each run. The reader notes each finished record in a
ledger. After each run, these rules must hold:

  * The ledger continues each partition at its saved position, in order.
  * The checkpoint counts no record that the ledger lacks.
  * With --exec, only a kill repeats records, apart from the one whose command has failed or got the signal.
  * If only the tool gets SIGTERM, a pipe repeats at most the last record, unless its reader has stalled.
"""

import json
import os
import random
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from fnmatch import fnmatch
from itertools import product
from pathlib import Path

PARTITIONS = range(3)
PATIENCE_SECONDS = 120
STALL_SECONDS = 5.5  # longer than the tool waits for a reader after a signal
DONE, PARTLY, COMMAND_FAILED = 0, 7, 10

# A record is "PARTITION-OFFSET PADDING", and a line of the ledger has that name and the padding's length. The environment names the
# records at which a reader pauses, waits for the file "released", or fails. With an argument, it handles only one record.
# The wait also ends when an interrupted campaign removes its directory.
READERS = {
    "sh": """
while read -r name padding; do
    [ "$name" != "$PAUSE_AT" ] || sleep "$PAUSE_SECONDS"
    if [ "$name" = "$HOLD_AT" ]; then
        : >held
        while [ -e held ] && [ ! -e released ]; do sleep 0.01; done
    fi
    [ "$name" != "$FAIL_BEFORE" ] || exit 1
    echo "$name ${#padding}" >>ledger
    [ "$name" != "$FAIL_AFTER" ] || kill -KILL $$
    [ $# -eq 0 ] || break
done
""",
    "python": """
import os, sys, time
ledger = open("ledger", "a", buffering=1)
for line in sys.stdin:
    if not line.endswith("\\n"):
        break
    name, padding = line.split()
    if name == os.getenv("PAUSE_AT"):
        time.sleep(float(os.environ["PAUSE_SECONDS"]))
    if name == os.getenv("HOLD_AT"):
        open("held", "w").close()
        while os.path.exists("held") and not os.path.exists("released"):
            time.sleep(0.01)
    if name == os.getenv("FAIL_BEFORE"):
        sys.exit(1)
    ledger.write(f"{name} {len(padding)}\\n")
    if name == os.getenv("FAIL_AFTER"):
        os.kill(os.getpid(), 9)
    if sys.argv[1:]:
        break
""",
}
INTERPRETERS = {"sh": ["sh"], "python": [sys.executable, "-IS"]}


@dataclass(frozen=True)
class Mishap:
    name: str
    variable: str = ""  # tells the reader what to do at the chosen record
    signal: int = 0
    to_group: bool = False  # as from systemd or Ctrl-C


CALM = Mishap("no mishap")
STOP = Mishap("SIGTERM to the tool", "HOLD_AT", signal.SIGTERM)
MISHAPS = [
    CALM,
    Mishap("a failing record", "FAIL_BEFORE"),
    Mishap("a reader that dies after its work", "FAIL_AFTER"),
    STOP,
    Mishap("SIGTERM to the group", "HOLD_AT", signal.SIGTERM, to_group=True),
    Mishap("SIGINT to the group", "HOLD_AT", signal.SIGINT, to_group=True),
    Mishap("SIGKILL to the tool", "HOLD_AT", signal.SIGKILL),
    Mishap("SIGKILL to the group", "HOLD_AT", signal.SIGKILL, to_group=True),
]


class Failure(Exception):
    pass


def require(condition: bool, message: str) -> None:
    if not condition:
        raise Failure(message)


def wait_until(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        require(time.monotonic() < deadline, f"waited {PATIENCE_SECONDS} s for {what}")
        time.sleep(0.005)


class Case:
    """One way to read, with its own topic and directory."""

    def __init__(self, way: str, verb: str, language: str) -> None:
        self.way, self.verb, self.language = way, verb, language
        self.topic = f"{way}-{verb}-{language}"
        self.home = Path(self.topic)
        self.paddings: list[list[int]] = [[] for _ in PARTITIONS]  # the length for each partition and offset
        self.positions = [0 for _ in PARTITIONS]
        self.finished = 0  # the lines of all ledgers
        self.processes: list[subprocess.Popen] = []  # the tool, and the reader of its pipe

    def call_tool(self, *arguments: str, text: str = "") -> str:
        return subprocess.run(["logbroker", *arguments, self.topic], cwd=self.home, input=text, stdout=subprocess.PIPE, text=True,
                              check=True).stdout

    def list_ends(self) -> list[int]:
        return [len(paddings) for paddings in self.paddings]

    def list_unread(self) -> list[tuple[int, int]]:
        return [(p, offset) for p in PARTITIONS for offset in range(self.positions[p], len(self.paddings[p]))]

    def read_ledger(self) -> list[str]:
        return (self.home / "ledger").read_text().splitlines()

    def plan_records(self, choices: random.Random, count: int) -> tuple[int, str]:
        """Returns a partition and its next records. Some exceed a reader's buffer, and a few the pipe."""
        partition, lines = choices.choice(PARTITIONS), []
        for longest in choices.choices([20, 200, 10_000, 100_000], [500, 500, 4, 0.3], k=count):
            padding = choices.randint(1, longest)
            lines.append(f"{partition}-{len(self.paddings[partition])} {'x' * padding}\n")
            self.paddings[partition].append(padding)
        return partition, "".join(lines)

    def produce(self, partition: int, text: str) -> None:
        self.call_tool("produce", "-p", str(partition), text=text)

    def add_backlog(self, choices: random.Random) -> None:
        """A large backlog fills the pipe. --exec starts a process for each record, so it gets fewer."""
        largest = 600 if self.way != "exec" else 15 if self.language == "sh" else 4
        for _ in range(3):
            self.produce(*self.plan_records(choices, choices.choice([2, choices.randint(2, largest), largest])))

    def choose_marks(self, choices: random.Random, mishap: Mishap, pause_seconds: float) -> dict[str, str]:
        """Returns the reader's environment. The pause comes at the mishap's record, or before it."""
        unread = self.list_unread()
        if (self.way, self.verb) == ("pipe", "consume"):  # the manual's limit: a reader that fails on the very last record
            unread = [(p, offset) for p, offset in unread if offset + 1 < len(self.paddings[p])]
        partition, offset = unread[int(choices.choice([0, choices.random(), choices.random(), 1]) * (len(unread) - 1))]
        pause_at = offset - int(choices.choice([0, choices.random()]) * (offset - self.positions[partition]))
        marks = {mishap.variable: f"{partition}-{offset}"} if mishap.variable else {}
        if pause_seconds:
            marks |= {"PAUSE_AT": f"{partition}-{pause_at}", "PAUSE_SECONDS": str(pause_seconds)}
        return marks

    def start(self, verb: str, options: list[str], marks: dict[str, str]) -> None:
        """Starts the tool and the reader in a new process group."""
        for name in "held", "released":
            (self.home / name).unlink(missing_ok=True)
        (self.home / "ledger").write_text("")
        reader = [*INTERPRETERS[self.language], "reader"]
        options = options + {"exec": ["--exec", shlex.join([*reader, "one"])], "batch": ["--exec-batch", shlex.join(reader)],
                             "pipe": []}[self.way]
        shared = {"cwd": self.home, "env": os.environ | marks, "stderr": subprocess.PIPE, "text": True}
        tool = subprocess.Popen(["logbroker", verb, "--checkpoint", "position", *options, self.topic], process_group=0,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE if self.way == "pipe" else None, **shared)
        self.processes = [tool]
        if self.way == "pipe":
            with tool.stdout:
                self.processes.append(subprocess.Popen(reader, process_group=tool.pid, stdin=tool.stdout, **shared))
            tool.stdout = None

    def has_ended(self) -> bool:
        """Leaves the tool unreaped, so that its process ID stays ours."""
        return os.waitid(os.P_PID, self.processes[0].pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def send_signal(self, mishap: Mishap, after_records: int) -> None:
        """Sends it after so many records, or earlier if the reader waits at its mark."""
        wait_until(lambda: (self.home / "held").exists() or len(self.read_ledger()) >= after_records or self.has_ended(),
                   "the reader to reach its record")
        (os.killpg if mishap.to_group else os.kill)(self.processes[0].pid, mishap.signal)
        (self.home / "released").touch()

    def wait_for_end(self) -> int:
        """Returns the tool's status. A command can outlive the tool, and holds its standard error until then."""
        with (self.home / "errors").open("w") as errors:
            for process in self.processes:
                errors.write(process.communicate(timeout=PATIENCE_SECONDS)[1])
        return self.processes[0].returncode

    def kill(self) -> None:
        if any(process.returncode is None for process in self.processes):
            with suppress(ProcessLookupError):
                os.killpg(self.processes[0].pid, signal.SIGKILL)

    def check_ledger(self) -> list[int]:
        """Returns the offset after each partition's last finished record."""
        reached = list(self.positions)
        for line in self.read_ledger():
            partition, offset, padding = map(int, line.replace("-", " ").split())
            require(offset == reached[partition], f"the reader got {partition}-{offset}, expected offset {reached[partition]}")
            require(padding == self.paddings[partition][offset], f"the reader got a part of {partition}-{offset}")
            reached[partition] += 1
            self.finished += 1
        return reached

    def check_positions(self, reached: list[int]) -> list[str]:
        """Returns the finished records that the next run repeats."""
        rows = map(json.loads, self.call_tool("topics", "--checkpoint", "position", "-o", "jsonl").splitlines())
        before, self.positions = self.positions, [row["position"] for row in rows]
        for p in PARTITIONS:
            require(self.positions[p] <= reached[p], f"skipped offsets {reached[p]} to {self.positions[p] - 1} of partition {p}")
            require(self.positions[p] >= before[p], f"partition {p} went back from {before[p]} to {self.positions[p]}")
        return [f"{p}-{offset}" for p in PARTITIONS for offset in range(self.positions[p], reached[p])]

    def list_statuses(self, mishap: Mishap) -> list[int]:
        if mishap is CALM:
            return [DONE]
        if mishap.signal == signal.SIGKILL:
            return [-signal.SIGKILL]
        if mishap.signal or self.way == "pipe":
            return [DONE, PARTLY]
        return [COMMAND_FAILED]

    def check_run(self, verb: str, mishap: Mishap, pause_seconds: float) -> None:
        status = self.wait_for_end()
        repeated = self.check_positions(self.check_ledger())
        require(status in self.list_statuses(mishap), f"the tool's status is {status}")
        if self.way == "exec" and mishap.signal != signal.SIGKILL:
            died_after_work = mishap.variable == "FAIL_AFTER" or mishap.to_group and not (self.home / "held").exists()
            allowed = [line.split()[0] for line in self.read_ledger()[-1:] if died_after_work]
            require(repeated in ([], allowed), f"the next run repeats {repeated}")
        if self.way == "pipe" and mishap in (CALM, STOP) and pause_seconds < STALL_SECONDS:
            require(len(repeated) <= 1, f"the next run repeats {len(repeated)} records")
        if verb == "consume" and status == DONE and (mishap is CALM or self.way != "pipe"):
            require(self.positions == self.list_ends(), f"status 0 at {self.positions}, but the ends are {self.list_ends()}")

    def run_once(self, choices: random.Random, mishap: Mishap, pause_seconds: float) -> None:
        self.add_backlog(choices)
        late_batches = choices.choice([0, 3]) if self.verb == "follow" else 0
        trickle = [self.plan_records(choices, choices.randint(1, 2)) for _ in range(late_batches)]
        unread = len(self.list_unread())
        self.start(self.verb, choices.choice([[], ["--max-bytes", "3000"]]), self.choose_marks(choices, mishap, pause_seconds))
        for partition, text in trickle:
            self.produce(partition, text)
        if mishap.signal:
            self.send_signal(mishap, choices.choice([unread, 1 + int(choices.random() * unread / 2)]))
        elif mishap is CALM and self.verb == "follow":
            self.send_signal(STOP, unread)
        self.check_run(self.verb, mishap, pause_seconds)

    def run(self, seed: str, scale: int) -> bool:
        """Prints the result. One run in eight pauses until a save is due; in a long campaign, some also stall."""
        self.home.mkdir()
        (self.home / "reader").write_text(READERS[self.language])
        (self.home / "errors").touch()
        self.call_tool("consume", "--checkpoint", "position")
        order = random.Random(f"{seed} {self.topic}")
        mishaps = order.sample(MISHAPS * scale, len(MISHAPS) * scale)
        try:
            for number, mishap in enumerate(mishaps, 1):
                step = f"run {number}, {mishap.name}"
                pause_seconds = STALL_SECONDS if number % 44 == 0 else 1.2 if number % 8 == 3 else 0
                self.run_once(random.Random(f"{seed} {self.topic} {number}"), mishap, pause_seconds)
            step = "the last run"
            self.start("consume", [], {})
            self.check_run("consume", CALM, 0)
        except (Failure, subprocess.SubprocessError) as error:
            print(f"FAIL {self.topic}, {step}: {error}\n{(self.home / 'errors').read_text()}", end="", flush=True)
            return False
        finally:
            self.kill()
        records = sum(self.list_ends())
        print(f"case {self.topic}: {len(mishaps)} runs, {records} records, {self.finished - records} repeats", flush=True)
        return True


def main() -> int:
    seed = os.environ.get("LOGBROKER_TEST_SEED") or str(random.randrange(10**9))
    scale = int(os.environ.get("LOGBROKER_TEST_SCALE") or 1)
    pattern = sys.argv[1] if sys.argv[1:] else "*"
    cases = [Case(*kind) for kind in product(["exec", "batch", "pipe"], ["consume", "follow"], READERS)]
    cases = [case for case in cases if fnmatch(case.topic, pattern)]
    if not cases:
        sys.exit(f"readers.py: no case matches '{pattern}'; a case has a name such as pipe-follow-sh")
    print(f"LOGBROKER_TEST_SEED={seed}", flush=True)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # the readers would inherit an ignored SIGINT
    with ThreadPoolExecutor(4) as pool:
        passed = list(pool.map(lambda case: case.run(seed, scale), cases))
    if all(passed):
        return 0
    print(f"run again with LOGBROKER_TEST_SEED={seed} LOGBROKER_TEST_SCALE={scale}")
    return 1


if __name__ == "__main__":
    sys.exit(main())
