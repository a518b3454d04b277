"""Runs a producer in uWSGI. With each setting, it stores its records at once and lets uWSGI stop."""

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple

from kit.case import Broker, is_listening, require

PORT = 8010
UWSGI = f"uwsgi --master --http-socket 127.0.0.1:{PORT} --module uwsgi_site"


class Setting(NamedTuple):
    options: str
    sends_at_import: bool


SETTINGS = {
    "default": Setting("", False),
    "early-send": Setting("", True),
    "lazy": Setting("--lazy-apps", True),
}


def visit(record: str) -> None:
    connection = HTTPConnection("127.0.0.1", PORT, timeout=60)
    connection.request("GET", f"/?{record}")
    connection.getresponse().read()
    connection.close()


def find_faults(broker: Broker, name: str, setting: Setting) -> Iterator[str]:
    early = f"{name}-import" if setting.sends_at_import else ""
    records = {record.encode() for record in (early, name) if record}
    with open("uwsgi.err", "wb") as log:
        server = subprocess.Popen(f"{UWSGI} {setting.options}".split(), env=os.environ | {"RECORD_AT_IMPORT": early}, stderr=log,
                                  start_new_session=True)
    try:
        require(lambda: is_listening(PORT), f"the start of uWSGI ({name})")
        visit(name)
        require(lambda: records <= {data for _, data in broker.read("events")}, f"the records of uWSGI ({name})")
        server.send_signal(signal.SIGINT)
        require(lambda: server.poll() is not None, f"the stop of uWSGI ({name})")
    finally:
        with suppress(ProcessLookupError):
            os.killpg(server.pid, signal.SIGKILL)
        server.wait()
    require(lambda: not is_listening(PORT), f"the end of uWSGI's worker ({name})")
    output = Path("uwsgi.err").read_text()
    if "logbroker:" in output or "Traceback" in output or "NO MERCY" in output:  # uWSGI kills a worker that does not stop.
        yield f"uWSGI wrote:\n{output}"


def check_uwsgi(broker: Broker) -> dict[str, list[str]]:
    """Returns the faults of each check."""
    return {f"uwsgi:{name}": list(find_faults(broker, name, setting)) for name, setting in SETTINGS.items()}
