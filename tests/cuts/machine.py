"""The disk and the broker of one case. They live in its working directory, and end with its namespaces."""

import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from case import Failure

SOURCES = Path(__file__).resolve().parents[2]
MKFS_OPTIONS = {
    "ext4": ["-b", "4096", "-N", "8192", "-J", "size=32", "-E", "lazy_itable_init=0,lazy_journal_init=1"],
    "xfs": [],
    "btrfs": [],
}
Record = tuple[int, int, str]  # partition, offset and text


def run(*command: str | Path) -> str:
    result = subprocess.run(command, capture_output=True, text=True)
    if result.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} exits with {result.returncode}: {(result.stderr or result.stdout).strip()}")
    return result.stdout


def wait_until(what: str, condition: Callable[[], object], pause: float = 0.005) -> None:
    deadline = time.monotonic() + 90
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"waited in vain for {what}")
        time.sleep(pause)


def parse_record(line: str) -> Record:
    fields = json.loads(line)
    return fields["partition"], fields["offset"], fields["payload"]


class Disk:
    """A new file system with its default mount options on ./disk. Its device is slowdisk/disk.c, with a write cache."""

    def __init__(self, program: Path, file_system: str) -> None:
        self.file_system = file_system
        self.lost_blocks = 0
        Path("disk").mkdir()
        Path("memory").mkdir()
        Path("device").touch()
        run("mount", "-t", "tmpfs", "-o", "size=4G", "none", "memory")
        run("truncate", "-s", "4G", "memory/image")
        run(f"mkfs.{file_system}", "-q", *MKFS_OPTIONS[file_system], "memory/image")
        self.process = subprocess.Popen([program, "memory/image", "device", "250e6", "10000", "0.002", "cache"],
                                        stdout=subprocess.PIPE, text=True)
        if self.process.stdout.readline() != "ready\n":
            raise Failure("the disk does not start")
        self.mount()

    def mount(self) -> None:
        run("mount", "-t", self.file_system, "-o", "loop", "device", "disk")

    def unmount(self) -> None:
        """Killed processes keep their files open for a moment."""
        wait_until("the unmount", lambda: subprocess.run(["umount", "disk"], stderr=subprocess.DEVNULL).returncode == 0, 0.05)

    def slow_down(self) -> None:
        """Under load, the disk then spends most of its time in flushes."""
        self.process.send_signal(signal.SIGUSR1)

    def cut_power(self, kill_programs: Callable[[], None]) -> None:
        """Return when the file system is mounted again."""
        self.process.send_signal(signal.SIGHUP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)
        kill_programs()
        self.process.send_signal(signal.SIGCONT)
        self.unmount()
        Path("device").open().close()
        self.lost_blocks += int(self.process.stdout.readline())
        self.mount()

    def limit_space(self, more_bytes: int) -> None:
        """Let the device allocate only this much more, whatever its file system believes."""
        room = os.statvfs("memory")
        run("mount", "-o", f"remount,size={(room.f_blocks - room.f_bfree) * room.f_frsize + more_bytes}", "memory")

    def remove(self) -> None:
        self.unmount()
        self.process.kill()
        self.process.wait()
        run("umount", "-l", "device", "memory")


class Broker:
    """Runs with the shipped broker.ini. The case has its own network, so the addresses stay too."""

    def __init__(self, partitions: int, **changes: object) -> None:
        text = (SOURCES / "etc/broker.ini").read_text()
        changes |= {"data_dir": Path("disk/data").resolve(), "control": Path("control.sock").resolve(), "events": partitions}
        for key, value in changes.items():
            text = re.sub(rf"(?m)^;?{key} = .*", f"{key} = {value}", text)
        Path("broker.ini").write_text(text)

    def launch(self) -> None:
        with open("broker.err", "w") as log:
            self.process = subprocess.Popen(["logsupervisor", "-f", "broker.ini"], stderr=log, start_new_session=True)

    def is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise Failure(f"the broker exits with {self.process.returncode}")
        log = Path("broker.err").read_text()
        return all(re.search(rf"(?m)^{line}", log) for line in ("ready:", "gateway: address="))

    def start(self) -> None:
        self.launch()
        wait_until("the broker's start", self.is_ready)

    def kill(self) -> None:
        os.killpg(self.process.pid, signal.SIGKILL)

    def read_all(self) -> set[Record]:
        """Fails if a partition is closed or damaged."""
        return set(map(parse_record, run("logbroker", "consume", "-o", "jsonl", "events").splitlines()))

    def read_journal_headers(self) -> dict[Path, bytes]:
        """A header changes when its journal has been emptied."""
        headers = {}
        for path in Path("disk/data").glob("*.journal"):
            with suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
                headers[path] = file.read(32)
        return headers

    def find_awaited_segments(self) -> set[str]:
        """Return the segments on which a disk thread of a worker sleeps in a system call."""
        paths = set()
        for child in Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
            for thread in set(os.listdir(f"/proc/{child}/task")) - {child}:
                with suppress(OSError, IndexError):
                    descriptor = int(Path(f"/proc/{child}/task/{thread}/syscall").read_text().split()[1], 16)
                    paths.add(os.readlink(f"/proc/{child}/fd/{descriptor}"))
        return {path for path in paths if path.endswith(".log")}
