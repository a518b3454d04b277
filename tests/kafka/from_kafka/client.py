"""The programs of a team that still uses Kafka, and the judge of its move. KAFKA_SERVERS names the cluster; the topic is orders.

    client.py send                  sends each line of JSON, with the arguments of Producer.produce
    client.py history FIRST COUNT   sends a mix of records, and prints their lines of the ledger
    client.py fill COUNT            sends records of 1,000 bytes with 1,000 keys
    client.py consume GROUP COUNT   handles and commits up to COUNT records, and prints them as lines of the ledger
    client.py port FORM FIRST COUNT   prints "KEY RECORD" for a ported producer, and adds to the file ledger
    client.py judge FORM [FILE]     compares the lines of FILE, followed by the records on standard input, with the file ledger

A line of the ledger is "KEY VALUE" in hexadecimal, with "-" for null. FORM is "plain" or "envelope". A record on standard input is
a Python literal or hexadecimal.
"""

import ast
import base64
import json
import os
import sys
import time
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

TOPIC = os.environ.get("KAFKA_TOPIC", "orders")
SERVERS = {"bootstrap.servers": os.environ.get("KAFKA_SERVERS")}
Pair = tuple[bytes | None, bytes | None]


def format_line(key: bytes | None, value: bytes | None) -> str:
    return " ".join("-" if data is None else data.hex() for data in (key, value))


def read_lines(path: str) -> list[Pair]:
    lines = (line.split(" ") for line in Path(path).read_text().splitlines())
    return [(None if key == "-" else bytes.fromhex(key), None if value == "-" else bytes.fromhex(value)) for key, value in lines]


def produce_all(messages: Iterable[dict[str, Any]]) -> None:
    errors = []
    settings = {"message.max.bytes": 10_000_000, "enable.idempotence": True, "delivery.report.only.error": True}
    producer = Producer({**SERVERS, **settings, "on_delivery": lambda error, _: errors.append(error)})
    for number, message in enumerate(messages):
        producer.produce(TOPIC, **message)
        if number % 20_000 == 19_999:
            producer.flush(120)
    assert producer.flush(120) == 0 and not any(errors), errors[:1]


def make_pair(number: int) -> Pair:
    """Each value is unique. Some keys are binary or missing, and some values are binary or null."""
    key = None if number % 11 == 0 else b"\xff\n%d" % (number % 7) if number % 5 == 0 else b"customer-%d" % (number % 200)
    if number % 97 == 1 and key is not None:
        return key, None
    return key, b"\n\0\xff%d\r\n" % number if number % 3 == 0 else b'{"order": %d}' % number


def send_history(first: int, count: int) -> None:
    pairs = [make_pair(number) for number in range(first, first + count)]
    produce_all({"key": key, "value": value, "headers": [("trace", b"\xfe"), ("none", None)]} for key, value in pairs)
    print("\n".join(format_line(*pair) for pair in pairs))


def find_commits(consumer: Consumer, places: list[TopicPartition]) -> list[TopicPartition]:
    """A new node first answers with NOT_COORDINATOR, for the group or for each partition."""
    for _ in range(1200):
        try:
            commits = consumer.committed(places, timeout=120)
            errors = [place.error for place in commits if place.error is not None]
        except KafkaException as error:
            errors = [error.args[0]]
        if not errors:
            return commits
        time.sleep(0.1)
    raise KafkaException(errors[0])


def take_message(consumer: Consumer) -> Message | None:
    """Returns None at the end of the partition."""
    message = consumer.poll(120)
    error = message.error()
    if error is not None and error.code() != KafkaError._PARTITION_EOF:
        raise KafkaException(error)
    return message if error is None else None


def consume(group: str, count: int) -> None:
    """Reads one partition after the other. That keeps each key's order after their number was doubled."""
    consumer = Consumer({**SERVERS, "group.id": group, "enable.auto.commit": False, "enable.partition.eof": True,
                         "auto.offset.reset": "earliest", "fetch.wait.max.ms": 10})
    partitions = sorted(consumer.list_topics(TOPIC, timeout=120).topics[TOPIC].partitions)
    for place in find_commits(consumer, [TopicPartition(TOPIC, partition) for partition in partitions]):
        consumer.assign([TopicPartition(TOPIC, place.partition, place.offset if place.offset >= 0 else OFFSET_BEGINNING)])
        last = None
        while count > 0 and (message := take_message(consumer)) is not None:
            print(format_line(message.key(), message.value()))
            last = message
            count -= 1
        if last is not None:
            consumer.commit(last, asynchronous=False)
    consumer.close()


def port(form: str, first: int, count: int) -> None:
    pairs = [(key, value) for key, value in map(make_pair, range(first, first + count)) if value is not None]
    with open("ledger", "a") as ledger:
        for key, value in pairs:
            print(format_line(key, value), file=ledger)
            envelope = {"key": key and base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}
            print(format_line(key, json.dumps(envelope).encode() if form == "envelope" else value))


def open_envelope(record: bytes) -> Pair:
    envelope = json.loads(record)
    key, value = (None if envelope[name] is None else base64.b64decode(envelope[name]) for name in ("key", "value"))
    return key, value


def sort_by_key(pairs: Iterable[Pair], form: str) -> dict[bytes | None, list[bytes | None]]:
    """Records without a key have no order. A plain copy has no tombstones."""
    values = defaultdict(list)
    for key, value in pairs:
        if value is not None or form == "envelope":
            values[key].append(value)
    values[None].sort()
    return values


def judge(form: str, *paths: str) -> None:
    ledger = read_lines("ledger")
    keys = {value: key for key, value in ledger}
    records = [ast.literal_eval(line) if line.startswith(("b'", 'b"')) else bytes.fromhex(line) for line in sys.stdin]
    handled = [pair for path in paths for pair in read_lines(path)]
    handled += [open_envelope(record) if form == "envelope" else (keys[record], record) for record in records]
    expected, found = sort_by_key(ledger, form), sort_by_key(handled, form)
    wrong = [key for key in {*expected, *found} if expected[key] != found[key]]
    assert ledger and not wrong, f"{len(wrong)} keys differ; the ledger has {len(ledger)} records, and {len(handled)} were handled"


match sys.argv[1:]:
    case ["send"]:
        produce_all(map(json.loads, sys.stdin))
    case ["history", first, count]:
        send_history(int(first), int(count))
    case ["fill", count]:
        produce_all({"key": b"customer-%d" % (number % 1000), "value": b"%01000d" % number} for number in range(int(count)))
    case ["consume", group, count]:
        consume(group, int(count))
    case ["port", form, first, count]:
        port(form, int(first), int(count))
    case ["judge", form, *paths]:
        judge(form, *paths)
    case _:
        sys.exit(__doc__)
