"""Uses a library through its driver, a small program in its language.

A driver reads one JSON object a line, such as {"id": 1, "op": "append", "topic": NAME, "record": "a"}, and runs each at once,
beside the others. It answers {"id": 1, "ok": RESULT} or {"id": 1, "error": KIND, "status": NUMBER, "message": TEXT}. The fields
are the library's arguments, and an absent one gets its default. Each character of a record or key stands for one byte.

    topic (name, url, ca_file)    append, append_many, append_batch, offsets, close_topic, and these, which name a new object:
      read                        take (count; absent: all)
      follow                      next (null at the end; break_at N leaves the batch at its Nth record), leave (as with break), stop
      consumer                    run (ledger, fail_on, hold_on, pause, output, records), stop
      producer                    send (records, keys; its error has "sent"), flush, close
    cancel (target)               cancels the append, run or next with that id

The library's option `name` is the field "label". A consumer's function raises "bad record" (kind Function) for the text
fail_on. Otherwise it adds "PARTITION OFFSET TEXT" to the file `ledger`, waits for the file "release" if the text is hold_on,
and sleeps for `pause` seconds. Then it gives `records` to append_many of the topic with the name `output`.

With "warn": true, a topic gets a function for warnings, which writes "WARN TEXT" to standard error.
At the end of its input, a driver runs to its end without closing anything.
"""

import itertools
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from functools import partial
from pathlib import Path
from typing import Any

from kit.checks import Failure, wait_or_fail

PATIENCE = 90  # seconds for anything that must happen; also the timeout of calls that must succeed
SLACK = 3  # seconds by which a busy machine may miss a promised time
WITH_PRODUCER = ("python", "go", "node")
CRASH = r"DATA RACE|Traceback \(most|never retrieved|never awaited|\w+Warning: |^panic: "
until = partial(wait_or_fail, seconds=PATIENCE)


def make_records(count: int, size: int = 0, first: int = 0) -> list[str]:
    """Records that sort in their order."""
    return [f"r{number:06}".ljust(size, "x") for number in range(first, first + count)]


class Raised(Failure):
    """The library has raised an error. That fails the case, unless the case expects it."""

    def __init__(self, operation: str, answer: dict[str, Any]) -> None:
        self.kind, self.status, self.sent = answer["error"], answer.get("status"), answer.get("sent")
        self.message = answer.get("message", "")
        super().__init__(f"{operation} raised {self.kind}: {self.message}")


class Call:
    def __init__(self, number: int, operation: str) -> None:
        self.number, self.operation = number, operation
        self.began, self.seconds = time.monotonic(), 0.0
        self.answer: dict[str, Any] = {}
        self.ended = threading.Event()

    def settle(self, answer: dict[str, Any]) -> None:
        self.answer, self.seconds = answer, time.monotonic() - self.began
        self.ended.set()

    def result(self, seconds: float | None = PATIENCE) -> Any:  # noqa: ANN401
        if not self.ended.wait(seconds):
            raise Failure(f"{self.operation} has not returned after {seconds} s")
        if not self.answer:
            raise Failure(f"the driver ended during {self.operation}")
        if "error" in self.answer:
            raise Raised(self.operation, self.answer)
        return self.answer.get("ok")

    def fails(self, *kinds: str, status: int | None = None, saying: str = "") -> Raised:
        """The call must raise one of these errors, or any if none is named."""
        wanted = " or ".join(kinds or ["an error"]) + (f" {status}" if status else "") + (f" with '{saying}'" if saying else "")
        try:
            result = self.result()
        except Raised as error:
            if error.kind in (kinds or [error.kind]) and status in (None, error.status) and saying in error.message:
                return error
            raise Failure(f"{error} (status {error.status}); expected {wanted}") from None
        raise Failure(f"{self.operation} returned {str(result)[:100]}; expected {wanted}")

    def times_out(self, seconds: float, *kinds: str, saying: str = "") -> Raised:
        """The call must fail at its deadline. It may skip a last retry, so it may be early."""
        error = self.fails(*kinds, saying=saying)
        if not seconds / 4 <= self.seconds <= seconds + SLACK:
            raise Failure(f"{self.operation} with a timeout of {seconds} s took {self.seconds:.1f} s")
        return error

    def goes_on(self, seconds: float) -> None:
        if self.ended.wait(seconds):
            raise Failure(f"{self.operation} should still wait, but ended with {str(self.answer)[:200]}")


class Driver:
    def __init__(self, command: list[str], environment: dict[str, str]) -> None:
        with open("stderr", "ab") as stderr:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr,
                                            env=os.environ | environment, start_new_session=True)
        self.messages: list[str] = []  # the messages of all errors
        self._calls: dict[int, Call] = {}
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()
        threading.Thread(target=self._read_answers, daemon=True).start()

    def start(self, operation: str, **fields: object) -> Call:
        call = Call(next(self._numbers), operation)
        self._calls[call.number] = call
        try:
            with self._lock:
                self.process.stdin.write(json.dumps({"id": call.number, "op": operation} | fields).encode() + b"\n")
                self.process.stdin.flush()
        except BrokenPipeError:
            call.settle({})
        return call

    def create(self, operation: str, kind: str, **fields: object) -> Handle:
        name = f"{kind}{next(self._numbers)}"
        self.start(operation, name=name, **fields).result()
        return Handle(self, {kind: name})

    def end_input(self) -> int:
        """Lets the driver run to its end, and returns its status."""
        self.process.stdin.close()
        return self.await_end()

    def await_end(self) -> int:
        try:
            return self.process.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            raise Failure("the driver does not end") from None

    def kill(self) -> None:
        self.process.kill()
        self.await_end()

    def _read_answers(self) -> None:
        for line in self.process.stdout:
            answer = json.loads(line)
            if "error" in answer:
                self.messages.append(answer.get("message", ""))
            self._calls.pop(answer["id"]).settle(answer)
        for call in list(self._calls.values()):
            call.settle({})


def start_driver(tree: Path, language: str) -> Driver:
    """Starts the driver of a source tree, for the tests outside the table."""
    folder = tree / "tests/libraries"
    if language == "node":
        return Driver(["node", str(folder / "node/driver.mjs")], {})
    if language == "go":
        with tempfile.TemporaryDirectory(dir=os.environ.get("GOTMPDIR")) as built:
            subprocess.run(["go", "build", "-buildvcs=false", "-o", f"{built}/driver"], cwd=folder / "go", check=True)
            return Driver([f"{built}/driver"], {})
    return Driver([sys.executable, str(folder / "python/driver.py"), *["--async"] * (language == "asyncio")], {})


class Handle:
    """A topic, reader, follower, consumer or producer in a driver."""

    def __init__(self, driver: Driver, identity: dict[str, str]) -> None:
        self.driver, self._identity = driver, identity
        (self.name,) = identity.values()

    def start(self, operation: str, **fields: object) -> Call:
        return self.driver.start(operation, **self._identity, **fields)

    def do(self, operation: str, **fields: object) -> Any:  # noqa: ANN401
        """Makes a call that must succeed. The call gets a timeout that a busy machine cannot reach."""
        if operation in ("append", "append_many", "append_batch", "offsets", "send", "flush", "close"):
            fields.setdefault("timeout", PATIENCE)
        return self.start(operation, **fields).result()

    def read(self, **fields: object) -> Handle:
        return self.driver.create("read", "reader", **self._identity, **fields)

    def read_all(self, **fields: object) -> list[list[Any]]:
        return sorted(self.read(timeout=PATIENCE, **fields).do("take") or [])

    def follow(self, **fields: object) -> Handle:
        return self.driver.create("follow", "follower", **self._identity, **fields)

    def consumer(self, **fields: object) -> Handle:
        return self.driver.create("consumer", "consumer", **self._identity, **fields)

    def producer(self, **fields: object) -> Handle:
        return self.driver.create("producer", "producer", **self._identity, **fields)
