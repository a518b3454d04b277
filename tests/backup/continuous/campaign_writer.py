"""The backup's writer in campaign.py. campaign_preload.c makes it ask for permission before its calls on files."""

import contextlib
import os
import random
import socket
import subprocess
import threading
import time
from pathlib import Path

from campaign_load import Load, kill_group
from kit import BUILD
from kit.powercut import Ext4Disk, StrictDisk

CHANGES = ["create", "write", "flush", "rename", "mkdir", "unlink"]


class Writer:
    """Its state and its destination are on two disks, so that a flush of one does not help the other."""

    def __init__(self, home: Path, load: Load, keep: str, disk: type[StrictDisk | Ext4Disk], chance: random.Random) -> None:
        home.mkdir()
        self.disks = [disk(home / "local"), disk(home / "remote")]
        self.dest = home / "remote/dest"
        self.log = home / "writer.err"
        self.command = [BUILD / "logbroker", "backup", "--continuous", "--control", load.broker.control, "--every", "100ms",
                        "--keep", keep, "--state", home / "local/state",
                        *(f"--checkpoint={directory}" for directory in load.directories.values()), self.dest]
        self.awaited: list[list[str]] = []
        self.last_call = "its start"
        self.arrived = threading.Event()
        self.free = threading.Event()
        self.free.set()
        self.answering = threading.Lock()
        self.tap = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.tap.bind(str(home / "tap"))
        self.tap.listen()
        threading.Thread(target=self.serve_calls, args=[random.Random(chance.random())], daemon=True).start()

    def serve_calls(self, chance: random.Random) -> None:
        while True:
            try:
                link = self.tap.accept()[0]
            except OSError:
                return
            # These errors come from a writer that was killed.
            with link, self.answering, contextlib.suppress(ConnectionError, FileNotFoundError, ProcessLookupError, PermissionError):
                call, _, file = link.recv(8192).decode().partition(" ")
                if call == "open" and chance.random() < 0.005:
                    time.sleep(0.1)  # Rolls and removals then fall into the round.
                self.pass_call(call, file)
                link.send(b"y")

    def pass_call(self, call: str, file: str) -> None:
        path = Path(os.readlink(file) if call in ("write", "flush") else file)
        self.last_call = f"{call} {path.name}"
        awaited = self.awaited
        if awaited and call in awaited[0]:
            del awaited[0]
            if not awaited:
                self.hold()
                self.arrived.set()
        self.free.wait()
        for disk in self.disks:
            if call == "flush" and path.is_relative_to(disk.path):
                disk.note_flush(Path(file))

    def hold_at(self, calls: list[list[str]]) -> None:
        """Wait for one call of each list in turn. Hold the writer before the last one, and set `arrived`."""
        self.arrived.clear()
        self.awaited = calls

    def hold(self) -> None:
        self.awaited = []
        self.free.clear()

    def release(self) -> None:
        self.free.set()

    def start(self) -> None:
        preload = {"LD_PRELOAD": str(BUILD / "tests/backup/continuous/campaign.so"), "CAMPAIGN_TAP": self.tap.getsockname()}
        with open(self.log, "a") as log:
            print("campaign: start", file=log, flush=True)
            self.process = subprocess.Popen(self.command, stderr=log, env=os.environ | preload, process_group=0)

    def kill(self) -> None:
        kill_group(self.process)
        self.release()

    def cut_power(self, chance: random.Random, losses: tuple[float, float]) -> None:
        self.kill()
        with self.answering:
            for disk, loss in zip(self.disks, losses, strict=True):
                disk.cut(random.Random(chance.random()), loss)

    def close(self) -> None:
        self.kill()
        self.tap.shutdown(socket.SHUT_RDWR)
        self.tap.close()
        with self.answering:
            for disk in self.disks:
                disk.close()
