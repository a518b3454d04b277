"""usage: relay.py sql|relay|quiet ROWS PORT

One side of the row "relay". "sql" runs the relay's statements without a broker. "quiet" times single events from their commit.
"""

import random
import resource
import statistics
import sys
import threading
import time

import psycopg
from relay_postgres import BATCH_ROWS, Outbox, Relay

import logbroker

PARTITIONS = 8
# The data has 100 bytes.
INSERT = """INSERT INTO outbox (key, data)
    SELECT n %% 1000, jsonb_build_object('order', 1e7::integer + n, 'note', repeat('x', 69)) FROM generate_series(1, %s) AS n"""


def run_sql_round(outbox: Outbox) -> bool:
    """It hashes no key and parses no record, so each partition gets every eighth row."""
    ends, rows = outbox.read(BATCH_ROWS)
    for partition, end in enumerate(ends):
        outbox.advance(partition, end, [record[7:43].decode() for _, record in rows[partition::PARTITIONS]])
    return bool(rows)


def time_backlog(relay: Relay, count: int, uses_broker: bool) -> None:
    db = relay.outbox.db
    db.execute(INSERT, [count])
    db.execute("VACUUM ANALYZE outbox")
    db.execute("CHECKPOINT")
    began = time.perf_counter()
    while relay.run_round() if uses_broker else run_sql_round(relay.outbox):
        pass
    print("records_per_s", count / (time.perf_counter() - began))
    print("peak_kib", resource.getrusage(resource.RUSAGE_SELF).ru_maxrss)
    assert db.execute("SELECT (SELECT count(*) FROM outbox), sum(expected_end) FROM outbox_ends").fetchone() == (0, count)
    assert not uses_broker or sum(relay.topic.offsets("now").values()) == count


def time_single_events(relay: Relay, count: int) -> None:
    """The time ends when a follower has the record."""
    thread = threading.Thread(target=relay.run)
    thread.start()
    batches = iter(relay.topic.follow())
    waits = []
    with psycopg.connect(autocommit=True) as db:
        for _ in range(count):
            time.sleep(random.uniform(0, 0.1))
            db.execute(INSERT, [1])
            committed = time.perf_counter()
            next(batches)
            waits.append(1000 * (time.perf_counter() - committed))
    relay.is_stopped = True
    thread.join()
    print("median_ms", statistics.median(waits))
    print("longest_ms", max(waits))


def main(side: str, count: str, port: str) -> None:
    with psycopg.connect(autocommit=True, prepare_threshold=None) as db:
        outbox = Outbox(db, "outbox", "t")
        outbox.create_tables()
        outbox.register(dict.fromkeys(range(PARTITIONS), 0))
        relay = Relay(logbroker.Topic(f"http://127.0.0.1:{port}/topics/t"), outbox)
        if side == "quiet":
            time_single_events(relay, int(count))
        else:
            time_backlog(relay, int(count), uses_broker=side == "relay")


main(*sys.argv[1:])
