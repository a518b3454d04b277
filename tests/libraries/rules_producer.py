"""Rules 18 to 24, for the producer. Rule 23 is Python's own."""

import re
import signal
import time

from drivers import PATIENCE, SLACK
from proxy import NOT_STORED, Request, answer, forward, hang_up, store_and
from scene import BOTH, WITH_PRODUCER, Scene, check, make_records, rule, same, until

DELIVERING_AT_EXIT = ("python", "node")


@rule(18, languages=WITH_PRODUCER, sample=True)
def first_copies_keep_the_order_of_each_key(scene: Scene) -> None:
    records = make_records(3000, 500)
    keys = [f"key{number % 20}" for number in range(len(records))]
    scene.proxy.script = [store_and(hang_up), forward, answer(503, NOT_STORED), store_and(answer(502))]
    producer = scene.proxied.producer()
    producer.do("send", records=records, keys=keys)
    producer.do("close")
    firsts = list(dict.fromkeys((partition, text) for partition, _, text in scene.log()))
    same(sorted(text for _, text in firsts), records, "the first copies")
    key_of = dict(zip(records, keys, strict=True))
    for key in set(keys):
        found = [(partition, text) for partition, text in firsts if key_of[text] == key]
        same(found, [(found[0][0], record) for record in records if key_of[record] == key], f"the records of {key}")


@rule(18, languages=WITH_PRODUCER, ways=BOTH)
def batches_without_keys_go_round_robin(scene: Scene) -> None:
    producer = scene.topic.producer()
    for record in make_records(8):
        producer.do("send", records=[record])
        producer.do("flush")
    same([partition for partition, _, _ in scene.log()], [0, 0, 1, 1, 2, 2, 3, 3], "the partitions")


@rule(18, languages=WITH_PRODUCER, ways=BOTH)
def records_arrive_without_a_flush(scene: Scene) -> None:
    producer = scene.topic.producer()
    producer.do("send", records=["a"])
    producer.do("send", records=["b"], keys=["k"])
    until(lambda: scene.broker.count("events") == 2, "the records")
    scene.holds("a", "b")


def find_largest_batch(scene: Scene, buffer_bytes: int, count: int) -> int:
    """Sends records of 1,000 bytes through the proxy, and returns the size of the largest request."""
    producer, records = scene.proxied.producer(buffer_bytes=buffer_bytes), make_records(count, 1000)
    producer.do("send", records=records, timeout=PATIENCE)
    producer.do("close", timeout=PATIENCE)
    same([text for _, _, text in scene.log()], records, "the log")
    return max(request.size for request in scene.proxy.requests)


@rule(18, languages=WITH_PRODUCER, partitions=1)
def batches_grow_to_a_mebibyte_while_the_answers_are_quick(scene: Scene) -> None:
    def forward_after_a_flush(request: Request) -> None:
        time.sleep(0.1)
        forward(request)

    scene.proxy.otherwise = forward_after_a_flush
    size = find_largest_batch(scene, 2_000_000, 4500)  # the mock of Kafka keeps only 5 MB
    check(256 << 10 < size <= 1 << 20, f"the largest request has {size} bytes")


@rule(18, languages=WITH_PRODUCER, partitions=1, seconds=5)
def batches_stay_small_on_a_slow_link(scene: Scene) -> None:
    def forward_slowly(request: Request) -> None:
        time.sleep(1)
        forward(request)

    scene.proxy.otherwise = forward_slowly
    size = find_largest_batch(scene, 600_000, 850)
    check(size <= 256 << 10, f"the largest request has {size} bytes")


@rule(19, languages=WITH_PRODUCER, ways=BOTH, seconds=3)
def a_full_buffer_refuses_a_record_after_the_timeout(scene: Scene) -> None:
    scene.relay.close()
    producer, records = scene.topic.producer(buffer_bytes=100_000), make_records(200, 1000)
    sent = producer.start("send", records=records, timeout=1).times_out(1, "Unavailable").sent
    check(50 <= sent <= 101, f"a buffer of 100,000 bytes took {sent} records of 1,000")
    waiting = producer.start("send", records=["w" * 1000], timeout=None)
    waiting.goes_on(0.5)
    scene.relay.open()
    waiting.result()
    producer.do("close")
    scene.holds(*records[:sent], "w" * 1000)


@rule(20, languages=WITH_PRODUCER, seconds=5)
def it_retries_every_status(scene: Scene) -> None:
    statuses = 400, 401, 403, 404, 429, 500, 503
    producer, records = scene.proxied.producer(), make_records(len(statuses))
    for status, record in zip(statuses, records, strict=True):
        scene.proxy.script = [answer(status)]
        producer.do("send", records=[record])
        producer.do("flush")
    scene.holds(*records)


@rule(20, languages=WITH_PRODUCER, seconds=3)
def flush_times_out_with_the_reason_and_the_records_stay(scene: Scene) -> None:
    scene.proxy.otherwise = answer(403, NOT_STORED)
    producer = scene.proxied.producer()
    producer.do("send", records=["a", "b"])
    until(lambda: len(scene.proxy.requests) > 1, "a retry")
    producer.start("flush", timeout=1).times_out(1, "OutcomeUnknown", saying="the proxy's reason")
    scene.proxy.otherwise = forward
    producer.do("flush")
    scene.holds("a", "b")


@rule(20, languages=WITH_PRODUCER, seconds=5)
def close_gives_the_records_up(scene: Scene) -> None:
    scene.relay.close()
    producer = scene.topic.producer()
    producer.do("send", records=["a"])
    producer.start("close", timeout=1).times_out(1, "OutcomeUnknown")
    scene.relay.open()
    producer.start("send", records=["b"]).fails()
    time.sleep(3)  # a retry would come in this time
    same(scene.driver.end_input(), 0, "the driver's status")
    scene.holds()


@rule(21, languages=WITH_PRODUCER, ways=BOTH, partitions=1, ini="[broker]\nmax_frame_bytes = 64KiB")
def only_the_record_that_is_too_large_is_dropped(scene: Scene) -> None:
    producer, records = scene.topic.producer(), make_records(100)
    producer.do("send", records=[*records[:70], "x" * 100_000, *records[70:]])
    producer.start("flush", timeout=PATIENCE).fails("Refused", status=413)
    producer.do("flush")
    same([text for _, _, text in scene.log()], records, "the log")


@rule(21, languages=WITH_PRODUCER, partitions=1)
def a_batch_is_halved_until_a_proxy_takes_it(scene: Scene) -> None:
    def limit_body(request: Request) -> None:
        (answer(413) if request.size > 10_000 else forward)(request)

    scene.proxy.otherwise = limit_body
    producer, records = scene.proxied.producer(), make_records(200, 1000)
    producer.do("send", records=records, keys=["k"] * len(records))
    producer.do("close")
    same([text for _, _, text in scene.log()], records, "the log")


@rule(22, languages=DELIVERING_AT_EXIT, ways=BOTH)
def a_program_that_ends_without_close_delivers_first(scene: Scene) -> None:
    scene.relay.hold_at(lambda _: True, upstream=True)
    scene.topic.producer().do("send", records=make_records(100))
    scene.driver.process.stdin.close()
    time.sleep(0.5)
    until(lambda: scene.relay.held, "the first request")
    scene.relay.release()
    same(scene.driver.await_end(), 0, "the driver's status")
    scene.holds(*make_records(100))
    same(scene.stderr(), "", "standard error")


@rule(22, languages=DELIVERING_AT_EXIT, ways=BOTH, seconds=6)
def after_five_seconds_it_ends_and_counts_the_loss(scene: Scene) -> None:
    scene.relay.close()
    scene.topic.producer().do("send", records=make_records(137))
    began = time.monotonic()
    scene.driver.end_input()
    seconds = time.monotonic() - began
    check(4 < seconds < 5 + SLACK, f"the program ended after {seconds:.1f} s")
    check(re.search(r"\b137\b", scene.stderr()), "standard error does not count the 137 records")


@rule(24, languages=WITH_PRODUCER)
def a_fatal_signal_does_not_wait_for_the_queue(scene: Scene) -> None:
    scene.relay.close()
    scene.topic.producer().do("send", records=["a"])
    scene.driver.process.terminate()
    scene.relay.open()
    same(scene.driver.await_end(), -signal.SIGTERM, "the status after SIGTERM")


@rule(24, languages=("go",))
def the_return_from_main_loses_the_queue(scene: Scene) -> None:
    scene.relay.close()
    scene.topic.producer().do("send", records=["a"])
    same(scene.driver.end_input(), 0, "the driver's status")
    scene.holds()
