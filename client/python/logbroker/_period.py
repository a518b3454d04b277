"""The note of a first start's fixed `since`. A position alone cannot tell a second backfill from a restarted loop over days."""

import re
from collections.abc import Callable, Container, Mapping
from datetime import UTC, datetime
from pathlib import Path

from ._errors import Error
from ._files import decode_text, replace_file
from ._gateway import Gateway
from ._offsets import Survey, find_offset
from ._records import join_numbers
from ._waiting import CHECK_SECONDS, Waiter

_TIME = re.compile(r"@[0-9]{1,11}\.[0-9]{3}")  # as in the header Logbroker-Since


def write_note(path: Path, time: str) -> None:
    """Without a time, remove the note of an earlier position. The caller must hold a lock."""
    if time:
        replace_file(path, time)
    else:
        path.unlink(missing_ok=True)


def lower_note(path: Path, time: str) -> bool:
    """Return True. The caller must hold a lock, and another share may have lowered the note further."""
    if float(time[1:]) < _read_note(path):
        write_note(path, time)
    return True


def _read_note(path: Path) -> float:
    """Return seconds since 1970, or 0 if there is no note."""
    try:
        text = decode_text(path.read_bytes(), path)
    except FileNotFoundError:
        return 0
    if not _TIME.fullmatch(text):
        raise Error(f"{path} is damaged; remove it")
    return float(text[1:])


class Period:
    def __init__(self, gateway: Gateway, survey: Survey, waiter: Waiter, since: str, path: Path, note: Path) -> None:
        """`since` is the parameter of a fixed time, or empty. `path` is the directory or file with the position."""
        self._gateway = gateway
        self._survey = survey
        self._waiter = waiter
        self._since = since
        self._path = path
        self._note = note

    async def fetch_time(self) -> str:
        """Return the text for the note, or nothing. Only the gateway understands each form of a time."""
        time = self._since and await self._survey.fetch_time(self._since)
        return time if _TIME.fullmatch(time) else ""

    async def check(self, positions: Mapping[int, int], own: Container[int], try_lower: Callable[[str], bool]) -> None:
        """Refuse a period that begins before the note. Read `positions` before this call, because another share may lower the note.

        `own` has the partitions of this reader. An offset of -1 is unknown.
        """
        if not (time := await self.fetch_time()):
            return
        starts = {number: find_offset(place) for number, place in (await self._survey.fetch_places(positions, self._since)).items()}
        name = self._gateway.name
        if float(time[1:]) < (noted := await self._waiter.call(lambda: _read_note(self._note))):
            self._gateway.check_open(join_numbers(number for number, start in starts.items() if start < 0))
            if any(positions[number] > start for number, start in starts.items()):
                kind = "directory" if self._path.is_dir() else "file"
                raise Error(
                    f"{name}: {self._path} began at {datetime.fromtimestamp(noted, UTC):%Y-%m-%dT%H:%M:%SZ}, after this since, "
                    f"so the run would leave out records; use a new {kind} for this period"
                )
            while not await self._waiter.call(lambda: try_lower(time)):
                await self._waiter.sleep(CHECK_SECONDS)
        if any(0 <= positions[number] < start for number, start in starts.items() if number in own):
            self._gateway.warn(
                f"{name}: resuming from {self._path}, which is before since; "
                "since applies only to a first start, and logbroker seek moves the position"
            )
