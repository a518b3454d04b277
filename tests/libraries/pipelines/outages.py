"""The outages. Each begins while the relay holds a pipeline at its work, and lasts as long as its with block."""

import signal
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial

from kit.mishaps import start_again
from stage import Stage

RESENDS = 3  # of an append whose outcome is unknown


@contextmanager
def stop_broker(stage: Stage) -> Iterator[None]:
    stage.relay.close()
    stage.broker.process.terminate()
    stage.broker.await_end()
    yield
    start_again(stage)


@contextmanager
def freeze_broker(stage: Stage) -> Iterator[None]:
    stage.broker.signal_all(signal.SIGSTOP)
    yield
    stage.broker.signal_all(signal.SIGCONT)


@contextmanager
def kill_program(program: str, stage: Stage) -> Iterator[None]:
    """The supervisor is frozen meanwhile, so that it starts no replacement."""
    stage.broker.process.send_signal(signal.SIGSTOP)
    stage.broker.signal_all(signal.SIGKILL, program)
    yield
    stage.broker.process.send_signal(signal.SIGCONT)


@contextmanager
def fill_disk(stage: Stage) -> Iterator[None]:
    """A full disk takes small records at times. So the other share can store a part of a batch, send it again, and go on."""
    before = stage.count_finished()
    with stage.broker.full_disk():
        yield
        stage.in_doubt.update(list(stage.count_finished() - before) * RESENDS)


OUTAGES: dict[str, Callable[[Stage], AbstractContextManager[None]]] = {
    "stopped": stop_broker,
    "frozen": freeze_broker,
    "gateway": partial(kill_program, "loggateway"),
    "worker": partial(kill_program, "logworker"),
    "full": fill_disk,
}


@contextmanager
def outage(stage: Stage, name: str) -> Iterator[None]:
    print(f"the outage '{name}' begins")
    with OUTAGES[name](stage):
        if stage.relay.held.mute:
            stage.relay.held.cut()
        stage.relay.release()
        yield
        stage.doubt_last_batches(RESENDS)
