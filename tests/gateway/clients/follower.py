"""Follows a stream with the Python client and prints its text. After a 409 it prints "refused" and ends.

usage: follower.py URL long-poll|sse [AUTHORIZATION]
"""

import sys
import time

import httpx
from durable_streams import DurableStreamError, stream

url, live = sys.argv[1:3]
headers = {"Authorization": sys.argv[3]} if sys.argv[3:] else {}
offset = "-1"

# The client does not reconnect, so its caller continues at the last event's position.
while True:
    try:
        with stream(url, offset=offset, live=live, headers=headers) as response:
            for event in response.iter_events(mode="text"):
                print(event.data, end="", flush=True)
                offset = event.next_offset
    except httpx.TransportError as error:
        print(repr(error), file=sys.stderr)
    except DurableStreamError as error:
        if error.status == 409:
            print("refused")
            break
        if error.status not in (502, 503):
            raise
    time.sleep(0.3)
