"""What the rows for the consumer share: checks of its ledger, its files and its messages."""

import re
import shlex
from pathlib import Path

from kit.checks import check, run, same
from kit.consumers import DIRECTORY, read_ledger
from scene import Scene


def check_handled_once(scene: Scene) -> None:
    same(sorted(read_ledger(), key=lambda record: record[0]), scene.log(), "the ledger, by partition")


def read_files() -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in DIRECTORY.iterdir() if path.is_file()}


def describe_step(path: Path, partition: int, offset: int) -> str:
    return ('to step over it, run this (or see "Edit a position by hand" in logbroker-consumers(7)): '
            f"logbroker seek --checkpoint {shlex.quote(str(path))} events/{partition} --to {offset}")


def describe_rewind(path: Path) -> str:
    return f"for the POSITION in: logbroker seek --checkpoint {shlex.quote(str(path))} events --at-most POSITION"


def describe_closed(partitions: str) -> str:
    return (f"these partitions are closed or at a gap: {partitions}; "
            "if this lasts, see the broker's log, which has the logbroker seek command for a gap")


def apply_advice(message: str, **values: str) -> None:
    """Gives a shell the last seek command in the message, with these values for its placeholders."""
    commands = re.findall(r"logbroker seek --checkpoint .* --(?:to|at-most) \w+", message)
    check(commands, f"no command in: {message}")
    words = [values.get(word, word) for word in commands[-1].split(" ")]
    run("sh", "-c", " ".join([*words, "--apply"]))


def list_skips(scene: Scene) -> list[int]:
    return [int(count) for count in re.findall(r"skipped (\d+) records? that retention has removed", scene.stderr())]
