"""How a test fails, waits for a condition, and runs a command."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path


class Failure(Exception):
    """The case has failed; the text says why."""


def check(condition: object, complaint: str) -> None:
    if not condition:
        raise Failure(complaint)


def same(found: object, expected: object, what: str) -> None:
    check(found == expected, f"{what}: {str(found)[:300]}; expected {str(expected)[:300]}")


def wait_for[T](condition: Callable[[], T], seconds: float, pause: float | None = None) -> T:
    """Returns the condition's first true result, or its false result after `seconds`. By default, the pauses grow to 0.5 s."""
    deadline = time.monotonic() + seconds
    growing = 0.02
    while not (result := condition()) and time.monotonic() <= deadline:
        time.sleep(pause or growing)
        growing = min(growing * 1.5, 0.5)
    return result


def wait_or_fail[T](condition: Callable[[], T], what: str, seconds: float, pause: float | None = None) -> T:
    """Returns the condition's first true result. A suite binds its own `seconds` and `pause` with functools.partial."""
    result = wait_for(condition, seconds, pause)
    check(result, f"waited {seconds} s for {what}")
    return result


def run(*command: str | Path, stdin: bytes = b"") -> bytes:
    """Returns the standard output. The command must succeed."""
    done = subprocess.run(command, input=stdin, capture_output=True)
    if done.returncode != 0:
        output = (done.stderr or done.stdout[-2000:]).decode(errors="replace")
        raise Failure(f"{' '.join(map(str, command))}: status {done.returncode}: {output}")
    return done.stdout
