"""Rules 43 and 46 to 48: how a consumer runs, shares and ends."""

import threading
import time
from collections.abc import Callable

from jobs import check_handled_once, describe_closed, list_skips
from kit.checks import check, same
from kit.consumers import DIRECTORY, RELEASE, Job, catch_up, list_handled, read_ledger, read_save
from kit.drivers import SLACK, Handle, make_records, until
from proxy import Proxy, Request, answer, forward, forward_after, hang, hang_up
from scene import BOTH, Scene, rule

HELD = f"events: another consumer of {DIRECTORY} holds these partitions: "


def await_warning(scene: Scene, text: str) -> None:
    until(lambda: text in scene.stderr(), f"the warning '{text.strip()}'")


def stop_in_time(job: Job) -> None:
    began = time.monotonic()
    job.stop()
    check(time.monotonic() - began < 1 + SLACK, f"run ended {time.monotonic() - began:.1f} s after stop")


@rule(43, ways=BOTH, sample=True)
def a_bad_record_ends_the_run_and_repeats_no_other(scene: Scene) -> None:
    scene.fill(["a", "b", "bad", "c"])
    for _ in range(2):
        same(Job(scene.topic, fail_on="bad").run.fails("Function").message, "bad record", "the error")
        same((list_handled(), read_save(0)), (["a", "b"], 2), "the ledger and the save")
    same(catch_up(scene.topic), ["bad", "c"], "the records of a mended program")


@rule(43)
def stop_ends_the_only_run_after_the_current_record(scene: Scene) -> None:
    scene.fill(["a", "b", "c"])
    job = Job(scene.topic, hold_on="b")
    job.await_record("b")
    job.consumer.do("stop")
    job.run.goes_on(0.2)
    RELEASE.touch()
    job.run.result()
    job.consumer.start("run", ledger="ledger").fails("Error", saying="a consumer can run only once")
    early = scene.topic.consumer(directory=str(DIRECTORY))
    early.do("stop")
    early.do("run", ledger="ledger")
    same((list_handled(), read_save(0)), (["a", "b"], 2), "the ledger and the save")


@rule(43, seconds=5)
def stop_ends_every_wait_within_a_second(scene: Scene) -> None:
    scene.proxy.otherwise = hang
    idle = Job(scene.topic)
    idle.await_save(3, 0)
    others = [Job(scene.topic), Job(scene.topic, share=[5, 6]), Job(scene.proxied, directory="silent"),
              Job(scene.open("http://127.0.0.1:8001"), directory="refused")]
    idle.run.goes_on(3)
    for job in *others, idle:
        stop_in_time(job)


@rule(43, partitions=2)
def a_page_of_a_slow_function_has_100_records_and_no_partition_starves(scene: Scene) -> None:
    for partition in 0, 1:
        scene.fill(make_records(250), partition)
    catch_up(scene.proxied, pause=0.001)
    check_handled_once(scene)
    *pages, report = [request.query.get("limit") for request in scene.proxy.requests if "/records" in request.target]
    same((set(pages), report), ({"100"}, "0"), "the limits of the pages, and of the last report")
    same({partition for partition, _, _ in read_ledger()[:200]}, {0, 1}, "the partitions of two pages")


@rule(43, partitions=1)
def a_page_must_continue_the_saved_place(scene: Scene) -> None:
    def shift(request: Request) -> None:
        if "/records" in request.target:
            request.target = f"/topics/events/records?framing=binary&offset=0:{starts[0]}"
        forward(request)

    scene.fill(["a"])
    catch_up(scene.topic)
    scene.fill(["b", "c"])
    scene.proxy.otherwise, starts = shift, [2, 0]
    while starts:
        Job(scene.proxied, until="now").run.fails("Error", saying="check the URL")
        starts.pop(0)
    same((list_handled(), read_save(0)), (["a"], 1), "the ledger and the save")


@rule(46, seconds=4)
def a_standby_warns_once_and_takes_over(scene: Scene) -> None:
    first = Job(scene.open(driver=scene.start_driver()), share=[0, 2])
    first.await_save(2, 0)
    scene.fill(["a"], 2)
    first.await_save(2, 1)
    standby = Job(scene.open(warn=True), share=[0, 2])
    await_warning(scene, f"{HELD}0,2\n")
    standby.run.goes_on(2)
    first.consumer.driver.kill()
    scene.fill(["b"], 2)
    standby.await_record("b")
    check_handled_once(scene)
    same(scene.stderr(), f"WARN localhost:9094/topics/{HELD}0,2\n", "standard error")


@rule(46, partitions=2, seconds=4)
def a_busy_consumer_takes_a_free_lock_between_two_records(scene: Scene) -> None:
    scene.fill(make_records(100), 0)
    scene.fill(["a", "b"], 1)
    other = Job(scene.open(driver=scene.start_driver()), share=[1, 2], hold_on="a")
    other.await_record("a")
    busy = Job(scene.topic, pause=0.2)
    busy.await_record("r000000")
    other.consumer.driver.kill()
    busy.await_record("b")
    check(len(read_ledger()) < 100, "it read the new partition only after its page")


@rule(46, partitions=6, seconds=4)
def a_forgotten_process_of_the_old_number_causes_no_copy(scene: Scene) -> None:
    forgotten = Job(scene.open(driver=scene.start_driver()), share=[2, 3])
    scene.spread(make_records(30))
    until(lambda: len(read_ledger()) >= 10, "the records of the old share")
    jobs = [Job(scene.topic, share=[number, 2]) for number in range(2)]
    scene.spread(make_records(30, first=30))
    until(lambda: len(read_ledger()) >= 60, "all records")
    for partition in 2, 5:
        await_warning(scene, f"{HELD}{partition}\n")
    forgotten.stop()
    scene.spread(make_records(30, first=60))
    until(lambda: len(read_ledger()) >= 90, "the records after the old process")
    for job in jobs:
        job.stop()
    check_handled_once(scene)


@rule(46, partitions=2, seconds=12)
def a_surplus_process_warns_and_new_partitions_find_their_shares(scene: Scene) -> None:
    scene.spread(make_records(20))
    topics = [scene.open(driver=scene.start_driver()) for _ in range(3)]
    jobs = [Job(topic, share=[number, 3]) for number, topic in enumerate(topics)]
    await_warning(scene, "events: the share (2, 3) has none of the 2 partitions\n")
    until(lambda: len(read_ledger()) >= 20, "all records")
    scene.set_partitions(5)
    scene.spread(make_records(20, first=20))
    until(lambda: len(read_ledger()) >= 40, "the records of the new partitions")
    for job in jobs:
        job.stop()
    check_handled_once(scene)


@rule(47, seconds=5)
def a_consumer_waits_through_outages(scene: Scene) -> None:
    scene.fill(["a"])
    scene.proxy.script = [hang_up, answer(503), answer(429)]
    job = Job(scene.proxied)
    job.await_record("a")
    await_warning(scene, "; retrying\n")
    await_warning(scene, "events: the gateway answers again\n")
    with scene.outage():
        scene.proxy.script = [answer(404), answer(502)]
    scene.fill(["b"])
    job.await_record("b")
    check_handled_once(scene)
    scene.proxy.otherwise = answer(403)
    scene.fill(["c"])
    job.run.fails("Refused", status=403)


@rule(47, ways=BOTH)
def a_skip_is_reported_once_and_saved_without_a_further_record(scene: Scene) -> None:
    scene.fill(["a"])
    catch_up(scene.topic)
    for partition, count in (0, 30), (1, 7):
        scene.fill(make_records(count), partition)
        scene.trim(partition)
    scene.fill(["b"])
    job = Job(scene.topic, on_gap="earliest")
    job.await_save(1, 7)
    check(list_skips(scene), "the skip was saved before its warning")
    job.await_record("b")
    job.stop()
    catch_up(scene.topic)
    same((list_handled(), sum(list_skips(scene))), (["a", "b"], 37), "the ledger and the skipped records")


@rule(47, seconds=8)
def a_partition_that_is_closed_at_the_first_start_is_read_later(scene: Scene) -> None:
    scene.fill(["a"], 0)
    scene.fill(["b"], 1)
    scene.close_partition(1)
    job = Job(scene.topic)
    job.await_record("a")
    await_warning(scene, f"events: {describe_closed('1')}\n")
    job.stop()
    same((DIRECTORY / "1").read_text().split()[0], "@0", "the place of the closed partition")
    job = Job(scene.topic)
    scene.reopen_partition(1)
    job.await_save(1, 1)
    check_handled_once(scene)


@rule(48, ways=BOTH)
def until_takes_the_ends_at_the_start(scene: Scene) -> None:
    same([catch_up(scene.topic), catch_up(scene.topic, share=[5, 6])], [[], []], "an empty topic and an empty share")
    scene.fill(make_records(150))
    job = Job(scene.topic, until="now", hold_on="r000000")
    job.await_record("r000000")
    scene.spread(["later"] * 4)
    RELEASE.touch()
    job.run.result()
    same(list_handled(), make_records(150), "the ledger")
    same(catch_up(scene.topic), ["later"] * 4, "the next run")


@rule(48)
def until_ends_when_retention_has_removed_the_rest(scene: Scene) -> None:
    scene.fill(make_records(150))
    job = Job(scene.topic, until="now", hold_on="r000000", on_gap="earliest")
    job.await_record("r000000")
    scene.trim(0)
    RELEASE.touch()
    job.run.result()
    same((len(read_ledger()) + sum(list_skips(scene)), read_save(0)), (150, 150), "handled and skipped records, and the save")


@rule(48, partitions=2)
def until_unlocks_a_finished_partition(scene: Scene) -> None:
    scene.fill(["a"])
    other = Job(scene.topic, share=[1, 2])
    other.await_save(1, 0)
    waiting = Job(scene.topic, until="now")
    waiting.await_save(0, 1)
    catch_up(scene.topic, share=[0, 2])
    waiting.run.goes_on(0)
    other.stop()
    waiting.run.result()


@rule(48, partitions=2, seconds=3)
def until_survives_a_skip_and_a_new_lock_during_one_request(scene: Scene) -> None:
    scene.fill(["a"])
    other, trimmed = Job(scene.topic, share=[1, 2]), threading.Event()
    other.await_save(1, 0)
    scene.proxy.otherwise = lambda request: (forward_after(trimmed) if "/records" in request.target else forward)(request)
    job = Job(scene.proxied, until="now", on_gap="earliest")
    until(lambda: any("/records" in request.target for request in scene.proxy.requests), "the request for a page")
    other.stop()
    scene.trim(0)
    job.run.goes_on(1.5)
    trimmed.set()
    job.run.result()
    same(list_skips(scene), [1], "the skips")


@rule(48, languages=("go", "node"), seconds=4)  # in Python, only asyncio has a deadline, and that raises its own error
def until_fails_if_its_deadline_passes_without_an_answer(scene: Scene) -> None:
    def open_failing(action: Callable[[Request], None]) -> Handle:
        proxy = Proxy()
        proxy.otherwise = lambda request: (action if "/records" in request.target else forward)(request)
        return scene.open(proxy.origin)

    scene.fill(["a", "b"])
    scene.proxy.otherwise = hang
    down = scene.open("http://127.0.0.1:8001")
    failing = [Job(topic, directory=f"failing{number}", until="now", timeout=3)
               for number, topic in enumerate([down, scene.proxied, open_failing(hang), open_failing(answer(503))])]
    endless, stopped = Job(down, directory="endless", timeout=3), Job(down, directory="stopped", until="now", timeout=60)
    for job in failing:
        job.run.fails("Unavailable", saying="; no answer before the deadline")
    endless.run.result()
    if scene.language == "go":  # Its consumer has no Stop, so the driver cancels the context.
        stopped.consumer.do("stop")
        stopped.run.fails("Unavailable", saying="before the time of")
    else:
        stopped.stop()


@rule(48, languages=("go", "node"), seconds=3)
def until_fails_if_its_deadline_cuts_a_short_request_before_the_first_record(scene: Scene) -> None:
    def delay(request: Request) -> None:
        time.sleep(0.7)
        forward(request)

    scene.fill(["a"])
    for timeout, step in (1.8, delay), (0.8, lambda request: (hang if "/records" in request.target else forward)(request)):
        scene.proxy.otherwise = step
        Job(scene.proxied, until="now", timeout=timeout).run.fails("Unavailable", saying="; no answer before the deadline")


@rule(48, languages=("go", "node"), seconds=4)
def a_deadline_during_work_saves_that_record_and_fails_the_run(scene: Scene) -> None:
    scene.fill(["a", "b"])
    scene.proxy.script = [answer(503)]
    job = Job(scene.proxied, until="now", timeout=3, hold_on="a")
    job.await_record("a")
    job.run.goes_on(3)
    RELEASE.touch()
    job.run.fails("Unavailable", saying="before the time of")
    same((list_handled(), read_save(0)), (["a"], 1), "the ledger and the save")


@rule(48, partitions=1, seconds=35)
def until_waits_for_a_page_while_its_bytes_arrive(scene: Scene) -> None:
    def trickle(request: Request) -> None:
        whole = request.ask_gateway()
        request.client.sendall(whole[:-11])
        for byte in whole[-11:]:
            time.sleep(3 if "/records" in request.target else 0)
            request.client.sendall(bytes([byte]))

    scene.fill(["a"])
    scene.proxy.otherwise = trickle
    same(catch_up(scene.proxied), ["a"], "the records")


@rule(48, seconds=35)
def until_gives_up_after_30_seconds_but_not_for_a_slow_function(scene: Scene) -> None:
    scene.fill(make_records(101), 0)
    scene.fill(["a"], 1)
    scene.close_partition(1)
    scene.proxy.otherwise = hang
    slow = Job(scene.topic, until="now", share=[0, 2], hold_on="r000099")
    slow.await_record("r000099")
    closed = Job(scene.topic, until="now", share=[1, 2])
    waiting = [Job(scene.topic, until="now", share=[0, 2]), Job(scene.proxied, until="now", directory="silent"),
               Job(scene.open("http://127.0.0.1:8001"), until="now", directory="refused")]
    for job in waiting:
        job.run.fails("Unavailable")
        check(25 < job.run.seconds < 31 + 3 * SLACK, f"run gave up after {job.run.seconds:.0f} s")
    closed.run.fails("Unavailable")
    slow.run.goes_on(1)
    RELEASE.touch()
    slow.run.result()
    same(list_handled(), make_records(101), "the ledger")
