"""The errors and the logger."""

import contextlib
import logging
import os

# The logger does not propagate, so that a handler of the root logger can send records. A warning about an outage would
# otherwise wait for that handler's lock, or become one more record. Without a handler, warnings go to standard error.
log = logging.getLogger("logbroker")
log.propagate = False

REWIND_ADVICE = 'see "Rewind consumers" in logbroker-consumers(7)'
EDIT_ADVICE = "after an edit, leave only the number"


def print_loss(text: str) -> None:
    """Write to standard error, because logging may be turned off, or may send its records to the producer that lost them."""
    with contextlib.suppress(OSError):
        os.write(2, f"logbroker: {text}\n".encode(errors="backslashreplace"))


def log_loss(text: str) -> None:
    """logging.config disables all existing loggers by default, and the root's level is inherited. Neither asks us for silence."""
    if log.isEnabledFor(logging.WARNING):
        log.warning(text)
    elif log.level <= logging.WARNING and log.manager.disable < logging.WARNING:
        print_loss(text)


class Error(Exception):
    """The base of this package's errors."""


class Refused(Error):
    """The call has stored nothing, and would fail again. `status` is the HTTP status."""

    _partition = ""  # The gateway names the partition whose place it refuses.
    _spares_record = False  # Despite its status, the record that a consumer's function works on may be good.

    def __init__(self, message: str, status: int = 0) -> None:  # pickle needs the default
        """Make the error, as for a mock in a program's tests.

        Args:
            message: The text of the error.
            status: The HTTP status; see loggateway(8).
        """
        super().__init__(message)
        self.status = status


class Unavailable(Error):
    """The call has stored nothing. Try again later."""


class OutcomeUnknown(Error):
    """The records may be stored, even after later ones. A retry may store them twice."""


class Failed(ConnectionError):
    """A request got no answer. Only this OSError is retried, because any other may come from the program's signal handler."""


class TimedOut(Failed, TimeoutError):
    """A Waiter's time has ended."""
