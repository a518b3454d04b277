"""The broker of one case. It lives in the case's working directory, and ends with its namespaces."""

import json
import os
import re
import signal
from contextlib import suppress
from functools import partial
from pathlib import Path

from kit import TOP
from kit.broker import BrokerProcess, list_children
from kit.checks import run, wait_or_fail

Record = tuple[int, int, str]  # partition, offset and text
wait_until = partial(wait_or_fail, seconds=90, pause=0.005)


def parse_record(line: str | bytes) -> Record:
    fields = json.loads(line)
    return fields["partition"], fields["offset"], fields["payload"]


class Broker:
    """Runs with the shipped broker.ini. The case has its own network, so the addresses stay too."""

    def __init__(self, partitions: int, **changes: object) -> None:
        text = (TOP / "etc/broker.ini").read_text()
        changes |= {"data_dir": Path("disk/data").resolve(), "control": Path("control.sock").resolve(), "events": partitions}
        for key, value in changes.items():
            text = re.sub(rf"(?m)^;?{key} = .*", f"{key} = {value}", text)
        Path("broker.ini").write_text(text)

    def launch(self) -> None:
        self.process = BrokerProcess(start_new_session=True)

    def is_ready(self) -> bool:
        return all(map(self.process.find_line, ("^ready:", "^gateway: address=")))

    def start(self) -> None:
        self.launch()
        wait_until(self.is_ready, "the broker's start")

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
        for child in list_children(self.process.pid):
            for thread in set(os.listdir(f"/proc/{child}/task")) - {str(child)}:
                with suppress(OSError, IndexError):
                    descriptor = int(Path(f"/proc/{child}/task/{thread}/syscall").read_text().split()[1], 16)
                    paths.add(os.readlink(f"/proc/{child}/fd/{descriptor}"))
        return {path for path in paths if path.endswith(".log")}
