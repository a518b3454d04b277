"""One connection to the gateway. Its socket never blocks and belongs to no event loop, so a Waiter limits every wait."""

from __future__ import annotations

import contextlib
import ipaddress
import math
import os
import socket
import ssl
import struct
import sys
import time
from typing import Any

from ._answer import Answer, parse_answer
from ._fork import watch_forks
from ._waiting import Waiter, is_ready

# A stopping gateway closes a connection 250 ms after its last answer, and a request that meets this close has an unknown
# outcome. With TLS, the peer is a proxy that outlasts the gateway, and a new connection costs more.
IDLE_SECONDS, TLS_IDLE_SECONDS = 0.2, 2
ADDRESS_SECONDS = 1  # A host's next address is tried after this time.
RECEIVE_BYTES = 64 << 10

_RESET_AT_CLOSE = struct.pack("HH" if sys.platform == "win32" else "ii", 1, 0)
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Connection:
    def __init__(self, sock: socket.socket) -> None:
        self._socket, self._input, self._reusable_until = sock, bytearray(), 0.0
        self._is_secure = False
        watch_forks(self)

    def close(self) -> None:
        """Close with a reset. After a normal close, a frozen gateway would store the request later, after newer records."""
        self._socket.close()

    # While a forked child holds a copy of the socket, the parent's close sends no reset.
    __del__ = _after_fork = close

    async def connect(self, address: tuple[Any, ...], waiter: Waiter, end: float) -> None:
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_AT_CLOSE)
        with contextlib.suppress(BlockingIOError):
            self._socket.connect(address)
        await waiter.wait(self._socket, True, end)
        if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))

    async def secure(self, tls: ssl.SSLContext, host: str, waiter: Waiter) -> None:
        self._socket = secure = tls.wrap_socket(self._socket, server_hostname=host, do_handshake_on_connect=False)
        self._is_secure = True
        while True:
            try:
                return secure.do_handshake()
            except _WOULD_BLOCK as error:
                writing = isinstance(error, ssl.SSLWantWriteError)
            await waiter.wait(secure, writing)

    def is_reusable(self) -> bool:
        """An idle connection that has input was closed by its peer."""
        return time.monotonic() < self._reusable_until and self._socket.fileno() >= 0 and not is_ready(self._socket, False, 0)

    async def send(self, request: bytes, waiter: Waiter) -> None:
        rest = memoryview(request)
        while rest:
            waiter.check()
            try:
                rest = rest[self._socket.send(rest):]
                continue
            except _WOULD_BLOCK as error:
                writing = not isinstance(error, ssl.SSLWantReadError)
            await waiter.wait(self._socket, writing)

    async def receive(self, waiter: Waiter) -> Answer:
        parser, answer, writing = parse_answer(self._input), None, False
        while answer is None:
            await waiter.wait(self._socket, writing)
            try:
                piece = self._socket.recv(RECEIVE_BYTES)  # This exceeds a TLS record, so TLS buffers no bytes that poll would miss.
            except _WOULD_BLOCK as error:
                writing = isinstance(error, ssl.SSLWantWriteError)
                continue
            if not piece:
                raise ConnectionError("the connection ended before the whole answer")
            self._input += piece
            answer, writing = next(parser), False
        is_clean = answer.keeps_connection and not self._input
        self._reusable_until = time.monotonic() + (TLS_IDLE_SECONDS if self._is_secure else IDLE_SECONDS) if is_clean else 0.0
        return answer


async def _resolve(host: str, port: int, waiter: Waiter) -> list[tuple[int, Any]]:
    if host == "localhost":
        return [(socket.AF_INET, ("127.0.0.1", port)), (socket.AF_INET6, ("::1", port))]
    try:
        ipaddress.ip_address(host)
        found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except ValueError:
        found = await waiter.call(lambda: socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
    return [(family, address) for family, _, _, _, address in found]


async def open_connection(host: str, port: int, tls: ssl.SSLContext | None, waiter: Waiter) -> Connection:
    """Try each address of the host. If all fail, raise the error of the first."""
    addresses, errors = await _resolve(host, port, waiter), []
    for number, (family, address) in enumerate(addresses, 1):
        end = time.monotonic() + ADDRESS_SECONDS if number < len(addresses) else math.inf
        with contextlib.ExitStack() as undo:
            try:
                connection = Connection(socket.socket(family))
                undo.callback(connection.close)
                await connection.connect(address, waiter, end)
            except OSError as error:
                errors.append(error)
                continue
            if tls:
                await connection.secure(tls, host, waiter)
            undo.pop_all()
            return connection
    raise errors[0]
