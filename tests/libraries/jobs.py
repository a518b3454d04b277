"""What the rows for the consumer share: its directory, and the ledger in which its function notes each record."""

import re
import shlex
from pathlib import Path
from typing import Any

from case import run
from drivers import Call, Handle
from scene import Scene, check, same, until

DIRECTORY, LEDGER, RELEASE = (Path(name).resolve() for name in ("state/mailer", "ledger", "release"))
SAVE_BYTES = 64


class Job:
    """A consumer that has been told to run."""

    def __init__(self, topic: Handle, **options: object) -> None:
        DIRECTORY.parent.mkdir(exist_ok=True)
        function = {name: options.pop(name) for name in ("fail_on", "hold_on", "pause", "output", "records") if name in options}
        self.consumer = topic.consumer(**{"directory": "state/mailer"} | options)
        self.run: Call = self.consumer.start("run", ledger=str(LEDGER), **function)

    def stop(self) -> None:
        self.consumer.do("stop")
        self.run.result()

    def await_record(self, text: str) -> None:
        until(lambda: self.run.ended.is_set() or text in list_handled(), f"the record {text}")
        check(text in list_handled(), f"run ended before the record {text}: {self.run.answer}")

    def await_save(self, partition: int, offset: int) -> None:
        until(lambda: self.run.ended.is_set() or read_save(partition) == offset, f"a save of {partition}:{offset}")
        self.run.goes_on(0)


def catch_up(topic: Handle, **options: object) -> list[str]:
    """Runs a consumer to the present ends. Returns the texts that it has handled, sorted."""
    before = len(read_ledger())
    Job(topic, **{"until": "now"} | options).run.result()
    return sorted(list_handled()[before:])


def read_ledger() -> list[list[Any]]:
    lines = LEDGER.read_text().split("\n")[:-1] if LEDGER.exists() else []
    return [[int(partition), int(offset), text] for partition, offset, text in map(str.split, lines)]


def list_handled() -> list[str]:
    return [text for _, _, text in read_ledger()]


def check_handled_once(scene: Scene) -> None:
    same(sorted(read_ledger(), key=lambda record: record[0]), scene.log(), "the ledger, by partition")


def read_save(partition: int) -> int | None:
    """Returns the offset in a file that has the form of a save."""
    path = DIRECTORY / str(partition)
    content = path.read_bytes() if path.exists() else b""
    save = re.fullmatch(rb"(\d+)(:\d+:[0-9a-f]{8})? [0-9a-f]{8} *\n", content)
    return int(save[1]) if save and len(content) == SAVE_BYTES else None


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
