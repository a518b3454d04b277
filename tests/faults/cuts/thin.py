"""Fills a thin volume: ext4 has free blocks, but its device cannot store them. The broker must refuse what it cannot keep."""

import os
import random
import signal
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from clients import connect_http, make_text
from kit.checks import Failure, wait_for
from kit.slowdisk import Disk
from machine import Broker, Record


class Fill:
    def __init__(self, programs: Path, partitions: int) -> None:
        self.partitions = range(partitions)
        self.disk = Disk(programs / "disk", "ext4")
        self.broker = Broker(partitions, record_format="plain", workers=1)  # Plain records never use the worker's journal.
        self.producers = [connect_http(f"/topics/events/{partition}?ack=forced") for partition in self.partitions]
        self.acknowledged: set[Record] = set()
        self.broker.start()

    def append(self, partition: int) -> bool:
        """Return False if the write or the flush has failed."""
        text = make_text(100)
        try:
            self.acknowledged.add((*self.producers[partition](text), text))
        except Failure as error:
            if not str(error).startswith(("502", "503")):
                raise
            return False
        return True

    def append_until_refused(self, partition: int) -> None:
        while self.append(partition):
            pass

    def fill_under_load(self) -> None:
        self.disk.limit_space(random.randrange(1 << 18, 1 << 20))
        with ThreadPoolExecutor(len(self.partitions)) as threads:
            list(threads.map(self.append_until_refused, self.partitions))

    def fill_with_queued_flushes(self) -> None:
        """The second records share a block with the first, so only the commit of the files' sizes needs new space."""
        self.disk.slow_down()
        with ThreadPoolExecutor(len(self.partitions)) as threads:
            if not all(threads.map(self.append, self.partitions)):
                raise Failure("a record was refused before the volume was full")
            sizes = {path: path.stat().st_size for path in Path("disk/data").glob("*/*.log")}
            self.disk.limit_space(0)
            self.disk.process.send_signal(signal.SIGSTOP)
            results = threads.map(self.append, self.partitions)
            # A write may have to wait for the disk.
            wait_for(lambda: all(path.stat().st_size != size for path, size in sizes.items()), seconds=3, pause=0.05)
            self.disk.process.send_signal(signal.SIGCONT)
            if all(list(results)):
                raise Failure("the full volume has refused no record")

    def count_lost_records(self) -> int:
        self.broker.kill()
        self.disk.unmount()
        self.disk.limit_space(1 << 30)
        self.disk.mount()
        self.broker.start()
        lost = self.acknowledged - self.broker.read_all()
        self.broker.kill()
        self.disk.remove()
        return len(lost)


# The method, the partitions and the number of fills. A worker has at most 32 threads.
VARIANTS = {"load": (Fill.fill_under_load, 16, 20), "queue": (Fill.fill_with_queued_flushes, 64, 3)}


def run_fills(programs: Path, variant: str, scale: int) -> str:
    method, partitions, count = VARIANTS[variant]
    home = Path.cwd()
    total = 0
    losses = []
    for _ in range(count * scale):
        os.chdir(tempfile.mkdtemp(dir=home))
        fill = Fill(programs, partitions)
        method(fill)
        total += len(fill.acknowledged)
        if lost := fill.count_lost_records():
            losses.append(lost)
    if losses or total == 0:
        raise Failure(f"{len(losses)} of {count * scale} fills lost {losses} of {total} acknowledged records")
    return f"kept {total} acknowledged records in {count * scale} fills"
