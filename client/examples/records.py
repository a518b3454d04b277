#!/usr/bin/env python3
"""Append records to a logbroker topic over HTTP, and follow it. Run this file, or copy it into your program.

    python3 records.py produce URL                  reads lines of KEY, a tab, RECORD
    python3 records.py follow URL POSITION_FILE     prints lines of PARTITION, a tab, OFFSET, a tab, RECORD

URL is like http://localhost:9094/topics/events. Both wait during an outage, and deliver each record at least once.

For a new program, use the library in client/python or /usr/share/logbroker/python instead; see logbroker-libraries(3).
"""
import atexit
import base64
import http.client
import json
import logging
import os
import re
import signal
import socket
import stat
import struct
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple, Self
from urllib.parse import quote, unquote_to_bytes, urlsplit

SILENCE_SECONDS = 40  # longer than a long poll, and than the gateway waits for the broker
START_SECONDS = 10  # a URL that has never answered may be wrong
STOP_SECONDS = 5  # the wait for the last acknowledgements after a signal
LINGER_SECONDS = 0.05  # a batch waits this long for more records
BUFFER_BYTES = 512 << 10  # the limit of a batch; one fills while another is sent
RECORD_BYTES = 8 << 20  # the broker's limit
TEMPORARY = (408, 429, 502, 503, 504)
log = logging.getLogger("records")
log.propagate = False  # a root handler that sends records would deadlock in an outage


class Error(Exception):
    """A failure that a retry cannot fix."""


class Record(NamedTuple):
    partition: int
    offset: int
    data: bytes


class Topic:
    """One connection to the gateway."""

    def __init__(self, url: str) -> None:
        try:
            parts = urlsplit(url)
            port = parts.port
            if not re.fullmatch(r"https?://[^/?#\s]+(/[^?#\s]+)?/topics/[^/?#\s]+/?", url):
                raise ValueError
        except ValueError:  # its text could show the password
            raise Error("the URL must be like http://localhost:9094/topics/events; in a password, write / as %2F") from None
        login, _, self.host = parts.netloc.rpartition("@")
        self.path = parts.path.rstrip("/")
        self.headers = {"Authorization": "Basic " + base64.b64encode(unquote_to_bytes(login)).decode()} if login else {}
        kind = http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
        self.connection = kind(parts.hostname or "", port or kind.default_port, timeout=SILENCE_SECONDS)
        self.answered = 0.0
        try:
            self.partitions = len(json.loads(self.request("GET", "")[1])["partitions"])
        except (ValueError, KeyError, TypeError):
            raise Error(f"{self.host}{self.path} is not a topic of loggateway") from None

    def request(self, method: str, suffix: str, body: bytes = b"") -> tuple[http.client.HTTPResponse, bytes]:
        """Repeat a request until it succeeds or is refused permanently."""
        began, pause = time.monotonic(), 0.1
        while True:
            try:
                answer, content = self._attempt(method, suffix, body)
                self.answered = time.monotonic()
                if answer.status == 204 or (answer.status, method) == (200, "GET"):
                    return answer, content
                problem = f"{answer.status} {' '.join(content[:500].decode(errors='replace').split())}".split("; nothing was")[0]
                if answer.status not in TEMPORARY:
                    raise Error(f"{self.host}{self.path}: {problem}")
            except (OSError, http.client.HTTPException) as error:
                self.connection.close()
                problem = str(error)
                if not self.answered and time.monotonic() - began > START_SECONDS:
                    raise Error(f"{self.host}: {problem}; check the URL, and that the gateway runs") from error
            log.warning("%s%s: %s; retrying", self.host, self.path, problem)
            time.sleep(pause)
            pause = min(2 * pause, 3)

    def _attempt(self, method: str, suffix: str, body: bytes) -> tuple[http.client.HTTPResponse, bytes]:
        if self.connection.sock is None or time.monotonic() - self.answered > 2:  # an idle connection may be dead
            self.connection.close()
            self.connection.connect()
            # Closing discards unsent bytes, so that the kernel cannot deliver a request after its retry.
            self.connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        pieces = (body[at:at + 16384] for at in range(0, len(body), 16384))  # the timeout applies to each
        self.connection.request(method, self.path + suffix, pieces, {**self.headers, "Content-Length": str(len(body))})
        answer = self.connection.getresponse()
        if answer.length is None and not answer.chunked:  # http.client accepts this
            raise ConnectionError("the answer ends within its headers")
        return answer, answer.read()


def choose_partition(key: bytes, partitions: int) -> int:
    """FNV-1a, as in every logbroker client."""
    value = 2166136261
    for byte in key:
        value = (value ^ byte) * 16777619 & 0xFFFFFFFF
    return value % partitions


class Producer:
    """Sends batches from a thread, one at a time, so each key keeps its order. Threads may share it; processes cannot.

    A retry can store a batch twice. If a proxy delays a request, that second copy can follow newer records.
    A final failure goes to on_failure at once, and every later call raises it. Restart it after partitions are added.
    """

    def __init__(self, url: str, on_failure: Callable[[Exception], object] = log.error) -> None:
        self._topic, self._on_failure = Topic(url), on_failure
        self._changed = threading.Condition()
        self._batches: dict[int, list[bytes]] = {}
        self._bytes = self._accepted = self._acknowledged = 0
        self._hurry = False
        self._ended = ""  # why nothing more is sent
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        atexit.register(self.close, STOP_SECONDS)

    def send(self, key: bytes, record: bytes) -> None:
        """Queue a record, and wait while the buffer is full. Only flush and close confirm that it is stored."""
        if not 0 < len(record) < RECORD_BYTES:
            raise ValueError("a record must have at least 1 byte and less than 8 MiB")
        partition, framed = choose_partition(key, self._topic.partitions), len(record).to_bytes(4, "big") + record
        with self._changed:
            if self._batches and self._bytes + len(framed) > BUFFER_BYTES:
                self._wait(lambda: not self._batches or self._bytes + len(framed) <= BUFFER_BYTES)
            if self._ended or not self._thread.is_alive():
                raise Error(self._ended or "create the producer after the fork")
            if not self._batches:
                self._changed.notify_all()
            self._batches.setdefault(partition, []).append(framed)
            self._bytes += len(framed)
            self._accepted += 1

    def flush(self, timeout: float | None = None) -> None:
        """Wait until all earlier records are acknowledged, or raise Error."""
        with self._changed:
            goal = self._accepted
            self._wait(lambda: self._acknowledged >= goal, timeout)
            if self._acknowledged < goal:
                raise Error(self._ended or f"timed out; records not acknowledged: {goal - self._acknowledged}")

    def close(self, timeout: float | None = None) -> None:
        """Flush, and end the thread."""
        atexit.unregister(self.close)
        try:
            self.flush(timeout)
        finally:
            self._end("the producer is closed")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: object, _trace: object) -> None:
        self.close(STOP_SECONDS if isinstance(error, KeyboardInterrupt) else None)

    def _wait(self, is_done: Callable[[], bool], timeout: float | None = None) -> None:
        self._hurry = bool(self._batches)
        self._changed.notify_all()
        self._changed.wait_for(lambda: self._ended or is_done(), timeout)

    def _end(self, why: str) -> None:
        with self._changed:
            self._ended = self._ended or why
            self._changed.notify_all()

    def _run(self) -> None:
        try:
            while not self._ended:
                with self._changed:
                    self._changed.wait_for(lambda: self._batches or self._ended)
                    self._changed.wait_for(lambda: self._hurry or self._ended, LINGER_SECONDS)
                    batches, self._batches, self._bytes, self._hurry, taken = self._batches, {}, 0, False, self._accepted
                    self._changed.notify_all()
                for partition, batch in batches.items():
                    self._topic.request("POST", f"/{partition}?framing=len32", b"".join(batch))
                with self._changed:
                    self._acknowledged = taken
                    self._changed.notify_all()
        except Exception as error:
            why = f"{error}; the first {self._acknowledged} records are stored, and later ones may be"
            try:
                self._on_failure(Error(why))
            finally:
                self._end(why)
        self._topic.connection.close()


def follow(url: str, position_file: str) -> Iterator[list[Record]]:
    """Yield batches without end, from the saved position or else the start. Asking for the next batch saves the position."""
    path, new = Path(position_file), Path(f"{position_file}.new")
    new.touch()  # fail before any record is handled
    new.unlink()
    saved = path.read_text(errors="replace") if path.exists() else "-1\n"
    if not re.fullmatch(r"[!-~]+\n", saved):
        raise Error(f"{path} is empty or damaged; restore it, or remove it to read from the start")
    topic, position, live, closed = Topic(url), saved.strip(), "", None
    while True:
        try:
            answer, body = topic.request("GET", f"/records?framing=jsonl&on_gap=earliest&offset={quote(position)}{live}")
        except Error as error:
            raise Error(f"{error} (position file: {path}; without it, reading begins at the start)") from None
        live = "&live=long-poll" if answer.status == 200 else ""
        if not live:  # a 204 has no body to show that it is complete, so ask again without waiting
            continue
        if skipped := answer.getheader("Logbroker-Skipped"):
            log.warning("skipped %s records that retention removed or that are lost", skipped)
        if closed != (closed := answer.getheader("Logbroker-Closed-Partitions")):
            log.warning("partitions that are closed or at a gap: %s", closed or "none")
        if body:
            yield [_decode(line) for line in body.splitlines()]
        if position != (position := answer.headers["Stream-Next-Offset"]):
            with new.open("w") as file:
                print(position, file=file, flush=True)
                os.fsync(file.fileno())
            new.replace(path)


def _decode(line: bytes) -> Record:
    item = json.loads(line)
    data = item["payload"].encode() if "payload" in item else base64.b64decode(item["payload_base64"])
    return Record(item["partition"], item["offset"], data)


# The rest is the command. As in logbroker(1), a lone newline stands for an empty record.

def _produce(url: str) -> None:
    with open(0, "rb") as lines, Producer(url, on_failure=_fail) as producer:
        for number, line in enumerate(iter(lambda: lines.readline(RECORD_BYTES), b""), 1):
            key, tab, record = line.removesuffix(b"\n").partition(b"\t")
            if not tab or len(line) == RECORD_BYTES:
                raise Error(f"line {number} must be KEY, a tab and RECORD, in less than 8 MiB; the lines before it are stored")
            producer.send(key.removeprefix(b"\xef\xbb\xbf") if number == 1 else key, record or b"\n")
        producer.flush()


def _print(url: str, position_file: str) -> None:
    is_file = stat.S_ISREG(os.fstat(1).st_mode)
    for batch in follow(url, position_file):
        text = b"".join(b"%d\t%d\t%s\n" % (r.partition, r.offset, b"" if r.data == b"\n" else r.data) for r in batch)
        size = os.fstat(1).st_size
        try:
            while text:
                text = text[os.write(1, text):]
        finally:
            if is_file and text:  # leave no half line
                os.ftruncate(1, size)
        if is_file:  # the records must reach the disk before their position
            os.fsync(1)


def _fail(problem: object) -> None:
    log.error("%s", problem)
    os._exit(1)  # also from the producer's thread


if __name__ == "__main__":
    logging.basicConfig(format="records: %(message)s")
    log.propagate = True
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        match sys.argv[1:]:
            case ["produce", url]:
                _produce(url)
            case ["follow", url, position_file]:
                _print(url, position_file)
            case _:
                _fail("usage: records.py produce URL | follow URL POSITION_FILE")
    except KeyboardInterrupt:
        _fail("stopped by a signal")
    except (Error, OSError, ValueError) as error:
        _fail(error)
