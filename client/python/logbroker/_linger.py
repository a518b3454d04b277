"""Lets records gather for a follower at the end of the log, and warns once of frequent saves."""

from __future__ import annotations

import math
from pathlib import Path

from ._gateway import Gateway
from ._waiting import Waiter, clock

MANY_SAVES = 1200  # This many in one period cause the warning.
PERIOD_SECONDS = 600


class Linger:
    def __init__(self, gateway: Gateway, seconds: float | None, path: Path | None) -> None:
        if seconds is not None:
            if isinstance(seconds, bool) or not isinstance(seconds, (int, float)):
                raise TypeError(f"linger must be a number of seconds, such as 1, not {seconds!r}")
            if not 0 <= seconds < math.inf:
                raise ValueError(f"linger must be a finite number of seconds, at least 0, not {seconds!r}")
        self._gateway = gateway
        self._seconds = seconds
        self._path = path
        self._saves = 0
        self._period_end = -math.inf

    async def wait(self, waiter: Waiter, arrival: float, is_full: bool) -> None:
        """Call this after saving a batch that reached the end of the log. `arrival` is the clock's time of that batch."""
        if self._path and self._seconds != 0 and self._saves < MANY_SAVES:
            self._count_save(arrival, is_full)
        if self._seconds is not None and not is_full:
            await waiter.sleep(arrival + self._seconds - clock())

    def _count_save(self, arrival: float, is_full: bool) -> None:
        if arrival >= self._period_end:
            self._period_end = arrival + PERIOD_SECONDS
            self._saves = 0
        self._saves += 1
        if self._saves == MANY_SAVES:
            self._gateway.warn(
                f"{self._gateway.name}: saved {self._path} {MANY_SAVES} times within ten minutes, "
                f"which wears out the disk; {self._advise(is_full)}; a linger of 0 silences this warning"
            )

    def _advise(self, is_full: bool) -> str:
        if self._seconds and self._seconds >= 1:
            return "full batches do not linger, so raise the limit"
        advice = "pass linger=1 to gather records for a second"
        if is_full:
            advice = f"raise the limit and {advice}"
        return f"the linger is only {self._seconds * 1000:g}ms, so {advice}" if self._seconds else advice
