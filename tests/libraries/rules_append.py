"""Rules 7 to 11, for append and append_many."""

import socket
import threading

from kit.checks import check, same
from kit.drivers import PATIENCE, make_records, until
from proxy import NOT_STORED, Request, answer, forward, forward_after, hang, hang_up, store_and
from scene import BOTH, Scene, rule

CANCELLING = ("asyncio", "go", "node")
CONNECTIONS = 32


def describe_slices(count: int, size: int) -> str:
    return f"; this call has {count} records with {size} bytes; append them in slices, or lower the limit of the consumer"


@rule(7)
def it_retries_what_was_not_stored(scene: Scene) -> None:
    steps = [answer(408), answer(429), *(answer(status, NOT_STORED) for status in (502, 503, 504))]
    records = make_records(len(steps))
    for step, record in zip(steps, records, strict=True):
        scene.proxy.script = [step]
        scene.proxied.do("append", record=record)
    same(len(scene.proxy.requests), 2 * len(steps), "requests")
    scene.holds(*records)


@rule(7, ways=BOTH, seconds=4)
def it_retries_a_failed_connect(scene: Scene) -> None:
    scene.relay.close()
    call = scene.topic.start("append", record="a", timeout=PATIENCE)
    call.goes_on(1)
    scene.relay.open()
    call.result()
    scene.holds("a")


@rule(7)
def it_retries_a_request_that_was_not_sent_whole(scene: Scene) -> None:
    record = "x" * 2_000_000  # more than the socket buffers take
    scene.proxy.script = [hang_up]
    scene.proxied.do("append", record=record)
    scene.holds(record)


@rule(7, sample=True)
def it_never_retries_what_may_be_stored(scene: Scene) -> None:
    def garble(request: Request) -> None:
        request.client.sendall(b"this is not HTTP\r\n\r\n")

    def cut_head(request: Request) -> None:
        request.client.sendall(b"HTTP/1.1 204 No Content\r\nLogbroker-Par")
        hang_up(request)

    steps = [hang_up, garble, cut_head, *map(answer, (500, 502, 503, 504))]
    records = make_records(2 * len(steps))
    for step, before, record in zip(steps, records[::2], records[1::2], strict=True):
        scene.proxied.do("append", record=before)  # some HTTP clients retry by themselves on a kept connection
        scene.proxy.script = [store_and(step)]
        scene.proxied.start("append", record=record, timeout=PATIENCE).fails("OutcomeUnknown")
    scene.holds(*records)


@rule(7)
def other_statuses_are_refused_at_once(scene: Scene) -> None:
    statuses = {400: {}, 401: {}, 403: NOT_STORED, 404: {}, 413: {}, 500: NOT_STORED, 501: NOT_STORED}
    for status, headers in statuses.items():
        scene.proxy.script = [answer(status, headers)]
        scene.proxied.start("append", record="a", timeout=PATIENCE).fails("Refused", status=status, saying="the proxy's reason")
    same(len(scene.proxy.requests), len(statuses), "requests")


@rule(7, ways=BOTH)
def an_oversized_body_is_refused(scene: Scene) -> None:
    """The answer comes while the library still sends."""
    scene.topic.start("append_many", records=["x" * 1_000_000] * 17, timeout=PATIENCE).fails("Refused", status=413)
    scene.topic.do("append", record="a")
    scene.holds("a")


@rule(7)
def a_413_advises_slices_unless_one_record_can_be_the_cause(scene: Scene) -> None:
    scene.proxy.otherwise = answer(413)
    for operation in "append_many", "append_batch":
        for records, ending in (["a", "bc", "def"], describe_slices(3, 6)), (["a"], ""), (["a", "x" * (8 << 20)], ""):
            scene.proxy.requests.clear()
            error = scene.proxied.start(operation, records=records, timeout=PATIENCE).fails("Refused", status=413)
            same(error.message.partition(": 413 ")[2], f"the proxy's reason{ending}", f"the error of {operation}")
            same(len(scene.proxy.requests), 1, "requests")


@rule(8)
def it_checks_a_kept_connection(scene: Scene) -> None:
    closed = threading.Semaphore(0)

    def forward_and_close(request: Request) -> None:
        forward(request)
        request.client.shutdown(socket.SHUT_RDWR)
        closed.release()

    scene.proxy.otherwise = forward_and_close
    for record in make_records(20):
        scene.proxied.do("append", record=record)
        closed.acquire()
    scene.holds(*make_records(20))


@rule(8, ways=BOTH)
def it_goes_on_after_a_restart_between_calls(scene: Scene) -> None:
    scene.topic.do("append", record="a")
    with scene.outage():
        pass
    scene.topic.do("append", record="b")
    scene.holds("a", "b")


@rule(8, seconds=7)
def it_skips_a_last_retry_that_cannot_finish(scene: Scene) -> None:
    scene.proxy.otherwise = answer(503, NOT_STORED, seconds=4)
    scene.proxied.start("append", record="a", timeout=7).times_out(7, "Unavailable", saying="the proxy's reason")


@rule(9, ways=BOTH)
def append_many_without_keys_fills_one_partition_in_order(scene: Scene) -> None:
    records = make_records(2000, 600)
    same(scene.topic.do("append_many", records=records), None, "the result")
    scene.topic.do("append_many", records=[])
    log = scene.log()
    same(log, [[log[0][0], offset, record] for offset, record in enumerate(records)], "the log")


@rule(10, languages=CANCELLING)
def a_cancelled_call_does_not_disturb_later_ones(scene: Scene) -> None:
    """More calls are cancelled than there are connections, so a leaked one shows."""
    scene.proxy.otherwise = hang
    for count in range(1, CONNECTIONS + 3):
        call = scene.proxied.start("append", record="cancelled", timeout=None)
        until(lambda count=count: len(scene.proxy.requests) == count, "the request")
        scene.driver.start("cancel", target=call.number).result()
        call.fails("Cancelled" if scene.language == "asyncio" else "OutcomeUnknown")
    until(lambda: all(request.end for request in scene.proxy.requests), "the end of the connections")
    same({request.end for request in scene.proxy.requests}, {"reset"}, "the end of the connections")
    scene.proxy.otherwise = forward
    same(scene.proxied.do("append", record="a", partition=1), {"partition": 1, "offset": 0}, "the place")
    scene.holds("a")


@rule(10, languages=CANCELLING, seconds=2)
def a_call_that_is_cancelled_in_an_outage_stores_nothing(scene: Scene) -> None:
    scene.relay.close()
    call = scene.topic.start("append_many", records=["cancelled"], timeout=None)
    call.goes_on(1)
    scene.driver.start("cancel", target=call.number).result()
    call.fails("Cancelled" if scene.language == "asyncio" else "Unavailable")
    scene.relay.open()
    scene.topic.do("append", record="a")
    scene.holds("a")


@rule(10, seconds=10)
def thousands_of_appends_share_32_connections_and_followers_have_their_own(scene: Scene) -> None:
    released, records = threading.Event(), make_records(2000)
    scene.proxy.otherwise = lambda request: (forward_after(released) if request.method == "POST" else forward)(request)
    calls = [scene.proxied.start("append", record=record, timeout=None) for record in records]
    scene.proxied.start("append", record="late", timeout=1).fails("Unavailable", saying="waiting for a connection")
    connections = len(scene.proxy.clients)
    check(connections <= CONNECTIONS, f"{connections} connections are open")
    scene.fill(["for the follower"])
    same(scene.proxied.follow().do("next")["records"], [[0, 0, "for the follower"]], "the batch")
    released.set()
    for call in calls:
        call.result()
    scene.holds("for the follower", *records)


@rule(11)
def a_retry_with_expect_stores_no_second_copy(scene: Scene) -> None:
    scene.proxy.script = [store_and(hang_up)]
    scene.proxied.start("append", record="a", partition=1, expect=0, timeout=PATIENCE).fails("OutcomeUnknown")
    scene.proxied.start("append", record="a", partition=1, expect=0, timeout=PATIENCE).fails("Refused", status=409)
    same(scene.proxied.do("append", record="b", partition=1, expect=1), {"partition": 1, "offset": 1}, "the place")
    scene.holds("a", "b")
