"""The pipeline of run.py in Python: pipeline.py WAY SHARE LIMIT."""

import os
import signal
import sys
from collections.abc import Iterator

import logbroker

way, share, limit = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
consumer = logbroker.Topic("http://localhost:9094/topics/events").consumer("positions", share=(share, 2))
copies = logbroker.Topic("http://localhost:9094/topics/copies")
producer = copies.producer()


def convert(batch: list[logbroker.Record]) -> Iterator[bytes]:
    print(*(record.data.decode() for record in batch), flush=True)
    for record in batch:
        if os.path.exists(record.data):
            raise ValueError(f"bad record {record.data.decode()}")
        yield record.data


def send(batch: list[logbroker.Record]) -> None:
    for data in convert(batch):
        producer.send(data, key=data[:3])


def append_many(batch: list[logbroker.Record]) -> None:
    records = list(convert(batch))
    copies.append_many(records, keys=[data[:3] for data in records], timeout=None)


signal.signal(signal.SIGTERM, lambda *_: consumer.stop())
try:
    if way == "run":
        consumer.run(lambda record: send([record]))
    else:
        consumer.run_batches(send if way == "send" else append_many, limit=limit)
except (ValueError, logbroker.OutcomeUnknown) as error:
    sys.exit(str(error))
