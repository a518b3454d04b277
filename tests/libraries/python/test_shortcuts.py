"""The quick paths for the usual records keep the rules of the general ones."""

import struct
from collections.abc import Callable

from test_fitting import run

from logbroker._records import KEY_BYTES, decode_binary, frame_pair


def is_refused(call: Callable[..., object], *arguments: bytes) -> bool:
    try:
        call(*arguments)
    except ValueError, struct.error:
        return True
    return False


def frame_binary(partition: int, offset: int, size: int, data: bytes) -> bytes:
    return struct.pack(">iqIi", partition, offset, 0, size) + data


def test_a_pair_has_one_form_on_both_sides_of_each_limit() -> None:
    for key in "", "é", "k" * KEY_BYTES:
        for record in "é", "r" * KEY_BYTES, "r" * (KEY_BYTES + 1):
            parts = key.encode(), record.encode()
            expected = b"".join(struct.pack(">I", len(part)) + part for part in parts)
            assert frame_pair(key, record) == frame_pair(*parts) == frame_pair(*map(bytearray, parts)) == expected
    assert is_refused(frame_pair, b"k" * (KEY_BYTES + 1), b"r")
    assert is_refused(frame_pair, b"k", b"")


def test_a_page_is_decoded_whole_and_never_when_cut() -> None:
    first = frame_binary(1, 7, 1, b"\0")
    page = first + frame_binary(0, 8, 3, b"ab\0")
    assert list(decode_binary(page)) == [(1, 7, b"\0"), (0, 8, b"ab\0")]
    assert [size for size in range(len(page)) if not is_refused(decode_binary, page[:size])] == [0, len(first)]


def test_a_page_with_an_impossible_header_is_refused() -> None:
    for header in (-1, 0, 1), (0, -1, 1), (0, 0, 0), (0, 0, -1), (0, 0, 2**31 - 1):
        for rest in b"", b"a", b"a" + frame_binary(0, 0, 1, b"a"):
            assert is_refused(decode_binary, frame_binary(*header, rest)), (header, rest)


def test_small_records_fill_a_batch_and_the_buffer_only_to_their_limits() -> None:
    run("""
        producer = away.producer(buffer_bytes=600_000)
        for _ in range(600):
            producer.send("x" * 996, timeout=0)
        fail(logbroker.Unavailable, producer.send, "x", timeout=0)
        assert max(batch.bytes for batch in producer._batches) <= 256 << 10
        assert sum(batch.count for batch in producer._batches) == producer._queued == 600
        os._exit(0)
    """)


def test_a_record_does_not_join_a_batch_that_is_on_its_way() -> None:
    run("""
        producer = logbroker.Topic(silent_url).producer()
        producer.send("first")
        peer = silent.accept()[0]
        producer.send("second")
        assert [batch.count for batch in producer._batches] == [1, 1]
        os._exit(0)
    """)
