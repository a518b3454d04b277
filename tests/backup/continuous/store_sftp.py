"""An SFTP server for a site of store_kit.py, behind a relay that delays the link or limits its connections."""

import contextlib
import queue
import re
import socket
import threading
import time

from store_kit import Site, wait_until


class Relay:
    def __init__(self, port: int, round_trip_s: float, limit: int) -> None:
        self.server_port = port
        self.delay_s = round_trip_s / 2
        self.places = threading.Semaphore(limit)
        self.refused = 0
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=128)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept_clients, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)

    def accept_clients(self) -> None:
        with self.listener, contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                if self.places.acquire(blocking=False):
                    threading.Thread(target=self.serve_client, args=[client], daemon=True).start()
                else:
                    self.refused += 1
                    client.close()

    def serve_client(self, client: socket.socket) -> None:
        with client, socket.create_connection(("127.0.0.1", self.server_port)) as server:
            answers = threading.Thread(target=self.carry, args=[server, client], daemon=True)
            answers.start()
            self.carry(client, server)
            self.places.release()
            answers.join()

    def carry(self, source: socket.socket, target: socket.socket) -> None:
        chunks: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
        sender = threading.Thread(target=self.deliver, args=[chunks, target], daemon=True)
        sender.start()
        with contextlib.suppress(OSError):
            while chunk := source.recv(1 << 16):
                chunks.put((time.monotonic() + self.delay_s, chunk))
        chunks.put((0, b""))
        sender.join()

    def deliver(self, chunks: queue.SimpleQueue[tuple[float, bytes]], target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, chunk in iter(chunks.get, (0, b"")):
                time.sleep(max(due - time.monotonic(), 0))
                target.sendall(chunk)
            target.shutdown(socket.SHUT_RDWR)


def serve_sftp(site: Site, round_trip_s: float, limit: int = 1000) -> Relay:
    """Replaces the site's bucket with its directory "served"."""
    log = site.home / "server.log"
    site.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key")
    site.start(log, ["rclone", "serve", "sftp", "served", "--addr=127.0.0.1:0", "--key=key", "--authorized-keys=key.pub"])
    wait_until(lambda: "listening on" in log.read_text(), "the SFTP server")
    relay = Relay(int(re.findall(r"listening on .*:(\d+)", log.read_text())[0]), round_trip_s, limit)
    site.stack.callback(relay.close)
    (site.home / "known_hosts").write_text(f"[127.0.0.1]:{relay.port} {(site.home / 'key.pub').read_text()}")
    site.use_server(f"type = sftp\nhost = 127.0.0.1\nport = {relay.port}\nuser = test\nkey_file = key\n"
                    "known_hosts_file = known_hosts")
    return relay
