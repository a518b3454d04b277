#!/usr/bin/env python3
"""Two shares of a keyed pipeline from topic to topic meet mishaps in a random order, in each library.

    LOGBROKER_BUILD=DIR tests/pipelines/run.py [--keep] [LANGUAGE | [LANGUAGE]:WAY]...

LANGUAGE is python, asyncio, go or node. WAY is one of these:

    send            run_batches, whose function gives each record to a producer
    append_many     run_batches, whose function stores the batch with one call
    run             run, whose function gives its record to a producer

The mishaps are SIGKILL, SIGTERM, a bad record and a restart of the broker. No record may be lost, and the first copies of each key
must be in order. A kill or an error may repeat the batch at work, and SIGTERM nothing.

Each program here has the arguments WAY SHARE LIMIT, and copies the topic "events" to "copies". A record begins with its key.
The function first prints its batch in one line; that is the ledger. It fails at a record while a file has that record's name.

LOGBROKER_TEST_SCALE=N runs N rounds. LOGBROKER_TEST_SEED repeats the choices, but not the timing.
As in tests/examples, each case has its own broker, relay and namespaces. --keep keeps its directory.
"""

import argparse
import os
import random
import re
import signal
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path[:0] = [str(HERE.parent / "examples"), str(HERE.parent / "libraries")]

import run as examples  # noqa: E402
from case import Case  # noqa: E402
from launcher import PROCESSORS, Launcher  # noqa: E402
from mishaps import end_broker, start_again  # noqa: E402
from roles import Role  # noqa: E402
from scene import CRASH, SCALE, check, same, until  # noqa: E402
from table import Row  # noqa: E402
from verdict import is_ordered  # noqa: E402

WAYS = "send", "append_many", "run"
NEEDS = {"python": "python3", "asyncio": "python3", "go": "go", "node": "node"}
SHARES, PARTITIONS, KEYS, KEY_BYTES, LIMIT = 2, 4, 12, 3, 20
CASE_SECONDS = 600 * SCALE


class Process:
    """One run of the program, from a start to its end."""

    def __init__(self, command: list[str], ledger: Path) -> None:
        self.ledger = ledger
        with ledger.open("wb") as stdout, open("stderr", "ab") as stderr:
            self.child = subprocess.Popen(command, stdout=stdout, stderr=stderr)

    def list_batches(self) -> list[list[str]]:
        return [line.split() for line in self.ledger.read_text().split("\n")[:-1]]

    def find_last_batch(self) -> list[str]:
        return (self.list_batches() or [[]])[-1]

    def has_ended(self) -> bool:
        return self.child.poll() is not None

    def ends_with(self, status: int, cause: str) -> None:
        until(self.has_ended, f"the end after {cause}")
        same(self.child.returncode, status, f"the status after {cause}")


class Campaign(Case):
    def __init__(self, command: list[str], way: str, seed: str) -> None:
        super().__init__(Row(way, "", Role(), {}, partitions=PARTITIONS, ini="[topics]\ncopies = 3"), "")
        self.command, self.way, self.random = command, way, random.Random(seed)
        self.records: list[str] = []
        self.in_doubt: Counter[str] = Counter()  # a producer may store these again, because their answer was lost
        self.runs: list[Process] = []
        self.shares = [self.start_share(share) for share in range(SHARES)]
        self.end_start()

    def start_share(self, share: int) -> Process:
        self.runs.append(Process([*self.command, self.way, str(share), str(LIMIT)], Path(f"ledger-{len(self.runs)}")))
        return self.runs[-1]

    def make_records(self, keys: list[int]) -> list[str]:
        records = [f"k{key:02}-{number:07}" for number, key in enumerate(keys, len(self.records))]
        self.records += records
        return records

    def make_work(self) -> tuple[list[str], str, int]:
        """Returns several batches for each share, one of their records, and its share."""
        records = self.make_records(self.random.choices(range(KEYS), k=self.random.randint(4 * LIMIT, 10 * LIMIT)))
        chosen = self.random.choice(records)
        return records, chosen, find_partition(chosen) % SHARES

    def append(self, records: list[str]) -> None:
        for partition in range(PARTITIONS):
            self.broker.append("events", partition, [record.encode() for record in records if find_partition(record) == partition])

    def check_running(self) -> None:
        same([process.child.poll() for process in self.shares], [None] * SHARES, "the status of each share")

    def catch_at_work(self) -> int:
        """Holds all traffic while a request with a copy is on its way to the broker. Returns the share that sent it."""
        records, chosen, share = self.make_work()
        self.relay.held = None
        self.relay.hold_at(lambda chunk: chosen.encode() in chunk, upstream=True)
        self.append(records)
        until(lambda: self.check_running() or self.relay.held, f"the copy of {chosen}")
        return share

    def lose_answer(self) -> None:
        self.relay.held.mute = True
        self.relay.release()
        until(lambda: self.relay.held.dropped_bytes, "the broker's answer")

    def work_briefly(self) -> None:
        self.relay.release()
        time.sleep(self.random.uniform(0, 0.01))

    def kill_share(self, moment: str) -> None:
        """The moment is before the broker gets a "request", before its "answer" arrives, or "any"."""
        share = self.catch_at_work()
        if moment == "answer":
            self.lose_answer()
        elif moment == "any":
            self.work_briefly()
        self.shares[share].child.kill()
        self.shares[share].ends_with(-signal.SIGKILL, "SIGKILL")
        self.relay.held.cut()
        self.relay.release()
        self.shares[share] = self.start_share(share)

    def stop_share(self) -> None:
        share = self.catch_at_work()
        if self.random.random() < 0.5:
            self.work_briefly()
        self.shares[share].child.terminate()
        self.work_briefly()
        self.shares[share].ends_with(0, "SIGTERM")
        self.shares[share] = self.start_share(share)

    def refuse_record(self) -> None:
        records, chosen, share = self.make_work()
        Path(chosen).touch()
        self.append(records)
        self.shares[share].ends_with(1, "a bad record")
        check(f"bad record {chosen}" in self.stderr(), "the error of the function did not end the run")
        Path(chosen).unlink()
        self.shares[share] = self.start_share(share)

    def restart_broker(self, number: signal.Signals) -> None:
        """append_many fails if its outcome is unknown, and its share then starts again. A producer retries."""
        self.catch_at_work()
        if self.random.random() < 0.5:
            self.lose_answer()
        end_broker(self, number)
        if self.way != "append_many":
            self.in_doubt.update(record for process in self.shares for record in process.find_last_batch())
        start_again(self)
        self.catch_up(may_fail=self.way == "append_many")

    def catch_up(self, may_fail: bool = False) -> None:
        """Waits until the functions have got a new record of each partition."""
        def has_caught_up() -> bool:
            for share, process in enumerate(self.shares):
                if may_fail and process.child.poll() == 1:
                    self.shares[share] = self.start_share(share)
            self.check_running()
            return set(records) <= self.count_handled().keys()

        records = self.make_records(list(range(PARTITIONS)))
        self.append(records)
        until(has_caught_up, "the last records")

    def count_handled(self) -> Counter[str]:
        return Counter(record for process in self.runs for batch in process.list_batches() for record in batch)

    def play(self) -> None:
        mishaps = [partial(self.kill_share, moment) for moment in ("request", "request", "answer", "any", "any")]
        mishaps += [self.stop_share, self.refuse_record] * 2
        mishaps += [partial(self.restart_broker, number) for number in (signal.SIGTERM, signal.SIGKILL)]
        for mishap in self.random.sample(mishaps * SCALE, len(mishaps) * SCALE):
            mishap()
        self.catch_up()
        for process in self.shares:
            process.child.terminate()
            process.ends_with(0, "the last SIGTERM")

    def judge_copies(self) -> None:
        stored = [(partition, record.decode()) for partition, record in self.broker.read("copies")]
        copies = Counter(record for _, record in stored)
        lost = [record for record in self.records if record not in copies]
        check(not lost, f"{len(lost)} of {len(self.records)} records are lost, such as {lost[:3]}")
        same(list(copies - self.count_handled() - self.in_doubt), [], "records with more copies than calls of the function")
        for key in sorted({record[:KEY_BYTES] for record in self.records}):
            places = [(partition, int(record[KEY_BYTES + 1:])) for partition, record in stored if record.startswith(key)]
            same(len({partition for partition, _ in places}), 1, f"the number of partitions with the key {key}")
            check(is_ordered([number for _, number in places]), f"the first copies of the key {key} are out of order")

    def judge_repeats(self) -> None:
        """A record may come once more only if it was in the last batch of a process that failed or was killed."""
        saved: set[str] = set()
        for process in self.runs:
            for batch in process.list_batches():
                check(1 <= len(batch) <= LIMIT, f"{process.ledger} has a batch of {len(batch)} records")
                same(sorted(saved.intersection(batch)), [], f"finished records that {process.ledger} repeats")
                saved.update(batch)
            if process.child.returncode != 0:
                saved.difference_update(process.find_last_batch())


def find_partition(record: str) -> int:
    return int(record[1:KEY_BYTES]) % PARTITIONS


def run_inside(command: list[str], way: str, seed: str) -> int:
    campaign = Campaign(command, way, seed)
    campaign.play()
    campaign.judge_copies()
    campaign.judge_repeats()
    same(re.findall(CRASH, campaign.stderr(), re.MULTILINE), [], "signs of a crash on standard error")
    return 0


def run_case(launcher: Launcher, scratch: Path, name: str) -> str:
    """Returns why the case failed, or nothing."""
    directory = scratch / name.replace(":", ".")
    directory.mkdir()
    passed, text = launcher.run(name, directory)
    return "" if passed else text + "".join(examples.read_end(directory / log) for log in ("stderr", "broker.err"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", action="store_true", help="keep the directories of the cases")
    parser.add_argument("cases", nargs="*", metavar="LANGUAGE:WAY")
    options = parser.parse_args()
    examples.set_environment()
    seed = os.environ.get("LOGBROKER_TEST_SEED") or random.randrange(2**31)
    print(f"LOGBROKER_TEST_SEED={seed}")
    scratch, build = examples.make_scratch("pipelines.", options.keep), os.environ["LOGBROKER_BUILD"]
    python, go = [sys.executable, "-S", "-X", f"pycache_prefix={scratch}/pycache"], f"{build}/tests/pipelines/go-pipeline"
    commands = {"python": [*python, f"{HERE}/pipeline.py"], "asyncio": [*python, f"{HERE}/pipeline_async.py"], "go": [go],
                "node": ["node", f"{HERE}/pipeline.mjs"]}
    os.environ.update(PYTHONPATH=str(HERE.parents[1] / "client/python"), PYTHONDONTWRITEBYTECODE="", GORACE="atexit_sleep_ms=0")
    cases = {f"{language}:{way}": partial(run_inside, command, way, f"{seed} {language} {way}")
             for language, command in commands.items() for way in WAYS}
    chosen = examples.choose({name: name for name in cases}, options.cases)
    launcher = Launcher(cases, CASE_SECONDS)
    names = [name for name in chosen if examples.can_run(name, launcher.obstacle, [NEEDS[name.partition(":")[0]]])]
    if any(name.startswith("go:") for name in names):
        on_disk = os.environ | {"TMPDIR": build}  # its files would fill a small /dev/shm
        if subprocess.call(["go", "build", "-buildvcs=false", "-race", "-o", go], cwd=HERE, env=on_disk):
            sys.exit("run.py: error: the program for Go does not build")
    with ThreadPoolExecutor(2 * PROCESSORS) as runners:
        reasons = list(runners.map(partial(run_case, launcher, scratch), names))
    return examples.report("pipelines", len(chosen), [pair for pair in zip(names, reasons, strict=True) if pair[1]])


if __name__ == "__main__":
    sys.exit(main())
