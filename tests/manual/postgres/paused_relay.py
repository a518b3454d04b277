"""Runs the relay, which stops itself with SIGSTOP once, before the first call of the method in $PAUSE_BEFORE.

By default, that is after its first append, and before it deletes the rows.
"""

import os
import signal

import relay_postgres

class_name, name = os.environ.get("PAUSE_BEFORE", "Outbox.advance").split(".")
owner = getattr(relay_postgres, class_name)
method = getattr(owner, name)


def pause_and_call(*arguments: object) -> object:
    if arguments[-1]:  # A call without IDs does nothing.
        setattr(owner, name, method)
        signal.raise_signal(signal.SIGSTOP)
    return method(*arguments)


setattr(owner, name, pause_and_call)
relay_postgres.main()
