"""Limits the number of concurrent appends, and so of connections. `take` waits at most until `waiter.last_attempt`."""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import threading
from collections import deque
from collections.abc import Iterator

from ._gateway import CONNECTIONS
from ._waiting import Waiter, clock, settle


def _find_timeout(waiter: Waiter) -> float | None:
    return None if waiter.last_attempt == math.inf else max(waiter.last_attempt - clock(), 0)


class ThreadTurns:
    """The first calls in a line have the turns.

    Each call waits on a new lock. A shared one could deadlock a signal handler, or be older than the patches of gevent.
    """

    def __init__(self) -> None:
        self._lines: dict[int, list[threading.Lock]] = {}  # The key is the process, because no thread survives a fork.

    @contextlib.contextmanager
    def take(self, waiter: Waiter) -> Iterator[bool]:
        line = self._lines.setdefault(os.getpid(), [])
        ticket = threading.Lock()
        timeout = _find_timeout(waiter)
        ticket.acquire()
        try:
            line.append(ticket)
            yield ticket in line[:CONNECTIONS] or (
                ticket.acquire(timeout=-1 if timeout is None else timeout) and not waiter.is_late()
            )
        finally:
            line.remove(ticket)
            for other in line[:CONNECTIONS]:
                if other.locked():
                    with contextlib.suppress(RuntimeError):  # Another thread has released it meanwhile.
                        other.release()


class TaskTurns:
    """The turns of one event loop. asyncio.Semaphore has no timeout."""

    def __init__(self) -> None:
        self._free = CONNECTIONS
        self._waiting: deque[asyncio.Future[bool]] = deque()

    async def take(self, waiter: Waiter) -> bool:
        if self._free > 0:
            self._free -= 1
            return True
        loop = asyncio.get_running_loop()
        timeout = _find_timeout(waiter)
        turn: asyncio.Future[bool] = loop.create_future()
        self._waiting.append(turn)
        timer = None if timeout is None else loop.call_later(timeout, settle, turn, False)
        try:
            if await turn and waiter.is_late():  # A busy program may wake late.
                self.give_back()
                return False
            return turn.result()
        except asyncio.CancelledError:
            if not turn.cancelled() and turn.result():
                self.give_back()
            raise
        finally:
            if timer:
                timer.cancel()

    def give_back(self) -> None:
        while self._waiting:
            turn = self._waiting.popleft()
            if not turn.done():
                turn.set_result(True)
                return
        self._free += 1
