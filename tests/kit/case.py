"""One cell of the table: a broker behind a relay, and the processes of the example. It runs inside the case's namespaces."""

import configparser
import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from kit import TOP
from kit.broker import SUPERVISOR, BrokerProcess, await_lock, list_processes
from kit.checks import Failure, run, wait_for, wait_or_fail
from kit.relay import Relay
from kit.table import VARIANTS, Row

NATIVE_PORT, HTTP_PORT = 19092, 19094  # the broker's own ports, which bypass the relay
PATIENCE_SECONDS = 300  # for the steps that set a mishap up; on a slow disk, the first start of a browser takes minutes
require = partial(wait_or_fail, seconds=PATIENCE_SECONDS)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Broker:
    """The broker of a case. Its methods bypass the relay."""

    command = SUPERVISOR

    def __init__(self, row: Row, disk_size: str) -> None:
        Path("disk").mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={disk_size}", "none", "disk")
        self.data = Path("disk/data").resolve()
        ini = configparser.ConfigParser(interpolation=None)
        ini.optionxform = str  # type: ignore[assignment,method-assign]
        ini.read_dict({
            "broker": {"listen": f"127.0.0.1:{NATIVE_PORT}", "http": "off", "data_dir": str(self.data), "workers": "1"},
            "topics": {row.topic: str(row.partitions)},
            "gateway": {"listen": f"127.0.0.1:{HTTP_PORT}"},
        })
        ini.read_string(row.ini)
        with open("broker.ini", "w") as file:
            ini.write(file)

    def start(self) -> None:
        self.process = BrokerProcess(command=self.command, start_new_session=True)
        require(lambda: self.process.find_line("^gateway: "), "the broker's start")

    def log(self) -> str:
        return Path("broker.err").read_text(errors="replace")

    def has_ended(self) -> bool:
        return self.process.poll() is not None

    def signal_all(self, number: signal.Signals, program: str = "") -> None:
        """Signals each of the broker's processes, or only those of one program."""
        found = False
        for pid in list_processes([self.process.pid]):
            with suppress(ProcessLookupError, FileNotFoundError):
                if Path(f"/proc/{pid}/comm").read_text().startswith(program):
                    os.kill(pid, number)
                    found = True
        if program and not found:
            raise Failure(f"no {program} runs")

    def await_end(self) -> None:
        require(self.has_ended, "the broker's end")
        require(lambda: all(fields[0] == "Z" for fields in list_processes([self.process.pid]).values()), "the workers' end")
        await_lock(self.data)

    def tool(self, *arguments: str, stdin: bytes = b"") -> bytes:
        return run("logbroker", "-b", f"127.0.0.1:{NATIVE_PORT}", *arguments, stdin=stdin)

    def append(self, topic: str, partition: int, records: list[bytes]) -> None:
        framed = b"".join(struct.pack(">I", len(record)) + record for record in records)
        self.tool("produce", "--framing", "len32", f"{topic}/{partition}", stdin=framed)

    def read(self, topic: str) -> list[tuple[int, bytes]]:
        """Returns each record with its partition. The records must be text."""
        lines = self.tool("consume", "-o", "jsonl", topic).splitlines()
        return [(record["partition"], record["payload"].encode()) for record in map(json.loads, lines)]

    def count(self, topic: str) -> int:
        return sum(int(line.split()[3]) for line in self.tool("topics", topic).splitlines()[1:])

    def trim(self, topic: str, partition: int, before: int = 0) -> None:
        """Removes all records of the partition, or the segments before an offset, as retention would."""
        run("logbroker", "trim", f"--before={before}" if before else "--all", "--apply", f"{topic}/{partition}")

    @contextmanager
    def full_disk(self) -> Iterator[None]:
        with open("disk/filler", "wb", buffering=0) as filler, suppress(OSError):
            while True:
                filler.write(bytes(1 << 20))
        yield
        os.remove("disk/filler")

    def has_refused(self) -> bool:
        """True if the full disk has refused an append."""
        return "No space left" in self.log()

    def back_up(self) -> None:
        run("logbroker", "backup", "backup")

    def restore(self) -> None:
        """The broker must be stopped."""
        shutil.rmtree(self.data)
        run("logbroker", "restore", "backup", str(self.data))

    def make_gaps(self) -> list[list[Any]]:
        """Gives the stopped broker the two partitions of tests/kit/gaps.sh. Returns partition, offset and text of each survivor."""
        script = 'set -e; . "$0/shell.sh"; . "$0/gaps.sh"; mkdir gaps; cd gaps; make_gaps >&2; print_survivors 0 1'
        survivors = run("bash", "-c", script, TOP / "tests/kit").decode().split()
        shutil.rmtree(self.data)
        for partition in 0, 1:
            shutil.copytree(f"gaps/data/t-{partition}", self.data / f"events-{partition}")
        return [[*map(int, text.split("-")), text] for text in survivors]

    def set_partitions(self, topic: str, count: int) -> None:
        """The broker must be stopped."""
        ini = Path("broker.ini")
        ini.write_text(re.sub(rf"(?m)^{topic} = \d+", f"{topic} = {count}", ini.read_text()))


class Case:
    end_start: Callable[[], object]  # lets the launcher start another case; idempotent

    def __init__(self, row: Row, mishap: str) -> None:
        self.row, self.mishap = row, VARIANTS.get(mishap, mishap)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.broker = self.make_broker(mishap)
        self.relay = Relay({9092: NATIVE_PORT, 9094: HTTP_PORT})
        self.broker.start()
        self.relay.open()
        if row.setup:
            row.setup(self)

    def make_broker(self, mishap: str) -> Broker:
        return Broker(self.row, "32m" if mishap == "full" else "1g")

    def serve(self, command: str, port: int) -> None:
        """Starts a server that the example needs, such as a proxy, and waits until it listens on 127.0.0.1."""
        with open("servers.err", "ab") as log:
            subprocess.Popen(["bash", "-c", command], stdout=log, stderr=log, start_new_session=True)
        require(lambda: is_listening(port), f"port {port} of '{command}'")

    def start(self, stdin: int = subprocess.DEVNULL, **environment: str) -> subprocess.Popen[bytes]:
        """Starts the example, or one more copy of it."""
        with open("stdout", "ab") as stdout, open("stderr", "ab") as stderr:
            self.processes.append(subprocess.Popen(["bash", "-c", self.row.command], stdin=stdin, stdout=stdout, stderr=stderr,
                                                   env=os.environ | environment, start_new_session=True))
        return self.processes[-1]

    def has_ended(self) -> bool:
        return all(process.poll() is not None for process in self.processes)

    def status(self) -> int | None:
        """Returns the first failing status, 0, or None while the example runs."""
        return next((process.returncode for process in self.processes if process.returncode), 0) if self.has_ended() else None

    def stdout(self) -> bytes:
        return Path("stdout").read_bytes()

    def stderr(self) -> str:
        return Path("stderr").read_text(errors="replace")

    def processor_seconds(self) -> float:
        processes = list_processes(process.pid for process in self.processes)
        times = slice(11, 13 if self.row.forks_for_records else 15)  # utime and stime, then the same of ended children
        return sum(int(ticks) for fields in processes.values() for ticks in fields[times]) / os.sysconf("SC_CLK_TCK")

    def count_requests(self) -> int:
        """Counts the requests through the relay, plus the refused connections."""
        names, values = (line.split() for line in Path("/proc/net/snmp").read_text().splitlines() if line.startswith("Tcp:"))
        useful = self.stdout().count(b"\n") if self.row.forks_for_records else 0
        return self.relay.requests + int(values[names.index("AttemptFails")]) - useful

    def await_work(self, is_done: Callable[[], object], progress: Callable[[], object]) -> None:
        """Waits until the work is done, the example has ended, or `progress` stays the same for too long."""
        while True:
            before = progress()
            if wait_for(lambda: self.has_ended() or is_done(), self.row.timeout + 30) or progress() == before:
                return
