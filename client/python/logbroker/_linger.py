"""Lets records gather for a follower at the end of the log. Without the option, it warns once of frequent saves."""

from __future__ import annotations

import math
from pathlib import Path

from ._gateway import Gateway
from ._waiting import Waiter, clock

MANY_SAVES = 1200  # This many in a minute cause the warning.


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
        self._minute_end = -math.inf

    async def wait(self, waiter: Waiter, arrival: float) -> None:
        """Call this after saving a batch that reached the end of the log. `arrival` is the clock's time of that batch."""
        if self._seconds is not None:
            await waiter.sleep(arrival + self._seconds - clock())
        elif self._path and self._saves < MANY_SAVES:
            self._count_save(arrival)

    def _count_save(self, arrival: float) -> None:
        if arrival >= self._minute_end:
            self._minute_end = arrival + 60
            self._saves = 0
        self._saves += 1
        if self._saves == MANY_SAVES:
            self._gateway.warn(
                f"{self._gateway.name}: saved {self._path} {MANY_SAVES} times within a minute, "
                "which wears out the disk; "
                "pass linger=1 to gather records for a second, or 0 to silence this warning"
            )
