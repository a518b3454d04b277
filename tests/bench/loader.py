"""usage: loader.py copy|loader FILE PORT [indexed]

One side of the row "loader". The baseline has its rows formatted before the clock starts, and commits each 10,000.
With "indexed", the table has a unique index on the order.
"""

import resource
import sys
import time
from pathlib import Path

import psycopg
from load_postgres import BATCH_RECORDS, Loader, Tables, format_rows

import logbroker


def time_copy(db: psycopg.Connection, file: Path) -> float:
    records = [(0, offset, line) for offset, line in enumerate(file.read_bytes().splitlines())]
    batches = [format_rows(records[first:first + BATCH_RECORDS]) for first in range(0, len(records), BATCH_RECORDS)]
    began = time.perf_counter()
    for rows in batches:
        with db.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write(rows)
    return time.perf_counter() - began


def time_loader(tables: Tables, port: str) -> float:
    began = time.perf_counter()
    Loader(logbroker.Topic(f"http://127.0.0.1:{port}/topics/t"), tables, until="now", name="bench", on_gap="fail").run()
    return time.perf_counter() - began


def main(side: str, file: str, port: str, indexed: str = "") -> None:
    with psycopg.connect(autocommit=True, prepare_threshold=None) as db, open(file, "rb") as lines:
        tables = Tables(db, "t", "t")
        tables.prepare()
        if indexed:
            db.execute("CREATE UNIQUE INDEX ON t ((data->>'order'))")
        seconds = time_copy(db, Path(file)) if side == "copy" else time_loader(tables, port)
        (count,) = db.execute("SELECT (SELECT count(*) FROM t) + count(*) FROM t_refused").fetchone()
        assert count == sum(1 for _ in lines), f"the tables have {count} rows"
    print("records_per_s", count / seconds)
    print("peak_kib", resource.getrusage(resource.RUSAGE_SELF).ru_maxrss)


main(*sys.argv[1:])
