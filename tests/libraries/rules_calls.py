"""The interface, and rules 1 to 6, which hold for all calls."""

import signal
import socket
import struct
import threading
import time
from pathlib import Path

from kit.case import HTTP_PORT
from kit.checks import check, same, wait_for
from kit.drivers import PATIENCE, WITH_PRODUCER, make_records, until
from proxy import NOT_STORED, answer, drip, hang
from scene import BOTH, NGINX, Scene, rule

ALL_BYTES = "".join(map(chr, range(256)))
ODD_KEYS = ["", "a b+c&d=e%41#?/", "\xc3\xa9", "\xff\n\r\t", "\0", "k" * 1024, *(f"key{number}" for number in range(6))]


@rule(0, ways=BOTH, sample=True)
def every_byte_comes_back(scene: Scene) -> None:
    records = [ALL_BYTES, "\n", "caf\xc3\xa9 \xe2\x80\xa8 \xf0\x9f\x98\x80", '"\\u0000"', "\xef\xbb\xbfmark", ALL_BYTES * 5000]
    for offset, record in enumerate(records):
        same(scene.topic.do("append", record=record, partition=2), {"partition": 2, "offset": offset}, "the place")
    framed = b"".join(struct.pack(">I", len(record)) + record.encode("latin-1") for record in records)
    same(scene.broker.tool("consume", "--framing", "len32", "events/2"), framed, "the log")
    expected = [[2, offset, record] for offset, record in enumerate(records)]
    same(scene.topic.read_all(), expected, "read")
    follower, followed = scene.topic.follow(), []
    while len(followed) < len(records):
        followed += follower.do("next")["records"]
    same(followed, expected, "follow")


@rule(0, ways=BOTH, partitions=7)
def a_key_has_the_same_partition_in_every_call(scene: Scene) -> None:
    names = make_records(len(ODD_KEYS))
    homes = {name: scene.topic.do("append", record=name, key=key)["partition"] for name, key in zip(names, ODD_KEYS, strict=True)}
    scene.topic.do("append_many", records=names, keys=ODD_KEYS)
    copies = 2
    if scene.language in WITH_PRODUCER:
        producer = scene.topic.producer()
        producer.do("send", records=names, keys=ODD_KEYS)
        producer.do("close")
        copies += 1
    same(sorted((text, partition) for partition, _, text in scene.log()), sorted([*homes.items()] * copies), "the log")
    check(len(set(homes.values())) > 2, f"the keys are not spread: {homes}")


@rule(0)
def ack_reaches_the_gateway(scene: Scene) -> None:
    scene.proxied.do("append", record="a")
    scene.proxied.do("append", record="b", ack="forced")
    scene.proxied.do("append_many", records=["c"], ack="forced")
    if scene.language in WITH_PRODUCER:
        producer = scene.proxied.producer(ack="forced")
        producer.do("send", records=["d"])
        producer.do("close")
    forced = ["ack=forced" in request.target for request in scene.proxy.requests]
    check(not forced[0] and all(forced[1:]), f"ack=forced in the requests: {forced}")


@rule(0, ways=BOTH, ini="[topics]\nlocked = 1\n[topic locked]\nallow_write = 192.0.2.1")
def a_refusal_has_the_status_and_line_of_the_gateway(scene: Scene) -> None:
    absent = scene.open(name="absent")
    absent.start("append", record="a", timeout=PATIENCE).fails("Refused", status=404, saying="unknown topic")
    absent.read(timeout=PATIENCE).start("take").fails("Refused", status=404, saying="unknown topic")
    absent.follow().start("next").fails("Refused", status=404, saying="unknown topic")
    scene.open(name="locked").start("append", record="a", timeout=PATIENCE).fails("Refused", status=403, saying="allow_write")
    scene.topic.start("append", record="a", partition=4, timeout=PATIENCE).fails("Refused", status=404)
    scene.holds()


@rule(0)
def closing_a_topic_frees_its_connections(scene: Scene) -> None:
    scene.proxied.do("append", record="a")
    scene.proxied.read_all()
    scene.proxied.do("close_topic")
    check(wait_for(lambda: not scene.proxy.clients, 10), "a connection stays open")


@rule(1)
def making_a_topic_does_no_io(scene: Scene) -> None:
    scene.open(scene.proxy.origin)
    scene.proxied.do("append", record="a")
    same((scene.proxy.connections, len(scene.proxy.requests)), (1, 1), "connections and requests")


@rule(1, ways=BOTH)
def concurrent_calls_share_a_topic(scene: Scene) -> None:
    calls = {record: scene.topic.start("append", record=record, timeout=PATIENCE) for record in make_records(50)}
    places = sorted([call.result()["partition"], call.result()["offset"], record] for record, call in calls.items())
    same(scene.log(), places, "the log")


@rule(2)
def no_signal_handler_is_installed(scene: Scene) -> None:
    def list_handlers() -> list[int]:
        """Returns the masks of caught and ignored signals up to 31. The C library uses higher ones for its threads."""
        lines = Path(f"/proc/{scene.driver.process.pid}/status").read_text().splitlines()
        return [int(line.split()[1], 16) & 0x7FFFFFFF for line in lines if line.startswith(("SigCgt", "SigIgn"))]

    topic, before = scene.topic, list_handlers()
    topic.do("append", record="a")
    topic.follow(file="position").do("next")
    if scene.language in WITH_PRODUCER:
        topic.producer().do("send", records=["b"])
    same(list_handlers(), before, "the masks of ignored and caught signals")
    scene.driver.process.terminate()
    same(scene.driver.await_end(), -signal.SIGTERM, "the status after SIGTERM")


@rule(3, seconds=5)
def the_deadline_covers_retries_and_is_five_seconds(scene: Scene) -> None:
    scene.relay.close()
    calls = [scene.topic.start("append", record="a"), scene.topic.start("append_many", records=["b"]),
             scene.topic.read().start("take")]
    for call in calls:
        call.times_out(5, "Unavailable")


@rule(3, seconds=7)
def without_a_deadline_a_call_waits(scene: Scene) -> None:
    scene.relay.close()
    calls = [scene.topic.start("append", record="a", timeout=None), scene.topic.read(timeout=None).start("take")]
    calls[0].goes_on(6)
    scene.relay.open()
    for call in calls:
        call.result()
    scene.holds("a")


@rule(3, seconds=2)
def the_deadline_covers_connecting(scene: Scene) -> None:
    with (socket.create_server(("127.0.0.1", 8001), backlog=0), socket.create_connection(("127.0.0.1", 8001)),
          socket.create_server(("127.0.0.1", 8002))):
        full_backlog, no_handshake = scene.open("http://127.0.0.1:8001"), scene.open("https://127.0.0.1:8002")
        for call in [topic.start("append", record="a", timeout=1) for topic in (full_backlog, no_handshake)]:
            call.times_out(1, "Unavailable")


@rule(3, seconds=2)
def the_deadline_covers_sending(scene: Scene) -> None:
    scene.proxy.otherwise = lambda _: threading.Event().wait()
    scene.proxied.start("append", record="x" * 400_000, timeout=2).times_out(2, "Unavailable")  # the sockets take 256 KiB


@rule(3, seconds=6)
def a_dripping_answer_does_not_extend_the_deadline(scene: Scene) -> None:
    scene.fill(make_records(100))
    scene.proxy.otherwise = drip
    scene.proxied.start("append", record="a", timeout=3).times_out(3, "OutcomeUnknown")
    scene.proxied.read(timeout=3).start("take").times_out(3, "Unavailable", saying="timeout")


@rule(3, seconds=7)
def read_has_a_deadline_for_each_page(scene: Scene) -> None:
    scene.fill(make_records(25, 100_000))
    reader = scene.topic.read()
    records = reader.do("take", count=1)
    time.sleep(5.5)
    same(records + reader.do("take"), scene.log(), "read")


@rule(4)
def bad_records_and_keys_fail_before_any_io(scene: Scene) -> None:
    long_key = "k" * 1025
    calls = [scene.proxied.start("append", record=""), scene.proxied.start("append", record="a", key=long_key),
             scene.proxied.start("append_many", records=["a", ""]),
             scene.proxied.start("append_many", records=["a", "b"], keys=["k", long_key]),
             scene.proxied.start("append_many", records=["a", "b"], keys=["k"])]
    if scene.language in WITH_PRODUCER:
        producer = scene.proxied.producer()
        calls += [producer.start("send", records=[""]), producer.start("send", records=["a"], keys=[long_key])]
    for call in calls:
        call.fails("BadArgument")
    same(scene.driver.end_input(), 0, "the driver's status")
    same(scene.proxy.connections, 0, "connections")


@rule(4, languages=("go", "node"))
def an_option_of_another_call_is_a_bad_argument(scene: Scene) -> None:
    """Python itself refuses an unknown keyword."""
    scene.topic.start("append", record="a", keys=["k"]).fails("BadArgument")
    for option in {"key": "k"}, {"partition": 1}, {"expect": 0}:
        scene.topic.start("append_many", records=["a"], **option).fails("BadArgument")
    for operation in "read", "follow", "producer":
        scene.topic.start(operation, name=operation, partition=1).fails("BadArgument")
    scene.holds()


@rule(5, seconds=3)
def an_abandoned_request_ends_with_a_reset(scene: Scene) -> None:
    scene.proxy.otherwise = hang
    scene.proxied.start("append", record="a", timeout=3).times_out(3, "OutcomeUnknown")
    until(lambda: scene.proxy.requests[0].end, "the end of the connection")
    same(scene.proxy.requests[0].end, "reset", "the end of the connection")


@rule(5, seconds=2)
def a_frozen_gateway_does_not_store_an_abandoned_request(scene: Scene) -> None:
    topic = scene.open(f"http://127.0.0.1:{HTTP_PORT}")  # the relay would not pass the reset on
    scene.broker.signal_all(signal.SIGSTOP, "loggateway")
    topic.start("append", record="abandoned", partition=0, timeout=2).fails("OutcomeUnknown", "Unavailable")
    topic.do("close_topic")
    scene.broker.signal_all(signal.SIGCONT, "loggateway")
    scene.topic.do("append", record="newer", partition=0)
    scene.holds("newer")


@rule(6, ways=NGINX)
def a_wrong_password_is_refused(scene: Scene) -> None:
    topic = scene.open(scene.origin.replace("ann:", "ann:wrong"))
    topic.start("append", record="a", timeout=PATIENCE).fails("Refused", status=401)
    topic.read(timeout=PATIENCE).start("take").fails("Refused", status=401)
    topic.follow().start("next").fails("Refused", status=401)
    scene.holds()


@rule(6, ways=NGINX, seconds=5)
def a_wrong_certificate_gets_no_record(scene: Scene) -> None:
    untrusted = scene.driver.create("topic", "topic", url=f"{scene.origin}/topics/events")
    other_name = scene.open(scene.origin.replace("localhost", "127.0.0.1"))
    for call in [topic.start("append", record="a") for topic in (untrusted, other_name)]:
        call.fails("Unavailable", "Refused", "Error", saying="ertificate")
    scene.holds()


@rule(6, ways=NGINX)
def a_certificate_with_an_http_url_is_a_bad_argument(scene: Scene) -> None:
    url = f"{scene.origin.replace('https:', 'http:')}/topics/events"
    scene.driver.start("topic", name="plain", url=url, ca_file="logbroker.crt").fails("BadArgument", saying="https")


@rule(6)
def no_redirect_or_proxy_variable_is_followed(scene: Scene) -> None:
    scene.proxy.script = [answer(status, NOT_STORED | {"Location": f"{scene.origin}/topics/events"}) for status in (302, 307)]
    for status in 302, 307:
        scene.proxied.start("append", record="a", timeout=PATIENCE).fails("Refused", status=status)
    driver = scene.start_driver(http_proxy=scene.proxy.origin, HTTP_PROXY=scene.proxy.origin)
    scene.open(driver=driver).do("append", record="b")
    same(len(scene.proxy.requests), 2, "requests at the proxy")
    scene.holds("b")
