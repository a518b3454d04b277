"""Records, and their form in requests and answers. Does no I/O."""

from __future__ import annotations

import base64
import json
import struct
from collections.abc import Iterable
from datetime import datetime
from typing import Literal, NamedTuple, Union
from urllib.parse import quote

Data = Union[bytes, bytearray, memoryview, str]
Ack = Literal["written", "forced"]
Since = Union[str, datetime, None]

KEY_BYTES = 1024
PLAIN, PAIRS = "?framing=len32", "?framing=pairs"

_pack_length = struct.Struct(">I").pack


class Place(NamedTuple):
    """Where a record is stored."""

    partition: int
    offset: int


class Record(NamedTuple):
    partition: int
    offset: int
    data: bytes


class Batch(list[Record]):
    """The records of one step of a follower. It is never empty."""

    position: str
    """Where to continue after these records."""
    skipped: int
    """How many records retention has removed since the previous batch, before they were read."""


def _to_bytes(data: Data) -> bytes:
    if isinstance(data, bytes):
        return data
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, (bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"a record or key must be bytes or str, not {type(data).__name__}")


def frame_record(record: Data) -> bytes:
    data = _to_bytes(record)
    if not data:
        raise ValueError("a record must have at least 1 byte")
    return _pack_length(len(data)) + data


def check_key(key: Data) -> bytes:
    data = _to_bytes(key)
    if len(data) > KEY_BYTES:
        raise ValueError(f"a key must have at most {KEY_BYTES} bytes")
    return data


def frame_pair(key: Data, record: Data) -> bytes:
    data = check_key(key)
    return _pack_length(len(data)) + data + frame_record(record)


def frame_many(records: Iterable[Data], keys: Iterable[Data] | None) -> bytes:
    if isinstance(records, (str, bytes)) or isinstance(keys, (str, bytes)):
        raise TypeError("records and keys must be lists, not one string")
    if keys is None:
        return b"".join(map(frame_record, records))
    records, keys = list(records), list(keys)
    if len(keys) != len(records):
        raise ValueError("there must be one key for each record")
    return b"".join(map(frame_pair, keys, records))


def format_ack(ack: Ack) -> str:
    if ack not in ("written", "forced"):
        raise ValueError('ack must be "written" or "forced"')
    return "&ack=forced" if ack == "forced" else ""


def format_start(since: Since) -> str:
    """Return the parameter for a read that has no position."""
    if isinstance(since, datetime):
        return f"&since=@{since.timestamp():.3f}"
    if since == "now":  # A time is exact only to a second.
        return "&offset=now"
    return "" if since is None else "&since=" + quote(since, "")


def check_partitions(partitions: Iterable[int] | None) -> list[int] | None:
    numbers = None if partitions is None else sorted(set(partitions))
    if numbers is not None and (not numbers or not all(isinstance(number, int) and number >= 0 for number in numbers)):
        raise ValueError("partitions must be one or more numbers from 0")
    return numbers


def format_partitions(partitions: Iterable[int] | None) -> str:
    return "" if partitions is None else "&partitions=" + ",".join(map(str, partitions))


def decode_records(body: bytes) -> Batch:
    """Decode an answer in the framing jsonl."""
    items = json.loads(b"[%s]" % body.rstrip().replace(b"\n", b","))
    new = tuple.__new__  # The constructor of Record would take a third of a follower's time.
    return Batch([new(Record, (item["partition"], item["offset"],
                               item["payload"].encode() if "payload" in item else base64.b64decode(item["payload_base64"])))
                  for item in items])
