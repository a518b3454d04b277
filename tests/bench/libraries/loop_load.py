"""One side of the row event_loop: loop_load.py SECONDS COMMAND...

The command prints the port of its web server, whose answers are "!". It starts its reader at SIGUSR2, and adds a byte to the
file "marks" for each record. So a loop that is blocked cannot delay the measurement.
"""

import select
import signal
import socket
import subprocess
import sys
import time
from collections import deque
from pathlib import Path

CONNECTIONS = 32
LIGHT_RATE = 200
pending: dict[socket.socket, deque[float]] = {}  # The scheduled times of the requests that have no answer yet.


def count_records() -> int:
    if server.poll() is not None:
        sys.exit("the server has ended")
    return Path("marks").stat().st_size


def send(connection: socket.socket, scheduled: float) -> None:
    connection.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
    pending[connection].append(scheduled)


def receive(end: float) -> list[float]:
    """Return the latencies of the next answers."""
    ready = select.select(list(pending), [], [], max(end - time.monotonic(), 0))[0]
    return [time.monotonic() - pending[each].popleft() for each in ready for _ in range(each.recv(65536).count(b"!"))]


def measure_rates(seconds: float, connections: list[socket.socket]) -> tuple[float, float]:
    """Keep the connections busy. Return the records and the answers in a second."""
    end, records, answers = time.monotonic() + seconds, count_records(), 0
    while (now := time.monotonic()) < end:
        for connection in connections:
            if not pending[connection]:
                send(connection, now)
        answers += len(receive(end))
    return (count_records() - records) / seconds, answers / seconds


def measure_p99(seconds: float) -> float:
    """A request without an answer counts with its wait so far."""
    began, latencies = time.monotonic(), []
    for number in range(int(seconds * LIGHT_RATE)):
        scheduled = began + number / LIGHT_RATE
        while time.monotonic() < scheduled:
            latencies += receive(scheduled)
        send(list(pending)[number % CONNECTIONS], scheduled)
    latencies += [time.monotonic() - scheduled for times in pending.values() for scheduled in times]
    return sorted(latencies)[len(latencies) * 99 // 100]


def measure(seconds: float, port: int) -> None:
    for _ in range(CONNECTIONS):
        pending[socket.create_connection(("127.0.0.1", port))] = deque()
    measure_rates(0.2, list(pending))
    _, server_alone = measure_rates(seconds / 4, list(pending))
    measure_rates(0.05, [])
    server.send_signal(signal.SIGUSR2)
    while not count_records():
        time.sleep(0.01)
    reader_alone, _ = measure_rates(seconds / 4, [])
    p99 = measure_p99(seconds)
    reader_shared, server_shared = measure_rates(seconds, list(pending))
    print(f"reader_alone {reader_alone}\nreader_shared {reader_shared}\nreader_share {reader_shared / reader_alone}")
    print(f"server_alone {server_alone}\nserver_shared {server_shared}\nserver_share {server_shared / server_alone}\np99 {p99}")


with subprocess.Popen(sys.argv[2:], stdout=subprocess.PIPE) as server:
    try:
        assert server.stdout
        measure(float(sys.argv[1]), int(server.stdout.readline()))
    finally:
        server.kill()
