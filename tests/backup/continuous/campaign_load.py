"""The broker of campaign.py and its clients, which note what was acknowledged, trimmed and consumed, and when."""

import contextlib
import math
import os
import random
import re
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from kit import BUILD, TOP
from kit.broker import BrokerProcess, await_lock, list_children
from kit.checks import wait_or_fail

LIBRARY = TOP / "client/python"
TOPICS = {"kept": 2, "sized": 2, "aged": 1, "trimmed": 2}
PARTITIONS = [(topic, number) for topic, count in TOPICS.items() for number in range(count)]
RETENTION = "[topic sized]\nretention_bytes = 24KiB\n[topic aged]\nretention_age = 2s\n"
CONSUMER = """
import logbroker, os, sys
consumer = logbroker.Topic(sys.argv[1]).consumer(sys.argv[2])
consumer.run(lambda got: os.write(1, b"%d %d %d\\n" % (got.partition, got.offset, got.offset + 1)))  # A kill could tear a print.
"""
Partition = tuple[str, int]
wait_until = partial(wait_or_fail, seconds=120, pause=0.05)


def run_tool(*arguments: object, statuses: tuple[int, ...] = (0,)) -> subprocess.CompletedProcess[str]:
    words = [str(argument) for argument in arguments]
    done = subprocess.run([BUILD / "logbroker", *words], capture_output=True, text=True, timeout=150)
    assert done.returncode in statuses, f"status {done.returncode} of {' '.join(words)}: {done.stderr}{done.stdout[-2000:]}"
    return done


def kill_group(process: subprocess.Popen[bytes]) -> None:
    if process.returncode is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


class Broker:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.address = home / "sock"
        self.control = home / "control"

    def start(self, write_mode: str, retention: str = "") -> None:
        pid = os.getpid()
        host = f"127.{pid // 65536 + 1}.{pid // 256 % 256}.{pid % 256}"  # No other test gets the port of a killed gateway.
        topics = "".join(f"{topic} = {count}\n" for topic, count in TOPICS.items())
        settings = (f"workers = 2\n[gateway]\nlisten = {host}:0\n[topics]\n{topics}"
                    f"[log]\nwrite_mode = {write_mode}\nsegment_bytes = 8KiB\nindex_interval_bytes = 512\n"
                    f"retention_check_interval = 100ms\n[topic kept]\nsegment_bytes = 64KiB\n{retention}")
        address = self.launch(settings, r"^gateway: address=(\S+)\n")[1]
        self.kept_url = f"http://{address}/topics/kept"

    def launch(self, settings: str, ready: str) -> re.Match[str]:
        """`settings` continue the section [broker]. Wait for a line that matches `ready`."""
        (self.home / "broker.ini").write_text(
            f"[broker]\nlisten = unix:{self.address}\ncontrol = {self.control}\nhttp = off\ndata_dir = {self.home}/data\n"
            f"{settings}")
        self.process = BrokerProcess(self.home, process_group=0)
        return wait_until(lambda: self.process.find_line(ready), "the broker")

    def find_children(self) -> dict[int, str]:
        names = {}
        for pid in list_children(self.process.pid):
            with contextlib.suppress(OSError):
                names[pid] = Path(f"/proc/{pid}/comm").read_text()
        return names

    def kill_worker(self, index: int) -> None:
        workers = [pid for pid, name in self.find_children().items() if name.startswith("logworker")]
        os.kill(workers[index], signal.SIGKILL)

    def kill(self) -> None:
        if self.process.returncode is not None:
            return
        os.kill(self.process.pid, signal.SIGSTOP)
        for pid in self.find_children():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        kill_group(self.process)
        await_lock(self.home / "data")

    @contextlib.contextmanager
    def connect(self) -> Iterator[socket.socket]:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(60)
            link.connect(str(self.address))
            yield link

    def ask(self, api: int, body: bytes, link: socket.socket | None = None) -> bytes:
        """Without `link`, the request gets its own connection."""
        with contextlib.nullcontext(link) if link else self.connect() as link, link.makefile("rb") as reader:
            link.sendall(struct.pack(">ihhi", len(body) + 8, api, 1, 0) + body)
            answer = reader.read(int.from_bytes(reader.read(4)))
        if answer[:6] != bytes(6):
            raise ConnectionError(f"the broker answered {answer!r}")
        return answer[6:]

    def append(self, partition: Partition, records: list[str], ack: int = 1, link: socket.socket | None = None) -> int:
        topic, number = partition
        body = len(topic).to_bytes(2) + topic.encode() + struct.pack(">ibi", number, ack, len(records))
        body += b"".join(len(record).to_bytes(4) + record.encode() for record in records)
        return int.from_bytes(self.ask(1, body, link)[:8])

    def find_offsets(self, partition: Partition) -> range:
        topic, number = partition
        answer = self.ask(3, struct.pack(">ih", 1, len(topic)) + topic.encode())
        return range(*struct.unpack_from(">qq", answer, 14 + len(topic) + 20 * number))


class Progress:
    """The offsets that something has reached in each partition, with their times."""

    def __init__(self) -> None:
        self.marks: dict[Partition, list[tuple[float, int]]] = defaultdict(list)

    def note(self, partition: Partition, offset: int) -> None:
        self.marks[partition].append((time.time(), offset))

    def before(self, partition: Partition, when: float) -> int:
        return max((offset for noted, offset in self.marks[partition] if noted < when), default=0)


class Load:
    """A producer for each partition, trims, and two consumers of the topic "kept"."""

    def __init__(self, broker: Broker) -> None:
        self.broker = broker
        self.records: dict[Partition, dict[int, str]] = {partition: {} for partition in PARTITIONS}
        self.unanswered: dict[Partition, set[str]] = {partition: set() for partition in PARTITIONS}
        self.acknowledged = Progress()
        self.trimmed = Progress()
        self.saved = {"tool": Progress(), "library": Progress()}
        self.handled: dict[str, set[tuple[int, int]]] = {name: set() for name in self.saved}
        self.directories = {name: broker.home / name for name in self.saved}
        self.appends_left = math.inf
        self.failures: list[Exception] = []
        for directory in self.directories.values():
            directory.mkdir()

    def start(self, chance: random.Random) -> None:
        self.stopping = threading.Event()
        self.threads: list[threading.Thread] = []
        self.consumers: list[subprocess.Popen[bytes]] = []
        self.start_consumer("tool", BUILD / "logbroker", "-b", self.broker.address, "consume", "--to", "never", "--linger", "100ms",
                            "--checkpoint", self.directories["tool"] / "position",
                            "--exec-batch", "echo $LOGBROKER_PARTITION $LOGBROKER_OFFSET $LOGBROKER_NEXT_OFFSET", "kept")
        self.start_consumer("library", sys.executable, "-Bc", CONSUMER, self.broker.kept_url, self.directories["library"])
        self.start_thread(self.trim, random.Random(chance.random()))
        for partition in PARTITIONS:
            self.start_thread(self.produce, partition, random.Random(chance.random()))

    def start_thread(self, function: Callable[..., None], *arguments: object) -> None:
        def run() -> None:
            try:
                function(*arguments)
            except Exception as error:
                self.failures.append(error)

        self.threads.append(threading.Thread(target=run, daemon=True))
        self.threads[-1].start()

    def stop(self) -> None:
        self.stopping.set()
        for consumer in self.consumers:
            kill_group(consumer)
        for thread in self.threads:
            thread.join()

    def start_consumer(self, name: str, *command: str | Path) -> None:
        with open(self.broker.home / f"{name}.err", "a") as log:
            self.consumers.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, cwd=LIBRARY, process_group=0))
        self.start_thread(self.read_batches, name, self.consumers[-1])

    def read_batches(self, name: str, consumer: subprocess.Popen[bytes]) -> None:
        with consumer.stdout as lines:
            for line in lines:
                number, first, end = map(int, line.split())
                self.saved[name].note(("kept", number), first)  # A consumer saves before it takes the next batch.
                self.handled[name].update((number, offset) for offset in range(first, end))
        assert self.stopping.is_set(), f"the {name}'s consumer has ended"

    def produce(self, partition: Partition, chance: random.Random) -> None:
        while not self.stopping.wait(chance.uniform(0, 0.1) if chance.random() < 0.99 else 0.5):
            self.appends_left -= 1
            while self.appends_left < 0:
                if self.stopping.wait(0.1):
                    return
            # A mapped log writes appends over 2 KiB in another way.
            sizes = chance.choices([8, 60, 1100], [10, 20, 1], k=chance.randint(1, 3))
            records = [chance.randbytes(size).hex() for size in sizes]
            self.unanswered[partition].update(records)
            with contextlib.suppress(ConnectionError):
                first = self.broker.append(partition, records, ack=chance.choice([1, 1, 2]))
                self.records[partition].update(enumerate(records, first))
                self.unanswered[partition].difference_update(records)
                self.acknowledged.note(partition, first + len(records))

    def trim(self, chance: random.Random) -> None:
        while not self.stopping.wait(chance.uniform(0, 3)):
            partition = ("trimmed", chance.randrange(2))
            end = self.acknowledged.before(partition, time.time())
            limit = chance.choice(["--all", f"--before={max(end - 20, 0)}"])
            done = run_tool("--control", self.broker.control, "trim", "--apply", limit, f"trimmed/{partition[1]}",
                            statuses=(0, 1, 3, 4, 7, 9))  # A kill can interrupt it.
            if done.returncode == 0:
                with contextlib.suppress(ConnectionError):
                    self.trimmed.note(partition, self.broker.find_offsets(partition).start)
