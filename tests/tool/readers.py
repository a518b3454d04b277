"""A campaign against the tool's checkpoint: a file, --exec, --exec-batch and --exec-all, through failures, signals and kills.

    tests/tool/readers.sh [--disks] [PATTERN]

PATTERN selects cases, as in 'exec-*-sh'. --disks adds full disks and power cuts, and needs root. LOGBROKER_TEST_SCALE=N gives each
case each mishap N times. LOGBROKER_TEST_SEED repeats the choices, but not the timing.

A case runs the tool again and again with one checkpoint, and one mishap ends each run. The tool's standard output is the ledger.
A command copies each finished record there. After each run, these rules must hold:

  * The ledger continues each partition at its saved position, in order, and with whole lines.
  * The checkpoint counts no record that the ledger lacks.
  * If only the tool gets SIGTERM, no record repeats.
  * With --exec, only a kill or the disk repeats records, apart from the one whose command has failed or got the signal.
  * With --exec-all, all records of a run count as read, or none.
"""

import argparse
import json
import os
import random
import shlex
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from fnmatch import fnmatch
from functools import partial
from itertools import product
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
from kit import SCALE  # noqa: E402
from kit.checks import Failure, check, wait_or_fail  # noqa: E402
from kit.powercut import Ext4Disk  # noqa: E402

PARTITIONS = range(3)
PATIENCE_SECONDS = 120
DONE, INTERNAL, PARTLY, COMMAND_FAILED = 0, 1, 7, 10
OPTIONS = {"exec": "--exec", "batch": "--exec-batch", "all": "--exec-all"}
wait_until = partial(wait_or_fail, seconds=PATIENCE_SECONDS, pause=0.005)

# A record is "PARTITION-OFFSET PADDING". The environment names the records at which a reader pauses, waits for the file "released",
# or fails. The wait also ends when an interrupted campaign removes its directory.
READERS = {
    "sh": """
[ -z "$TRAP" ] || trap 'exit 0' INT TERM
while read -r name padding; do
    [ "$name" != "$PAUSE_AT" ] || sleep "$PAUSE_SECONDS"
    if [ "$name" = "$HOLD_AT" ]; then
        : >held
        while [ -e held ] && [ ! -e released ]; do sleep 0.01; done
    fi
    [ "$name" != "$FAIL_BEFORE" ] || exit 1
    echo "$name $padding" || exit 1
    [ "$name" != "$FAIL_AFTER" ] || kill -KILL $$
done
""",
    "python": """
import os, sys, time
if os.getenv("TRAP"):
    import signal
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: os._exit(0))
for line in sys.stdin:
    name = line.split()[0]
    if name == os.getenv("PAUSE_AT"):
        time.sleep(float(os.environ["PAUSE_SECONDS"]))
    if name == os.getenv("HOLD_AT"):
        open("held", "w").close()
        while os.path.exists("held") and not os.path.exists("released"):
            time.sleep(0.01)
    if name == os.getenv("FAIL_BEFORE"):
        sys.exit(1)
    print(line, end="", flush=True)
    if name == os.getenv("FAIL_AFTER"):
        os.kill(os.getpid(), 9)
""",
}
INTERPRETERS = {"sh": ["sh"], "python": [sys.executable, "-IS"]}


@dataclass(frozen=True)
class Mishap:
    name: str
    variable: str = ""  # tells the reader what to do at the chosen record
    signal: int = 0
    to_group: bool = False  # as from systemd or Ctrl-C
    trapped: bool = False  # the reader exits with 0 at the signal
    cuts_power: bool = False


CALM = Mishap("no mishap")
STOP = Mishap("SIGTERM to the tool", "HOLD_AT", signal.SIGTERM)
FULL = Mishap("a full disk")
MISHAPS = [
    CALM,
    STOP,
    Mishap("SIGINT to the group", "HOLD_AT", signal.SIGINT, to_group=True),
    Mishap("SIGKILL to the group", "HOLD_AT", signal.SIGKILL, to_group=True),
]
COMMAND_MISHAPS = [
    Mishap("a failing record", "FAIL_BEFORE"),
    Mishap("a reader that dies after its work", "FAIL_AFTER"),
    Mishap("SIGTERM to the group, with a trap", "HOLD_AT", signal.SIGTERM, to_group=True, trapped=True),
    Mishap("SIGKILL to the tool", "HOLD_AT", signal.SIGKILL),
]
DISK_MISHAPS = [
    FULL,
    Mishap("a power cut", "HOLD_AT", signal.SIGKILL, to_group=True, cuts_power=True),
    Mishap("a power cut after the run", cuts_power=True),
]


class Disk(Ext4Disk):
    def close(self) -> None:
        """Killed processes keep their files open for a moment."""
        wait_until(lambda: subprocess.run(["umount", self.path], stderr=subprocess.DEVNULL).returncode == 0, "the unmount")


class Case:
    """One way to read, with its own topic and directory."""

    def __init__(self, way: str, verb: str, language: str = "") -> None:
        self.way, self.verb, self.language = way, verb, language
        self.topic = f"{way}-{verb}-{language}".rstrip("-")
        self.home = Path(self.topic)
        self.ledger = self.home / "disk/ledger"
        self.checkpoint = "disk/position" if verb == "follow" else "position"  # the latter survives what the ledger may not
        self.paddings: list[list[int]] = [[] for _ in PARTITIONS]  # the length for each partition and offset
        self.positions = [0 for _ in PARTITIONS]
        self.finished = 0  # the lines of all ledgers
        self.torn = ""  # the part of a record that the tool finds at the end of its file
        self.tool: subprocess.Popen | None = None

    def call_tool(self, *arguments: str, text: str = "") -> str:
        return subprocess.run(["logbroker", *arguments, self.topic], cwd=self.home, input=text, stdout=subprocess.PIPE, text=True,
                              check=True).stdout

    def list_ends(self) -> list[int]:
        return [len(paddings) for paddings in self.paddings]

    def list_unread(self) -> list[tuple[int, int]]:
        return [(p, offset) for p in PARTITIONS for offset in range(self.positions[p], len(self.paddings[p]))]

    def format_record(self, partition: int, offset: int) -> str:
        return f"{partition}-{offset} {'x' * self.paddings[partition][offset]}"

    def read_ledger(self) -> list[str]:
        """Returns this run's lines. The last one is empty or torn. A power cut can leave zeros in place of lost data."""
        return self.ledger.read_text().partition("\0")[0].removeprefix(f"{self.torn}\n" if self.torn else "").split("\n")

    def plan_records(self, partition: int, paddings: list[int]) -> tuple[int, str]:
        first = len(self.paddings[partition])
        self.paddings[partition] += paddings
        return partition, "".join(f"{self.format_record(partition, first + n)}\n" for n in range(len(paddings)))

    def choose_records(self, choices: random.Random, count: int) -> tuple[int, str]:
        """Returns a partition and its next records. Some exceed a reader's buffer, and a few the tool's."""
        limits = choices.choices([20, 200, 10_000, 100_000], [500, 500, 4, 0.3], k=count)
        return self.plan_records(choices.choice(PARTITIONS), [choices.randint(1, longest) for longest in limits])

    def produce(self, partition: int, text: str) -> None:
        self.call_tool("produce", "-p", str(partition), text=text)

    def add_backlog(self, choices: random.Random) -> None:
        """--exec starts a process for each record, so it gets fewer."""
        largest = 600 if self.way != "exec" else 15 if self.language == "sh" else 4
        for _ in range(3):
            self.produce(*self.choose_records(choices, choices.choice([2, choices.randint(2, largest), largest])))

    def choose_marks(self, choices: random.Random, mishap: Mishap, pause_seconds: float) -> dict[str, str]:
        """Returns the reader's environment. The pause comes at the mishap's record, or before it."""
        unread = self.list_unread()
        partition, offset = unread[int(choices.choice([0, choices.random(), choices.random(), 1]) * (len(unread) - 1))]
        pause_at = offset - int(choices.choice([0, choices.random()]) * (offset - self.positions[partition]))
        marks = {mishap.variable: f"{partition}-{offset}"} if mishap.variable else {}
        if mishap.trapped:
            marks["TRAP"] = "yes"
        if pause_seconds:
            marks |= {"PAUSE_AT": f"{partition}-{pause_at}", "PAUSE_SECONDS": str(pause_seconds)}
        return marks

    def start(self, verb: str, options: list[str], marks: dict[str, str]) -> None:
        """Starts the tool in a new process group."""
        for name in "held", "released":
            (self.home / name).unlink(missing_ok=True)
        if self.way != "file":
            options = [*options, OPTIONS[self.way], shlex.join([*INTERPRETERS[self.language], "reader"])]
        with self.ledger.open("a") as ledger:
            self.tool = subprocess.Popen(["logbroker", verb, "--checkpoint", self.checkpoint, *options, self.topic], cwd=self.home,
                                         env=os.environ | marks | {"TMPDIR": "disk"}, process_group=0, text=True,
                                         stdin=subprocess.DEVNULL, stdout=ledger, stderr=subprocess.PIPE)

    def reset_ledger(self) -> None:
        """Keeps only a torn end, which is the tool's to mend. A power cut must not reach back before this."""
        self.torn = self.read_ledger()[-1] if self.way == "file" else ""
        self.ledger.write_text(self.torn)
        if self.ledger.parent.is_mount():
            subprocess.run(["sync", "-f", self.ledger], check=True)

    def has_ended(self) -> bool:
        """Leaves the tool unreaped, so that its process ID stays ours."""
        return os.waitid(os.P_PID, self.tool.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def send_signal(self, mishap: Mishap, after_records: int) -> None:
        """Sends it after so many records, or earlier if the reader waits at its mark."""
        wait_until(lambda: (self.home / "held").exists() or len(self.read_ledger()) > after_records or self.has_ended(),
                   "the reader to reach its record")
        (os.killpg if mishap.to_group else os.kill)(self.tool.pid, mishap.signal)
        (self.home / "released").touch()

    def wait_for_end(self) -> None:
        """A command can outlive the tool, and holds its standard error until then."""
        (self.home / "errors").write_text(self.tool.communicate(timeout=PATIENCE_SECONDS)[1])

    def kill(self) -> None:
        if self.tool and self.tool.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(self.tool.pid, signal.SIGKILL)

    def check_ledger(self) -> list[int]:
        """Returns the offset after each partition's last finished record."""
        reached = list(self.positions)
        for line in self.read_ledger()[:-1]:
            expected = [self.format_record(p, reached[p]) for p in PARTITIONS if reached[p] < len(self.paddings[p])]
            check(line in expected, f"the ledger has '{line[:40]}' of {len(line)} bytes, but the next offsets are {reached}")
            reached[int(line[0])] += 1
            self.finished += 1
        return reached

    def check_positions(self, reached: list[int]) -> list[str]:
        """Returns the finished records that the next run repeats."""
        rows = map(json.loads, self.call_tool("topics", "--checkpoint", self.checkpoint, "-o", "jsonl").splitlines())
        before, self.positions = self.positions, [row["position"] for row in rows]
        for p in PARTITIONS:
            check(self.positions[p] <= reached[p], f"skipped offsets {reached[p]} to {self.positions[p] - 1} of partition {p}")
            check(self.positions[p] >= before[p], f"partition {p} went back from {before[p]} to {self.positions[p]}")
        if self.way == "all":
            check(self.positions in (before, self.list_ends()), f"only a part of the run counts: {self.positions}")
        return [f"{p}-{offset}" for p in PARTITIONS for offset in range(self.positions[p], reached[p])]

    def list_statuses(self, mishap: Mishap) -> list[int]:
        """A signal can come too late for a consumer that no command holds."""
        if mishap is FULL:
            return [INTERNAL, COMMAND_FAILED]
        if mishap.signal == signal.SIGKILL:
            return [-signal.SIGKILL, DONE] if self.way == "file" else [-signal.SIGKILL]
        if mishap.signal:
            return [DONE, PARTLY]
        return [COMMAND_FAILED] if mishap.variable else [DONE]

    def check_run(self, verb: str, mishap: Mishap) -> None:
        status = self.tool.returncode
        repeated = self.check_positions(self.check_ledger())
        check(status in self.list_statuses(mishap), f"the tool's status is {status}")
        if mishap in DISK_MISHAPS or mishap.signal == signal.SIGKILL:
            return
        if self.way == "exec" or mishap in (CALM, STOP):
            may_have_finished = mishap.variable == "FAIL_AFTER" or mishap.to_group
            allowed = [line.split()[0] for line in self.read_ledger()[-2:-1] if may_have_finished]
            check(repeated in ([], allowed), f"the next run repeats {repeated}")
        if verb == "consume" and status == DONE:
            check(self.positions == self.list_ends(), f"status 0 at {self.positions}, but the ends are {self.list_ends()}")

    def choose_free_bytes(self, choices: random.Random) -> int:
        """Adds a large record, so that the unread ones cannot fit."""
        self.produce(*self.plan_records(choices.choice(PARTITIONS), [40_000]))
        return choices.randrange(sum(self.paddings[p][offset] for p, offset in self.list_unread()) - 20_000)

    def run_once(self, choices: random.Random, mishap: Mishap, pause_seconds: float) -> None:
        self.reset_ledger()
        self.add_backlog(choices)
        with ExitStack() as stack:
            if mishap is FULL:
                stack.enter_context(self.disk.fill(self.choose_free_bytes(choices)))
            late_batches = choices.choice([0, 3]) if self.verb == "follow" else 0
            trickle = [self.choose_records(choices, choices.randint(1, 2)) for _ in range(late_batches)]
            unread = len(self.list_unread())
            self.start(self.verb, choices.choice([[], ["--max-bytes", "3000"]]), self.choose_marks(choices, mishap, pause_seconds))
            for partition, text in trickle:
                self.produce(partition, text)
            if mishap.signal:
                self.send_signal(mishap, choices.choice([unread, 1 + int(choices.random() * unread / 2)]))
            elif self.verb == "follow" and self.list_statuses(mishap) == [DONE]:
                self.send_signal(STOP, unread)
            self.wait_for_end()
        if mishap.cuts_power:
            self.disk.cut(choices, loss=1)
        self.check_run(self.verb, mishap)

    def set_up(self, has_disk: bool) -> None:
        self.home.mkdir()
        if has_disk:
            self.disk = Disk(self.ledger.parent)
        else:
            self.ledger.parent.mkdir()
        if self.language:
            (self.home / "reader").write_text(READERS[self.language])
        (self.home / "errors").touch()
        self.ledger.touch()
        self.call_tool("consume", "--checkpoint", self.checkpoint, "--allow-pipe")

    def run(self, seed: str, scale: int, has_disk: bool) -> bool:
        """Prints the result. In one run of eight, the command pauses until a save is due."""
        self.set_up(has_disk)
        mishaps = (MISHAPS + (COMMAND_MISHAPS if self.language else []) + (DISK_MISHAPS if has_disk else [])) * scale
        random.Random(f"{seed} {self.topic}").shuffle(mishaps)
        try:
            for number, mishap in enumerate(mishaps, 1):
                step = f"run {number}, {mishap.name}"
                self.run_once(random.Random(f"{seed} {self.topic} {number}"), mishap, 1.2 if number % 8 == 3 else 0)
            step = "the last run"
            self.reset_ledger()
            self.start("consume", [], {})
            self.wait_for_end()
            self.check_run("consume", CALM)
        except (Failure, subprocess.SubprocessError) as error:
            print(f"FAIL {self.topic}, {step}: {error}\n{(self.home / 'errors').read_text()}", end="", flush=True)
            return False
        finally:
            self.kill()
            if has_disk:
                self.disk.close()
        records = sum(self.list_ends())
        print(f"case {self.topic}: {len(mishaps)} runs, {records} records, {self.finished - records} repeats", flush=True)
        return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--disks", action="store_true")
    parser.add_argument("pattern", nargs="?", default="*")
    options = parser.parse_args()
    seed = os.environ.get("LOGBROKER_TEST_SEED") or str(random.randrange(10**9))
    verbs = ["consume", "follow"]
    kinds = [*product(["exec", "batch"], verbs, READERS), *product(["all"], ["consume"], READERS), *product(["file"], verbs)]
    cases = [case for case in (Case(*kind) for kind in kinds) if fnmatch(case.topic, options.pattern)]
    if not cases:
        sys.exit(f"readers.py: no case matches '{options.pattern}'; a case has a name such as batch-follow-sh or file-consume")
    print(f"LOGBROKER_TEST_SEED={seed}", flush=True)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # the readers would inherit an ignored SIGINT
    with ThreadPoolExecutor(4) as pool:
        passed = list(pool.map(lambda case: case.run(seed, SCALE, options.disks), cases))
    if all(passed):
        return 0
    print(f"run again with LOGBROKER_TEST_SEED={seed} LOGBROKER_TEST_SCALE={SCALE}")
    return 1


if __name__ == "__main__":
    sys.exit(main())
