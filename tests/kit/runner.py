"""What the runners of tables share: they choose, prepare and skip cases, and report the results."""

import atexit
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

from kit import BUILD, TOP
from kit.table import Row


def prepare(row: Row, directory: Path) -> str:
    """Writes the row's files and builds them. Returns the error, if any."""
    directory.mkdir()
    try:
        row.check()
        for name, text in row.texts().items():
            (directory / name).write_text(text)
    except LookupError as error:
        return str(error)
    built = subprocess.run(["bash", "-ec", row.build], cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    return f"the build failed:\n{built.stdout}{built.stderr}" if built.returncode != 0 else ""


def read_end(path: Path) -> str:
    lines = path.read_text(errors="replace").splitlines() if path.exists() else []
    lines = [line for line in lines if path.name != "broker.err" or " error " in line][-5:]
    return "".join(f"\nFAIL {path.name}: {line[:200]}" for line in lines)


def choose[T](cases: dict[str, T], patterns: list[str]) -> list[T]:
    """Returns the cases whose names match. Either side of a pattern's colon may be empty, but the mishap calm must be named."""
    chosen: set[str] = set()
    for pattern in patterns or [":"]:
        left, _, right = pattern.partition(":")
        found = {name for name in cases if fnmatch(name, f"{left or '*'}:{right or '*'}") and (right or not name.endswith(":calm"))}
        if not found:
            sys.exit(f"run.py: no case matches '{pattern}'; --list shows them")
        chosen |= found
    return [case for name, case in cases.items() if name in chosen]


@cache
def explain_lack(program: str) -> str:
    """Returns nothing if the program is installed and new enough."""
    if program in ("python3", "go", "node"):
        return subprocess.run([TOP / "tests/kit/runtimes.sh", program], stdout=subprocess.PIPE, text=True).stdout.strip()
    return "" if shutil.which(program) else f"no {program}"


def can_run(name: str, obstacle: str, needs: Iterable[str]) -> bool:
    """Reports the case as skipped if there is an obstacle, or if a program that it needs is missing or too old."""
    if reason := obstacle or ", ".join(filter(None, map(explain_lack, needs))):
        print(f"SKIPPED {name}: {reason}")
    return not reason


def set_environment() -> None:
    if not (BUILD / "loggateway").exists():
        sys.exit(f"run.py: {BUILD} has no loggateway; build it, or set LOGBROKER_BUILD")
    os.environ.pop("LOGBROKER_ADDR", None)
    os.environ.pop("LOGBROKER_CONTROL", None)
    os.environ.update(TOP=str(TOP), LOGBROKER_BUILD=str(BUILD), PATH=f"{BUILD}:{os.environ['PATH']}:/usr/sbin:/sbin")


def make_scratch(prefix: str, keep: bool) -> Path:
    scratch = Path(tempfile.mkdtemp(prefix=prefix)).resolve()
    atexit.register(lambda: print(f"the cases are in {scratch}") if keep else shutil.rmtree(scratch))
    return scratch


def report(suite: str, checks: int, failures: list[tuple[str, str]]) -> int:
    script = Path(sys.modules["__main__"].__file__).resolve().relative_to(TOP)
    for name, reason in failures:
        print(f"{script}:1:F:{suite}:{name}:0: {reason}")
    print(f"{100 * (checks - len(failures)) // checks}%: Checks: {checks}, Failures: {len(failures)}, Errors: 0")
    return 1 if failures else 0
