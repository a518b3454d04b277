"""One side of a row of libraries.sh: side.py WORK RECORDS ADDRESS TOPIC [PARTITIONS [KEY=VALUE...]].

The sides of pipelines.sh copy the records with their keys from TOPIC to TOPIC1. Only kafka_fill takes the last arguments.
"""

import contextlib
import itertools
import os
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import confluent_kafka as kafka
from confluent_kafka.admin import AdminClient, NewTopic

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "client/python"))

import logbroker  # noqa: E402

RECORD_BYTES, BATCH_RECORDS = int(os.environ.get("RECORD_BYTES", 100)), 500
CALL_RECORDS = min(BATCH_RECORDS, 5_000_000 // RECORD_BYTES)  # in one append_many
KEY = slice(9, 16)  # the place of the key in a record
work, records, address, name = sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4]
topic = logbroker.Topic(f"http://{address}/topics/{name}")
copies = logbroker.Topic(f"http://{address}/topics/{name}1")


def make_pairs() -> list[tuple[bytes, bytes]]:
    text = b"x" * (RECORD_BYTES - 28)
    return [(b"user%03d" % n, b'{"user":"user%03d","text":"%s"}' % (n, text)) for n in range(min(records, 1000))]


def repeat_pairs() -> Iterator[tuple[bytes, bytes]]:
    return itertools.islice(itertools.cycle(make_pairs()), records)


@contextlib.contextmanager
def timed() -> Iterator[None]:
    """Print the elapsed time, and the processor time of all threads and of this one."""
    clocks = {"record_ns": time.perf_counter_ns, "cpu_ns": time.process_time_ns, "thread_ns": time.thread_time_ns}
    began = {figure: clock() for figure, clock in clocks.items()}
    yield
    figures = {figure: (clock() - began[figure]) / records for figure, clock in clocks.items()}
    for figure, value in (figures | {"records_per_s": 1e9 / figures["record_ns"]}).items():
        print(figure, value)


def follow() -> float:
    size = 0
    with timed():
        for batch in topic.follow():
            for record in batch:
                size += len(record.data)
            if size >= records * RECORD_BYTES:
                break
    return size / RECORD_BYTES


def read() -> float:
    size = 0
    with timed():
        for record in topic.read():
            size += len(record.data)
    return size / RECORD_BYTES


def consume() -> float:
    consumer, count = topic.consumer("positions"), 0

    def count_record(_record: logbroker.Record) -> None:
        nonlocal count
        count += 1
        if count == records:
            consumer.stop()

    with timed():
        consumer.run(count_record)
    return count


def consume_batches() -> float:
    consumer, size = topic.consumer("positions"), 0

    def measure_batch(batch: list[logbroker.Record]) -> None:
        nonlocal size
        for record in batch:
            size += len(record.data)
        if size >= records * RECORD_BYTES:
            consumer.stop()

    with timed():
        consumer.run_batches(measure_batch)
    return size / RECORD_BYTES


def write() -> float:
    pairs, before = repeat_pairs(), sum(topic.offsets("now").values())
    with timed(), topic.producer() as producer:
        if work == "producer":
            for key, record in pairs:
                producer.send(record, key=key)
        elif work == "append":
            for key, record in pairs:
                topic.append(record, key=key)
        else:
            for part in itertools.batched(pairs, CALL_RECORDS, strict=False):
                topic.append_many([record for _, record in part], keys=[key for key, _ in part], timeout=60)
    return sum(topic.offsets("now").values()) - before


def copy() -> float:
    topic.consumer("positions", until="1d").run(lambda _: None)  # This run only creates the directory.
    consumer, producer, left = topic.consumer("positions"), copies.producer(), records
    before = sum(copies.offsets("now").values())

    def advance(count: int) -> None:
        nonlocal left
        left -= count
        if left <= 0:
            consumer.stop()

    def append_batch(batch: list[logbroker.Record]) -> None:
        values = [record.data for record in batch]
        copies.append_many(values, keys=[value[KEY] for value in values])
        advance(len(batch))

    def send_batch(batch: list[logbroker.Record]) -> None:
        for record in batch:
            producer.send(record.data, key=record.data[KEY])
        advance(len(batch))

    def store_record(record: logbroker.Record) -> None:
        store(record.data, key=record.data[KEY])
        advance(1)

    store: Callable[..., object] = producer.send if work == "run_send" else copies.append
    with timed():
        if work.startswith("run_"):
            consumer.run(store_record)
        else:
            consumer.run_batches(send_batch if work == "batches_send" else append_batch, limit=BATCH_RECORDS)
    return sum(copies.offsets("now").values()) - before


def connect_kafka() -> kafka.Consumer:
    # By default, the client stops fetching for a second whenever its queue is full.
    return kafka.Consumer({"bootstrap.servers": address, "group.id": str(uuid.uuid4()), "enable.auto.commit": False,
                           "fetch.queue.backoff.ms": 10})


def list_starts(consumer: kafka.Consumer, name: str) -> list[kafka.TopicPartition]:
    return [kafka.TopicPartition(name, n, 0) for n in consumer.list_topics(name).topics[name].partitions]


def count_in_kafka(consumer: kafka.Consumer, name: str = name) -> int:
    return sum(consumer.get_watermark_offsets(start)[1] for start in list_starts(consumer, name))


def read_kafka() -> float:
    consumer, size = connect_kafka(), 0
    count_in_kafka(consumer)  # This connects to the leader.
    starts = list_starts(consumer, name)
    with timed():
        consumer.assign(starts)
        while (left := records - size // RECORD_BYTES) > 0:
            for message in consumer.consume(min(left, 500)):
                size += len(message.value())
    return size / RECORD_BYTES


def connect_producer(settings: dict[str, object]) -> kafka.Producer:
    return kafka.Producer({"bootstrap.servers": address, "acks": 1, "message.max.bytes": 1 << 20, **settings})


def produce_to_kafka() -> float:
    producer, consumer, pairs = connect_producer({}), connect_kafka(), make_pairs()
    producer.list_topics(name)
    before = count_in_kafka(consumer)
    with timed():
        for sent in range(0, records, len(pairs)):
            producer.poll(0)
            while len(producer) + len(pairs) > 100_000:  # The client raises an error if its queue is full.
                producer.poll(0.001)
            for key, record in pairs[:records - sent]:
                producer.produce(name, record, key)
        producer.flush()
    return count_in_kafka(consumer) - before


def connect_keyed_producer() -> kafka.Producer:
    """The other clients have this partitioner by default."""
    return connect_producer({"partitioner": "murmur2_random", "socket.nagle.disable": True})


def fill_kafka() -> float:
    admin = AdminClient({"bootstrap.servers": address})
    config = dict(setting.split("=") for setting in sys.argv[6:])
    topics = [NewTopic(name, int(sys.argv[5])), NewTopic(f"{name}1", int(sys.argv[5]), config=config)]
    for creation in admin.create_topics(topics).values():
        creation.result()
    producer = connect_keyed_producer()
    for pairs in itertools.batched(repeat_pairs(), 20 * BATCH_RECORDS, strict=False):
        for key, record in pairs:
            producer.produce(name, record, key)
        producer.flush()
    return count_in_kafka(connect_kafka())


def copy_in_kafka() -> float:
    consumer, producer, output, left = connect_kafka(), connect_keyed_producer(), f"{name}1", records
    starts, before = list_starts(consumer, name), count_in_kafka(consumer, output)
    consumer.commit(offsets=starts, asynchronous=False)  # This connects to the coordinator.
    producer.list_topics(output)
    with timed():
        consumer.assign(starts)
        while left > 0:
            messages = consumer.consume(min(left, BATCH_RECORDS))
            for message in messages:
                producer.produce(output, message.value(), message.key())
            producer.flush()
            consumer.commit(asynchronous=False)
            left -= len(messages)
    return count_in_kafka(connect_kafka(), output) - before  # The first consumer's requests would wait for its idle fetches.


counted = {"follow": follow, "read": read, "consumer": consume, "batches": consume_batches,
           "producer": write, "append": write, "append_many": write,
           "batches_append": copy, "batches_send": copy, "run_append": copy, "run_send": copy,
           "kafka_read": read_kafka, "kafka_producer": produce_to_kafka,
           "kafka_fill": fill_kafka, "kafka_pipeline": copy_in_kafka}[work]()
if counted != records:
    sys.exit(f"{work} counted {counted} records instead of {records}")
