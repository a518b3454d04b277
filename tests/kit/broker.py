"""Starts a broker, and finds its processes."""

import fcntl
import re
import subprocess
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from kit import BUILD
from kit.checks import Failure

SUPERVISOR = BUILD / "logsupervisor", "-f", "broker.ini"


class BrokerProcess(subprocess.Popen[bytes]):
    """One run of a broker in the directory `home`. It appends to broker.err there. `options` are those of Popen."""

    def __init__(self, home: Path = Path(), command: Sequence[str | Path] = SUPERVISOR, **options: Any) -> None:  # noqa: ANN401
        self._log = home / "broker.err"
        with self._log.open("ab") as log:
            self._log_start = log.tell()
            super().__init__(command, cwd=home, stderr=log, **options)

    def read_log(self) -> str:
        """Returns only the lines of this run."""
        with self._log.open("rb") as log:
            log.seek(self._log_start)
            return log.read().decode(errors="replace")

    def check_running(self) -> None:
        if self.poll() is not None:
            raise Failure(f"the broker did not start (status {self.returncode}): {self.read_log()[-2000:]}")

    def find_line(self, pattern: str) -> re.Match[str] | None:
        """Searches the log of this run, as the condition of a wait for the start. Fails if the broker has ended."""
        self.check_running()
        return re.search(pattern, self.read_log(), re.MULTILINE)


def await_lock(data: Path) -> None:
    """Waits until the data directory is free. Workers hold its lock a little longer than a killed supervisor."""
    with open(data / "lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)


def list_children(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def list_processes(sessions: Iterable[int]) -> dict[int, list[str]]:
    """The fields of /proc/PID/stat after the name, for each process of these sessions."""
    found, wanted = {}, set(map(str, sessions))
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError, IndexError):
            fields = path.read_text().rpartition(")")[2].split()
            if fields[3] in wanted:
                found[int(path.parent.name)] = fields
    return found
