"""The columns of the table. Each mishap begins while the relay holds the example in the middle of its work."""

import signal
import socket
import time
from collections.abc import Callable

from kit.case import Case, require
from kit.checks import Failure, wait_for
from kit.relay import Connection
from kit.roles import Reader, Role

RESTART_SECONDS = 2
FULL_SECONDS = 4
STALL_SECONDS = 12
LATE_SECONDS = 2
SLOW_BYTES_PER_SECOND = 10_000_000 / 8
SPIN_SHARE = 0.3  # of a processor, beyond the first second
SPIN_REQUESTS_PER_SECOND = 100


def catch_at_work(case: Case, role: Role) -> Connection:
    role.begin(case)
    require(lambda: case.relay.held or case.has_ended(), "the example to begin its work")
    if not case.relay.held:
        raise Failure(f"it ended with status {case.status()} before the mishap")
    return case.relay.held


def endure(case: Case, role: Role, seconds: float) -> None:
    """Lets the mishap last, unless the example ends. The example must not spin meanwhile."""
    began, processor, requests = time.monotonic(), case.processor_seconds(), case.count_requests()
    role.press(case)
    wait_for(case.has_ended, seconds)
    seconds = max(time.monotonic() - began, 1)
    processor, requests = case.processor_seconds() - processor, case.count_requests() - requests
    if processor > 1 + SPIN_SHARE * seconds or requests > SPIN_REQUESTS_PER_SECOND * seconds:
        raise Failure(f"it spins: {requests} requests and {processor:.1f} s of processor time in {seconds:.1f} s")


def end_broker(case: Case, number: signal.Signals) -> None:
    case.relay.close()
    if number == signal.SIGKILL:
        case.broker.signal_all(signal.SIGSTOP)  # so that no process notices the death of another
    case.broker.signal_all(number)
    wait_for(case.broker.has_ended, 1)  # a clean stop may wait for the traffic that is held
    case.relay.release()
    case.broker.await_end()


def start_again(case: Case) -> None:
    case.broker.start()
    case.relay.open()


def calm(case: Case, role: Role) -> None:
    """No mishap. It runs only when it is named, and helps with a new row."""
    catch_at_work(case, role)
    case.relay.release()


def restart(case: Case, role: Role) -> None:
    """A clean stop and a start."""
    catch_at_work(case, role)
    end_broker(case, signal.SIGTERM)
    endure(case, role, RESTART_SECONDS)
    start_again(case)


def kill(case: Case, role: Role) -> None:
    """SIGKILL to all processes, and a start after a longer outage."""
    catch_at_work(case, role)
    end_broker(case, signal.SIGKILL)
    endure(case, role, case.row.outage)
    start_again(case)


def frozen(case: Case, role: Role) -> None:
    """All processes are frozen for longer than the example's timeout. The kernel still accepts connections."""
    catch_at_work(case, role)
    case.broker.signal_all(signal.SIGSTOP)
    case.relay.release()
    endure(case, role, case.row.timeout + 5)
    case.broker.signal_all(signal.SIGCONT)


def slow(case: Case, role: Role) -> None:
    """A backlog at 10 Mbit/s."""
    case.relay.bytes_per_second = SLOW_BYTES_PER_SECOND
    calm(case, role)


def lost(case: Case, role: Role) -> None:
    """The broker appends, but the connection ends instead of the answer."""
    connection = catch_at_work(case, role)
    before = case.broker.count(role.target(case))
    connection.mute = True
    case.relay.release()
    require(lambda: connection.dropped_bytes and case.broker.count(role.target(case)) > before, "an answer to lose")
    role.press(case)
    connection.cut()


def full(case: Case, role: Role) -> None:
    """The disk fills, refuses an append, and is freed."""
    catch_at_work(case, role)
    with case.broker.full_disk():
        case.relay.release()
        role.press(case)
        require(case.broker.has_refused, "the full disk to refuse an append")
        endure(case, role, FULL_SECONDS)


def retention(case: Case, role: Role) -> None:
    """The log start of one partition passes the reader."""
    assert isinstance(role, Reader)
    catch_at_work(case, role)
    role.overtake(case)
    case.relay.release()


def restore(case: Case, role: Role) -> None:
    """A backup replaces the log, and new records take the offsets that the reader has seen."""
    assert isinstance(role, Reader)
    go_back_to_backup(case, role)
    role.refill(case)
    case.relay.open()


def go_back_to_backup(case: Case, role: Reader) -> None:
    catch_at_work(case, role)
    role.keep_copy(case)
    end_broker(case, signal.SIGTERM)
    case.broker.restore()
    case.broker.start()


def drill(case: Case, role: Role) -> None:
    """The role causes its own mishap, and follows a recipe."""
    role.begin(case)


def worker(case: Case, role: Role) -> None:
    """SIGKILL to the worker alone."""
    catch_at_work(case, role)
    case.broker.signal_all(signal.SIGKILL, "logworker")
    case.relay.release()
    endure(case, role, RESTART_SECONDS)


def stalled(case: Case, role: Role) -> None:
    """The worker is frozen until the supervisor replaces it. The gateway goes on answering."""
    catch_at_work(case, role)
    case.broker.signal_all(signal.SIGSTOP, "logworker")
    case.relay.release()
    endure(case, role, STALL_SECONDS)


def cut(case: Case, role: Role) -> None:
    """A connection ends in the middle of the traffic, and the broker keeps running."""
    catch_at_work(case, role).cut()
    case.relay.release()
    role.press(case)


def late(case: Case, role: Role) -> None:
    """The connection ends for the example, and its append reaches the broker later."""
    connection = catch_at_work(case, role)
    connection.late_seconds = LATE_SECONDS
    connection.client.shutdown(socket.SHUT_RDWR)
    case.relay.release()
    role.press(case)
    require(lambda: not connection.late_seconds, "the late request")


def shorter(case: Case, role: Role) -> None:
    """Like restore, but the reader reconnects before the log has grown again."""
    assert isinstance(role, Reader)
    go_back_to_backup(case, role)
    case.relay.open()
    endure(case, role, FULL_SECONDS)
    role.refill(case)


MISHAPS: dict[str, Callable[[Case, Role], None]] = {
    mishap.__name__: mishap
    for mishap in (calm, restart, kill, frozen, slow, lost, full, retention, restore, drill, worker, stalled, cut, late, shorter)
}
