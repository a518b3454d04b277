"""Rules 18 to 24, for the producer. Rule 23 is Python's own."""

import re
import signal
import threading
import time

from kit.checks import check, same
from kit.drivers import PATIENCE, SLACK, WITH_PRODUCER, Handle, make_records, until
from proxy import NOT_STORED, Request, Step, answer, forward, forward_after, hang_up, store_and
from scene import BOTH, Scene, rule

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


def queue_backlog(scene: Scene, records: list[str], step: Step, keyed: int = 0) -> Handle:
    """Queues the records, with a key for the last `keyed` of each 100, before the proxy treats each request with `step`."""
    is_queued = threading.Event()
    scene.proxy.script = [forward_after(is_queued)]
    scene.proxy.otherwise = step
    producer = scene.proxied.producer()
    for start in range(0, len(records), 100):
        producer.do("send", records=records[start:start + 100 - keyed])
        producer.do("send", records=records[start + 100 - keyed:start + 100], keys=["k"] * keyed)
    is_queued.set()
    return producer


def forward_slowly(request: Request) -> None:
    time.sleep(1)
    forward(request)


@rule(18, languages=WITH_PRODUCER, partitions=1)
def requests_grow_with_the_backlog_up_to_half_the_buffer(scene: Scene) -> None:
    records = make_records(4800, 1000)  # the mock of Kafka keeps only 5 MB
    queue_backlog(scene, records, forward).do("close")
    same([text for _, _, text in scene.log()], records, "the log")
    size = max(request.size for request in scene.proxy.requests)
    check(1 << 20 < size <= 4 << 20, f"the largest request has {size} bytes")


@rule(18, languages=WITH_PRODUCER, partitions=1, seconds=5)
def requests_stay_small_on_a_slow_link(scene: Scene) -> None:
    scene.proxy.otherwise = forward_slowly
    producer, records = scene.proxied.producer(), make_records(850, 1000)
    producer.do("send", records=records)
    producer.do("close")
    same([text for _, _, text in scene.log()], records, "the log")
    size = max(request.size for request in scene.proxy.requests)
    check(size <= 256 << 10, f"the largest request has {size} bytes")


@rule(18, languages=WITH_PRODUCER, partitions=1)
def a_backlog_passes_a_proxy_that_hangs_up_on_large_requests(scene: Scene) -> None:
    records = make_records(3000, 1000)
    queue_backlog(scene, records, lambda request: (hang_up if request.size > 300_000 else forward)(request), keyed=70).do("close")
    log = [text for _, _, text in scene.log()]
    same(sorted(log), records, "the log")
    for has_key in False, True:
        part = [text for text in log if (int(text[1:7]) % 100 >= 30) == has_key]
        same(part, sorted(part), "the order")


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


@rule(21, languages=WITH_PRODUCER, partitions=1)
def requests_stay_below_the_default_limit_of_nginx_once_it_is_met(scene: Scene) -> None:
    records = make_records(4800, 1000)
    queue_backlog(scene, records, lambda request: (answer(413) if request.size > 1 << 20 else forward)(request)).do("close")
    same([text for _, _, text in scene.log()], records, "the log")
    refused = sum(request.size > 1 << 20 for request in scene.proxy.requests)
    check(refused <= 2, f"{refused} requests were too large")


@rule(21, languages=WITH_PRODUCER, partitions=1)
def send_refuses_a_record_that_no_broker_takes(scene: Scene) -> None:
    producer = scene.proxied.producer()
    producer.start("send", records=["x" * (8 << 20)]).fails("Refused", status=413, saying="at most 8388096")
    producer.do("send", records=["a"])
    producer.do("close")
    same(len(scene.proxy.requests), 1, "the number of requests")
    scene.holds("a")


@rule(22, languages=("node",))
def a_dropped_record_that_no_flush_has_reported_fails_the_exit(scene: Scene) -> None:
    scene.proxy.otherwise = answer(413)
    for flushes in True, False:
        driver = scene.start_driver()
        producer = scene.open(scene.proxy.origin, driver=driver).producer()
        producer.do("send", records=["a"])
        if flushes:
            producer.start("flush", timeout=PATIENCE).fails("Refused")
        same(driver.end_input(), 0 if flushes else 1, "the driver's status")


@rule(20, languages=WITH_PRODUCER, partitions=1, seconds=8)
def close_without_a_timeout_waits_while_acknowledgements_arrive(scene: Scene) -> None:
    records = make_records(2100, 1000)
    scene.proxy.otherwise = forward_slowly
    producer = scene.proxied.producer()
    producer.do("send", records=records)
    producer.start("close").result()
    scene.holds(*records)


@rule(20, languages=WITH_PRODUCER, seconds=7)
def close_without_a_timeout_gives_up_five_seconds_after_the_last_acknowledgement(scene: Scene) -> None:
    scene.proxy.script = [forward_slowly]
    scene.proxy.otherwise = answer(503, NOT_STORED)
    producer = scene.proxied.producer()
    producer.do("send", records=make_records(300, 1000))
    producer.start("close").times_out(7, "OutcomeUnknown", saying="the proxy's reason")


@rule(22, languages=DELIVERING_AT_EXIT, partitions=1, seconds=8)
def the_exit_waits_while_acknowledgements_arrive(scene: Scene) -> None:
    records = make_records(2100, 1000)
    scene.proxy.otherwise = forward_slowly
    scene.proxied.producer().do("send", records=records)
    same(scene.driver.end_input(), 0, "the driver's status")
    scene.holds(*records)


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
    status = scene.driver.end_input()
    seconds = time.monotonic() - began
    check(4 < seconds < 5 + SLACK, f"the program ended after {seconds:.1f} s")
    check(re.search(r"\b137\b", scene.stderr()), "standard error does not count the 137 records")
    if scene.language == "node":
        same(status, 1, "the driver's status")
    else:
        check("logbroker: error: the program ends" in scene.stderr(), "standard error has no error")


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
