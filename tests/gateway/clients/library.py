"""Appends eight records to each topic with the Python client, and reads them in each of its modes.

usage: library.py GATEWAY_URL
"""

import sys
from base64 import b64decode
from collections.abc import Iterator
from itertools import chain, islice

from durable_streams import DurableStream, LiveMode, stream
from durable_streams._response import StreamResponse


def make_record(topic: str, number: int) -> str | bytes | list[str | int]:
    return {"events": f"é {number}\n", "json": ["é", number], "binary": b"\0\xff\r\n%d" % number}[topic]


def read_items(topic: str, response: StreamResponse) -> Iterator[object]:
    """Yields characters, values or bytes, because an answer may end after any record."""
    if topic == "json":
        return response.iter_json()
    if topic == "events":
        return chain.from_iterable(response.iter_text())
    # This client leaves the Base64 of events to its caller.
    return chain.from_iterable(map(b64decode, response.iter_text()) if response.live == "sse" else response)


def expect_records(topic: str, items: Iterator[object], numbers: range) -> None:
    records = [make_record(topic, number) for number in numbers]
    expected = records if topic == "json" else list(chain.from_iterable(records))
    received = list(islice(items, len(expected)))
    assert received == expected, f"expected {expected}, received {received}"


def follow(topic: str, writer: DurableStream, live: LiveMode, end: int) -> None:
    """Reads from offset 1 to the end, and then two new records."""
    with stream(writer.url, offset="1", live=live) as response:
        items = read_items(topic, response)
        expect_records(topic, items, range(1, end))
        for number in end, end + 1:
            writer.append(make_record(topic, number))
            expect_records(topic, items, range(number, number + 1))


def check_topic(topic: str) -> None:
    url = f"{sys.argv[1]}/topics/{topic}/0"
    with DurableStream.connect(url) as writer:
        for number in 0, 1:
            assert int(writer.append(make_record(topic, number)).next_offset) == number + 1
        with stream(url, live=False) as response:
            items = read_items(topic, response)
            expect_records(topic, items, range(2))
            assert not list(items) and response.up_to_date and response.offset == writer.head().offset
        follow(topic, writer, "auto", 2)
        follow(topic, writer, "long-poll", 4)
        follow(topic, writer, "sse", 6)


for name in "events", "json", "binary":
    check_topic(name)
