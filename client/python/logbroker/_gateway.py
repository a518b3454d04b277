"""The requests of one topic: its URL, its idle connections, what an answer means, and the two kinds of retry."""

from __future__ import annotations

import base64
import contextlib
import os
import re
import ssl
import time
from collections import deque
from collections.abc import Callable
from urllib.parse import quote, unquote_to_bytes, urlsplit

from ._answer import Answer
from ._connection import Connection, open_connection
from ._errors import Error, OutcomeUnknown, Refused, Unavailable, log
from ._records import Batch, decode_records
from ._waiting import Waiter

CONNECTIONS = 32
WARNING_SECONDS = 10

_URL = re.compile(r"https?://[^/?#\s]+(/[^?#\s]+)?/topics/[^/?#\s]+/?")
_TOO_OLD = re.compile(r"unknown parameter 'limit'|^framing: must be")


class Gateway:
    """This class uses no lock, so a fork or a signal handler cannot cause a deadlock."""

    def __init__(self, url: str, tls: ssl.SSLContext | None) -> None:
        try:
            parts = urlsplit(url)
            self._is_secure = parts.scheme == "https"
            self._host, self._port = parts.hostname or "", parts.port or (443 if self._is_secure else 80)
            login, _, host = parts.netloc.rpartition("@")
            self._headers = f"Host: {host.encode('idna').decode()}\r\n"
            if not _URL.fullmatch(url) or not self._host or "@" in parts.path:
                raise ValueError
        except ValueError:  # Its text could contain the password.
            raise ValueError("the URL must be like http://localhost:9094/topics/events; in a password, write / as %2F") from None
        if tls and not self._is_secure:
            raise ValueError("tls needs a URL that begins with https")
        if login:
            self._headers += f"Authorization: Basic {base64.b64encode(unquote_to_bytes(login)).decode()}\r\n"
        self._path, self._tls = quote(parts.path.rstrip("/"), "/%"), tls
        self._idle: deque[Connection] = deque(maxlen=CONNECTIONS)
        self._pid = os.getpid()
        self.name = host + self._path

    def copy(self) -> Gateway:
        """Return a Gateway with connections of its own."""
        other = object.__new__(Gateway)
        other.__dict__.update(self.__dict__, _idle=deque(maxlen=CONNECTIONS))
        return other

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().close()

    def _take_idle(self) -> Connection | None:
        if self._pid != os.getpid():  # A server in C may fork without Python's hooks.
            self.close()
            self._pid = os.getpid()
        try:
            while not (connection := self._idle.pop()).is_reusable():
                connection.close()
        except IndexError:
            return None
        return connection

    async def _connect(self, waiter: Waiter) -> Connection:
        if self._is_secure and not self._tls:
            self._tls = await waiter.call(ssl.create_default_context)
        return await open_connection(self._host, self._port, self._tls, waiter)

    async def attempt(self, target: str, body: bytes | None, waiter: Waiter) -> Answer:
        """Send one request: a POST if it has a body. The gateway stores nothing before it has the whole request."""
        if body is None:
            request = f"GET {self._path}{target} HTTP/1.1\r\n{self._headers}\r\n".encode()
        else:
            request = f"POST {self._path}{target} HTTP/1.1\r\n{self._headers}Content-Length: {len(body)}\r\n\r\n".encode() + body
        connection, may_store, is_kept = None, False, False
        try:
            connection = self._take_idle() or await self._connect(waiter)
            try:
                await connection.send(request, waiter)
                may_store = body is not None
            except (ConnectionError, ssl.SSLError):
                pass  # A proxy may have refused the request before its end, and closed.
            answer = await connection.receive(waiter)
            is_kept = answer.status == 204 or (answer.status == 200 and body is None)
        except OSError as error:
            raise self._explain_failure(str(error), may_store) from error
        finally:
            if connection and not is_kept:
                connection.close()
        if not is_kept:
            raise self._explain_status(answer, may_store)
        self._idle.append(connection)
        return answer

    def _explain_failure(self, cause: str, may_store: bool) -> Error:
        if may_store:
            return OutcomeUnknown(f"{self.name}: {cause}; the append may be stored")
        return Unavailable(f"{self.name}: {cause}")

    def _explain_status(self, answer: Answer, may_store: bool) -> Error:
        status, text = answer.status, answer.body[:1000].decode(errors="replace")
        if "html" in answer.header("content-type"):  # The title of a proxy's error page is enough.
            text = text.partition("<title>")[2].partition("</title>")[0].removeprefix(str(status))
        cause = " ".join([str(status), *text.split()])
        if may_store and not 300 <= status < 500 and answer.header("logbroker-stored") != "no":
            return self._explain_failure(cause, True)
        if status in (408, 429, 502, 503, 504):
            return self._explain_failure(cause, False)
        if status == 400 and _TOO_OLD.search(text):
            cause = f"the gateway is too old; this call needs 1.3.0 or later ({cause})"
        return Refused(f"{self.name}: {cause}", status)

    async def request(self, target: str, body: bytes | None, waiter: Waiter) -> Answer:
        """Retry until the waiter's deadline, but only what has certainly stored nothing."""
        pause = 0.02
        while True:
            began = time.monotonic()
            try:
                return await self.attempt(target, body, waiter)
            except Unavailable:
                now = time.monotonic()
                if now + pause + (now - began) > waiter.last_attempt:
                    raise
                with contextlib.suppress(TimeoutError):
                    await waiter.sleep(pause)
                if time.monotonic() > waiter.last_attempt:  # A busy program may wake late.
                    raise
            pause = min(2 * pause, 0.25)

    async def insist(self, target: str, body: bytes | None, waiter: Waiter, on_error: Callable[[Error], None]) -> Answer:
        """Retry after every error, with warnings, until `on_error` raises or the waiter is stopped."""
        pause, quiet_until = 0.05, 0.0
        while True:
            try:
                return await self.attempt(target, body, waiter)
            except Error as error:
                on_error(error)
                if time.monotonic() >= quiet_until:
                    log.warning("%s; retrying", error)
                    quiet_until = time.monotonic() + WARNING_SECONDS
            await waiter.sleep(pause)
            pause = min(2 * pause, 1)

    def decode_page(self, answer: Answer) -> Batch:
        try:
            page = decode_records(answer.body)
        except (ValueError, LookupError, TypeError, AttributeError):
            raise self.explain_foreign_answer() from None
        page.position = answer.header("stream-next-offset")
        skipped = answer.header("logbroker-skipped") or "0"
        if not page.position or not skipped.isdecimal():
            raise self.explain_foreign_answer()
        page.skipped = int(skipped)
        return page

    def explain_foreign_answer(self) -> Error:
        return Error(f"{self.name}: the answer is not from a topic of loggateway; check the URL")
