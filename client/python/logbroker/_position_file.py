"""The file in which a follower keeps its position: one line of text. FILE.lock keeps a second follower out."""

from __future__ import annotations

import codecs
import contextlib
import os
import re
import sys
from pathlib import Path
from typing import BinaryIO

from ._errors import Error
from ._fork import watch_forks

if sys.platform == "win32":
    import msvcrt
else:
    import fcntl


def _give_away(descriptor: int, model: os.stat_result) -> None:
    """Copy the group and the owner, as far as our rights and the file system allow."""
    for owner, group in (-1, model.st_gid), (model.st_uid, -1):
        with contextlib.suppress(OSError):
            os.fchown(descriptor, owner, group)


def _create(name: str, flags: int, old: os.stat_result | None = None) -> int:
    """Create a file with the owner and mode of `old`. Without `old`, root gives it to the directory's owner. Follows no link."""
    descriptor = os.open(name, flags | os.O_CREAT | os.O_EXCL, 0o600 if old else 0o666)
    if sys.platform != "win32":
        if old or os.geteuid() == 0:
            _give_away(descriptor, old or Path(name).parent.stat())
        if old:
            allowed = 0o777 if os.fstat(descriptor).st_gid == old.st_gid else 0o707 | (old.st_mode & 0o7) << 3
            with contextlib.suppress(OSError):
                os.fchmod(descriptor, old.st_mode & allowed)  # Another group gains no rights.
    return descriptor


def _open_lock(name: str) -> int:
    with contextlib.suppress(FileExistsError):
        return _create(name, os.O_RDWR)
    try:
        return os.open(name, os.O_RDWR | os.O_CREAT, 0o666)  # It may be a link to a file that a reboot has removed.
    except PermissionError:  # Root has left the file. Only NFS needs write access for a lock.
        return os.open(name, os.O_RDONLY)


class PositionFile:
    def __init__(self, path: Path) -> None:
        self._path, self._lock = path, -1

    def open(self) -> str | None:
        """Take the lock. Return the position, or None if the file does not exist."""
        self._lock = _open_lock(f"{self._path}.lock")
        watch_forks(self)
        try:
            if sys.platform == "win32":
                msvcrt.locking(self._lock, msvcrt.LK_NBLCK, 1)
            else:
                fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except (BlockingIOError, PermissionError):
            raise Error(f"another follower uses {self._path}") from None
        self._create_new().close()  # A directory that cannot be written must fail before the first batch is handled.
        os.unlink(f"{self._path}.new")
        return self._read()

    def _read(self) -> str | None:
        try:
            data = self._path.read_bytes()
        except FileNotFoundError:
            return None
        position = data.decode("utf-16" if data.startswith((codecs.BOM_LE, codecs.BOM_BE)) else "utf-8-sig", "replace").strip()
        if re.match(r"logbroker\s+checkpoint\s", position):
            raise Error(f"{self._path} is a checkpoint of the logbroker tool, not a follower's position; "
                        "give the follower its own file")
        if not re.fullmatch(r"[!-~]+", position):
            raise Error(f"{self._path} is empty or damaged; restore it, or remove it to begin again")
        return position

    def _create_new(self) -> BinaryIO:
        Path(f"{self._path}.new").unlink(missing_ok=True)  # It may be another user's, or a link.
        old = self._path.stat() if self._path.exists() else None
        return open(f"{self._path}.new", "wb", opener=lambda name, flags: _create(name, flags, old))

    def save(self, position: str) -> None:
        with self._create_new() as file:
            file.write(f"{position}\n".encode())
            file.flush()
            os.fsync(file.fileno())
        os.replace(file.name, self._path)
        if sys.platform != "win32":
            directory = os.open(self._path.parent, os.O_RDONLY)
            try:
                os.fsync(directory)
            finally:
                os.close(directory)

    def close(self) -> None:
        if self._lock >= 0 and sys.platform != "win32":
            fcntl.flock(self._lock, fcntl.LOCK_UN)  # A child that was just forked may still have the descriptor.
        self._close_descriptor()

    def _close_descriptor(self) -> None:
        lock, self._lock = self._lock, -1
        if lock >= 0:
            os.close(lock)

    _after_fork = _close_descriptor  # A forked child would keep the lock after the follower's death.
