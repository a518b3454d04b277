"""A broker that is started and stopped as by systemd, which keeps its sockets between two runs. See tests/gateway/manager.c."""

import fcntl
import os
import re
import signal
import socket
from contextlib import suppress
from pathlib import Path

from kit.broker import BrokerProcess
from kit.case import Broker, require
from kit.checks import Failure
from kit.roles import Role
from kit.table import Row

FIRST_FD, HIGH_FD = 3, 500


class ManagedBroker(Broker):
    def __init__(self, ini: str) -> None:
        super().__init__(Row("sites", "", Role(), {}, ini=ini), "1g")
        self.stores_sockets = True
        self._stored: list[tuple[str, int]] = []
        self._notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._notifications.bind(str(Path("notify").resolve()))

    def _take_notifications(self) -> bool:
        """Reads the pending notifications, and returns true if READY=1 is among them."""
        is_ready = False
        with suppress(BlockingIOError):
            while True:
                text, fds, _, _ = socket.recv_fds(self._notifications, 4096, 1)
                is_ready |= b"READY=1" in text
                for fd in fds:
                    if self.stores_sockets and (found := re.match(r"FDSTORE=1\nFDNAME=(.+)", text.decode())):
                        self._stored.append((found[1], fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, HIGH_FD)))
                    os.close(fd)
        return is_ready

    def start(self) -> None:
        fds = [fd for _, fd in self._stored]
        moves = " ".join(f"{number}<&{fd}-" for number, fd in enumerate(fds, FIRST_FD))
        environment = os.environ | {"NOTIFY_SOCKET": self._notifications.getsockname(), "LISTEN_FDS": str(len(fds)),
                                    "LISTEN_FDNAMES": ":".join(name for name, _ in self._stored)}
        command = f"SYSTEMD_EXEC_PID=$$ LISTEN_PID=$$ exec logsupervisor -f broker.ini {moves}"
        self.process = BrokerProcess(command=["bash", "-c", command], env=environment, pass_fds=fds, start_new_session=True)
        require(lambda: self._take_notifications() or self.has_ended(), "the broker's start")
        self.process.check_running()

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """Signals all of the broker's processes, as KillMode=control-group does."""
        self._take_notifications()
        os.killpg(self.process.pid, number)
        self.await_end()
        self._take_notifications()
        if number == signal.SIGTERM and self.process.returncode != 0:
            raise Failure(f"the broker's stop ended with status {self.process.returncode}")

    def release_sockets(self) -> None:
        while self._stored:
            os.close(self._stored.pop()[1])
