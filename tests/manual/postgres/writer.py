"""Commits events to the outbox until it is killed. Each has the next number of its key, from the table counters."""

import random
import time

import psycopg

EVENT = """
WITH counted AS (UPDATE counters SET n = n + 1 WHERE key = %s RETURNING *)
INSERT INTO outbox (key, data) SELECT key, to_jsonb(n) FROM counted
"""

with psycopg.connect(application_name="writer") as db:
    keys = [key for (key,) in db.execute("SELECT key FROM counters")]
    while True:
        for key in sorted(random.sample(keys, 3)):  # The order prevents deadlocks.
            db.execute(EVENT, [key])
        time.sleep(random.expovariate(50))  # Meanwhile, other writers commit later rows.
        if random.random() < 0.1:
            db.rollback()
        else:
            db.commit()
