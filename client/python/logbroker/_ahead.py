"""Asks for a consumer's next page while its function works on a batch."""

import math

from ._answer import Answer
from ._connection import Connection
from ._gateway import Gateway
from ._waiting import Waiter, clock

AHEAD_SECONDS = 1  # A slower function gains nothing, and its page would grow old and hold the gateway's memory.


class Ahead:
    def __init__(self, gateway: Gateway, waiter: Waiter) -> None:
        self._gateway = gateway
        self._waiter = waiter
        self._connection: Connection | None = None
        self._target = ""
        self._batch_began = -math.inf

    def is_worthwhile(self, answer: Answer) -> bool:
        """Call this once before each batch.

        The broker takes the early request for the consumer's position. So the first batch has none, because a consumer that fails
        there at each start must not seem to move. Nor has the last batch, because a consumer that hangs there must show a lag.
        """
        last_began = self._batch_began
        self._batch_began = clock()
        return self._batch_began - last_began < AHEAD_SECONDS and bool(answer.header("logbroker-unread"))

    async def ask(self, target: str) -> None:
        self._target = target
        self._connection = await self._gateway.begin_get(target, self._waiter)

    async def take(self, target: str) -> Answer | None:
        """Return the early answer if it is a fresh page for this target."""
        if target != self._target or clock() - self._batch_began >= AHEAD_SECONDS:
            self.drop()
        if not (connection := self._connection):
            return None
        self._connection = None
        return await self._gateway.end_get(connection, self._waiter, clock() + AHEAD_SECONDS)

    def drop(self) -> None:
        if self._connection:
            self._connection.close()
            self._connection = None
