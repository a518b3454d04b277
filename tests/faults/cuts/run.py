#!/usr/bin/env python3
"""usage: LOGBROKER_BUILD=DIR run.py [PATTERN...]

Shows on real file systems that the broker keeps each record that it has acknowledged or shown, at its offset and with its bytes.
It needs root, /dev/fuse and loop devices. DIR may be the build of an earlier release. PATTERN selects some of these cases:

    FS-N         power cuts on ext4, xfs or btrfs, with the shipped broker.ini and each client's defaults, in N partitions
    thin-load    a thin volume with ext4 fills, while 16 partitions flush their own segments
    thin-queue   it fills while flushes wait for a thread, so that they begin after ext4 has aborted its journal

A cut loses the page cache, and all or a part of the device's write cache; see faults/slowdisk/disk.c.
The last two need a kernel such as Debian 12's to find a fault: Linux 6.1 hides errors there that Linux 7.3 reports.
LOGBROKER_TEST_SCALE multiplies the cuts and the fills.
"""

import fnmatch
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
from clients import Clients, Ledger  # noqa: E402
from kit import BUILD, SCALE, TOP  # noqa: E402
from kit.checks import Failure, run  # noqa: E402
from kit.slowdisk import MKFS_OPTIONS, Disk  # noqa: E402
from machine import Broker, wait_until  # noqa: E402
from thin import run_fills  # noqa: E402

CASES = [f"{file_system}-{partitions}" for partitions in (8, 1) for file_system in MKFS_OPTIONS] + ["thin-load", "thin-queue"]
UNSHARE = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--mount-proc", "--kill-child"]


class Cuts:
    """Each method cut_* starts the broker, and ends with a cut. The next complete start checks the ledger."""

    def __init__(self, programs: Path, file_system: str, partitions: int) -> None:
        self.programs = programs
        self.partitions = partitions
        self.disk = Disk(programs / "disk", file_system)
        self.broker = Broker(partitions)
        self.ledger = Ledger()
        self.clients: Clients | None = None
        self.counts: Counter[str] = Counter()
        self.start_seconds = 0.0
        self.disk.slow_down()

    def recover(self) -> None:
        began = time.monotonic()
        self.broker.start()
        stored = self.broker.read_all()
        self.start_seconds = time.monotonic() - began
        self.ledger.check(stored)
        self.ledger.seen |= stored

    def start_load(self, large_share: float = 0) -> None:
        self.recover()
        self.clients = Clients(self.ledger, self.programs)
        self.clients.start_load(large_share)

    def await_appends(self, count: int) -> None:
        goal = len(self.ledger.acknowledged) + count
        wait_until(lambda: len(self.ledger.acknowledged) >= goal or self.clients.errors, f"{count} appends")

    def await_journal(self) -> None:
        wait_until(self.broker.read_journal_headers, "a journal", pause=0.05)
        self.await_appends(100)

    def cut(self, moment: str) -> None:
        if self.clients and self.clients.errors:
            raise Failure(f"a client failed before the cut: {self.clients.errors[0]}")
        self.disk.cut_power(self.broker.kill)
        self.broker.process.wait()
        if self.clients:
            self.clients.end()
            self.clients = None
        self.counts[moment] += 1
        print(f"cut {moment}, after {len(self.ledger.acknowledged)} records")

    def cut_under_load(self) -> None:
        self.start_load(large_share=0.02)
        self.await_appends(random.randrange(300, 900))
        self.cut("under load")

    def cut_before_journal(self) -> None:
        for _ in range(5):
            self.start_load()
            self.await_appends(random.randrange(3, 20))
            self.cut("early")
            if not self.broker.read_journal_headers():
                return
        raise Failure("no cut came before the journal")

    def cut_in_journal(self) -> None:
        self.start_load()
        self.await_journal()
        self.await_appends(random.randrange(200))
        self.cut("in the journal")

    def cut_while_emptying(self) -> None:
        """Small appends use the journal. So several segments are flushed in a short time only to empty it."""
        flushed: dict[str, float] = {}

        def is_emptying() -> bool:
            now = time.monotonic()
            flushed.update(dict.fromkeys(self.broker.find_awaited_segments(), now))
            return sum(now - then < 0.2 for then in flushed.values()) >= min(3, self.partitions)

        self.start_load()
        self.await_journal()
        wait_until(is_emptying, "the flushes that empty the journal")
        self.cut("while it was emptied")

    def cut_after_emptying(self) -> None:
        def is_emptied() -> bool:
            return any(first.setdefault(path, header) != header for path, header in self.broker.read_journal_headers().items())

        self.start_load()
        self.await_journal()
        first = self.broker.read_journal_headers()
        wait_until(is_emptied, "an emptied journal", pause=0.02)
        self.await_appends(random.randrange(10))
        self.cut("after it was emptied")

    def cut_in_recovery(self) -> None:
        self.broker.launch()
        time.sleep(random.uniform(0, self.start_seconds))
        self.cut("in a start")

    def cut_after_recovery(self) -> None:
        self.recover()
        self.cut("after a start")


def run_cuts(programs: Path, file_system: str, partitions: int) -> str:
    cuts = Cuts(programs, file_system, partitions)
    steps = [
        cuts.cut_under_load, cuts.cut_before_journal,
        cuts.cut_under_load, cuts.cut_in_recovery, cuts.cut_after_recovery,
        cuts.cut_in_journal, cuts.cut_after_recovery,
        cuts.cut_while_emptying, cuts.cut_in_recovery,
        cuts.cut_after_emptying, cuts.cut_in_recovery, cuts.cut_before_journal,
    ]
    for step in steps * SCALE:
        step()
    cuts.recover()
    run("logbroker", "status", "--check")
    cuts.broker.kill()
    cuts.disk.remove()
    moments = ", ".join(f"{count} {moment}" for moment, count in cuts.counts.items())
    return (f"kept {len(cuts.ledger.acknowledged)} acknowledged and {len(cuts.ledger.seen)} seen records; "
            f"{cuts.counts.total()} cuts ({moments}) dropped {cuts.disk.lost_blocks} cached blocks")


def run_inside(name: str, programs: Path) -> int:
    """Runs as the first process of the case's namespaces."""
    os.chdir(tempfile.mkdtemp(dir=programs))
    run("ip", "link", "set", "lo", "up")
    began = time.monotonic()
    try:
        kind, variant = name.split("-")
        result = run_fills(programs, variant, SCALE) if kind == "thin" else run_cuts(programs, kind, int(variant))
    except Failure as error:
        subprocess.run(["tail", "-n", "15", "broker.err"], stderr=subprocess.DEVNULL)
        print(f"{__file__}:1:F:cuts:{name}:0: {error}")
        return 1
    print(f"| {name}: {result}; {time.monotonic() - began:.0f} s")
    return 0


def compile_programs(programs: Path) -> None:
    """Make does not build them, so that the cases also run against the build of an earlier release."""
    compiler = [os.environ.get("CC", "gcc"), "-std=c23", "-D_GNU_SOURCE", "-O2", "-Wall", "-Wextra", "-Werror"]
    run(*compiler, "-o", programs / "disk", TOP / "tests/faults/slowdisk/disk.c")
    run(*compiler, "-o", programs / "producer", f"-I{TOP}/client/lib", TOP / "tests/faults/cuts/producer.c",
        BUILD / ".libs/liblogbroker.a", "-pthread")
    run("env", "-C", TOP / "tests/libraries/go", "go", "build", "-buildvcs=false", "-tags=netgo", "-o", programs / "go-driver")


def find_obstacle(name: str) -> str | None:
    file_system = name.split("-")[0].replace("thin", "ext4")
    if not all(os.access(path, os.W_OK) for path in ("/dev/fuse", "/dev/loop-control")) or subprocess.call([*UNSHARE, "true"]):
        return "needs root, /dev/fuse and loop devices"
    if file_system not in Path("/proc/filesystems").read_text().split() and subprocess.call(["modprobe", "-q", file_system]):
        return f"needs a kernel with {file_system}"
    return None


def main() -> int:
    sys.stdout.reconfigure(line_buffering=True)
    if sys.argv[1:2] == ["--inside"]:
        return run_inside(sys.argv[2], Path(sys.argv[3]))
    names = [name for name in CASES if any(fnmatch.fnmatch(name, pattern) for pattern in sys.argv[1:] or ["*"])]
    if not names or not (BUILD / "logsupervisor").exists():
        sys.exit(__doc__)
    os.environ.update(PATH=f"{BUILD}:{os.environ['PATH']}:/usr/sbin:/sbin", LOGBROKER_CONTROL="control.sock")
    os.environ.pop("LOGBROKER_ADDR", None)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    programs = Path(tempfile.mkdtemp(prefix="cuts-")).resolve()
    failures = 0
    try:
        compile_programs(programs)
        for name in names:
            if obstacle := find_obstacle(name):
                print(f"SKIPPED {name}: {obstacle}")
            elif subprocess.call([*UNSHARE, sys.executable, Path(__file__).resolve(), "--inside", name, programs]) != 0:
                failures += 1
    finally:
        shutil.rmtree(programs)
    print(f"{100 * (len(names) - failures) // len(names)}%: Checks: {len(names)}, Failures: {failures}, Errors: 0")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
