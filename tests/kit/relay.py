"""A TCP relay between an example and the broker. It can hold, throttle and cut the traffic, and counts requests."""

import socket
import struct
import threading
import time
from collections.abc import Callable
from contextlib import suppress

CHUNK_BYTES = 16384
Trigger = Callable[[bytes], bool]


class Connection:
    def __init__(self, client: socket.socket, server: socket.socket) -> None:
        self.client, self.server = client, server
        self.answered = True
        self.mute = False  # drop the answers
        self.dropped_bytes = 0
        self.late_seconds = 0.0  # delays the next chunk of a request

    def cut(self) -> None:
        for end in self.client, self.server:
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


class Relay:
    def __init__(self, ports: dict[int, int]) -> None:
        """`ports` maps each port of the relay to the broker's."""
        self.ports = ports
        self.requests = 0
        self.moved_bytes = 0
        self.bytes_per_second = 0.0  # for each direction; 0 is no limit
        self.held: Connection | None = None  # the connection that met the trigger
        self._listeners: list[socket.socket] = []
        self._triggers: dict[bool, Trigger] = {}
        self._free_at = {True: 0.0, False: 0.0}
        self._lock = threading.Lock()
        self._flowing = threading.Event()
        self._flowing.set()

    def open(self) -> None:
        for port, target in self.ports.items():
            listener = socket.create_server(("127.0.0.1", port), backlog=1024)
            self._listeners.append(listener)
            threading.Thread(target=self._accept, args=(listener, target), daemon=True).start()

    def close(self) -> None:
        """Refuses new connections, as an absent broker does."""
        while self._listeners:
            with self._listeners.pop() as listener:
                listener.shutdown(socket.SHUT_RDWR)

    def hold_at(self, trigger: Trigger, upstream: bool) -> None:
        """Stops all traffic before the first chunk in that direction for which `trigger` is true."""
        self._triggers = {upstream: trigger}

    def release(self) -> None:
        self._flowing.set()

    def _accept(self, listener: socket.socket, target: int) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(listener.accept()[0], target), daemon=True).start()

    def _serve(self, client: socket.socket, target: int) -> None:
        with client, suppress(OSError):
            source = (client.getpeername()[0], 0)  # for the access rules
            with socket.create_connection(("127.0.0.1", target), source_address=source) as server:
                for end in client, server:
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                connection = Connection(client, server)
                sender = threading.Thread(target=self._pass_requests, args=(connection,), daemon=True)
                sender.start()
                self._pass_answers(connection)
                sender.join()

    def _pass_requests(self, connection: Connection) -> None:
        with suppress(OSError):
            while chunk := connection.client.recv(CHUNK_BYTES):
                if connection.answered:
                    self.requests += 1
                connection.answered = False
                self._wait_for_turn(connection, chunk, upstream=True)
                if connection.late_seconds:
                    time.sleep(connection.late_seconds)
                    connection.late_seconds = 0
                connection.server.sendall(chunk)
        with suppress(OSError):
            connection.server.shutdown(socket.SHUT_WR)

    def _pass_answers(self, connection: Connection) -> None:
        try:
            while chunk := connection.server.recv(CHUNK_BYTES):
                self._wait_for_turn(connection, chunk, upstream=False)
                connection.answered = True
                if connection.mute:
                    connection.dropped_bytes += len(chunk)
                else:
                    connection.client.sendall(chunk)
            connection.client.shutdown(socket.SHUT_WR)
        except OSError:
            with suppress(OSError):  # passes the reset on
                connection.client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                connection.client.shutdown(socket.SHUT_RD)

    def _wait_for_turn(self, connection: Connection, chunk: bytes, upstream: bool) -> None:
        delay = 0.0
        with self._lock:
            self.moved_bytes += len(chunk)
            if upstream in self._triggers and self._triggers[upstream](chunk):
                self._triggers = {}
                self._flowing.clear()
                self.held = connection
            if self.bytes_per_second:
                now = time.monotonic()
                self._free_at[upstream] = max(self._free_at[upstream], now - 0.05) + len(chunk) / self.bytes_per_second
                delay = self._free_at[upstream] - now
        if delay > 0:
            time.sleep(delay)
        self._flowing.wait()
