"""Each kind of client with its defaults, and the ledger of what the broker has acknowledged and shown to them."""

import http.client
import random
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from kit import TOP
from kit.checks import Failure
from kit.drivers import Driver, Handle
from machine import Record, parse_record, wait_until

LARGE_BYTES = 40_000  # too large for the worker's journal
Append = Callable[[str], tuple[int, int]]  # returns the partition and the offset, or raises one of ERRORS
ERRORS = (Failure, OSError, http.client.HTTPException)


class Ledger:
    def __init__(self) -> None:
        self.acknowledged: dict[Record, str] = {}  # the value names the client
        self.seen: set[Record] = set()

    def check(self, stored: set[Record]) -> None:
        lost = Counter(client for record, client in self.acknowledged.items() if record not in stored)
        vanished = self.seen - stored
        if lost or vanished:
            raise Failure(f"lost {lost.total()} of {len(self.acknowledged)} acknowledged records {dict(lost)}, "
                          f"and {len(vanished)} of {len(self.seen)} that readers saw")


def make_text(size: int) -> str:
    return random.randbytes(size // 2).hex()


def connect_http(path: str) -> Append:
    connection = http.client.HTTPConnection("127.0.0.1", 9094, timeout=90)

    def append(text: str) -> tuple[int, int]:
        connection.request("POST", path, text.encode())
        answer = connection.getresponse()
        body = answer.read()
        if answer.status != 204:
            raise Failure(f"{answer.status} {body.decode().strip()}")
        return int(answer.headers["Logbroker-Partition"]), int(answer.headers["Logbroker-First-Offset"])

    return append


class Clients:
    """Six producers and four followers, from one start of the broker to the next cut. `programs` has the compiled ones."""

    def __init__(self, ledger: Ledger, programs: Path) -> None:
        self.ledger = ledger
        self.processes: list[subprocess.Popen] = []
        self.threads: list[threading.Thread] = []
        self.errors: list[str] = []
        self.live_followers: set[str] = set()
        self.is_ending = False
        self.producers = {
            "tool": self.start_producer("logbroker", "produce", "--offsets", "events"),
            "C": self.start_producer(programs / "producer", "127.0.0.1:9092", "events"),
            "HTTP": connect_http("/topics/events"),
        }
        tool = self.start_process("logbroker", "follow", "-o", "jsonl", "events")
        self.start_thread(self.follow, "tool", (parse_record(line) for line in tool.stdout if line.endswith("\n")))
        drivers = {
            "Python": Driver([sys.executable, "-S", f"{TOP}/tests/libraries/python/driver.py"],
                             {"DRIVER_CACHE": f"{programs}/pycache"}),
            "Go": Driver([f"{programs}/go-driver"], {}),
            "Node.js": Driver(["node", f"{TOP}/tests/libraries/node/driver.mjs"], {}),
        }
        for name, driver in drivers.items():
            self.processes.append(driver.process)
            self.add_library(name, driver.create("topic", "topic", url="http://127.0.0.1:9094/topics/events"))
        self.await_followers(1 + len(drivers))

    def start_process(self, *command: str | Path) -> subprocess.Popen:
        with open("stderr", "a") as log:
            self.processes.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True))
        return self.processes[-1]

    def start_producer(self, *command: str | Path) -> Append:
        process = self.start_process(*command)

        def append(text: str) -> tuple[int, int]:
            print(text, file=process.stdin, flush=True)
            receipt = process.stdout.readline()
            if not receipt:
                raise Failure("the producer has ended")
            partition, offset = receipt.split()
            return int(partition), int(offset)

        return append

    def add_library(self, name: str, topic: Handle) -> None:
        def append(text: str) -> tuple[int, int]:
            place = topic.start("append", record=text).result()
            return place["partition"], place["offset"]

        def read(follower: Handle) -> Iterator[Record]:
            while True:
                yield from map(tuple, follower.do("next")["records"])

        self.producers[name] = append
        self.start_thread(self.follow, name, read(topic.follow(since="now")))

    def start_thread(self, work: Callable[..., None], name: str, *arguments: object) -> None:
        def run() -> None:
            try:
                work(name, *arguments)
            except ERRORS as error:
                self.errors.append(f"{name}: {error}")

        self.threads.append(threading.Thread(target=run, daemon=True))
        self.threads[-1].start()

    def follow(self, name: str, records: Iterator[Record]) -> None:
        for record in records:
            self.ledger.seen.add(record)
            self.live_followers.add(name)

    def append(self, name: str, size: int) -> None:
        text = make_text(size)
        self.ledger.acknowledged[(*self.producers[name](text), text)] = name

    def await_followers(self, count: int) -> None:
        """Uses few appends, so that the worker does not create its journal yet."""
        def has_all() -> bool:
            if len(self.live_followers) == count:
                return True
            self.append("HTTP", 100)
            return False

        wait_until(has_all, "the followers", pause=0.2)
        for name in self.producers:
            self.append(name, 100)

    def produce(self, name: str, large_share: float) -> None:
        while not self.is_ending:
            self.append(name, LARGE_BYTES if random.random() < large_share else random.randrange(20, 600))
            time.sleep(random.uniform(0, 0.008))

    def start_load(self, large_share: float) -> None:
        for name in self.producers:
            self.start_thread(self.produce, name, large_share)

    def end(self) -> None:
        self.is_ending = True
        for process in self.processes:
            process.kill()
            process.wait()
        for thread in self.threads:
            thread.join()
        for process in self.processes:
            with suppress(BrokenPipeError):
                process.stdin.close()
