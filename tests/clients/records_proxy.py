"""A proxy for records.sh that spoils every second request: records_proxy.py HOST:PORT FAULT... Prints its port, then each fault.

502, 504 or another number: answers with this status.
head, body: forwards the request, and cuts the answer after Stream-Next-Offset or before its last line.
late: never answers, and forwards the request after two later ones. Prints "reset" if the client discards what it has not sent.
"""
import http.server
import re
import socket
import sys

host, port = sys.argv[1].split(":")
plan = [step for fault in sys.argv[2:] for step in ("", fault)]


def forward(request: bytes) -> bytes:
    with socket.create_connection((host, int(port))) as gateway:
        gateway.sendall(request)
        return gateway.makefile("rb").read()


class Handler(http.server.BaseHTTPRequestHandler):
    late: list[bytes] = []

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        head = f"{self.requestline}\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n"
        request = head.encode() + body
        fault = plan.pop(0) if plan else ""
        if fault:
            print(fault, flush=True)
        if fault.isdigit():
            self.send_error(int(fault))
        elif fault == "late":
            self.late += [b"", request]
            try:
                self.rfile.read()
            except ConnectionResetError:
                print("reset", flush=True)
        else:
            answer = forward(request)
            if self.late and (delayed := self.late.pop(0)):
                forward(delayed)
            if fault == "head":
                answer = re.split(rb"(?<=Stream-Next-Offset: .{9})", answer)[0]
            self.wfile.write(answer[:answer.rindex(b"\n", 0, -1) + 1] if fault == "body" else answer)

    do_POST = do_GET


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
server.serve_forever()
