#!/usr/bin/env python3
"""store_server.py ADDRESS ORDER_FILE: serves the mock bucket at a round trip of 20 ms, and prints its port.

ADDRESS is one of this network namespace. The bucket is named "bucket", and takes any key. SIGSTOP makes it hang.

When ORDER_FILE appears, it must have the path of the file "state" of a stopped writer. The folder that got the last piece then
gets a week of pieces, and ORDER_FILE is removed. The writer continues that folder, but no restore can read it.
"""

import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]
from store import Object, Store  # noqa: E402
from store_week import PIECES, ROUND_TRIP_S, digest_piece, edit_state  # noqa: E402


def count_plain_bytes(encrypted: bytes) -> int:
    """crypt adds a header of 32 bytes, and 16 bytes to each block of 64 KiB."""
    size = len(encrypted) - 32
    return size - 16 * -(-size // (65536 + 16))


def add_week(store: Store, state: Path) -> None:
    last_key, last = list(store.objects.items())[-1]
    folder, _, name = last_key.rsplit("/", 2)
    names = {number: f"{number:09}{name[9:]}" for number in range(1, PIECES + 1)}
    size = count_plain_bytes(last.body) if name.endswith(".bin") else len(last.body)
    edit_state(state, PIECES, sum(digest_piece(name.removesuffix(".bin"), size) for name in names.values()))
    others = {key: stored for key, stored in store.objects.items() if not key.startswith(f"{folder}/")}
    store.objects = others | {f"{folder}/{number // 1000:06}/{name}": Object(last.body) for number, name in names.items()}


def main() -> None:
    store = Store(time.monotonic, sys.argv[1])
    store.answer_delay_s = ROUND_TRIP_S
    order = Path(sys.argv[2])
    print(store.port, flush=True)
    while True:
        time.sleep(0.2)
        if order.exists() and (path := order.read_text().strip()):
            add_week(store, Path(path))
            order.unlink()


if __name__ == "__main__":
    main()
