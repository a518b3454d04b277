"""The recipes that have a checkpoint and write records to files. They must keep each record through full disks and power cuts."""

import gzip
import json
import os
import random
import signal
import subprocess
import zlib
from base64 import b64encode
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from kit.broker import list_processes
from kit.case import Case, require
from kit.checks import Failure
from kit.manual import Commands, Display, Session, Source
from kit.powercut import Ext4Disk
from kit.roles import MARK, Role, after_marks
from kit.table import SURVIVES, Expected, Row, caught, expect
from kit.verdict import Observed

TOOL, TUTORIAL = "logbroker.1", "logbroker-tutorial.7"
HOME = Path("home")  # the disk; a checkpoint outside it survives what the records may not
FREE_BYTES = 200_000
COUNT = 1500  # for each partition; more than one batch


def read_lines() -> Iterator[bytes]:
    """A record counts only as a whole line, in a file that is not hidden."""
    for path in HOME.rglob("*"):
        if path.is_file() and "/." not in str(path):
            try:
                yield from (gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes()).split(b"\n")
            except (OSError, EOFError, zlib.error) as error:
                raise Failure(f"{path} is damaged: {error}") from error


@dataclass(kw_only=True)
class OnFailingDisk(Role):
    """After each mishap, the recipe runs again. The power also fails when that run has finished."""

    mishaps = ("drill",)
    endless: bool = False
    owed: set[bytes] = field(default_factory=set, init=False)

    def begin(self, case: Case) -> None:
        self.case, self.disk = case, Ext4Disk(HOME)
        for mishap in self.fill_disk, self.tear_first_record, self.interrupt:
            mishap()
            self.catch_up()
            self.cut_power()
            if missing := self.owed - set(read_lines()):
                raise Failure(f"after {mishap.__name__}, {len(missing)} of {len(self.owed)} records are missing")

    def append(self, count: int = COUNT, size: int = 750) -> None:
        """The records are random, so that gzip fills the disk too."""
        for partition in range(self.case.row.partitions):
            records = [MARK + b64encode(random.randbytes(size)) for _ in range(count)]
            self.case.broker.append(self.case.row.topic, partition, records)
            self.owed.update(records)

    def start(self) -> subprocess.Popen[bytes]:
        return self.case.start(HOME=str(HOME.resolve()), RUN=str(len(self.case.processes) + 1))

    def fill_disk(self) -> None:
        self.append()
        with self.disk.fill(FREE_BYTES):
            self.start()
            require(self.case.has_ended, "the full disk to end the recipe")
        if self.case.processes[-1].returncode == 0 or "No space left" not in self.case.stderr():
            raise Failure("the recipe has not reported the full disk")

    def tear_first_record(self) -> None:
        """The failed run leaves no whole copy of this record, so the next run must not continue its line."""
        self.append(1, 2 * FREE_BYTES)
        self.fill_disk()

    def interrupt(self) -> None:
        """Cuts the power after three quarters of the new records."""
        self.append()
        self.case.relay.hold_at(after_marks(COUNT * self.case.row.partitions * 3 // 4), upstream=False)
        self.start()
        require(lambda: self.case.relay.held, "the recipe to fetch its records")
        self.cut_power()
        self.case.relay.release()

    def has_no_lag(self) -> bool:
        rows = self.case.broker.tool("topics", "-o", "jsonl", "--checkpoint", "pos").splitlines()
        return not any(json.loads(row)["lag"] for row in rows)

    def catch_up(self) -> None:
        process = self.start()
        require(lambda: process.poll() is not None or self.endless and self.has_no_lag(), "the recipe to catch up")
        if process.returncode:
            raise Failure(f"the next run ended with status {process.returncode}")

    def cut_power(self) -> None:
        process = self.case.processes[-1]
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        require(lambda: all(fields[0] == "Z" for fields in list_processes([process.pid]).values()), "the recipe's end")
        self.disk.cut(random.Random(), loss=1)

    def finish(self, case: Case) -> Observed:
        return Observed(0, "")


def make_row(name: str, source: Source | str, edits: dict[str, str], result: Expected = SURVIVES, endless: bool = False,
             command: str = "cd; sh ../example", files: dict[str, Source | str] | None = None, topic: str = "events") -> Row:
    return Row(f"files-{name}", source, OnFailingDisk(endless=endless), expect(drill=result), command=command, edits=edits,
               files=files or {}, needs=("mkfs.ext4",), devices=("/dev/loop-control",), topic=topic, partitions=2)


JOB_OUTSIDE = {"/srv/job/": "../"}
# The first day is today, and each run comes a day later.
DAILY = """
date() { if [ "$*" = +%F ]; then command date -d "+$RUN days" +%F; else command date "$@"; fi; }
[ "$RUN" != 1 ] || . ./first-day
. ./example
"""
PLANTED = "logbroker consume --checkpoint ../pos events --exec-batch "

ROWS = [
    make_row("append", Session(TOOL, ">>events.txt"), JOB_OUTSIDE),
    make_row("batches", Session(TOOL, "gzip >$f &&"), JOB_OUTSIDE),
    make_row("all-at-once", Session(TOOL, "gzip >$f.new"), JOB_OUTSIDE),
    make_row("rotation", Session(TOOL, "conv=fsync"), JOB_OUTSIDE | {"/var/log/": ""}, endless=True),
    make_row("daily", Display(TUTORIAL, "flock"), {}, command=DAILY, files={"first-day": Commands(TUTORIAL, "yesterday")},
             topic="orders"),
    make_row("planted-torn", PLANTED + "'cat >>out; sync out'", {}, caught(", 1 of .* are missing")),
    make_row("planted-unflushed", PLANTED + "'cat >$LOGBROKER_PARTITION-$LOGBROKER_OFFSET'", {}, caught("records are missing")),
]
