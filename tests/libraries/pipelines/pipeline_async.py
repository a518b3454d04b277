"""The pipeline of run.py in asyncio: pipeline_async.py WAY SHARE LIMIT [UNTIL]."""

import asyncio
import contextvars
import logging
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import logbroker

Batch = list[logbroker.Record]

way, share, limit = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
until = sys.argv[4] if len(sys.argv) > 4 else None
consumer = logbroker.AsyncTopic("http://localhost:9094/topics/events").consumer("positions", share=(share, 2), until=until)
copies = logbroker.AsyncTopic("http://localhost:9094/topics/copies")
logs = logbroker.AsyncTopic("http://localhost:9095/topics/logs")
producer = logbroker.Topic("http://localhost:9094/topics/copies").producer()  # AsyncTopic has no producer
outside = contextvars.copy_context()  # as that of a web server's request


class LogHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        asyncio.create_task(self.append(self.format(record)))  # noqa: RUF006

    async def append(self, line: str) -> None:
        try:
            await logs.append(line)
        except logbroker.Unavailable:
            print("a log line is lost", file=sys.stderr)


def convert(batch: Batch) -> Iterator[bytes]:
    print(*(record.data.decode() for record in batch), flush=True)
    for record in batch:
        if os.path.exists(record.data):
            raise ValueError(f"bad record {record.data.decode()}")
        yield record.data


async def store(data: bytes) -> None:
    match way:
        case "send" | "run":
            producer.send(data, key=data[:3])
            await asyncio.sleep(0)
        case "append":
            await copies.append(data, key=data[:3])
        case "forgotten":
            asyncio.create_task(copies.append(data, key=data[:3]))  # noqa: RUF006
        case "timeout":
            await copies.append(data, key=data[:3], timeout=3600)
        case "expect":
            await copies.append(data, partition=0, expect=0)
        case "outside":
            await outside.run(lambda: asyncio.create_task(copies.append(data, key=data[:3])))


async def copy_each(batch: Batch) -> None:
    for data in convert(batch):
        await store(data)


async def copy_all(batch: Batch) -> None:
    records = list(convert(batch))
    if way == "logging":
        logging.warning("copying")
    await copies.append_many(records, keys=[data[:3] for data in records])


async def main() -> None:
    if way == "logging":
        logging.root.addHandler(LogHandler())
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, consumer.stop)
    if way in ("run", "forgotten"):
        await consumer.run(lambda record: copy_each([record]))
    else:
        await consumer.run_batches(copy_all if way in ("append_many", "logging") else copy_each, limit=limit)


try:
    asyncio.run(main())
except (ValueError, logbroker.Error) as error:
    sys.exit(f"the run has failed: {type(error).__name__}: {error}")
finally:
    Path(f"ended-{os.getpid()}").touch()
