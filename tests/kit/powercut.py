"""Disks that lose unflushed data, for the writer's state and its destination in the backup campaign, and for the output of readers.

Each has `path`, the directory that it holds. No process may use that directory during `cut`.
"""

import errno
import os
import random
import shutil
import stat
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


class Inode:
    """A file or directory of a StrictDisk, with its content at its last flush."""

    def __init__(self, descriptor: int) -> None:
        self.descriptor = descriptor  # It stays open, so that no other file gets this inode's number.
        self.path = Path(f"/proc/self/fd/{descriptor}")
        self.data = b""
        self.names: dict[str, Inode] = {}


class StrictDisk:
    """Guarantees only what was flushed: a file's flush covers its bytes, and a directory's flush covers its names.

    These are the rules of faults/powercut_model.h. That model replays each call of a worker; this one needs only the flushes.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.inodes: dict[int, Inode] = {}
        path.mkdir()

    def find_inode(self, path: Path) -> Inode:
        number = path.stat().st_ino
        if number not in self.inodes:
            self.inodes[number] = Inode(os.open(path, os.O_RDONLY))
        return self.inodes[number]

    def read_names(self, directory: Inode) -> dict[str, Inode]:
        names = {}
        for path in directory.path.iterdir():
            try:
                names[path.name] = self.find_inode(path)
            except FileNotFoundError:
                pass  # The writer deletes beside its rounds.
        return names

    def note_flush(self, path: Path) -> None:
        inode = self.find_inode(path)
        if inode.path.is_dir():
            inode.names = self.read_names(inode)
        else:
            inode.data = inode.path.read_bytes()

    def choose_names(self, directory: Inode, chance: random.Random, loss: float) -> dict[str, Inode]:
        old = directory.names
        new = self.read_names(directory)
        changed = sorted(name for name in old | new if old.get(name) is not new.get(name))
        names = new.copy()
        while changed:
            # Both names of a rename share their fate.
            group = [changed.pop()]
            for name in group:
                inodes = {old.get(name), new.get(name)} - {None}
                group += [other for other in changed if inodes & {old.get(other), new.get(other)}]
                changed = [other for other in changed if other not in group]
            if chance.random() < loss:
                names = {name: inode for name, inode in names.items() if name not in group}
                names |= {name: old[name] for name in group if name in old}
        return names

    def choose_bytes(self, file: Inode, chance: random.Random, loss: float) -> bytes:
        new = file.path.read_bytes()
        if new == file.data or chance.random() >= loss:
            return new
        kept = chance.randrange(0, len(new) + 1, 512)
        torn = new[:kept] + file.data[kept:]
        return chance.choice([file.data, torn, torn.ljust(len(new), b"\0")])

    def write_remains(self, inode: Inode, path: Path, chance: random.Random, loss: float) -> None:
        if inode.path.is_dir():
            path.mkdir()
            for name, child in sorted(self.choose_names(inode, chance, loss).items()):
                self.write_remains(child, path / name, chance, loss)
        else:
            path.write_bytes(self.choose_bytes(inode, chance, loss))
        path.chmod(stat.S_IMODE(inode.path.stat().st_mode))

    def cut(self, chance: random.Random, loss: float) -> None:
        """Lose each unflushed change with the probability `loss`."""
        remains = self.path.with_suffix(".cut")
        self.write_remains(self.find_inode(self.path), remains, chance, loss)
        self.close()
        shutil.rmtree(self.path)
        remains.rename(self.path)
        for path in [self.path, *self.path.rglob("*")]:
            self.note_flush(path)

    def close(self) -> None:
        while self.inodes:
            os.close(self.inodes.popitem()[1].descriptor)


class Ext4Disk:
    """A real file system on a loop device. It needs root, and the caller has its own mount namespace."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.image = path.with_suffix(".img")
        path.mkdir()
        subprocess.run(["/sbin/mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0", self.image, "256M"], check=True,
                       stdout=subprocess.DEVNULL)
        self.mount()

    def mount(self) -> None:
        # Without these options, ext4 flushes at a rename and every five seconds.
        subprocess.run(["mount", "-o", "loop,noauto_da_alloc,commit=600", self.image, self.path], check=True)

    def note_flush(self, path: Path) -> None:
        pass

    @contextmanager
    def fill(self, free_bytes: int) -> Iterator[None]:
        """Leave only about so much space."""
        path = self.path / "filler"
        with path.open("wb") as filler:
            try:
                os.posix_fallocate(filler.fileno(), 0, self.image.stat().st_size)
            except OSError as error:
                if error.errno != errno.ENOSPC:  # ext4 keeps what it has allocated until then.
                    raise
            filler.truncate(path.stat().st_size - free_bytes)
            os.fsync(filler.fileno())
        yield
        path.unlink()

    def cut(self, chance: random.Random, loss: float) -> None:
        """Keep only what has reached the device. Without `loss`, the kernel has just written everything."""
        if loss == 0:
            return
        remains = self.path.with_suffix(".cut")
        subprocess.run(["cp", self.image, remains], check=True)
        while subprocess.run(["cmp", "-s", self.image, remains]).returncode != 0:  # The kernel wrote during the copy.
            subprocess.run(["cp", self.image, remains], check=True)
        self.close()
        remains.rename(self.image)
        self.mount()

    def close(self) -> None:
        subprocess.run(["umount", self.path], check=True)
