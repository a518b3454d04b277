"""A mock S3 bucket on loopback, with faults. It keeps its objects in memory, and checks no signature."""

import contextlib
import hashlib
import socket
import struct
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from typing import NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

PAGE_KEYS = 1000
# An answer can end early in these ways. "unsized" has no Content-Length, so its end looks regular.
ENDINGS = ["close", "reset", "unsized"]


class Request(NamedTuple):
    kind: str  # list, put, get, head or delete
    key: str  # of a listing: its prefix


class Refusal(NamedTuple):
    status: int
    code: str


class Cut(NamedTuple):
    """The body ends before this byte of the object or listing, also if the request has a range."""

    byte: int
    ending: str = "close"


class LostAnswer:
    """The store executes the request, and closes the connection."""


Fault = Refusal | Cut | LostAnswer | None
BUSY = Refusal(503, "ServiceUnavailable")
DENIED = Refusal(403, "AccessDenied")
NOT_FOUND = Refusal(404, "NotFound")  # from a proxy whose store restarts
ARCHIVED = Refusal(403, "InvalidObjectState")


@dataclass
class Object:
    body: bytes
    listed_from: float = 0


class Answer(NamedTuple):
    status: int
    body: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()
    first_byte: int = 0


def refuse(refusal: Refusal) -> Answer:
    return Answer(refusal.status, f"<Error><Code>{refusal.code}</Code><Message>{refusal.code}</Message></Error>".encode())


def make_etag(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


class Store:
    """A test may change the attributes at any time. `choose_fault` sees each request first, and may change the store too."""

    def __init__(self, read_clock: Callable[[], float], host: str = "127.0.0.1") -> None:
        self.host = host
        self.read_clock = read_clock
        self.objects: dict[str, Object] = {}
        self.requests: list[Request] = []
        self.lock = threading.RLock()
        self.end_faults()
        # This socket never listens. It keeps the port while the store is away.
        self.holder = socket.socket()
        self.holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.holder.bind((host, 0))
        self.port = self.holder.getsockname()[1]
        self.listener: socket.socket | None = None
        self.come_back()

    def end_faults(self) -> None:
        self.choose_fault: Callable[[Request], Fault] = lambda request: None
        self.listing_lag_s = 0.0  # by read_clock
        self.answer_delay_s = 0.0  # by the real clock
        self.forbids_overwriting = False
        self.forbids_reading = False
        self.is_archived = False

    def count_requests(self) -> Counter[str]:
        return Counter(request.kind for request in self.requests)

    def lose(self, key: str) -> None:
        with self.lock:
            del self.objects[key]

    def shorten(self, key: str, size: int) -> None:
        """A negative size counts from the end."""
        self.objects[key].body = self.objects[key].body[:size]

    def go_away(self) -> None:
        """New connections are refused. Open ones end at their next request."""
        with self.lock:
            if self.listener:
                self.listener.shutdown(socket.SHUT_RDWR)
                self.listener = None

    def come_back(self) -> None:
        with self.lock:
            if not self.listener:
                self.listener = socket.create_server((self.host, self.port), backlog=128)
                threading.Thread(target=self.accept_clients, args=[self.listener], daemon=True).start()

    def close(self) -> None:
        self.go_away()
        self.holder.close()

    def accept_clients(self, listener: socket.socket) -> None:
        with listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve_client, args=listener.accept(), daemon=True).start()

    def serve_client(self, link: socket.socket, address: tuple[str, int]) -> None:
        with link, contextlib.suppress(ConnectionError):
            Handler(link, address, self)

    def execute(self, request: Request, query: dict[str, str], body: bytes, byte_range: str) -> Answer:
        if request.kind == "list":
            return self.list_objects(request.key, query)
        if request.kind == "put":
            return self.put_object(request.key, body)
        if request.kind == "delete":
            self.objects.pop(request.key, None)
            return Answer(204)
        if request.key not in self.objects:
            return refuse(Refusal(404, "NoSuchKey"))
        if self.forbids_reading:
            return refuse(DENIED)
        if self.is_archived and request.kind == "get":
            return refuse(ARCHIVED)
        return self.get_object(request.key, byte_range)

    def put_object(self, key: str, body: bytes) -> Answer:
        if key in self.objects and self.forbids_overwriting:
            return refuse(DENIED)
        self.objects.setdefault(key, Object(body, self.read_clock() + self.listing_lag_s)).body = body
        return Answer(200, headers=(("ETag", make_etag(body)),))

    def get_object(self, key: str, byte_range: str) -> Answer:
        body = self.objects[key].body
        headers = (("ETag", make_etag(body)), ("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT"))
        if not byte_range:
            return Answer(200, body, headers)
        first, last = byte_range.removeprefix("bytes=").split("-")
        start, end = int(first), min(int(last or len(body)) + 1, len(body))
        if start >= end:
            return refuse(Refusal(416, "InvalidRange"))
        return Answer(206, body[start:end], (*headers, ("Content-Range", f"bytes {start}-{end - 1}/{len(body)}")), start)

    def list_objects(self, prefix: str, query: dict[str, str]) -> Answer:
        now = self.read_clock()
        marker = query.get("marker", "")
        names = [key for key, item in self.objects.items() if key > marker and key.startswith(prefix) and item.listed_from <= now]
        if query.get("delimiter"):
            names = list({prefix + "".join(key[len(prefix):].partition("/")[:2]) for key in names} - {marker})
        page = sorted(names)[:min(int(query.get("max-keys", PAGE_KEYS)), PAGE_KEYS)]
        more = f"<IsTruncated>true</IsTruncated><NextMarker>{escape(page[-1])}</NextMarker>" if len(page) < len(names) else ""
        entries = "".join(map(self.describe, page))
        return Answer(200, f"<ListBucketResult>{more or '<IsTruncated>false</IsTruncated>'}{entries}</ListBucketResult>".encode())

    def describe(self, name: str) -> str:
        if name.endswith("/"):
            return f"<CommonPrefixes><Prefix>{escape(name)}</Prefix></CommonPrefixes>"
        body = self.objects[name].body
        return (f"<Contents><Key>{escape(name)}</Key><Size>{len(body)}</Size><ETag>{make_etag(body)}</ETag>"
                f"<LastModified>2026-01-01T00:00:00.000Z</LastModified>"
                f"<StorageClass>{'GLACIER' if self.is_archived else 'STANDARD'}</StorageClass></Contents>")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def serve_request(self) -> None:
        store: Store = self.server
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        key = unquote(url.path).removeprefix("/bucket").removeprefix("/")
        request = Request(self.command.lower(), key) if key or self.command != "GET" else Request("list", query.get("prefix", ""))
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        with store.lock:
            fault = store.choose_fault(request) if store.listener else None
            if len(body) < size or not store.listener:
                self.close_connection = True
                return
            store.requests.append(request)
            answer = refuse(fault) if isinstance(fault, Refusal) else store.execute(request, query, body, self.headers["Range"])
        time.sleep(store.answer_delay_s)
        if isinstance(fault, LostAnswer):
            self.close_connection = True
        else:
            self.send_answer(answer, fault if isinstance(fault, Cut) and answer.status < 300 else None)

    do_GET = do_HEAD = do_PUT = do_DELETE = serve_request

    def send_answer(self, answer: Answer, cut: Cut | None) -> None:
        body = answer.body[:max(cut.byte - answer.first_byte, 0)] if cut else answer.body
        ending = cut.ending if cut and body != answer.body else None
        self.send_response(answer.status)
        for name, value in answer.headers:
            self.send_header(name, value)
        if ending != "unsized":
            self.send_header("Content-Length", str(len(answer.body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)
        if ending == "reset":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if ending:
            self.close_connection = True
