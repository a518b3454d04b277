"""One call of a consumer's function. Its appends without a timeout of their own wait through outages, as the consumer does."""

import contextlib
import math
import threading
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from ._advice import spares_record
from ._answer import Answer
from ._backlog import STALL_SECONDS
from ._errors import Error, OutcomeUnknown, Refused, TimedOut, Unavailable
from ._gateway import FIRST_PAUSE_SECONDS, LAST_PAUSE_SECONDS, Gateway, current_call
from ._records import Body
from ._waiting import AsyncWaiter, Stopwatch, Waiter, clock

if TYPE_CHECKING:
    from ._unfinished import Appends

STOP_SECONDS = 5  # After stop, a reader waits this long for an outage, and then ends without saving.
RESENDS = 3  # after an unknown outcome

Attempt = Callable[[str, Body | None, Waiter], Awaitable[Answer]]  # It sends one request in a turn of its topic.


class DefaultTimeout(float):
    """Differs by its type from a timeout that the program has given."""


DEFAULT_TIMEOUT = DefaultTimeout(5)


class Owner:
    """What all calls of one run share."""

    def __init__(self, gateway: Gateway, waiter: Waiter, has_until: bool) -> None:
        self.gateway = gateway
        self.is_stopped = waiter.is_stopped
        self.has_until = has_until
        self.loop_thread = threading.get_ident() if isinstance(waiter, AsyncWaiter) else None
        self.best_effort: set[Gateway] = set()  # The program handles the errors of its unfinished appends to these topics.


class Call:
    """A task that outlives the call keeps this object in its context, so each call has its own."""

    is_running = True
    failure: Exception | None = None  # It forbids the save, even if the function catches it.
    excuse: Error | None = None  # An append's error that no record can have caused.
    was_cancelled = False  # The program has interrupted an append, as asyncio.timeout does.
    last_success = -math.inf  # the time of the last stored append
    grace: Stopwatch | None = None  # After stop, all appends that have met an error share it.
    appends: Appends | None = None
    returned_to: object = None  # In asyncio, the consumer's task, after the function has returned.

    def __init__(self, owner: Owner) -> None:
        self.owner = owner


def find_call(gateway: Gateway, timeout: float | None, is_blocking: bool) -> Call | None:
    """Return the call in which a request waits through outages. A blocked event loop would never run the handler that stops it."""
    call = current_call.get()
    if not call or not call.is_running or not isinstance(timeout, DefaultTimeout) or gateway.address != call.owner.gateway.address:
        return None
    return None if is_blocking and call.owner.loop_thread == threading.get_ident() else call


def note_failure(gateway: Gateway, error: BaseException) -> None:
    """Note the error of any append, because the function may raise another. A 409 is an ordinary answer to `expect`."""
    if not (call := current_call.get()) or gateway.address != call.owner.gateway.address:
        return
    if not isinstance(error, Error):
        call.was_cancelled = True
    elif spares_record(error) and not (isinstance(error, Refused) and error.status == 409):
        call.excuse = error


class Patience:
    """Decides when one wait of a call gives up."""

    has_failed = False  # The wait has met an error.
    _grace: Stopwatch | None = None

    def __init__(self, call: Call) -> None:
        self._call = call
        self._stall = Stopwatch() if call.owner.has_until else None

    def is_over(self) -> bool:
        """Call this at least once a second."""
        call = self._call
        if call.failure or (self._stall and self._stall.read(call.last_success) >= STALL_SECONDS):
            return True
        if call.is_running and not call.owner.is_stopped():
            return False
        self._grace = self._grace or Stopwatch()
        if not self.has_failed:  # It may only wait for its turn, while the appends before it succeed.
            return self._grace.read(call.last_success) >= STOP_SECONDS
        call.grace = call.grace or self._grace
        return call.grace.read() >= STOP_SECONDS


class PatientAppend:
    """Repeats one append until it is stored or refused, or until its patience is over."""

    def __init__(self, call: Call, name: str, attempt: Attempt, make_waiter: type[Waiter]) -> None:
        self._call = call
        self._name = name
        self._attempt = attempt
        self._patience = Patience(call)
        self._waiter = make_waiter(None, self._patience.is_over)
        self._waiter.interruption = TimedOut  # The gateway then says whether the request may be stored.
        self._unknown_count = 0

    async def run(self, target: str, body: Body) -> Answer:
        resends = 0 if "&expect=" in target else RESENDS
        pause = FIRST_PAUSE_SECONDS
        error: Error = Unavailable(f"{self._name}: the consumer has given up an earlier append")
        while not self._patience.is_over():
            try:
                return await self._try(target, body)
            except Error as newest:
                error = newest
            if isinstance(error, OutcomeUnknown):
                self._unknown_count += 1
            if self._patience.is_over():
                break
            if isinstance(error, Refused) or self._unknown_count > (resends if self._call.is_running else 0):
                raise self._add_doubt(error)
            self._patience.has_failed = True
            self._call.owner.gateway.warn_of_outage(f"{error}; retrying")
            with contextlib.suppress(TimedOut):
                await self._waiter.sleep(pause)
            pause = min(2 * pause, LAST_PAUSE_SECONDS)
        error = self._add_doubt(error)
        self._call.failure = self._call.failure or error
        raise error

    async def _try(self, target: str, body: Body) -> Answer:
        if self._unknown_count:  # A proxy makes each POST of an outage unknown, which must not use up the tries.
            with contextlib.suppress(Refused):
                await self._attempt("", None, self._waiter)
            if not self._call.is_running:
                raise Unavailable(f"{self._name}: the consumer's function has ended")
        answer = await self._attempt(target, body, self._waiter)
        self._call.last_success = clock()
        if self._patience.has_failed:
            self._call.owner.gateway.warn_of_return(self._name)
        return answer

    def _add_doubt(self, error: Error) -> Error:
        if not self._unknown_count or isinstance(error, OutcomeUnknown):
            return error
        return OutcomeUnknown(f"{error}; after an earlier try, the append may be stored")
