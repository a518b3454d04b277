"""The work that an example gets, and what is observed of it. A row with other needs derives its own role from one of these."""

import re
import subprocess
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import IO

from kit.case import Case, require
from kit.checks import Failure, wait_for
from kit.relay import Trigger
from kit.verdict import Observed, count_doubles, is_ordered

FOR_ALL = ("calm", "restart", "kill", "frozen", "slow")
FOR_WRITERS = ("lost", "full")
FOR_READERS = ("retention", "restore")
OUTAGES = ("restart", "kill", "frozen")
MARK = b"rec-"
RECORD = re.compile(rb"rec-(\d{7})-x*-end")
KEYS = 50


def make_record(number: int, size: int) -> str:
    return f"rec-{number:07}-{'x' * (size - 16)}-end"


def find_numbers(text: bytes) -> list[int]:
    """The numbers of the whole records in `text`, whatever surrounds them."""
    return [int(number) for number in RECORD.findall(text)]


def after_marks(count: int, mark: bytes = MARK) -> Trigger:
    def trigger(chunk: bytes) -> bool:
        nonlocal count
        count -= chunk.count(mark)
        return count <= 0

    return trigger


def is_append(chunk: bytes) -> bool:
    """True for the beginning of a POST or a PRODUCE."""
    return chunk.startswith(b"POST ") or chunk[4:6] == b"\0\1"


@dataclass(kw_only=True)
class Role:
    backlog: int = 10000  # the records of 1,000 bytes for "slow"

    @property
    def mishaps(self) -> tuple[str, ...]:
        return FOR_ALL + FOR_WRITERS

    def target(self, case: Case) -> str:
        """The topic that the example appends to."""
        return case.row.topic

    def begin(self, case: Case) -> None:
        """Starts the example, and sets the point at which the relay holds its traffic."""
        raise NotImplementedError

    def press(self, case: Case) -> None:
        """Offers more work while the mishap lasts."""

    def finish(self, case: Case) -> Observed:
        """Offers the rest of the work after the mishap, and waits for it."""
        raise NotImplementedError


@dataclass(kw_only=True)
class Writer(Role):
    """Appends the lines that it reads."""

    line: str = "{record}\n"  # with {key}, the records of each key must stay in one partition
    into: str = ""  # a file that the example follows instead of standard input; the file also gets uncounted lines
    endless: bool = False  # the example does not exit at the end of its input
    ordered: bool = True  # each partition must have its records in the order of the input
    records: int = 2000  # of 200 bytes

    def begin(self, case: Case) -> None:
        self.count, self.size = (self.backlog, 1000) if case.mishap == "slow" else (self.records, 200)
        self.pressed, self.over = threading.Event(), threading.Event()
        sink = self._start_on_file(case) if self.into else case.start(subprocess.PIPE).stdin
        case.relay.hold_at(after_marks(self.count // 4), upstream=True)
        threading.Thread(target=self._feed, args=(case, sink), daemon=True).start()

    def _start_on_file(self, case: Case) -> IO[bytes]:
        def probe_has_arrived() -> bool:
            file.write(self.line.format(record="probe", key="probe").encode())
            return case.has_ended() or case.broker.count(case.row.topic) > 0

        file = open(self.into, "ab", buffering=0)
        case.start()
        require(probe_has_arrived, "the first line")
        return file

    def _write(self, sink: IO[bytes], first: int, end: int) -> None:
        lines = (self.line.format(record=make_record(n, self.size), key=f"key{n % KEYS}") for n in range(first, end))
        sink.write("".join(lines).encode())
        sink.flush()

    def _feed(self, case: Case, sink: IO[bytes]) -> None:
        """Input is half before the mishap, a quarter during it and a quarter after it, unless the example waits for all of it."""
        half, step = self.count // 2, self.count // 40
        with suppress(BrokenPipeError), sink:
            self._write(sink, 0, half)
            if case.mishap != "slow" and wait_for(lambda: case.relay.held, 5):
                self.pressed.wait()
                for _ in range(10):
                    self._write(sink, half, half + step)
                    half += step
                    time.sleep(0.1)
                self.over.wait()
            self._write(sink, half, self.count)

    def press(self, case: Case) -> None:
        self.pressed.set()

    def _read_log(self, case: Case) -> dict[int, list[int]]:
        stored = defaultdict(list)
        for partition, record in case.broker.read(case.row.topic):
            stored[partition] += find_numbers(record)
        return stored

    def _has_stored_all(self, case: Case) -> bool:
        return case.broker.count(case.row.topic) >= self.count and len(set().union(*self._read_log(case).values())) == self.count

    def finish(self, case: Case) -> Observed:
        self.pressed.set()
        self.over.set()
        case.await_work(lambda: self.endless and self._has_stored_all(case), lambda: case.broker.count(case.row.topic))
        stored = self._read_log(case)
        numbers = [number for partition in stored.values() for number in partition]
        homes = {(number % KEYS, partition) for partition in stored for number in stored[partition]}
        if "{key}" in self.line and len(homes) > len({key for key, _ in homes}):
            raise Failure("the records of one key are in several partitions")
        return Observed(case.status(), case.stderr(), self.endless, missing=self.count - len(set(numbers)),
                        doubled=count_doubles(numbers), disordered=self.ordered and not all(map(is_ordered, stored.values())))


@dataclass(kw_only=True)
class Fixed(Role):
    """Appends records of its own, and exits. $RECORDS says how many, for an example whose send the row puts into a loop."""

    makes: Callable[[int], list[bytes]]  # returns the records for that count
    records: int = 2000

    def begin(self, case: Case) -> None:
        count = self.backlog if case.mishap == "slow" else self.records
        self.wanted = self.makes(count)
        case.relay.hold_at(is_append, upstream=True)
        case.start(RECORDS=str(count))

    def finish(self, case: Case) -> Observed:
        case.await_work(lambda: False, lambda: case.broker.count(case.row.topic))
        surplus: dict[bytes, int] = defaultdict(int)
        for record in self.wanted:
            surplus[record] -= 1
        for _, record in case.broker.read(case.row.topic):
            if record not in surplus:
                raise Failure(f"the log has the unknown record {record[:80]!r}")
            surplus[record] += 1
        return Observed(case.status(), case.stderr(), missing=-sum(n for n in surplus.values() if n < 0),
                        doubled=sum(n for n in surplus.values() if n > 0))


@dataclass(kw_only=True)
class Counter(Role):
    """Takes one item from the stock in the last record of partition 0, and exits. Several copies run at once."""

    first: bytes = b"10"  # the first record
    left: Callable[[bytes], int] = lambda record: int(record.split()[0])  # the stock in a record
    buyers: int = 3

    def begin(self, case: Case) -> None:
        # With two headers of 8 bytes, the log fills a page, so that a full disk refuses the next record.
        case.broker.append(case.row.topic, 0, [self.first.ljust(4096 - 16 - len(self.first)), self.first])
        case.relay.hold_at(is_append, upstream=True)
        for _ in range(1 if case.mishap == "lost" else self.buyers):  # the lost answer must be that of a success
            case.start()

    def press(self, case: Case) -> None:
        while len(case.processes) < self.buyers:
            case.start()

    def finish(self, case: Case) -> Observed:
        case.await_work(lambda: False, lambda: None)
        stocks = [self.left(record) for _, record in case.broker.read(case.row.topic)[1:]]
        if stocks != list(range(stocks[0], stocks[0] - len(stocks), -1)):
            raise Failure(f"the stock went {stocks}")
        taken, served = len(stocks) - 1, sum(process.poll() == 0 for process in case.processes)
        if taken < served:
            raise Failure(f"{served} buyers succeeded, but only {taken} items were taken")
        return Observed(case.status(), case.stderr(), missing=max(self.buyers - taken, 0), doubled=max(taken - self.buyers, 0))


@dataclass(kw_only=True)
class Reader(Role):
    """Prints the records of the topic in any format that leaves their bytes together."""

    record: str = "{record}"  # what the log holds; '"{record}"' for a JSON topic
    copy_to: str = ""  # the example appends the records to this topic instead of printing them; add the topic in Row.ini
    during_append: tuple[str, ...] = FOR_WRITERS  # these mishaps begin during an append, and the others during a read
    output: Callable[[Case], bytes] = Case.stdout  # returns the printed records
    backlog: int = 5000
    log: dict[int, list[int]] = field(default_factory=lambda: defaultdict(list), init=False)  # the numbers in each partition
    old_log: dict[int, list[int]] = field(default_factory=dict, init=False)  # the same before a restore
    owed: set[int] = field(default_factory=set, init=False)
    removed: set[int] = field(default_factory=set, init=False)
    kept: bytes = field(default=b"", init=False)
    appended: int = field(default=0, init=False)

    @property
    def mishaps(self) -> tuple[str, ...]:
        return FOR_ALL + (FOR_WRITERS if self.copy_to else ()) + FOR_READERS

    def target(self, case: Case) -> str:
        return self.copy_to

    @staticmethod
    def victim(case: Case) -> int:
        """The partition that retention overtakes."""
        return min(3, case.row.partitions - 1)

    def append(self, case: Case, partition: int, count: int, size: int = 1000) -> range:
        numbers = range(self.appended, self.appended + count)
        self.appended += count
        case.broker.append(case.row.topic, partition, [self.record.format(record=make_record(n, size)).encode() for n in numbers])
        self.log[partition] += numbers
        return numbers

    def append_to_all(self, case: Case, count: int, size: int = 200) -> set[int]:
        return {number for partition in range(case.row.partitions) for number in self.append(case, partition, count, size)}

    def back_up(self, case: Case) -> None:
        if case.mishap == "restore":
            case.broker.back_up()
            self.saved = {partition: list(numbers) for partition, numbers in self.log.items()}

    def overtake(self, case: Case) -> None:
        """Removes all records of one partition."""
        self.removed = set(self.log[self.victim(case)])
        case.broker.trim(case.row.topic, self.victim(case))

    def refill(self, case: Case) -> set[int]:
        """After a restore, gives each offset that was lost to a new record."""
        self.old_log, self.log = self.log, defaultdict(list, self.saved)
        return {number for partition, old in self.old_log.items() for number in self.append(case, partition, len(old), 200)}

    def keep_copy(self, case: Case) -> None:
        """Saves the copied records before a restore, which would also remove them from the broker."""
        if self.copy_to:
            self.kept = self.read_output(case)

    def read_output(self, case: Case) -> bytes:
        return self.kept + case.broker.tool("consume", self.copy_to) if self.copy_to else self.output(case)

    def received(self, case: Case) -> list[int]:
        return find_numbers(self.read_output(case))

    def observe(self, case: Case, endless: bool) -> Observed:
        status, numbers = case.status(), self.received(case)
        missing = self.owed - set(numbers)
        disordered = skipped = False
        for partition, log in self.log.items():
            histories = log, self.old_log.get(partition, [])
            members = set().union(*histories)
            firsts = list(dict.fromkeys(number for number in numbers if number in members))
            disordered |= not is_ordered(firsts)
            skipped |= all(firsts != history[: len(firsts)] for history in histories)
        if self.copy_to and case.mishap not in FOR_READERS:
            skipped = False  # a writer that fails may have stored later requests
        if case.mishap == "retention" and not missing:
            raise Failure("retention did not overtake the example")
        return Observed(status, case.stderr(), endless, missing=len(missing - self.removed), removed=len(missing & self.removed),
                        doubled=count_doubles(numbers), disordered=disordered, skipped=skipped)


@dataclass(kw_only=True)
class Follower(Reader):
    """Runs until it is stopped, and flushes its output."""

    from_now: bool = False  # the example begins at the end of the log, and first gets uncounted records

    def begin(self, case: Case) -> None:
        if self.from_now:
            case.start()
            require(lambda: case.has_ended() or self._has_probes(case), "the first record of each partition")
        self.owed |= self.append_to_all(case, 20)
        self.back_up(case)
        if case.mishap == "restore":
            self.owed |= self.append_to_all(case, 20)
        if not self.from_now:
            case.start()
        require(lambda: case.has_ended() or self._has_all(case), "the first records")
        self.set_hold(case)
        if case.mishap == "slow":
            self.owed |= self.append_to_all(case, self.backlog // case.row.partitions, 1000)
        else:
            self.owed |= self.append_to_all(case, 40)

    def set_hold(self, case: Case) -> None:
        case.relay.hold_at(after_marks(1), upstream=case.mishap in self.during_append)

    def _has_probes(self, case: Case) -> bool:
        output = self.read_output(case)
        silent = [partition for partition in range(case.row.partitions) if b"probe-%d." % partition not in output]
        for partition in silent:
            case.broker.append(case.row.topic, partition, [self.record.format(record=f"probe-{partition}.").encode()])
        return not silent

    def _has_all(self, case: Case) -> bool:
        return self.owed - self.removed <= set(self.received(case))

    def overtake(self, case: Case) -> None:
        self.owed.update(self.append(case, self.victim(case), 5000))  # more than any reader fetches ahead
        super().overtake(case)
        self.owed |= self.append_to_all(case, 10)

    def refill(self, case: Case) -> set[int]:
        numbers = super().refill(case)
        self.owed |= numbers
        return numbers

    def finish(self, case: Case) -> Observed:
        last = self.append_to_all(case, 10)
        self.owed |= last
        case.await_work(lambda: last <= set(self.received(case)), lambda: len(set(self.received(case))))
        wait_for(lambda: case.has_ended() or self._has_all(case), 5)
        return self.observe(case, endless=True)


@dataclass(kw_only=True)
class OneShot(Reader):
    """Reads the records that exist at its start, and exits."""

    def begin(self, case: Case) -> None:
        self.owed |= self.append_to_all(case, 20)
        self.back_up(case)
        self.owed |= self.append_to_all(case, 20)
        self.owed.update(self.append(case, self.victim(case), self.backlog))
        case.relay.hold_at(after_marks(40 * case.row.partitions + 100), upstream=case.mishap in self.during_append)
        case.start()

    def finish(self, case: Case) -> Observed:
        case.await_work(lambda: False, lambda: len(set(self.received(case))))
        return self.observe(case, endless=False)
