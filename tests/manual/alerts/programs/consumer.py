"""usage: consumer.py URL DIRECTORY ROLE SHARE SHARES; see ../consumers.sh."""

import sys
import time

import logbroker

url, directory, role, share, shares = sys.argv[1:]


def handle(record: logbroker.Record) -> None:
    if role == "slow":
        time.sleep(0.05)
    if role == "hung" and record.data == b"hang":
        time.sleep(3600)
    if role == "crashing" and record.data == b"crash":
        sys.exit(1)


logbroker.Topic(url).consumer(directory, share=(int(share), int(shares))).run(handle)
