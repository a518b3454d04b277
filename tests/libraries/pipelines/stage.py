"""What each case has: a broker, the processes of a pipeline, its input, and the verdict on its copies."""

import random
import re
import subprocess
from collections import Counter
from pathlib import Path

from kit.case import Case
from kit.checks import check, same
from kit.drivers import CRASH, until
from kit.roles import Role
from kit.table import Row
from kit.verdict import is_ordered

SHARES, PARTITIONS, KEYS, KEY_BYTES, NAME_BYTES, LIMIT = 2, 4, 12, 3, 11, 20
PRODUCING = "send", "run"
LARGE_BYTES = 5000  # A full disk could still put a smaller record into the last page of a segment.
ADVICE = r"seek --|limit\W+1\b|step over"


class Process:
    """One run of the program, from a start to its end."""

    def __init__(self, command: list[str], ledger: Path) -> None:
        self.ledger = ledger
        self.is_saved = True  # false if its last batch may come again
        with ledger.open("wb") as stdout, open("stderr", "ab") as stderr:
            self.child = subprocess.Popen(command, stdout=stdout, stderr=stderr)

    def list_batches(self) -> list[list[str]]:
        return [line.split() for line in self.ledger.read_text().split("\n")[:-1]]

    def find_last_batch(self) -> list[str]:
        return (self.list_batches() or [[]])[-1]

    def has_ended(self) -> bool:
        return self.child.poll() is not None

    def await_run(self) -> float:
        """Returns the time of day at which the run ended. A producer can keep the process for longer."""
        mark = Path(f"ended-{self.child.pid}")
        until(self.has_ended, "the end of the process")
        check(mark.exists(), f"the process has ended within its run, with the status {self.child.returncode}")
        return mark.stat().st_mtime

    def ends_with(self, status: int, cause: str) -> None:
        until(self.has_ended, f"the end after {cause}")
        same(self.child.returncode, status, f"the status after {cause}")
        self.is_saved = status == 0


class Stage(Case):
    def __init__(self, language: str, command: list[str], way: str, seed: str) -> None:
        super().__init__(Row(way, "", Role(), {}, partitions=PARTITIONS, ini="[topics]\ncopies = 3"), "full")  # a small disk
        self.language, self.command, self.way, self.random = language, command, way, random.Random(seed)
        self.records: list[str] = []
        self.bad_records = 0
        self.in_doubt: Counter[str] = Counter()  # the library may store these again, because their answer was lost
        self.runs: list[Process] = []
        self.shares: dict[int, Process] = {}

    def start_share(self, share: int, *end: str) -> Process:
        self.shares[share] = Process([*self.command, self.way, str(share), str(LIMIT), *end], Path(f"ledger-{len(self.runs)}"))
        self.runs.append(self.shares[share])
        return self.shares[share]

    def start_shares(self) -> None:
        for share in range(SHARES):
            self.start_share(share)
        self.catch_up()
        self.end_start()

    def make_records(self, keys: list[int], large: int = -1) -> list[str]:
        """`large` is the index of a record that a full disk must refuse."""
        records = [f"k{key:02}-{len(self.records) + index:07}".ljust(LARGE_BYTES * (index == large), "x")
                   for index, key in enumerate(keys)]
        self.records += records
        return records

    def make_work(self, is_large: bool = False) -> tuple[list[str], str, int]:
        """Returns several batches for each share, one of their records, and its share."""
        keys = self.random.choices(range(KEYS), k=self.random.randint(4 * LIMIT, 10 * LIMIT))
        index = self.random.randrange(len(keys))
        records = self.make_records(keys, index if is_large else -1)
        return records, records[index], find_partition(records[index]) % SHARES

    def append(self, records: list[str]) -> None:
        for partition in range(PARTITIONS):
            self.broker.append("events", partition, [record.encode() for record in records if find_partition(record) == partition])

    def check_running(self) -> None:
        same([process.child.poll() for process in self.shares.values()], [None] * len(self.shares), "the status of each share")

    def hold_at(self, record: str, upstream: bool = True) -> None:
        """Makes the relay hold all traffic at the record's copy, or else at the page with the record."""
        self.relay.held = None
        self.relay.hold_at(lambda chunk: record[:NAME_BYTES].encode() in chunk, upstream)

    def await_hold(self) -> None:
        until(lambda: self.check_running() or self.relay.held, "the record at which the relay holds")

    def catch_at_work(self, moment: str = "request", is_large: bool = False) -> int:
        """Holds a "page" on its way to the function, or a "request" on its way to the broker, or drops the "answer" to that.

        Returns the share that waits for it.
        """
        records, chosen, share = self.make_work(is_large)
        self.hold_at(chosen, upstream=moment != "page")
        self.append(records)
        self.await_hold()
        if moment == "answer":
            self.lose_answer()
        return share

    def lose_answer(self) -> None:
        self.relay.held.mute = True
        self.relay.release()
        until(lambda: self.relay.held.dropped_bytes, "the broker's answer")

    def doubt_last_batches(self, copies: int) -> None:
        self.in_doubt.update([record for process in self.shares.values() for record in process.find_last_batch()] * copies)

    def catch_up(self) -> None:
        """Waits until the functions have got a new record of each partition."""
        records = self.make_records(list(range(PARTITIONS)))
        self.append(records)
        until(lambda: self.check_running() or set(records) <= self.count_handled().keys(), "the last records")

    def count_handled(self) -> Counter[str]:
        return Counter(record for process in self.runs for batch in process.list_batches() for record in batch)

    def count_finished(self) -> Counter[str]:
        """Leaves out the batches that may still be at work."""
        return self.count_handled() - Counter(record for process in self.shares.values() for record in process.find_last_batch())

    def finish(self) -> None:
        """Lets the shares copy all records, stops them, and judges the whole case."""
        self.catch_up()
        for process in self.shares.values():
            process.child.terminate()
            process.ends_with(0, "the last SIGTERM")
        self.judge_copies()
        self.judge_repeats()
        self.judge_messages()

    def judge_copies(self) -> None:
        stored = [(partition, record.decode()) for partition, record in self.broker.read("copies")]
        copies = Counter(record for _, record in stored)
        lost = [record[:NAME_BYTES] for record in self.records if record not in copies]
        check(not lost, f"{len(lost)} of {len(self.records)} records are lost, such as {lost[:3]}")
        surplus = {record[:NAME_BYTES]: count for record, count in (copies - self.count_handled() - self.in_doubt).items()}
        same(surplus, {}, "the copies that neither a call of the function nor a lost answer explains")
        for key in sorted({record[:KEY_BYTES] for record in self.records}):
            places = [(partition, int(record[KEY_BYTES + 1:NAME_BYTES])) for partition, record in stored if record.startswith(key)]
            same(len({partition for partition, _ in places}), 1, f"the number of partitions with the key {key}")
            check(is_ordered([number for _, number in places]), f"the first copies of the key {key} are out of order")

    def judge_repeats(self) -> None:
        """A record may come once more only if it was in the last batch of a process that failed, gave up or was killed."""
        saved: set[str] = set()
        for process in self.runs:
            for batch in process.list_batches():
                check(1 <= len(batch) <= LIMIT, f"{process.ledger} has a batch of {len(batch)} records")
                same(sorted(saved.intersection(batch)), [], f"finished records that {process.ledger} repeats")
                saved.update(batch)
            if not process.is_saved:
                saved.difference_update(process.find_last_batch())

    def judge_messages(self) -> None:
        same(re.findall(CRASH, self.stderr(), re.MULTILINE), [], "signs of a crash on standard error")
        advice = [line for line in self.stderr().splitlines() if re.search(ADVICE, line)]
        check(len(advice) == self.bad_records, f"{self.bad_records} records were bad, but the advice to skip is: {advice}")


def find_partition(record: str) -> int:
    return int(record[1:KEY_BYTES]) % PARTITIONS
