"""Uses records.py as a library, for records.sh: records_library.py copy FROM_URL TO_URL COUNT | cost URL"""
import sys
import time
from urllib.request import urlopen

from records import Producer, follow


def copy(source: str, target: str, count: str) -> None:
    left = int(count)
    with Producer(target) as producer:
        for batch in follow(source, "position"):
            for record in batch:
                producer.send(record.data, record.data)
            producer.flush()
            left -= len(batch)
            if left == 0:
                return


def cost(url: str) -> None:
    """Print the microseconds of processor time for a POST, and for a record."""
    record, began = b"x" * 100, time.process_time()
    for number in range(1000):
        urlopen(f"{url}?key=user-{number}", record).close()
    posted = time.process_time()
    with Producer(url) as producer:
        for number in range(100_000):
            producer.send(b"user-%d" % number, record)
    print(f"{(posted - began) * 1000:.1f} {(time.process_time() - posted) * 10:.1f}")


{"copy": copy, "cost": cost}[sys.argv[1]](*sys.argv[2:])
