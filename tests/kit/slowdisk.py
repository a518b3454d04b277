"""A real file system on a disk that can lose power. It lives in the working directory of a case, and ends with its namespaces."""

import os
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from kit.checks import Failure, run, wait_or_fail

MKFS_OPTIONS = {
    "ext4": ["-b", "4096", "-N", "8192", "-J", "size=32", "-E", "lazy_itable_init=0,lazy_journal_init=1"],
    "xfs": [],
    "btrfs": [],
}


class Disk:
    """A new file system with its default mount options on ./disk. Its device is faults/slowdisk/disk.c, with a write cache."""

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
        wait_or_fail(lambda: subprocess.run(["umount", "disk"], stderr=subprocess.DEVNULL).returncode == 0, "the unmount",
                     seconds=90, pause=0.05)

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
