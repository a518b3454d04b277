#!/usr/bin/env python3
"""A mock of a log service that takes OTLP/HTTP. It copies each body to standard output, and answers 503 while ./busy exists.

    log_service.py PORT    with 0, it chooses a port; standard error names it
"""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path != "/v1/logs":
            self.send_response(404)
        elif self.headers["Content-Type"] != "application/x-protobuf":
            self.send_response(415)
        elif Path("busy").exists():
            self.send_response(503)
        else:
            sys.stdout.buffer.write(body)
            sys.stdout.buffer.flush()
            self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
print("port", server.server_port, file=sys.stderr, flush=True)
server.serve_forever()
