#!/usr/bin/env python3
"""kube_producer.py HOST: appends to the topic "events" through the gateway for an hour, about every 10 ms, also in an outage.

It prints the ledger: "OFFSET RECORD SECONDS" for each acknowledged record. It sends no record twice.
"""

import http.client
import sys
import time


def main() -> None:
    connection = http.client.HTTPConnection(sys.argv[1], 9094, timeout=1)
    end = time.monotonic() + 3600
    while time.monotonic() < end:
        record = f"r{time.monotonic_ns()}"
        try:
            connection.request("POST", "/topics/events/0", record, {"Host": "logbroker"})
            response = connection.getresponse()
            response.read()
            if response.status == 204:
                print(int(response.headers["Logbroker-First-Offset"]), record, f"{time.monotonic():.2f}", flush=True)
        except (OSError, http.client.HTTPException):
            connection.close()
        time.sleep(0.01)


if __name__ == "__main__":
    main()
