#!/usr/bin/env python3
"""usage: stop_campaign.py [--sample] [PATTERN...]

Stops the broker and the writer of a continuous backup under load. After each stop it restores the backup, and compares it with a
ledger of the acknowledged records. If the broker stops first and the writer exits with 0, the backup must have all of them.

Each stop has one of EVENTS, and then one of ENDINGS. 50 stops share their logs, state and destination. Start it in a build.

PATTERN selects stops by "EVENT/ENDING". LOGBROKER_TEST_SCALE multiplies their number. LOGBROKER_TEST_SEED repeats the stops, their
settings and their pauses; the processes' timing still varies. A failure ends its series of stops, and keeps the directory.
"""

import contextlib
import fnmatch
import functools
import json
import math
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
from campaign_check import read_records  # noqa: E402
from campaign_load import RETENTION, Broker, Partition, Progress, kill_group, run_tool, wait_until  # noqa: E402
from kit import BUILD  # noqa: E402
from kit.broker import await_lock  # noqa: E402
from store_kit import finish, passes  # noqa: E402

STOPS = 200
SERIES_STOPS = 50
TOPICS = {"kept": 3, "sized": 2, "aged": 1, "idle": 1}
ACKS = {"written": 1, "forced": 2}
LAST_LINE = re.compile(r"stopped; (?:except for [^,]*, )?the backup has all records up to (\S+Z)"
                       r"(, when the broker stopped|; the broker still runs, so later records are not in the backup)?$", re.M)
# A whole run must meet each of these, besides the events and the endings.
FEATURES = [*ACKS, "file", "mapped", "one worker", "several workers", "rolls", "retention", "begun in the last round"]
Stop = tuple[str, str]


def read_status(pid: int, key: str) -> str:
    return re.findall(rf"^{key}:\s*(\S+)", Path(f"/proc/{pid}/status").read_text(), re.M)[0]


def freeze(pid: int) -> None:
    os.kill(pid, signal.SIGSTOP)
    while read_status(pid, "State") not in "TZ":
        time.sleep(0.001)


@contextlib.contextmanager
def frozen(pid: int) -> Iterator[None]:
    freeze(pid)
    yield
    os.kill(pid, signal.SIGCONT)


def find_logs(data: Path, statuses: tuple[int, ...]) -> dict[str, dict]:
    lines = run_tool("verify", "-o", "jsonl", data, statuses=statuses).stdout.splitlines()
    return {Path(row["path"]).name: row for row in map(json.loads, lines) if row["type"] == "partition"}


def format_topics(topics: dict[str, int]) -> str:
    return "[topics]\n" + "".join(f"{topic} = {count}\n" for topic, count in topics.items())


class Ledger:
    """A producer for each partition. Each keeps its connection, because a stopping broker accepts no new ones."""

    def __init__(self, broker: Broker) -> None:
        self.broker = broker
        self.records: dict[Partition, dict[int, str]] = defaultdict(dict)
        self.unanswered: dict[Partition, set[str]] = defaultdict(set)
        self.acknowledged = Progress()
        self.acks: Counter[str] = Counter()
        self.threads: dict[Partition, threading.Thread] = {}
        self.stopping = threading.Event()
        self.failures: list[Exception] = []

    def start(self, topics: dict[str, int], chance: random.Random) -> None:
        """Start the producers that do not run yet."""
        for partition in [(topic, number) for topic, count in topics.items() for number in range(count)]:
            if partition not in self.threads and partition[0] != "idle":
                arguments = [partition, random.Random(chance.random())]
                self.threads[partition] = threading.Thread(target=self.produce, args=arguments, daemon=True)
                self.threads[partition].start()

    def stop(self) -> None:
        self.stopping.set()
        while self.threads:
            self.threads.popitem()[1].join()
        self.stopping.clear()

    def produce(self, partition: Partition, chance: random.Random) -> None:
        acks = chance.choice([["written"], ["forced"], list(ACKS)])
        while not self.stopping.wait(0.01):
            try:
                with contextlib.suppress(ConnectionError, FileNotFoundError), self.broker.connect() as link:
                    while not self.stopping.wait(chance.uniform(0, 0.001 * len(self.threads))):
                        # A mapped log writes appends over 2 KiB in another way.
                        sizes = chance.choices([8, 60, 1100], [100, 50, 1], k=chance.randint(1, 3))
                        records = [chance.randbytes(size).hex() for size in sizes]
                        ack = chance.choice(acks)
                        self.unanswered[partition].update(records)
                        self.note(partition, self.broker.append(partition, records, ACKS[ack], link), records)
                        self.acks[ack] += len(records)
            except Exception as error:
                self.failures.append(error)
                return

    def note(self, partition: Partition, first: int, records: list[str]) -> None:
        assert first not in self.records[partition], f"the broker acknowledged the offset {first} of {partition} twice"
        self.records[partition].update(enumerate(records, first))
        self.unanswered[partition].difference_update(records)
        self.acknowledged.note(partition, first + len(records))

    def await_records(self, closed: Partition | None) -> None:
        """Wait until each open partition has acknowledged a record that was sent after now."""
        marks = self.acknowledged.marks
        wanted = {partition: len(marks[partition]) + 2 for partition in self.threads if partition != closed}
        wait_until(lambda: self.failures or all(len(marks[partition]) >= count for partition, count in wanted.items()), "records")
        assert not self.failures, f"a producer has failed: {self.failures}"

    def compare(self, partition: Partition, found: dict[int, str], start: int, due: float) -> None:
        """`found` must have the records from the offset `start` on that were acknowledged before the time `due`."""
        records = self.records[partition]
        for offset, record in found.items():
            unanswered = record if record in self.unanswered[partition] else None
            assert record == records.get(offset, unanswered), f"{partition} has a wrong record at {offset}"
        assert len(set(found.values())) == len(found), f"{partition} has a record twice"
        end = self.acknowledged.before(partition, due)
        lost = [offset for offset in records if start <= offset < end and offset not in found]
        assert not lost, f"{partition} lacks {len(lost)} acknowledged records, from {lost[0]} to {lost[-1]}"


class Series:
    """The stops of one broker and its backup. A pause only varies the distance of two steps; no check depends on its length."""

    def __init__(self, home: Path, features: Counter[str]) -> None:
        self.home = home
        self.features = features
        self.topics = dict(TOPICS)
        self.broker = Broker(home)
        self.ledger = Ledger(self.broker)
        self.dest = home / "dest"
        self.log = home / "writer.err"

    def run_stop(self, event: str, ending: str, chance: random.Random) -> str:
        """Return the writer's outcome."""
        self.chance = chance
        self.closed: Partition | None = None
        self.has_gateway = ending == "slow gateway" or chance.random() < 0.3
        # With 3s, the event and the ending mostly fall between the writer's first round and its last one.
        self.every = "3s" if ending == "in last round" else chance.choice(["50ms", "50ms", "200ms", "3s"])
        self.broker_is_first = False
        self.signal_time = math.inf  # of the writer
        self.start_broker()
        self.start_writer()
        self.await_round()
        EVENTS[event](self)
        self.ledger.await_records(self.closed)
        self.pause(0.1)
        ENDINGS[ending](self)
        self.writer.wait(120)
        status = self.broker.process.wait(120)
        assert status == 0 or ending in KILLS, f"the broker has exited with {status}"
        await_lock(self.broker.home / "data")
        self.ledger.stop()
        assert not self.ledger.failures, f"a producer has failed: {self.ledger.failures}"
        if self.closed:
            (self.home / "away").rename(self.segment)
        return self.check_stop(may_fail=ending in KILLS or self.closed is not None)

    def close(self) -> None:
        with contextlib.suppress(AttributeError):  # The first start has failed.
            self.broker.kill()
            kill_group(self.writer)
        self.ledger.stop()

    def pause(self, longest_s: float) -> None:
        """Short pauses are as likely as long ones."""
        time.sleep(longest_s * 10 ** self.chance.uniform(-2.5, 0))

    # ---- the broker and the writer ----

    def start_broker(self) -> None:
        workers = self.chance.randint(1, 3)
        write_mode = self.chance.choice(["file", "mapped"])
        self.features.update([write_mode, "one worker" if workers == 1 else "several workers"])
        gateway = "[gateway]\nlisten = 127.0.0.1:0\n" if self.has_gateway else ""
        self.broker.launch(f"workers = {workers}\ndrain_timeout = 100s\n{gateway}{format_topics(self.topics)}"
                           f"[log]\nwrite_mode = {write_mode}\nsegment_bytes = 8KiB\nindex_interval_bytes = 512\n"
                           f"retention_check_interval = 100ms\n{RETENTION}", "^gateway: " if gateway else "^ready: ")
        self.ledger.start(self.topics, self.chance)

    def stop_broker(self) -> None:
        self.broker.process.terminate()
        assert self.broker.process.wait(120) == 0, f"the broker has exited with {self.broker.process.returncode}"

    def choose_child(self, program: str) -> int:
        return self.chance.choice([pid for pid, name in self.broker.find_children().items() if name.startswith(program)])

    def start_writer(self) -> None:
        with open(self.log, "a") as log:
            print(f"campaign: start with --every {self.every}", file=log, flush=True)
            self.log_start = log.tell()
            self.writer = subprocess.Popen([BUILD / "logbroker", "backup", "--continuous", "--control", self.broker.control,
                                            "--every", self.every, "--timeout", "60s", "--state", self.home / "state", self.dest],
                                           stderr=log, process_group=0)

    def read_log(self) -> str:
        return self.log.read_bytes()[self.log_start:].decode()

    def await_round(self) -> None:
        wait_until(lambda: self.writer.poll() is not None or "is up to date" in self.read_log(), "a good round")

    def await_handler(self) -> None:
        wait_until(lambda: int(read_status(self.writer.pid, "SigCgt"), 16) & 1 << signal.SIGTERM - 1, "the writer's signal handler")

    def thaw_writer(self) -> None:
        self.writer.send_signal(signal.SIGCONT)

    def signal_writer(self) -> None:
        assert self.writer.poll() is None, f"the writer has exited with {self.writer.returncode} before its signal"
        self.signal_time = time.time()
        self.writer.terminate()
        self.thaw_writer()

    def signal_broker(self, number: int = signal.SIGTERM) -> None:
        self.broker_is_first |= self.signal_time == math.inf
        self.broker.process.send_signal(number)

    def list_pieces(self) -> set[Path]:
        return set(self.dest.glob("*/*/*"))

    # ---- events ----

    def restart(self, is_unseen: bool = False, change: Callable[[Series], None] | None = None) -> None:
        """The writer may see the stop. If the start is unseen, the writer stays frozen until the ending thaws it."""
        self.stop_broker()
        self.pause(0.5)
        if is_unseen:
            freeze(self.writer.pid)
        if change:
            change(self)
        self.start_broker()

    def add_topic(self) -> None:
        self.topics[f"new{len(self.topics)}"] = 1

    def close_partition(self) -> None:
        self.closed = ("kept", self.chance.randrange(TOPICS["kept"]))
        self.segment = max(self.home.glob(f"data/kept-{self.closed[1]}/*.log"))
        self.segment.rename(self.home / "away")

    def kill_worker(self) -> None:
        pid = self.choose_child("logworker")
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: pid not in self.broker.find_children(), "the worker's end")

    def crash_and_start(self) -> None:
        self.broker.kill()
        self.pause(0.3)
        self.start_broker()

    def replace_writer(self) -> None:
        self.pause(0.2)
        kill_group(self.writer)
        self.start_writer()
        self.await_round()

    def start_writer_first(self) -> None:
        self.stop_broker()
        kill_group(self.writer)
        self.start_writer()
        self.await_handler()
        self.start_broker()
        self.await_round()

    # ---- endings: each signals both programs ----

    def end_together(self) -> None:
        self.signal_broker()
        self.signal_writer()

    def end_broker_first(self) -> None:
        self.signal_broker()
        self.thaw_writer()
        self.pause(0.05)
        self.signal_writer()

    def end_after_broker(self) -> None:
        self.signal_broker()
        self.broker.process.wait(120)
        self.thaw_writer()
        time.sleep(self.chance.uniform(0, 0.5))
        self.signal_writer()

    def end_writer_first(self) -> None:
        self.signal_writer()
        self.pause(0.02)
        self.signal_broker()

    def end_after_writer(self) -> None:
        self.signal_writer()
        self.writer.wait(120)
        self.signal_broker()

    def end_slowly(self, program: str) -> None:
        """While the gateway is frozen, the workers of the stopping broker still acknowledge records."""
        with frozen(self.choose_child(program)):
            self.end_broker_first()
            time.sleep(self.chance.uniform(0, 0.5))

    def end_in_last_round(self) -> None:
        """The broker has new records, so the last round is not over before a new piece exists."""
        pieces = self.list_pieces()
        self.ledger.await_records(self.closed)
        with frozen(self.broker.process.pid):
            self.signal_writer()
            time.sleep(0.05)
        self.pause(0.01)
        with frozen(self.writer.pid):
            self.broker_is_first = self.list_pieces() == pieces
            self.features["begun in the last round"] += self.broker_is_first and "sending the last round" in self.read_log()
            self.signal_broker()
            self.pause(0.1)

    def end_with_killed_worker(self) -> None:
        pid = self.choose_child("logworker")
        steps = [self.end_broker_first, lambda: self.pause(0.1), lambda: os.kill(pid, signal.SIGKILL)]
        freeze(pid)  # Otherwise it could exit before the kill.
        for step in self.chance.choice([steps, steps[::-1]]):
            step()

    def end_with_killed_supervisor(self) -> None:
        self.signal_broker(signal.SIGKILL)
        self.thaw_writer()
        self.pause(0.5)
        self.signal_writer()

    def end_with_all_killed(self) -> None:
        self.broker.kill()
        self.broker_is_first = True
        self.thaw_writer()
        self.pause(0.5)
        self.signal_writer()

    def end_with_killed_writer(self) -> None:
        """The next writer may get no answer."""
        self.signal_broker()
        self.thaw_writer()
        self.pause(0.2)
        kill_group(self.writer)
        self.start_writer()
        self.await_handler()
        self.pause(0.2)
        self.signal_writer()

    # ---- checks ----

    def check_stop(self, may_fail: bool) -> str:
        status = self.writer.returncode
        line = LAST_LINE.search(self.read_log())
        assert status == 0 or (status == 7 and may_fail), f"the writer has exited with {status}"
        assert bool(line) == (status == 0), f"the writer's last line does not fit its status {status}"
        folders = [folder.name for folder in self.dest.iterdir()]
        assert len(folders) == 1 and "beginning a full copy" not in self.read_log(), f"the writer began a full copy: {folders}"
        if not line:
            self.check_restore(due=0)
            return "exit 7"
        saw_stop = line[2] == ", when the broker stopped"
        named_time = datetime.fromisoformat(line[1]).timestamp()
        self.check_restore(due=math.inf if saw_stop or self.broker_is_first else max(self.signal_time, named_time))
        assert line[2], "the writer does not say whether the broker has stopped"
        assert saw_stop or not self.broker_is_first, "the writer says that the broker still runs"
        return "exit 0, stopped" if saw_stop else "exit 0, still runs"

    def check_restore(self, due: float) -> None:
        """The restore must have the records that were acknowledged before the time `due`."""
        copy = Broker(self.home / "restored")
        shutil.rmtree(copy.home, ignore_errors=True)
        copy.home.mkdir()
        run_tool("restore", self.dest, copy.home / "data", statuses=(0,) if due else (0, 7))
        find_logs(copy.home / "data", statuses=(0,))
        logs = find_logs(self.home / "data", statuses=(0,))
        found: dict[Partition, dict[int, str]] = defaultdict(dict)
        copy.launch(f"workers = 1\n{format_topics(self.topics)}", "^ready: ")
        try:
            for topic in self.topics:
                for record in read_records(copy, topic):
                    found[topic, record["partition"]][record["offset"]] = record["payload"]
        finally:
            copy.kill()
        for topic, number in {*found, *self.ledger.records}:
            # Only retention moves the start of the broker's own log.
            start = logs[f"{topic}-{number}"]["first_offset"] if f"[topic {topic}]" in RETENTION else 0
            self.ledger.compare((topic, number), found[topic, number], start, due)
        self.features["rolls"] += logs["kept-0"]["segments"] > 1
        self.features["retention"] += logs["sized-0"]["first_offset"] > 0
        self.features["records compared"] += sum(map(len, found.values()))


EVENTS: dict[str, Callable[[Series], None]] = {
    "nothing": lambda series: None,
    "restart": Series.restart,
    "unseen restart": lambda series: series.restart(is_unseen=True),
    "new topic": lambda series: series.restart(change=Series.add_topic),
    "unseen new topic": lambda series: series.restart(is_unseen=True, change=Series.add_topic),
    "closed partition": lambda series: series.restart(is_unseen=series.chance.random() < 0.5, change=Series.close_partition),
    "new worker": Series.kill_worker,
    "crash": Series.crash_and_start,
    "new writer": Series.replace_writer,
    "early writer": Series.start_writer_first,
}
# After these endings, the writer may exit with 7.
KILLS: dict[str, Callable[[Series], None]] = {
    "killed worker": Series.end_with_killed_worker,
    "killed supervisor": Series.end_with_killed_supervisor,
    "all killed": Series.end_with_all_killed,
    "killed writer": Series.end_with_killed_writer,
}
ENDINGS: dict[str, Callable[[Series], None]] = {
    "together": Series.end_together,
    "broker first": Series.end_broker_first,
    "after the broker": Series.end_after_broker,
    "writer first": Series.end_writer_first,
    "after the writer": Series.end_after_writer,
    "slow gateway": lambda series: series.end_slowly("loggateway"),
    "slow worker": lambda series: series.end_slowly("logworker"),
    "in last round": Series.end_in_last_round,
    **KILLS,
}


def plan_stops(count: int, chance: random.Random) -> list[Stop]:
    """No pair of an event and an ending repeats before each has occurred. The first stops have each ending."""
    events = chance.sample(list(EVENTS), len(EVENTS))
    endings = chance.sample(list(ENDINGS), len(ENDINGS))
    stops = [(events[sum(divmod(i, len(endings))) % len(events)], endings[i % len(endings)]) for i in range(count)]
    return chance.sample(stops, count)


def run_series(stops: list[tuple[int, Stop]], seed: str, outcomes: dict[str, Counter[str]], features: Counter[str]) -> list[bool]:
    home = Path(tempfile.mkdtemp(prefix="stops-")).resolve()
    results = []

    def run_stop(number: int, event: str, ending: str) -> None:
        outcome = series.run_stop(event, ending, random.Random(f"{seed} {number}"))
        print(f"stop {number}, {event}/{ending}: {outcome}")
        outcomes[event][outcome] += 1
        outcomes[ending][outcome] += 1

    with contextlib.closing(Series(home, features)) as series:
        for number, stop in stops:
            results.append(passes(f"stop {number}, {'/'.join(stop)}", functools.partial(run_stop, number, *stop)))
            if not results[-1]:
                subprocess.run(["tail", "-n", "15", home / "broker.err", series.log])
                print(f"run again with LOGBROKER_TEST_SEED={seed}; the files are in {home}")
                return results
    features.update(series.ledger.acks)
    shutil.rmtree(home)
    return results


def check_kinds(outcomes: dict[str, Counter[str]], features: Counter[str]) -> None:
    missing = [kind for kind in [*EVENTS, *ENDINGS, *FEATURES] if not outcomes[kind] and not features[kind]]
    assert not missing, f"these never occurred: {missing}"


def format_counts(counts: Counter[str]) -> str:
    return "; ".join(f"{name}: {count}" for name, count in sorted(counts.items()))


def main() -> None:
    is_sample = "--sample" in sys.argv
    patterns = [word for word in sys.argv[1:] if word != "--sample"]
    seed = os.environ.get("LOGBROKER_TEST_SEED", str(random.randrange(10**9)))
    count = int(os.environ.get("LOGBROKER_TEST_SCALE", 1)) * (len(ENDINGS) if is_sample else STOPS)
    stops = [(number, stop) for number, stop in enumerate(plan_stops(count, random.Random(seed)), 1)
             if any(fnmatch.fnmatch("/".join(stop), pattern) for pattern in patterns or ["*"])]
    if not stops:
        sys.exit(__doc__)
    if "libzstd" in run_tool("restore", "--list", "/dev/null", statuses=(1, 2, 4)).stderr:
        print("SKIPPED stops: built without libzstd")
        finish([True])
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"| LOGBROKER_TEST_SEED={seed}")
    began = time.monotonic()
    outcomes: dict[str, Counter[str]] = defaultdict(Counter)
    features: Counter[str] = Counter()
    results = []
    for first in range(0, len(stops), SERIES_STOPS):
        results += run_series(stops[first:first + SERIES_STOPS], seed, outcomes, features)
    for kind in [*EVENTS, *ENDINGS]:
        if outcomes[kind]:
            print(f"| {'event' if kind in EVENTS else 'ending':6} {kind:17} {format_counts(outcomes[kind])}")
    print(f"| {format_counts(features)}\n| {sum(results)} of {len(stops)} stops passed in {time.monotonic() - began:.0f} s")
    if all(results) and not is_sample and not patterns:
        results.append(passes("each kind occurs", lambda: check_kinds(outcomes, features)))
    finish(results)


if __name__ == "__main__":
    main()
