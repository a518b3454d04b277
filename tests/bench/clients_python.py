"""One side of a row for the Python library: clients_python.py WORK MILLISECONDS PORT. Prints the time for each record."""

import asyncio
import itertools
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import redis
import redis.asyncio

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "client/python"))

import logbroker  # noqa: E402

RECORD, BATCH, BACKLOG, PARTITIONS = b"x" * 100, 1000, 200_000, 16
KEYS = [b"user%d" % n for n in range(BATCH)]
work, seconds, port = sys.argv[1], int(sys.argv[2]) / 1000, int(sys.argv[3])
url = f"http://127.0.0.1:{port}/topics/t"
topic, peer = logbroker.Topic(url), redis.Redis("127.0.0.1", port)


def report(began: float, records: int) -> None:
    print("record_ns", (time.perf_counter() - began) * 1e9 / records)


def repeat(step: Callable[[], object], records: int = 1, finish: Callable[[], object] = lambda: None) -> None:
    step()
    finish()
    began, count = time.perf_counter(), 0
    while time.perf_counter() < began + seconds:
        step()
        count += records
    finish()
    report(began, count)


async def repeat_async(step: Callable[[], Awaitable[object]]) -> None:
    await step()
    began, count = time.perf_counter(), 0
    while time.perf_counter() < began + seconds:
        await step()
        count += 1
    report(began, count)


def read_backlog(batches: Iterator[list[object]]) -> None:
    began, count = time.perf_counter(), 0
    for batch in batches:
        count += sum(1 for _ in batch)
        if count == BACKLOG:
            return report(began, count)


def send_pipeline(streams: int) -> None:
    pipeline = peer.pipeline(transaction=False)
    for key in KEYS:
        pipeline.xadd(f"t{hash(key) % streams}", {"r": RECORD})
    pipeline.execute()


def send_batch(producer: logbroker.Producer) -> None:
    for key in KEYS:
        producer.send(RECORD, key=key)


def iterate_xread() -> Iterator[list[object]]:
    last = "0"
    while entries := peer.xread({"t0": last}, count=BATCH):
        entries = entries[0][1]
        yield entries
        last = entries[-1][0]


def iterate_group() -> Iterator[list[object]]:
    peer.xgroup_create("t0", "group", "0")
    while entries := peer.xreadgroup("group", "one", {"t0": ">"}, count=BATCH):
        entries = entries[0][1]
        yield entries
        peer.xack("t0", "group", *(entry[0] for entry in entries))


if work in ("follow", "follow_file", "xread", "xreadgroup"):
    for _ in range(BACKLOG // BATCH):
        topic.append_many(itertools.repeat(RECORD, BATCH)) if work.startswith("follow") else send_pipeline(1)
    Path("position").unlink(missing_ok=True)

async_topic, async_peer, producer = logbroker.AsyncTopic(url), redis.asyncio.Redis(host="127.0.0.1", port=port), topic.producer()
{
    "append": lambda: repeat(lambda: topic.append(RECORD)),
    "xadd": lambda: repeat(lambda: peer.xadd("t0", {"r": RECORD})),
    "async_append": lambda: asyncio.run(repeat_async(lambda: async_topic.append(RECORD))),
    "async_xadd": lambda: asyncio.run(repeat_async(lambda: async_peer.xadd("t0", {"r": RECORD}))),
    "producer": lambda: repeat(lambda: send_batch(producer), BATCH, producer.flush),
    "pipeline": lambda: repeat(lambda: send_pipeline(PARTITIONS), BATCH),
    "follow": lambda: read_backlog(iter(topic.follow(limit=BATCH))),
    "xread": lambda: read_backlog(iterate_xread()),
    "follow_file": lambda: read_backlog(iter(topic.follow("position", limit=BATCH))),
    "xreadgroup": lambda: read_backlog(iterate_group()),
}[work]()
