"""A site for uWSGI, with a producer that is made at import; see uwsgi_settings.py."""

import os
from collections.abc import Callable

import logbroker

producer = logbroker.Topic("http://localhost:9094/topics/events").producer()
if record := os.environ["RECORD_AT_IMPORT"]:
    producer.send(record)


def application(request: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    producer.send(request["QUERY_STRING"])
    start_response("200 OK", [])
    return []
