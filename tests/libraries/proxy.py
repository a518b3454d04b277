"""An HTTP proxy in front of the gateway that treats each request as a script says. It notes what it has seen."""

import http.client
import socket
import struct
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from typing import BinaryIO
from urllib.parse import parse_qsl, urlsplit

from kit.case import HTTP_PORT

NOT_STORED = {"Logbroker-Stored": "no"}
FROM_GATEWAY = {"Logbroker-Version": "1.13.0"}
RECORD_HEAD = struct.Struct(">iqIi")  # of the binary framing: partition, offset, CRC and size


class Request:
    def __init__(self, client: socket.socket, stream: BinaryIO, line: bytes) -> None:
        self.client, self._stream = client, stream
        self.method, self.target, _ = line.decode().split()
        self.query = dict(parse_qsl(urlsplit(self.target).query))
        self.headers = http.client.parse_headers(stream)
        self.size = int(self.headers.get("Content-Length", 0))
        self.end = ""  # "reset" or "close", once `hang` has seen it
        self._body: bytes | None = None

    def read_body(self) -> bytes:
        if self._body is None:
            self._body = self._stream.read(self.size)
        if len(self._body) < self.size:
            raise ConnectionError
        return self._body

    def ask_gateway(self) -> bytes:
        """Returns the gateway's whole answer."""
        with closing(http.client.HTTPConnection("127.0.0.1", HTTP_PORT)) as gateway:
            gateway.request(self.method, self.target, self.read_body() or None)
            answer = gateway.getresponse()
            headers = {name: value for name, value in answer.getheaders() if name.startswith(("Logbroker-", "Stream-"))}
            return format_answer(answer.status, headers, answer.read())


Step = Callable[[Request], None]


def format_answer(status: int, headers: dict[str, str], body: bytes) -> bytes:
    fields = headers if status == 204 else headers | {"Content-Length": str(len(body))}
    return "".join([f"HTTP/1.1 {status} Status\r\n", *(f"{name}: {fields[name]}\r\n" for name in fields), "\r\n"]).encode() + body


def forward(request: Request) -> None:
    request.client.sendall(request.ask_gateway())


def answer(status: int, headers: dict[str, str] | None = None, text: str = "the proxy's reason", seconds: float = 0) -> Step:
    """Answers by itself, after `seconds`."""

    def step(request: Request) -> None:
        request.read_body()
        time.sleep(seconds)
        request.client.sendall(format_answer(status, headers or {}, b"" if request.method == "HEAD" else f"{text}\n".encode()))

    return step


def store_and(then: Step) -> Step:
    """Forwards the request, and drops the gateway's answer."""

    def step(request: Request) -> None:
        request.ask_gateway()
        then(request)

    return step


def forward_after(event: threading.Event) -> Step:
    def step(request: Request) -> None:
        event.wait()
        forward(request)

    return step


def hang_up(request: Request) -> None:
    """Ends the connection, and reads no more of the request."""
    raise ConnectionError


def hang(request: Request) -> None:
    """Takes the request, and waits for the client to give up."""
    request.read_body()
    try:
        request.client.recv(1)
        request.end = "close"
    except ConnectionResetError:
        request.end = "reset"
    raise ConnectionError


def drip(request: Request) -> None:
    """Sends five bytes a second of the answer to a POST, and of other answers from the first record of make_records."""
    whole = request.ask_gateway()
    at_once = 0 if request.method == "POST" else len(whole.partition(b"r000")[0])
    request.client.sendall(whole[:at_once])
    for byte in whole[at_once:]:
        request.client.sendall(bytes([byte]))
        time.sleep(0.2)


class Proxy:
    def __init__(self, address: str = "127.0.0.1", port: int = 0) -> None:
        self.script: list[Step] = []  # one step for each of the next requests
        self.otherwise: Step = forward
        self.requests: list[Request] = []
        self.connections = 0  # the number of accepted connections
        self.clients: set[socket.socket] = set()  # the open connections
        self._listener = socket.create_server((address, port), backlog=4096)
        self.origin = f"http://{address}:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def stop_listening(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while True:
            try:
                client = self._listener.accept()[0]
            except OSError:
                return
            self.connections += 1
            self.clients.add(client)
            threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with suppress(OSError), client, client.makefile("rb") as stream:
            while line := stream.readline():
                request = Request(client, stream, line)
                step = self.script.pop(0) if self.script else self.otherwise
                self.requests.append(request)
                step(request)
        self.clients.remove(client)
