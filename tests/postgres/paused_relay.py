"""Runs the relay, which stops itself with SIGSTOP once: after its first append, and before it deletes the rows."""

import signal

import relay_postgres
from relay_postgres import Outbox

advance = Outbox.advance


def pause_and_advance(outbox: Outbox, partition: int, end: int, ids: list[str | None]) -> None:
    if ids:
        Outbox.advance = advance
        signal.raise_signal(signal.SIGSTOP)
    advance(outbox, partition, end, ids)


Outbox.advance = pause_and_advance
relay_postgres.main()
