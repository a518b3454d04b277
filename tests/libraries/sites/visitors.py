"""A web server and its load. Each visitor sends a request, waits for the answer, and pauses."""

import random
import subprocess
import time
import uuid
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from threading import Event, Thread
from typing import NamedTuple

from kit.broker import list_processes
from kit.case import is_listening, require
from kit.checks import Failure

VISITORS = 6
ANSWER_SECONDS = 60


class Visit(NamedTuple):
    record: str  # It is empty for the home page.
    began: float
    seconds: float
    outcome: str  # "home", "Stored", the library's error, or "Broken" without an answer
    detail: str  # the partition and offset, or the message


@dataclass
class Site:
    name: str
    port: int
    command: str  # with {port}
    slots: int = VISITORS + 1  # It serves at least this many requests at a time.
    pause: float = 0.2  # A visitor pauses for up to this many seconds.
    padding: int = 0  # Each record gets this many further bytes.
    visits: list[list[Visit]] = field(default_factory=lambda: [[] for _ in range(VISITORS + 1)])  # The last visitor only reads.

    def start(self) -> None:
        with open(f"{self.name}.err", "wb") as log:
            self._server = subprocess.Popen(f"exec {self.command.format(port=self.port)}", shell=True, stdout=log, stderr=log,
                                            start_new_session=True)

    def begin_load(self) -> None:
        require(lambda: is_listening(self.port) or self._server.poll() is not None, f"the start of {self.name}")
        if self._server.poll() is not None:
            raise Failure(f"{self.name} did not start: {self.log()}")
        self._leaving = Event()
        self._threads = [Thread(target=self._keep_visiting, args=(visits,), daemon=True) for visits in self.visits]
        for thread in self._threads:
            thread.start()

    def end_load(self) -> None:
        self._leaving.set()
        for thread in self._threads:
            thread.join()

    def _keep_visiting(self, visits: list[Visit]) -> None:
        while not self._leaving.wait(random.uniform(0, self.pause)):
            visits.append(self._visit("" if visits is self.visits[-1] else f"{self.name}-{uuid.uuid4()}"))

    def _visit(self, record: str) -> Visit:
        began, connection = time.monotonic(), HTTPConnection("127.0.0.1", self.port, timeout=ANSWER_SECONDS)
        try:
            connection.request(*(("POST", "/events", record + " " * self.padding) if record else ("GET", "/")))
            outcome, _, detail = connection.getresponse().read().decode().strip().partition(" ")
        except (OSError, HTTPException) as error:
            outcome, detail = "Broken", repr(error)
        finally:
            connection.close()
        return Visit(record, began, time.monotonic() - began, outcome, detail)

    def has_served_all(self, since: float, outcome: str) -> bool:
        """True if each visitor's last request began after that time, and had this outcome."""
        return all(visits and visits[-1].began > since and visits[-1].outcome in ("home", outcome) for visits in self.visits)

    def list_visits(self, start: float, end: float) -> list[Visit]:
        """Returns the visits that ended between `start` and `end`."""
        return [visit for visits in self.visits for visit in visits if start <= visit.began + visit.seconds < end]

    def list_processes(self) -> list[int]:
        return sorted(pid for pid, fields in list_processes([self._server.pid]).items() if fields[0] != "Z")

    def log(self) -> str:
        return Path(f"{self.name}.err").read_text(errors="replace")
