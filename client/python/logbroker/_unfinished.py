"""Lets a consumer in asyncio wait for the appends that its function has left unfinished."""

__lazy_modules__ = ["asyncio"]

import asyncio
import functools
import inspect
import threading
import weakref
from collections.abc import Callable, Coroutine
from contextvars import ContextVar
from typing import Any, cast

from ._call import Call
from ._errors import Error
from ._gateway import Gateway, current_call
from ._results import WrongResult

TASK_TURNS = 5  # A task begins one turn of the event loop after the task that has made it.

Work = Coroutine[Any, Any, Any]


class Witness:
    """Lives as long as a context has it. Each new task copies its context, so this shows cheaply that there may be one."""


_witness: ContextVar[Witness | None] = ContextVar("logbroker_witness")


def place_witness() -> weakref.ref[Witness]:
    _witness.set(witness := Witness())
    return weakref.ref(witness)


def was_context_copied(witness: weakref.ref[Witness]) -> bool:
    _witness.set(None)
    return witness() is not None


class _Append:
    work: Work
    task: asyncio.Task[Any] | None = None  # It is None until the append begins.

    def __init__(self, gateway: Gateway) -> None:
        self.gateway = gateway
        self.ended = asyncio.Event()


def _take_lost_error(task: asyncio.Task[Any] | None) -> BaseException | None:
    """Return the error of a task whose result the program has not asked for. asyncio has no public call for that."""
    return task.exception() if task and getattr(task, "_log_traceback", False) else None


class Appends:
    """The appends of one call."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._pending: set[_Append] = set()
        self._failed: list[_Append] = []
        self._suspects: set[asyncio.Task[Any]] = set()  # The function's tasks at each failure. The error may end in any of them.
        self._is_waiting = False  # The tasks that the function has left have had their first turns.

    def add(self, gateway: Gateway, begin: Callable[[], Work]) -> Work:
        append = _Append(gateway)
        append.work = self._run(append, begin)
        self._pending.add(append)
        return append.work

    async def _run(self, append: _Append, begin: Callable[[], Work]) -> object:
        call = self._call
        append.task = asyncio.current_task()
        try:
            return await begin()
        except BaseException as error:
            self._failed.append(append)
            if isinstance(error, Exception):
                self._suspects.update(task for task in asyncio.all_tasks() if _is_of(task, call))
            is_left = self._is_waiting and append.gateway.address == call.owner.gateway.address
            counts = self._is_waiting or isinstance(error, Exception)  # An earlier cancellation is the function's own.
            if is_left or (counts and self._is_gathered()):
                cancelled = Error(f"{append.gateway.name}: an append that the function has left unfinished was cancelled")
                call.failure = call.failure or (error if isinstance(error, Exception) else cancelled)
            raise
        finally:
            del append.work  # A cycle would keep the records until the next garbage collection.
            self._pending.discard(append)
            append.ended.set()

    def _is_gathered(self) -> bool:
        """Return whether the function has passed the current task to a `gather` without await, which would hide its error."""
        graph = asyncio.capture_call_graph(limit=0)
        return graph is not None and any(other.future is self._call.returned_to for other in graph.awaited_by)

    async def wait(self) -> None:
        """Wait until no append runs. A failure becomes that of the call."""
        call = self._call
        call.returned_to = asyncio.current_task()
        self._is_waiting = True
        if self._suspects:
            await let_tasks_begin(call)  # An error needs two turns to pass through a gather.
        while self._pending or self._failed:
            await asyncio.sleep(0)  # A new task begins now, and the callbacks of a failed one run.
            if not (running := [append for append in self._pending if append.task]):
                break
            for append in running:
                await append.ended.wait()
            await let_tasks_begin(call)
        for append in self._failed:
            if isinstance(error := _take_lost_error(append.task), Exception):
                call.failure = call.failure or error
            elif append.gateway.address != call.owner.gateway.address and append.task is not asyncio.current_task():
                call.owner.best_effort.add(append.gateway)
        for task in self._suspects:
            if isinstance(error := _take_lost_error(task), Exception):
                call.failure = call.failure or error
        if forgotten := [append.work for append in self._pending if inspect.getcoroutinestate(append.work) == inspect.CORO_CREATED]:
            for work in forgotten:
                work.close()
            raise WrongResult("the function has called an append without await, so its records are not stored")


async def let_tasks_begin(call: Call) -> None:
    """Run the tasks that the function has left, and those that they start, up to their first real wait."""
    me = call.returned_to = asyncio.current_task()
    for _ in range(TASK_TURNS):
        if not any(task is not me and _is_of(task, call) for task in asyncio.all_tasks()):
            return
        await asyncio.sleep(0)


def _is_of(task: asyncio.Task[Any], call: Call) -> bool:
    return task.get_context().get(current_call) is call


def watch_append[F: Callable[..., Work]](append: F) -> F:
    """Decorate a method of AsyncTopic. This notes the call itself, because a coroutine without await never runs."""

    @inspect.markcoroutinefunction
    @functools.wraps(append)
    def begin(topic: Any, *arguments: object, **options: object) -> Work:  # noqa: ANN401
        call = current_call.get()
        is_owned = call and call.is_running and "timeout" not in options and call.owner.loop_thread == threading.get_ident()
        if not call or not is_owned or topic._gateway in call.owner.best_effort:
            return append(topic, *arguments, **options)
        call.appends = call.appends or Appends(call)
        return call.appends.add(topic._gateway, functools.partial(append, topic, *arguments, **options))

    return cast("F", begin)
