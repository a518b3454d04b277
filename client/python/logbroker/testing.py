"""A temporary broker for a program's tests.

Example:
    with logbroker.testing.broker("raw=4", "dead") as broker:
        raw = logbroker.Topic(broker.url("raw"))
"""

__lazy_modules__ = ["shutil", "subprocess"]

import contextlib
import os
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Generator, Iterable

from ._errors import Error

__all__ = ["Broker", "broker"]

_MISSING = "logsupervisor is not in PATH, /usr/local/sbin or /usr/sbin; install the package logbroker, or add its directory to PATH"


class Broker:
    """A running broker; see `broker`."""

    def __init__(self, address: str, topics: list[str]) -> None:
        self._address = address
        self._topics = topics

    def url(self, topic: str) -> str:
        """Return the URL of a topic, for Topic or AsyncTopic.

        Args:
            topic: The name of one of the broker's topics.
        """
        if topic not in self._topics:
            raise ValueError(f"the broker has no topic {topic!r}, only {', '.join(self._topics)}")
        return f"http://{self._address}/topics/{topic}"


def _copy_log(lines: Iterable[str]) -> None:
    """Keep reading after an error, because a full pipe would stop the broker."""
    for line in lines:
        with contextlib.suppress(OSError, ValueError):
            sys.stderr.write(line)


def _await_address(lines: Iterable[str]) -> str:
    log = ""
    for line in lines:
        if found := re.match(r"gateway: address=(\S+)", line):
            return found[1]
        log += line
    raise Error(f"the broker did not start: {log.strip()}")


@contextlib.contextmanager
def broker(*topics: str, json: bool = False) -> Generator[Broker]:
    """Run an empty broker on free ports during a `with` block. It also ends, and deletes its data, if this process is killed.

    Args:
        topics: Each is a name, or a name with the number of partitions, as in "raw=4". The default is "events".
        json: Give all topics the content type application/json.
    """
    if not (program := shutil.which("logsupervisor", path=os.pathsep.join([*os.get_exec_path(), "/usr/local/sbin", "/usr/sbin"]))):
        raise Error(_MISSING)
    if not all(isinstance(topic, str) for topic in topics):
        raise TypeError('give each topic as an argument of its own, as in broker("raw=4", "dead")')
    topics = topics or ("events",)
    command = [program, "--dev", "--attached", "--gateway", "127.0.0.1:0", *(["--json"] if json else []), "--", *topics]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=subprocess.DEVNULL, stderr=pipe, errors="replace") as process:
        log = process.stderr or ()
        copier = threading.Thread(target=_copy_log, args=(log,), name="logbroker", daemon=True)
        try:
            address = _await_address(log)
            copier.start()
            yield Broker(address, [topic.partition("=")[0] for topic in topics])
        finally:
            process.terminate()  # A forked child may keep the pipe open.
            if copier.is_alive():
                copier.join()
