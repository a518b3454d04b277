"""Puts `logbroker-kafka serve --gateway` on a mock cluster in the place of the broker.

A mishap of the broker's processes hits serve and its gateway; the cluster keeps running. Mishaps of the log happen in the cluster.
"""

import configparser
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from fnmatch import fnmatch
from pathlib import Path

from kit.case import NATIVE_PORT, Broker, require
from kit.checks import Failure
from kit.table import Row
from scene import Scene

SERVERS = {"kafka-": [], "shared-": ["--shared"]}  # how the name of a case begins, and the options of serve
LIST = Path(__file__).with_suffix(".list")
TOPICS = Path("mock.topics")
PRODUCE, DISK_ERROR = 0, 56  # numbers of Kafka's protocol
Logs = dict[tuple[str, int], tuple[int, bytes]]  # the start and the framed records of each partition


def read_list() -> list[tuple[str, str]]:
    """Returns the columns WHERE and ROW of kafka.list."""
    entries = [line.split(maxsplit=2) for line in LIST.read_text().splitlines() if line and not line.startswith("#")]
    return [(where, pattern) for where, pattern, _reason in entries]


def is_excluded(server: str, row: str) -> bool:
    return any(where in ("both", server.rstrip("-")) and fnmatch(row, pattern) for where, pattern in read_list())


class Serve(Broker):
    def __init__(self, row: Row, options: list[str]) -> None:
        super().__init__(row, "1m")
        self.programs = Path(os.environ["LOGBROKER_BUILD"], "tests/kafka")
        # The mock does not end a waiting fetch when records arrive.
        self.command = ["env", f"MOCK_TOPICS={TOPICS.resolve()}", f"LD_PRELOAD={self.programs}/offsets.so",
                        f"{self.programs}/logbroker-kafka", "serve", "--gateway", "-F", "kafka.conf", "-X", "fetch.wait.max.ms=20",
                        "-f", "broker.ini", *options]
        self.data.mkdir()
        (self.data / "lock").touch()
        self._start_cluster()

    def _start_cluster(self) -> None:
        with open("mock.err", "ab") as log:
            self.cluster = subprocess.Popen([self.programs / "mock"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                            text=True, bufsize=1)
        Path("kafka.conf").write_text(f"bootstrap.servers={self.cluster.stdout.readline()}")
        TOPICS.mkdir()
        ini = configparser.ConfigParser(interpolation=None)
        ini.read("broker.ini")
        for topic, partitions in ini["topics"].items():
            self.order("topic", topic, partitions)
            (TOPICS / topic).write_text(f"max.message.bytes={9 << 20}\n")

    def order(self, *words: object) -> None:
        """tests/kafka/mock.c lists the commands."""
        print(*words, file=self.cluster.stdin)
        if (answer := self.cluster.stdout.readline()) != "ok\n":
            raise Failure(f"the mock cluster answers '{answer.strip()}' to {words}")

    def describe(self) -> dict[tuple[str, int], dict[str, int]]:
        lines = self.tool("topics", "-o", "jsonl").splitlines()
        return {(each["topic"], each["partition"]): each for each in map(json.loads, lines)}

    def set_leader(self, topic: str, partition: int, node: int) -> None:
        """Node -1 closes the partition."""
        self.order("leader", topic, partition, node)
        require(lambda: self._has_closed_partition() == (node < 0), "serve to notice the change of the leader")

    @staticmethod
    def _has_closed_partition() -> bool:
        check = subprocess.run(["logbroker", "-b", f"127.0.0.1:{NATIVE_PORT}", "ping", "--check"], capture_output=True)
        return b"closed" in check.stdout + check.stderr

    def trim(self, topic: str, partition: int, before: int = 0) -> None:
        end = before or self.describe()[topic, partition]["watermark"]
        self._set_start(topic, partition, end)
        require(lambda: self.describe()[topic, partition]["start"] == end, "serve to report the new log start")

    @staticmethod
    def _set_start(topic: str, partition: int, start: int) -> None:
        """See tests/kafka/offsets_preload.c."""
        Path("start.new").write_text(f"{start}\n")
        Path("start.new").rename(TOPICS / f"{topic}.start.{partition}")

    @contextmanager
    def full_disk(self) -> Iterator[None]:
        self.order("fail", PRODUCE, DISK_ERROR, 10_000)
        yield
        self.order("heal", PRODUCE)

    def has_refused(self) -> bool:
        return "Disk error" in self.log()

    def back_up(self) -> None:
        self.backup = self._read_logs()

    def restore(self) -> None:
        self._replace_cluster(self.backup)

    def set_partitions(self, topic: str, count: int) -> None:
        """The mock cannot add partitions, so the records move to a new cluster."""
        with self._running():
            logs = self._read_logs()
        super().set_partitions(topic, count)
        self._replace_cluster(logs)

    @contextmanager
    def _running(self) -> Iterator[None]:
        self.start()
        yield
        self.process.send_signal(signal.SIGTERM)
        self.await_end()

    def _read_logs(self) -> Logs:
        return {(topic, partition): (each["start"], self.tool("consume", "--framing", "len32", f"{topic}/{partition}"))
                for (topic, partition), each in self.describe().items() if each["watermark"]}

    def _replace_cluster(self, logs: Logs) -> None:
        self.cluster.communicate()
        shutil.rmtree(TOPICS)
        self._start_cluster()
        with self._running():
            for (topic, partition), (start, records) in logs.items():
                self.tool("produce", "--framing", "len32", f"{topic}/{partition}", stdin=b"\0\0\0\1-" * start + records)
                self._set_start(topic, partition, start)


class KafkaScene(Scene):
    broker: Serve

    def make_broker(self, mishap: str) -> Serve:
        # librdkafka retries a refused write, and logs the refusal only with these options.
        return Serve(self.row, SERVERS[self.server] + ["-v", "-X", "debug=msg"] * (mishap == "full"))

    def close_partition(self, partition: int) -> None:
        self.broker.set_leader("events", partition, -1)

    def reopen_partition(self, partition: int) -> None:
        self.broker.set_leader("events", partition, 1)

    def damage(self, text: str, partition: int = 0) -> None:
        raise Failure("serve has no segment to damage")
