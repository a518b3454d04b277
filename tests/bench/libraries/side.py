"""One side of a row of libraries.sh: side.py WORK RECORDS ADDRESS TOPIC."""

import contextlib
import itertools
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import confluent_kafka as kafka

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "client/python"))

import logbroker  # noqa: E402

RECORD_BYTES, PARTITIONS = 100, 8
PAIRS = [(b"user%03d" % n, b'{"user":"user%03d","text":"%s"}' % (n, b"x" * 72)) for n in range(1000)]
work, records, address, name = sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4]
topic = logbroker.Topic(f"http://{address}/topics/{name}")


@contextlib.contextmanager
def timed() -> Iterator[None]:
    """Print the elapsed time, and the processor time of all threads and of this one."""
    clocks = {"record_ns": time.perf_counter_ns, "cpu_ns": time.process_time_ns, "thread_ns": time.thread_time_ns}
    began = {figure: clock() for figure, clock in clocks.items()}
    yield
    for figure, clock in clocks.items():
        print(figure, (clock() - began[figure]) / records)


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


def connect_kafka() -> kafka.Consumer:
    # By default, the client stops fetching for a second whenever its queue is full.
    return kafka.Consumer({"bootstrap.servers": address, "group.id": "bench", "enable.auto.commit": False,
                           "fetch.queue.backoff.ms": 10})


def count_in_kafka(consumer: kafka.Consumer) -> int:
    return sum(consumer.get_watermark_offsets(kafka.TopicPartition(name, n))[1] for n in range(PARTITIONS))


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


counted = {"follow": follow, "read": read, "consumer": consume, "producer": produce,
           "kafka_read": read_kafka, "kafka_producer": produce_to_kafka}[work]()
if counted != records:
    sys.exit(f"{work} counted {counted} records instead of {records}")
