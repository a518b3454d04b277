"""A client for the HTTP gateway of logbroker. See logbroker-libraries(3).

events = logbroker.Topic("http://localhost:9094/topics/events")
events.append("order 7", key="alice")
events.consumer("mailer").run(send_mail)
"""

from ._consumer import AsyncConsumer, Consumer
from ._errors import Error, OutcomeUnknown, Refused, Unavailable
from ._follower import AsyncFollower, Follower
from ._producer import Producer
from ._records import Batch, Place, Record
from ._topic import AsyncTopic, Topic

__all__ = [
    "AsyncConsumer",
    "AsyncFollower",
    "AsyncTopic",
    "Batch",
    "Consumer",
    "Error",
    "Follower",
    "OutcomeUnknown",
    "Place",
    "Producer",
    "Record",
    "Refused",
    "Topic",
    "Unavailable",
]
