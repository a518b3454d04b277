"""Forks each case into its own network, mount and process namespaces, so that no case starts Python or imports the table again.

The runner has threads, so a server forks for it. For each case, the server forks a keeper, which creates the namespaces and forks
their first process. Each of the three ends with its parent, and Linux then kills the other processes of the case.
"""

import ctypes
import gc
import os
import re
import signal
import socket
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path

from kit.case import Case
from kit.checks import Failure, run

PROCESSORS = len(os.sched_getaffinity(0))
LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWPID, CLONE_NEWNET, PR_SET_PDEATHSIG = 1 << 17, 1 << 28, 1 << 29, 1 << 30, 1


def fork(work: Callable[[], int | None]) -> int:
    """Runs `work` in a child, which exits with its result. Returns the child's process ID."""
    sys.stdout.flush()
    if pid := os.fork():
        return pid
    status = 1
    try:
        LIBC.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
        sys.stdout.reconfigure(line_buffering=True)
        status = work() or 0
    except Exception as error:
        print(error if isinstance(error, Failure) else traceback.format_exc())
    finally:
        os._exit(status)


def unshare() -> None:
    user, group = os.geteuid(), os.getegid()
    if LIBC.unshare(CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWNET | (CLONE_NEWUSER if user else 0)) != 0:
        raise Failure(f"unshare: {os.strerror(ctypes.get_errno())}")
    if user:
        for name, text in ("setgroups", "deny"), ("uid_map", f"0 {user} 1"), ("gid_map", f"0 {group} 1"):
            Path("/proc/self", name).write_text(text)


def set_up_namespaces() -> None:
    os.setsid()  # Linux shares the processors between sessions; in one session, all relays would starve together
    run("mount", "--make-rprivate", "/")
    run("mount", "-t", "proc", "-o", "nosuid,nodev,noexec", "proc", "/proc")
    run("mount", "-t", "tmpfs", "none", "/run")
    Path("/run/logbroker").mkdir()
    run("ip", "link", "set", "lo", "up", "mtu", "9000")
    for name in "tcp_rmem", "tcp_wmem":  # large buffers would hide a slow or held link
        Path("/proc/sys/net/ipv4", name).write_text("4096 65536 131072")
    for name in [name for name in os.environ if name.lower().endswith("_proxy") or name == "NODE_EXTRA_CA_CERTS"]:
        del os.environ[name]  # with extra certificates, Node.js parses all its certificates at each start


class Launcher:
    def __init__(self, cases: dict[str, Callable[[], int]], seconds: int) -> None:
        """Call it before any thread starts. A case gets the present environment, and returns its status within `seconds`."""
        self._cases, self._seconds = cases | {"namespaces": lambda: 0}, seconds
        self.starting = threading.Semaphore(PROCESSORS)  # more starts at once would starve the cases that check a deadline
        self._requests, server = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with server:
            fork(partial(self._serve, server))
        passed, text = self.run("namespaces", Path("/"))
        self.obstacle = "" if passed else f"needs namespaces and mounts ({re.findall(r'(?m)^[^ ].*', text)[-1]})"

    def run(self, name: str, directory: Path) -> tuple[bool, str]:
        """Returns whether the case passed, and its output. The case counts as starting until it calls Case.end_start."""
        ours, theirs = socket.socketpair()
        with ours, tempfile.TemporaryFile("a+", errors="replace") as output:
            with self.starting:
                with theirs:
                    socket.send_fds(self._requests, [os.fsencode(f"{name}\0{directory}")], [theirs.fileno(), output.fileno()])
                began = time.monotonic()
                ours.recv(1, socket.MSG_PEEK)
            status = ours.makefile().read().strip()
            print(f"{name} took {time.monotonic() - began:.0f} s\n", end="", flush=True)
            output.seek(0)
            return status == "0", output.read().strip() or f"status {status}"

    def _serve(self, server: socket.socket) -> None:
        self._requests.close()
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        gc.freeze()  # a collection in a child would copy all pages
        while (request := socket.recv_fds(server, 8192, 2))[0]:
            fork(partial(self._keep, *os.fsdecode(request[0]).split("\0"), *request[1]))
            for descriptor in request[1]:
                os.close(descriptor)

    def _keep(self, name: str, directory: str, channel: int, output: int) -> None:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.chdir(directory)
        unshare()
        Case.end_start = staticmethod(lambda: os.write(channel, b" "))
        first = fork(lambda: set_up_namespaces() or self._cases[name]())
        signal.signal(signal.SIGALRM, lambda *_: (os.kill(first, signal.SIGKILL), print(f"no end after {self._seconds} s")))
        signal.alarm(self._seconds)
        os.write(channel, b"%d" % os.waitstatus_to_exitcode(os.waitpid(first, 0)[1]))
