"""The pipeline of run.py in asyncio: pipeline_async.py WAY SHARE LIMIT."""

import asyncio
import os
import signal
import sys
from collections.abc import Iterator

import logbroker

way, share, limit = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
consumer = logbroker.AsyncTopic("http://localhost:9094/topics/events").consumer("positions", share=(share, 2))
copies = logbroker.AsyncTopic("http://localhost:9094/topics/copies")
producer = logbroker.Topic("http://localhost:9094/topics/copies").producer()  # AsyncTopic has no producer


def convert(batch: list[logbroker.Record]) -> Iterator[bytes]:
    print(*(record.data.decode() for record in batch), flush=True)
    for record in batch:
        if os.path.exists(record.data):
            raise ValueError(f"bad record {record.data.decode()}")
        yield record.data


async def send(batch: list[logbroker.Record]) -> None:
    for data in convert(batch):
        producer.send(data, key=data[:3])
        await asyncio.sleep(0)


async def append_many(batch: list[logbroker.Record]) -> None:
    records = list(convert(batch))
    await copies.append_many(records, keys=[data[:3] for data in records], timeout=None)


async def main() -> None:
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, consumer.stop)
    if way == "run":
        await consumer.run(lambda record: send([record]))
    else:
        await consumer.run_batches(send if way == "send" else append_many, limit=limit)


try:
    asyncio.run(main())
except (ValueError, logbroker.OutcomeUnknown) as error:
    sys.exit(str(error))
