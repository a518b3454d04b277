"""The pipeline of run.py in Python: pipeline.py WAY SHARE LIMIT [UNTIL]."""

import logging
import os
import signal
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import logbroker

Batch = list[logbroker.Record]

way, share, limit = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
until = sys.argv[4] if len(sys.argv) > 4 else None
consumer = logbroker.Topic("http://localhost:9094/topics/events").consumer("positions", share=(share, 2), until=until)
copies = logbroker.Topic("http://localhost:9094/topics/copies")
logs = logbroker.Topic("http://localhost:9095/topics/logs")
producer = copies.producer()
outside = ThreadPoolExecutor(1)


class LogHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        try:
            logs.append(self.format(record))
        except logbroker.Unavailable:
            print("a log line is lost", file=sys.stderr)


def convert(batch: Batch) -> Iterator[bytes]:
    print(*(record.data.decode() for record in batch), flush=True)
    for record in batch:
        if os.path.exists(record.data):
            raise ValueError(f"bad record {record.data.decode()}")
        yield record.data


def store(data: bytes) -> None:
    match way:
        case "send" | "run":
            producer.send(data, key=data[:3])
        case "append":
            copies.append(data, key=data[:3])
        case "timeout":
            copies.append(data, key=data[:3], timeout=3600)
        case "expect":
            copies.append(data, partition=0, expect=0)
        case "outside":
            outside.submit(copies.append, data, key=data[:3]).result()


def copy_each(batch: Batch) -> None:
    for data in convert(batch):
        store(data)


def copy_all(batch: Batch) -> None:
    records = list(convert(batch))
    if way == "logging":
        logging.warning("copying")
    copies.append_many(records, keys=[data[:3] for data in records])


if way == "logging":
    logging.root.addHandler(LogHandler())
if way == "outside":
    outside.submit(int)  # starts the thread before the run
signal.signal(signal.SIGTERM, lambda *_: consumer.stop())
try:
    if way == "run":
        consumer.run(lambda record: copy_each([record]))
    else:
        consumer.run_batches(copy_all if way in ("append_many", "logging") else copy_each, limit=limit)
except (ValueError, logbroker.Error) as error:
    sys.exit(f"the run has failed: {type(error).__name__}: {error}")
finally:
    Path(f"ended-{os.getpid()}").touch()
