"""Limits the number of concurrent appends, and so of connections. `take` waits at most until `waiter.last_attempt`."""

from __future__ import annotations

import asyncio
import math
import os
import queue
import time
from collections import deque

from ._gateway import CONNECTIONS
from ._waiting import Waiter, settle


def _find_timeout(waiter: Waiter) -> float | None:
    return None if waiter.last_attempt == math.inf else max(waiter.last_attempt - time.monotonic(), 0)


class ThreadTurns:
    """A SimpleQueue holds the free turns, because a signal handler could deadlock on a Semaphore."""

    def __init__(self) -> None:
        self._reset()

    def _reset(self) -> None:
        self._free: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._pid = os.getpid()
        for _ in range(CONNECTIONS):
            self._free.put(None)

    def take(self, waiter: Waiter) -> bool:
        if self._pid != os.getpid():  # The threads that held turns do not exist after a fork.
            self._reset()
        try:
            self._free.get(timeout=_find_timeout(waiter))
        except queue.Empty:
            return False
        return True

    def give_back(self) -> None:
        self._free.put(None)


class TaskTurns:
    """The turns of one event loop. asyncio.Semaphore has no timeout."""

    def __init__(self) -> None:
        self._free = CONNECTIONS
        self._waiting: deque[asyncio.Future[bool]] = deque()

    async def take(self, waiter: Waiter) -> bool:
        if self._free > 0:
            self._free -= 1
            return True
        loop, timeout = asyncio.get_running_loop(), _find_timeout(waiter)
        turn: asyncio.Future[bool] = loop.create_future()
        self._waiting.append(turn)
        timer = None if timeout is None else loop.call_later(timeout, settle, turn, False)
        try:
            return await turn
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
