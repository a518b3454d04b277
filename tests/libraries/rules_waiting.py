"""Rule 29: the order of waiting calls. Each language's own tests have the rest of that rule."""

import threading

from kit.checks import same
from kit.drivers import WITH_PRODUCER, make_records, until
from proxy import forward_after
from rules_append import CONNECTIONS
from scene import Scene, rule

ARRIVAL_SECONDS = 0.5  # a driver cannot report that a call has begun to wait


@rule(29, languages=WITH_PRODUCER, partitions=1, seconds=4)
def small_records_do_not_pass_a_large_one_until_it_gives_up(scene: Scene) -> None:
    released = threading.Event()
    scene.proxy.otherwise = forward_after(released)
    producer = scene.proxied.producer(buffer_bytes=10_000)
    producer.do("send", records=["a" * 5000])
    impatient = producer.start("send", records=["x" * 9000], timeout=2 * ARRIVAL_SECONDS)
    impatient.ended.wait(ARRIVAL_SECONDS)
    producer.do("send", records=["b"])
    impatient.fails("Unavailable")
    calls = []
    for record in "c" * 9000, "d", "e" * 2000:
        calls.append(producer.start("send", records=[record], timeout=None))
        calls[-1].goes_on(ARRIVAL_SECONDS)
    released.set()
    for call in calls:
        call.result()
    producer.do("close")
    same("".join(text[0] for _, _, text in scene.log()), "abcde", "the order of the log")


@rule(29, partitions=1, seconds=3)
def appends_get_a_connection_in_order_of_arrival(scene: Scene) -> None:
    released = threading.Event()
    scene.proxy.script = [forward_after(released), *[forward_after(threading.Event())] * (CONNECTIONS - 1)]
    for _ in range(CONNECTIONS):
        scene.proxied.start("append", record="first", timeout=None)
    until(lambda: len(scene.proxy.requests) == CONNECTIONS, "a request on each connection")
    calls = []
    for record in make_records(4):
        calls.append(scene.proxied.start("append", record=record, timeout=None))
        calls[-1].goes_on(ARRIVAL_SECONDS)
    released.set()
    same([call.result()["offset"] for call in calls], [1, 2, 3, 4], "the offsets")
