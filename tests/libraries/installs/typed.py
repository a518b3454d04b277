"""A user's program. mypy must reject each line that is marked, and accept the program without them."""

import logbroker


def store(events: logbroker.Topic) -> int:
    events.append(7)  # wrong
    events.append("order 7", ack="flushed")  # wrong
    events.append_many([b"one", b"two"], keys=["alice", "bob"], ack="forced")
    with events.producer() as producer:
        producer.send("order 7", key="alice")
        producer.send("order 7", partition=1)  # wrong
    try:
        return events.append("order 7", key="alice", timeout=None).offset
    except logbroker.Refused as error:
        return error.status


def load(events: logbroker.Topic) -> list[bytes]:
    for batch in events.follow("sink.pos", linger=1):
        print(batch.position.strip(), batch.skipped + 1, batch[0].data.decode())
        print(batch[0].payload)  # wrong
    return [record.data for record in events.read(since="5m")]


async def copy(events: logbroker.AsyncTopic) -> None:
    print(events.append("order 7").offset)  # wrong
    async for record in events.read():
        print((await events.append(record.data)).partition + 1)
        print(record.data + "text")  # wrong


def consume(events: logbroker.Topic) -> None:
    ends = events.offsets("now")
    ends[0] = events.append_batch(["one", "two"], partition=0).offset
    events.read(offsets=ends, until="now")
    events.read(until=5)  # wrong
    events.follow(offsets={"0": 17}, name="sink")
    events.consumer("mailer", share=1)  # wrong
    consumer: logbroker.Consumer = events.consumer("mailer", share=(1, 3))
    consumer.run(lambda record: print(record.data))
    consumer.run(lambda record: print(record.payload))  # wrong


def start_broker() -> logbroker.Topic:
    with logbroker.testing.broker("raw=4", "dead", json=True) as broker:
        broker.url(4)  # wrong
        return logbroker.Topic(broker.url("raw"))


async def forward(events: logbroker.AsyncTopic) -> None:
    await events.consumer("copier", until="now").run(lambda record: events.append(record.data))
