#!/usr/bin/env python3
"""A reader for day.sh and linger.sh: reader.py URL follow LINGER_SECONDS, or reader.py URL consumer."""

import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "client/python"))

import logbroker  # noqa: E402

topic = logbroker.Topic(sys.argv[1])
if sys.argv[2] == "consumer":
    topic.consumer("positions").run(lambda _record: None)
else:
    for batch in topic.follow(file="position", linger=float(sys.argv[3])):
        sys.stdout.buffer.write(b"".join(record.data + b"\n" for record in batch))
        sys.stdout.buffer.flush()
