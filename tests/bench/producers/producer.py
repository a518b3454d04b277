"""One side of producers.sh: producer.py RECORDS BYTES KEYS ADDRESS."""

import itertools
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "client/python"))

import logbroker  # noqa: E402

records, size, key_count = map(int, sys.argv[1:4])
record = b"x" * size
keys = [b"user%d" % n for n in range(key_count)] or [None]

began = time.perf_counter()
with logbroker.Topic(f"http://{sys.argv[4]}/topics/t").producer() as producer:
    for key in itertools.islice(itertools.cycle(keys), records):
        producer.send(record, key=key)
print("bytes_per_s", records * size / (time.perf_counter() - began))
