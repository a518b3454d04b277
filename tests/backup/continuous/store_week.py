#!/usr/bin/env python3
"""Times the stop of a writer whose folder has a week of pieces, on a bucket and over SFTP, at a round trip of 20 ms.

It uses the rclone in PATH. Start it in a build that has tests/faults/wallclock.so and tests/backup/continuous/reports.so.
"""

import ctypes
import re
import struct
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
import kit  # noqa: E402
from store import Object  # noqa: E402
from store_kit import ROUND_S, TOP, Site, expect_status, finish, open_site, passes  # noqa: E402
from store_sftp import serve_sftp  # noqa: E402

PIECES = 7 * 86400 // ROUND_S
ROUND_TRIP_S = 0.02
UNIT = kit.TOP / "etc/logbroker-backup.service.in"


def make_crc_row(value: int) -> int:
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


CRC_TABLE = [make_crc_row(value) for value in range(256)]


def digest_piece(name: str, size: int) -> int:
    """As state_digest_piece."""
    crc = size ^ 0xFFFFFFFF
    for byte in name.encode():
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def edit_state(path: Path, last_number: int, digest: int) -> None:
    """Changes these numbers of the current series; see pack_series in state.c."""
    zstd = ctypes.CDLL("libzstd.so.1")
    packed = path.read_bytes()
    buffer = ctypes.create_string_buffer(4096)
    size = zstd.ZSTD_decompress(buffer, ctypes.c_size_t(len(buffer)), packed, ctypes.c_size_t(len(packed)))
    entries = bytearray(buffer.raw[:size])
    position = 0
    while entries[position] != ord("s"):
        count, payload_size = struct.unpack_from(">xBI", entries, position)
        position += 6 + 8 * count + payload_size
    struct.pack_into(">q", entries, position + 6, last_number)
    struct.pack_into(">q", entries, position + 6 + 8 * 6, digest % 2**32)
    size = zstd.ZSTD_compress(buffer, ctypes.c_size_t(len(buffer)), bytes(entries), ctypes.c_size_t(len(entries)), 1)
    path.write_bytes(buffer.raw[:size])


def fake_week(site: Site) -> dict[str, bytes]:
    """Returns copies of a real first piece by their keys. The writer's state counts them, but no restore could read them."""
    site.produce()
    writer = site.launch_writer("local")
    writer.catch_up()
    expect_status(writer.stop(), 0)
    [first] = site.home.glob("local/*/*/*")
    body = first.read_bytes()
    names = {number: f"{number:09}{first.name[9:]}" for number in range(1, PIECES + 1)}
    edit_state(site.home / "state/state", PIECES, sum(digest_piece(name, len(body)) for name in names.values()))
    return {f"{TOP}{first.parents[1].name}/{number // 1000:06}/{name}": body for number, name in names.items()}


def fill_bucket(site: Site, pieces: dict[str, bytes]) -> None:
    site.store.objects = {key: Object(body) for key, body in pieces.items()}
    site.store.answer_delay_s = ROUND_TRIP_S


def fill_sftp(site: Site, pieces: dict[str, bytes]) -> None:
    """Hard links spare the memory of a page for each file."""
    originals: dict[Path, Path] = {}
    for key, body in pieces.items():
        path = site.home / "served/bucket" / key
        if path.parent in originals:
            path.hardlink_to(originals[path.parent])
        else:
            path.parent.mkdir(parents=True)
            path.write_bytes(body)
            originals[path.parent] = path
    serve_sftp(site, ROUND_TRIP_S)


def the_stop_fits_the_timeout_of_the_unit(name: str, fill: Callable[[Site, dict[str, bytes]], None]) -> None:
    timeout_s = int(re.findall(r"^TimeoutStopSec=(\d+)s", UNIT.read_text(), re.MULTILINE)[0])
    with open_site(False) as site:
        fill(site, fake_week(site))
        writer = site.launch_writer()
        site.send(writer)
        site.produce()
        began, skipped_s = time.monotonic(), -site.clock.read()
        expect_status(writer.stop(), 0)
        stop_s = time.monotonic() - began + skipped_s + site.clock.read()
        print(f"| {site.run('rclone', 'version').splitlines()[0]}, {name}, {PIECES} pieces: the stop takes {stop_s:.1f} s")
        assert not writer.said("new folder"), "the writer does not accept the faked pieces"
        assert stop_s < timeout_s


if __name__ == "__main__":
    finish([passes(name, partial(the_stop_fits_the_timeout_of_the_unit, name, fill))
            for name, fill in [("bucket", fill_bucket), ("SFTP", fill_sftp)]])
