"""The producers and followers of client/examples/records.*, as commands. tests/clients/records.sh has their other tests."""

from manual import File
from roles import Follower, Writer
from table import ENDS, REPEATS, REPORTS, SURVIVES, Row, expect

URL = "http://localhost:9094/topics/events"
WRITING = expect(restart=REPEATS, kill=REPEATS, frozen=REPEATS, slow=SURVIVES, lost=REPEATS, full=REPEATS)
READING = expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES,
                 retention=REPORTS.saying(r"skipped \d+ records"), restore=ENDS.saying("409"))


def make_rows(suffix: str, tool: str, program: str, build: str = "") -> list[Row]:
    file = f"records.{suffix}"
    shared = {"source": File(f"client/examples/{file}"), "file": file, "build": build, "needs": (tool,), "timeout": 40}
    return [
        Row(f"records-{suffix}-produce", role=Writer(line="{key}\t{record}\n"), results=WRITING,
            command=f"{program} produce {URL}", **shared),
        Row(f"records-{suffix}-follow", role=Follower(), results=READING, command=f"{program} follow {URL} position", **shared),
    ]


ROWS = [
    *make_rows("py", "python3", "python3 records.py"),
    *make_rows("go", "go", "./records", build="go build records.go"),
    *make_rows("mjs", "node", "node records.mjs"),
]
