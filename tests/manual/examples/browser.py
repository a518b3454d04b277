#!/usr/bin/env python3
"""Opens a page in a headless browser, and passes on the page's output and status as its own.

    browser.py chromium|firefox FILE [PORT]

What the page adds to its element "log" goes to standard output, and each text of its element "state" to standard error. A state
that begins with "Stopped" means status 1, and "Done" 0. The page's origin is http://localhost:PORT, by default on a free port.
The browser reaches only loopback addresses: its proxy for all others is this program, which forwards nothing.
A browser that does not get as far as running the page is replaced. A page that has run gets no second try.
"""

import json
import os
import queue
import signal
import subprocess
import sys
import tempfile
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

REPORTER = """<script>
let reported = fetch("/started", { method: "POST", body: "" });
const report = (id, text) => reported = reported.then(() => fetch(`/${id}`, { method: "POST", body: text }));
new MutationObserver((changes) => {
    const added = (id) => changes.filter((change) => change.target.id === id).flatMap((change) => [...change.addedNodes]);
    report("log", added("log").map((node) => node.data).join(""));
    added("state").forEach((node) => report("state", node.data));
}).observe(document, { childList: true, subtree: true });
onerror = (message) => report("state", `Stopped by an exception: ${message}`);
</script>"""
NO_RESULT = 128 + signal.SIGABRT
START_SECONDS, STARTS = 90, 3
started = threading.Event()
statuses: queue.Queue[int] = queue.Queue()


class Handler(BaseHTTPRequestHandler):
    state = ""

    def do_GET(self) -> None:
        self.send_response(200 if self.path == "/" else 404)
        self.send_header("Content-Type", "text/html; charset=utf-8")
        self.end_headers()
        if self.path == "/":
            self.wfile.write(REPORTER.encode() + Path(sys.argv[2]).read_bytes())

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode(errors="replace")
        if self.path == "/started":
            started.set()
        elif self.path == "/log":
            print(text, end="", flush=True)
        elif self.path == "/state" and text != Handler.state:
            Handler.state = text
            print(text, file=sys.stderr)
            if text.startswith(("Stopped", "Done")):
                statuses.put(0 if text == "Done" else 1)
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


def prepare_chromium(profile: Path, port: int) -> list[str]:
    return [os.environ.get("CHROMIUM", "chromium"), f"--user-data-dir={profile}", f"--proxy-server=127.0.0.1:{port}",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE localhost", "--no-sandbox", "--no-first-run",
            "--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update",
            "--disable-dev-shm-usage", "--disable-features=MediaRouter"]


def prepare_firefox(profile: Path, port: int) -> list[str]:
    preferences = {
        "network.proxy.type": 1,
        "network.proxy.http": "127.0.0.1",
        "network.proxy.http_port": port,
        "network.proxy.ssl": "127.0.0.1",
        "network.proxy.ssl_port": port,
        "network.proxy.failover_direct": False,
        "network.proxy.allow_bypass": False,
        "network.trr.mode": 5,
        "network.captive-portal-service.enabled": False,
        "network.connectivity-service.enabled": False,
        "datareporting.policy.dataSubmissionEnabled": False,
        "browser.newtabpage.enabled": False,
        "dom.ipc.processPrelaunch.enabled": False,
    }
    (profile / "user.js").write_text("".join(f'user_pref("{key}", {json.dumps(value)});\n' for key, value in preferences.items()))
    return ["firefox-esr", "--no-remote", "--profile", str(profile)]


def report_end(browser: subprocess.Popen[bytes]) -> None:
    browser.wait()
    statuses.put(NO_RESULT)


def run_browser(port: int) -> int | None:
    """Returns the page's status, or None if the page did not start."""
    prepare = {"chromium": prepare_chromium, "firefox": prepare_firefox}[sys.argv[1]]
    with tempfile.TemporaryDirectory(dir=".", ignore_cleanup_errors=True) as name, open("browser.err", "a") as log:
        profile = Path(name).resolve()
        command = [*prepare(profile, port), "--headless", f"http://localhost:{port}/"]
        # In a session of its own, the browser's background work does not count as spinning.
        browser = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdout=log, stderr=log, start_new_session=True,
                                   cwd=profile, env={"PATH": os.environ["PATH"], "HOME": str(profile), "TMPDIR": "."})
        try:
            if not started.wait(START_SECONDS):
                print(f"browser.py: the page did not start in {START_SECONDS} s", file=log)
                return None
            threading.Thread(target=report_end, args=(browser,), daemon=True).start()
            return statuses.get()
        finally:
            with suppress(ProcessLookupError):
                os.killpg(browser.pid, signal.SIGKILL)


def main() -> int:
    server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[3]) if len(sys.argv) > 3 else 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit())
    for _ in range(STARTS):
        if (status := run_browser(server.server_port)) is not None:
            return status
    return NO_RESULT


if __name__ == "__main__":
    sys.exit(main())
