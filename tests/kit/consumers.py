"""Runs a consumer or a follower in a driver. A consumer's function notes each record in a ledger."""

import re
from pathlib import Path
from typing import Any

from kit.checks import check
from kit.drivers import Call, Handle, until

DIRECTORY, LEDGER, RELEASE = (Path(name).resolve() for name in ("state/mailer", "ledger", "release"))
SAVE_BYTES = 64
Batch = dict[str, Any]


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


def read_save(partition: int) -> int | None:
    """Returns the offset in a file that has the form of a save."""
    path = DIRECTORY / str(partition)
    content = path.read_bytes() if path.exists() else b""
    save = re.fullmatch(rb"(\d+)(:\d+:[0-9a-f]{8})? [0-9a-f]{8} *\n", content)
    return int(save[1]) if save and len(content) == SAVE_BYTES else None


def take_rest(follower: Handle) -> list[Batch]:
    return list(iter(lambda: follower.do("next"), None))


def follow_to_end(topic: Handle, **options: object) -> list[Batch]:
    return take_rest(topic.follow(**{"until": "now"} | options))


def join(batches: list[Batch]) -> list[list[Any]]:
    """Returns the records by partition, each in the order of delivery."""
    return sorted((record for batch in batches for record in batch["records"]), key=lambda record: record[0])
