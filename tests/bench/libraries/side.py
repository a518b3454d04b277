"""One side of a row of libraries.sh: side.py WORK RECORDS ADDRESS TOPIC [RECORD_BYTES [PARTITIONS]].

The sides of pipelines.sh copy the records with their keys from TOPIC to TOPIC1. Only fill and kafka_fill take the last arguments.
"""

import contextlib
import itertools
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

RECORD_BYTES, PARTITIONS, BATCH_RECORDS = 100, 8, 500
KEY = slice(9, 16)  # the place of the key in a record
PAIRS = [(b"user%03d" % n, b'{"user":"user%03d","text":"%s"}' % (n, b"x" * 72)) for n in range(1000)]
work, records, address, name = sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4]
topic = logbroker.Topic(f"http://{address}/topics/{name}")
copies = logbroker.Topic(f"http://{address}/topics/{name}1")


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


def produce() -> float:
    producer, before = topic.producer(), sum(topic.offsets("now").values())
    with timed():
        for key, record in itertools.islice(itertools.cycle(PAIRS), records):
            producer.send(record, key=key)
        producer.flush()
    return sum(topic.offsets("now").values()) - before


def list_sized_pairs() -> Iterator[tuple[bytes, bytes]]:
    pairs = [(key, record.ljust(int(sys.argv[5]))) for key, record in PAIRS]
    return itertools.islice(itertools.cycle(pairs), records)


def fill() -> float:
    for pairs in itertools.batched(list_sized_pairs(), BATCH_RECORDS, strict=False):
        topic.append_many([record for _, record in pairs], keys=[key for key, _ in pairs], timeout=None)
    return sum(topic.offsets("now").values())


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
    with timed():
        consumer.assign([kafka.TopicPartition(name, n, 0) for n in range(PARTITIONS)])
        while (left := records - size // RECORD_BYTES) > 0:
            for message in consumer.consume(min(left, 500)):
                size += len(message.value())
    return size / RECORD_BYTES


def produce_to_kafka() -> float:
    producer, consumer = kafka.Producer({"bootstrap.servers": address, "acks": 1}), connect_kafka()
    producer.list_topics(name)
    before = count_in_kafka(consumer)
    with timed():
        for sent in range(0, records, len(PAIRS)):
            producer.poll(0)
            while len(producer) + len(PAIRS) > 100_000:  # The client raises an error if its queue is full.
                producer.poll(0.001)
            for key, record in PAIRS[:records - sent]:
                producer.produce(name, record, key)
        producer.flush()
    return count_in_kafka(consumer) - before


def connect_keyed_producer() -> kafka.Producer:
    """The other clients have this partitioner by default."""
    return kafka.Producer({"bootstrap.servers": address, "acks": 1, "partitioner": "murmur2_random", "socket.nagle.disable": True})


def fill_kafka() -> float:
    admin = AdminClient({"bootstrap.servers": address})
    for creation in admin.create_topics([NewTopic(each, int(sys.argv[6])) for each in (name, f"{name}1")]).values():
        creation.result()
    producer = connect_keyed_producer()
    for pairs in itertools.batched(list_sized_pairs(), 20 * BATCH_RECORDS, strict=False):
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


counted = {"follow": follow, "read": read, "consumer": consume, "producer": produce,
           "fill": fill, "batches_append": copy, "batches_send": copy, "run_append": copy, "run_send": copy,
           "kafka_read": read_kafka, "kafka_producer": produce_to_kafka,
           "kafka_fill": fill_kafka, "kafka_pipeline": copy_in_kafka}[work]()
if counted != records:
    sys.exit(f"{work} counted {counted} records instead of {records}")
