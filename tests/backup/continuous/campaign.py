#!/usr/bin/env python3
"""usage: campaign.py [--sample] [PATTERN...]

Kills the writer of a continuous backup, the broker or one worker under load, or cuts the writer's power. Before each restart it
restores the backup, and runs a broker and the consumers on the result.
Start it in a build that has tests/backup/continuous/campaign.so.

PATTERN selects rows of CASES. LOGBROKER_TEST_SCALE multiplies their mishaps. LOGBROKER_TEST_SEED repeats a case's victims, the
calls at which they die, and the records; the processes' timing still varies. A failed case keeps its directory.
"""

import contextlib
import fnmatch
import math
import os
import random
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
from campaign_check import Restore, find_points, parse_time  # noqa: E402
from campaign_load import PARTITIONS, RETENTION, Broker, Load, Partition, run_tool, wait_until  # noqa: E402
from campaign_writer import CHANGES, Writer  # noqa: E402
from kit.powercut import Ext4Disk, StrictDisk  # noqa: E402

KILLS = ["writer", "writer", "broker", "worker"]
CUTS = ["power", "power", "power", "writer"]  # A kill leaves unflushed changes for the next cut.
LOSSES = [(1, 0), (0, 1), (1, 1), (0.5, 0.5)]  # The share of unflushed changes that the state and the destination lose.
ALARM = re.compile(r"(missing or short|not continue|another writer|damaged).*")


class Case(NamedTuple):
    name: str
    victims: list[str]  # Without any, the power fails at each call of a first start.
    count: int
    sample: int
    write_mode: str
    expires: bool
    disk: type[StrictDisk | Ext4Disk] = StrictDisk


CASES = [
    Case("kills-file", KILLS, 40, 0, "file", False),
    Case("kills-mapped", KILLS, 40, 4, "mapped", False),
    Case("kills-file-expiring", KILLS, 60, 4, "file", True),
    Case("kills-mapped-expiring", KILLS, 60, 0, "mapped", True),
    Case("cuts-first-start", [], 120, 4, "file", False),
    Case("cuts", CUTS, 40, 4, "file", False),
    Case("cuts-expiring", CUTS, 60, 0, "mapped", True),
    Case("cuts-ext4", CUTS, 40, 0, "file", True, Ext4Disk),
]


class Campaign:
    def __init__(self, case: Case, home: Path, seed: str) -> None:
        self.case = case
        self.chance = random.Random(f"{seed} {case.name}")
        self.broker = Broker(home)
        self.load = Load(self.broker)
        self.counts: Counter[str] = Counter()

    def run(self, count: int) -> None:
        with contextlib.ExitStack() as stack:
            self.start_broker()
            stack.callback(self.broker.kill)
            stack.callback(self.load.stop)
            wait_until(lambda: all(saved.before(("kept", 0), time.time()) for saved in self.load.saved.values()), "the consumers")
            if self.case.victims:
                self.run_mishaps(count)
            else:
                self.run_first_starts(count)

    def start_broker(self) -> None:
        self.broker.start(self.case.write_mode, RETENTION)
        self.load.start(self.chance)

    def make_writer(self) -> contextlib.closing[Writer]:
        home = self.broker.home / "writer"
        shutil.rmtree(home, ignore_errors=True)
        self.writer = Writer(home, self.load, "1s" if self.case.expires else "7d", self.case.disk, self.chance)
        self.confirmed = 0.0  # The time of the newest point that the writer has certainly finished.
        return contextlib.closing(self.writer)

    def run_first_starts(self, count: int) -> None:
        rows = [(calls, losses) for calls in range(1, self.case.count // len(LOSSES) + 1) for losses in LOSSES]
        for calls, losses in self.chance.sample(rows, min(count, len(rows))):
            with self.make_writer():
                self.writer.hold_at([CHANGES] * calls)
                self.writer.start()
                self.await_writer(self.writer.arrived.is_set, f"call {calls}")
                self.strike("power", losses)
                self.await_points()
                self.stop_writer()

    def run_mishaps(self, count: int) -> None:
        victims = self.case.victims * (count // len(self.case.victims))
        self.chance.shuffle(victims)
        with self.make_writer():
            self.writer.start()
            self.await_points()
            for victim in victims:
                self.await_moment()
                self.strike(victim, self.chance.choice(LOSSES))
                # Otherwise the next mishap falls into the recovery from this one.
                if self.chance.random() < 0.7:
                    self.check_next_point()
            self.await_points()
            if self.case.expires:
                self.await_expiry()
            wait_until(lambda: all(start or topic == "kept" for (topic, _), start in self.find_starts().items()), "removals")
            self.load.stop()
            self.stop_writer()

    def await_expiry(self) -> None:
        newest = max(self.writer.dest.iterdir())
        self.await_writer(lambda: not newest.exists(), f"the expiry of {newest.name}")
        left = [folder.name for folder in self.writer.dest.iterdir() if folder < newest]
        assert not left, f"these folders did not expire: {left}"
        self.counts["folders"] = int(newest.name.split("-")[0])

    def await_moment(self) -> None:
        """The writer mostly sleeps, so most mishaps wait for one of its calls."""
        moments = [[], [["open"]] * self.chance.randint(1, 20), [CHANGES] * self.chance.randint(1, 30)]
        if self.case.expires:
            moments += [[[call]] + [CHANGES] * self.chance.randint(0, 15) for call in ("mkdir", "unlink")]
        calls = self.chance.choices(moments, [1, 1, 4, 2, 1][:len(moments)])[0]
        if calls:
            self.writer.hold_at(calls)
            self.await_writer(self.writer.arrived.is_set, f"the calls {calls}")
        else:
            time.sleep(self.chance.uniform(0, 0.3))

    def strike(self, victim: str, losses: tuple[float, float]) -> None:
        self.counts[victim] += 1
        print(f"{self.case.name}: {victim}{losses if victim == 'power' else ''} at {self.writer.last_call}")
        self.check_writer()
        self.note_confirmed()
        if victim == "power":
            self.writer.cut_power(self.chance, losses)
        elif victim == "writer":
            self.writer.kill()
        elif victim == "worker":
            self.broker.kill_worker(self.chance.randrange(2))
        else:
            self.broker.kill()
            self.load.stop()
        self.struck = time.time()
        self.writer.release()
        if victim in ("broker", "worker"):
            time.sleep(self.chance.uniform(0, 0.2))  # The writer continues its round without them.
        starts = None if victim == "broker" else self.hold_and_find_starts()
        restore = self.restore()
        assert restore.time >= self.confirmed, f"restored the point of {restore.time}, but that of {self.confirmed} was finished"
        if victim == "broker":
            self.start_broker()
        restore.check_starts(starts or self.find_starts())
        if victim in ("power", "writer"):
            self.writer.start()

    def find_starts(self) -> dict[Partition, int]:
        return {partition: self.broker.find_offsets(partition).start for partition in PARTITIONS}

    def hold_and_find_starts(self) -> dict[Partition, int]:
        self.writer.hold()
        return self.find_starts()

    def restore(self, *options: str) -> Restore:
        self.writer.hold()  # Otherwise the folder could expire during the restore.
        statuses = (0,) if self.confirmed else (0, 2, 4, 6, 7)  # DEST may be missing or empty.
        self.load.appends_left = 30  # On a busy machine, each slow restore would make the next one slower.
        restore = Restore(self.load, self.writer.dest, self.case.write_mode, *options, statuses=statuses)
        self.load.appends_left = math.inf
        self.writer.release()
        self.counts["restores"] += bool(restore.time)
        self.counts["records compared"] += sum(map(len, restore.offsets.values()))
        return restore

    def find_confirmed(self) -> list[Path]:
        """Return the points that have a successor in their folder."""
        points = find_points(self.writer.dest)
        return [point for point, after in zip(points, points[1:], strict=False) if point.parents[1] == after.parents[1]]

    def note_confirmed(self) -> float:
        self.confirmed = max([self.confirmed, *map(parse_time, self.find_confirmed()[-1:])])
        return self.confirmed

    def await_points(self) -> None:
        now = time.time()
        self.await_writer(lambda: self.note_confirmed() > now, "a new point")

    def check_next_point(self) -> None:
        """Later points could hide a fault of the first one after a mishap."""
        self.await_points()
        starts = self.hold_and_find_starts()
        points = find_points(self.writer.dest)
        newest = [point for point in self.find_confirmed() if point.parents[1] == points[-1].parents[1]]
        for point in [point for point in newest if parse_time(point) > self.struck][:1]:
            restore = self.restore("--at", point.name)
            assert restore.time == parse_time(point), f"restored the point of {restore.time} instead of {point}"
            restore.check_starts(starts)
        self.writer.release()

    def await_writer(self, condition: Callable[[], bool], what: str) -> None:
        def check() -> bool:
            self.check_writer()
            return condition()

        wait_until(check, what)

    def check_writer(self) -> None:
        assert self.writer.process.poll() is None, f"the writer has exited with {self.writer.process.returncode}"
        assert not self.load.failures, f"a client has failed: {self.load.failures}"
        alarm = ALARM.search(self.writer.log.read_text())
        assert not alarm, f"the writer reports a fault: {alarm[0]}"
        assert self.case.expires or len(list(self.writer.dest.glob("*"))) <= 1, "the writer began a second folder"

    def stop_writer(self) -> None:
        self.check_writer()
        now = time.time()
        self.writer.process.terminate()
        assert self.writer.process.wait(100) == 0, f"the writer has exited with {self.writer.process.returncode} after SIGTERM"
        self.writer.cut_power(self.chance, (1, 1))
        starts = self.find_starts()
        restore = self.restore()
        restore.check_starts(starts)
        for partition, offsets in restore.offsets.items():
            assert offsets.stop >= self.load.acknowledged.before(partition, now), f"the last round left records of {partition}"
        if not self.case.expires:
            listing = run_tool("restore", "--list", self.writer.dest).stdout
            assert not re.search(r" (late|broken) ", listing), listing


def run_case(case: Case, count: int, seed: str) -> bool:
    home = Path(tempfile.mkdtemp(prefix="campaign-")).resolve()
    campaign = Campaign(case, home, seed)
    began = time.monotonic()
    try:
        campaign.run(count)
    except Exception as error:
        traceback.print_exc()
        subprocess.run(["tail", "-n", "15", home / "writer/writer.err"])
        print(f"{__file__}:1:F:campaign:{case.name}:0: {error}\nrun again with LOGBROKER_TEST_SEED={seed}; the files are in {home}")
        return False
    shutil.rmtree(home)
    counts = ", ".join(f"{name} {number}" for name, number in sorted(campaign.counts.items()))
    print(f"| {case.name}: {counts}; {time.monotonic() - began:.0f} s")
    return True


def unshare_mounts() -> bool:
    """Run this program again in its own mount namespace, so that its mounts end with it. Return False without the rights."""
    if "CAMPAIGN_UNSHARED" in os.environ:
        return True
    if os.access("/dev/loop-control", os.W_OK) and subprocess.run(["unshare", "--mount", "true"]).returncode == 0:
        os.execvpe("unshare", ["unshare", "--mount", sys.executable, *sys.argv], os.environ | {"CAMPAIGN_UNSHARED": "1"})
    return False


def main() -> int:
    sample = "--sample" in sys.argv
    patterns = [word for word in sys.argv[1:] if word != "--sample"] or ["*"]
    cases = [case for case in CASES if (case.sample or not sample) and any(fnmatch.fnmatch(case.name, word) for word in patterns)]
    if not cases:
        sys.exit(__doc__)
    can_mount = any(case.disk is Ext4Disk for case in cases) and unshare_mounts()
    has_zstd = "libzstd" not in run_tool("restore", "--list", "/dev/null", statuses=(1, 2, 4)).stderr
    seed = os.environ.get("LOGBROKER_TEST_SEED", str(random.randrange(10**9)))
    scale = int(os.environ.get("LOGBROKER_TEST_SCALE", 1))
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))  # A StrictDisk keeps its files open.
    print(f"| LOGBROKER_TEST_SEED={seed}")
    failures = 0
    for case in cases:
        if not has_zstd:
            print(f"SKIPPED {case.name}: built without libzstd")
        elif case.disk is Ext4Disk and not can_mount:
            print(f"SKIPPED {case.name}: needs root and a loop device")
        elif not run_case(case, scale * (case.sample if sample else case.count), seed):
            failures += 1
    print(f"{100 * (len(cases) - failures) // len(cases)}%: Checks: {len(cases)}, Failures: {failures}, Errors: 0")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
