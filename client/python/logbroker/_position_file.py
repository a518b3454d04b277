"""The file in which a follower keeps its position: one line of text. FILE.lock keeps a second follower out."""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

from ._errors import Error
from ._fork import watch_forks

if sys.platform == "win32":
    import msvcrt
else:
    import fcntl


class PositionFile:
    def __init__(self, path: Path) -> None:
        self._path, self._lock = path, -1

    def open(self) -> str | None:
        """Take the lock. Return the position, or None if the file does not exist."""
        self._lock = os.open(f"{self._path}.lock", os.O_RDWR | os.O_CREAT, 0o666)
        watch_forks(self)
        try:
            if sys.platform == "win32":
                msvcrt.locking(self._lock, msvcrt.LK_NBLCK, 1)
            else:
                fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except (BlockingIOError, PermissionError):
            raise Error(f"another follower uses {self._path}") from None
        Path(f"{self._path}.new").touch()  # A directory that cannot be written must fail before the first batch is handled.
        os.unlink(f"{self._path}.new")
        try:
            position = self._path.read_text("utf-8-sig", "replace").strip()
        except FileNotFoundError:
            return None
        if not re.fullmatch(r"[!-~]+", position):
            raise Error(f"{self._path} is empty or damaged; restore it, or remove it to begin again")
        return position

    def save(self, position: str) -> None:
        with open(f"{self._path}.new", "wb") as file:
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
