"""Rule 36, for a follower with until."""

import json
import time
from pathlib import Path

from jobs import list_skips
from kit.checks import check, run, same
from kit.consumers import Batch, catch_up, follow_to_end, join, take_rest
from kit.drivers import Handle, make_records, until
from proxy import FROM_GATEWAY, Proxy, Request, Step, answer, format_answer, forward, hang
from scene import BOTH, Scene, let_records_age, rule


def open_with_pages(scene: Scene, step: Step) -> Handle:
    """Returns the topic through a proxy that gives the requests for records to the step."""
    proxy = Proxy()
    proxy.otherwise = lambda request: (forward if request.query.get("limit", "0") == "0" else step)(request)
    return scene.open(proxy.origin)


@rule(36, ways=BOTH)
def with_nothing_new_it_ends_and_saves_its_start(scene: Scene) -> None:
    same(follow_to_end(scene.topic), [], "the batches of an empty topic")
    scene.fill(["old"])
    let_records_age()
    same(follow_to_end(scene.topic, file="position", since="now"), [], "the batches of the first run")
    scene.fill(["new"], 2)
    same(follow_to_end(scene.topic, file="position", until="1h"), [], "the batches until an earlier time")
    same(join(follow_to_end(scene.topic, file="position", since="now")), [[2, 0, "new"]], "the records of the next run")
    same(follow_to_end(scene.topic, file="position"), [], "the batches of the last run")


@rule(36, ways=BOTH)
def two_runs_on_a_growing_topic_get_each_record_once(scene: Scene) -> None:
    for partition, count in (0, 17), (1, 7), (3, 1):
        scene.fill(make_records(count), partition)
    batches: list[Batch] = []
    for limit in 7, 500:
        log = scene.log()
        start = {"position": batches[-1]["position"]} if batches else {}
        follower = scene.topic.follow(until="now", limit=limit, **start)
        while batch := follower.do("next"):
            check(len(batch["records"]) <= limit, "a batch exceeds the limit")
            batches.append(batch)
            scene.spread(["later"] * 4)
        same(join(batches), log, "the records so far")
    same([batch["records"][0][0] for batch in batches[:5]], [0, 1, 3, 0, 0], "the turns of the partitions")


@rule(36)
def each_position_has_all_followed_partitions(scene: Scene) -> None:
    for partition in range(4):
        scene.fill(["a", "b"], partition)
    batches = follow_to_end(scene.topic, offsets={0: 1, 1: 2, 3: 1}, partitions=[0, 1, 3])
    same(join(batches), [[0, 1, "b"], [3, 1, "b"]], "the records")
    for end in {}, {"until": "now"}:
        follower = scene.topic.follow(position=batches[0]["position"], partitions=[0, 1, 3], **end)
        same(follower.do("next")["records"], [[3, 1, "b"]], "the records after the first batch")


@rule(36)
def a_page_that_is_cut_by_its_size_is_continued(scene: Scene) -> None:
    for record in make_records(5, 400_000):
        scene.fill([record])
    same(join(follow_to_end(scene.topic)), scene.log(), "the records")


@rule(36)
def break_and_stop_keep_their_rules(scene: Scene) -> None:
    scene.fill(["a", "b"])
    for operation in "leave", "stop":
        follower = scene.topic.follow(file="position", until="now", limit=1)
        same(follower.do("next")["records"], [[0, 0, "a"]], "the first batch")
        follower.do(operation)
    same(take_rest(follower), [], "the batches after stop")
    same(join(follow_to_end(scene.topic, file="position")), [[0, 1, "b"]], "the rest")


@rule(36)
def a_position_of_another_log_is_refused_before_any_batch(scene: Scene) -> None:
    scene.fill(["a"], 0)
    scene.fill(["b"], 1)
    for position in "0:0,1:1:1:00000000", "0:1,1:1:1:00000000", "0:1,1:2", "0:1,1:1,4:0":
        Path("position").write_text(position)
        advice = "the position is in" if "4:0" in position else "events --at-most POSITION"
        scene.topic.follow(file="position", until="now").start("next").fails("Refused", status=409, saying=advice)
        same(Path("position").read_text(), position, "the file")
    scene.topic.follow(until="now", partitions=[4]).start("next").fails("Refused", status=404)
    scene.topic.follow(until="soon").start("next").fails("Refused", status=400)


@rule(36)
def a_gap_during_the_run_is_counted_once_and_moves_no_end(scene: Scene) -> None:
    scene.fill(make_records(5), 0)
    scene.fill(make_records(3), 1)
    follower = scene.topic.follow(file="position", until="now", limit=2, on_gap="earliest")
    follower.do("next")
    scene.trim(0)
    scene.fill(["later"], 0)
    batches = take_rest(follower)
    same([record[:2] for record in join(batches)], [[1, 0], [1, 1], [1, 2]], "the rest")
    same(sum(batch["skipped"] for batch in batches), 3, "skipped")
    same(join(follow_to_end(scene.topic, file="position")), [[0, 5, "later"]], "the next run")
    same(list_skips(scene), [3], "the warnings")


@rule(36, ini="[log]\nsegment_bytes = 4KiB")
def the_records_between_a_gap_and_the_end_are_read(scene: Scene) -> None:
    for record in make_records(5, 4000):
        scene.fill([record])
    follower = scene.topic.follow(until="now", limit=2, on_gap="earliest")
    follower.do("next")
    scene.fill(["later"])
    scene.trim(0, before=4)
    batches = take_rest(follower)
    same([record[:2] for record in join(batches)], [[0, 4]], "the rest")
    same(batches[0]["skipped"], 2, "skipped")


@rule(36)
def a_gap_at_the_end_is_saved_in_the_file_or_counted_by_a_later_batch(scene: Scene) -> None:
    scene.fill(["a"])
    position = follow_to_end(scene.topic, file="position")[-1]["position"]
    scene.fill(["b", "c"])
    scene.trim(0)
    for start in {"file": "position"}, {"file": "position"}, {"position": position}:
        same(follow_to_end(scene.topic, on_gap="earliest", **start), [], "the batches")
    same(list_skips(scene), [2, 2], "the warnings")
    scene.fill(["d"])
    batches = follow_to_end(scene.topic, position=position, on_gap="earliest")
    same([(batch["records"], batch["skipped"]) for batch in batches], [([[0, 3, "d"]], 2)], "the batches")


@rule(36, seconds=10)
def a_closed_partition_fails_the_start(scene: Scene) -> None:
    scene.fill(["a"], 0)
    scene.fill(["b"], 1)
    scene.close_partition(1)
    for follower in scene.topic.follow(until="now"), scene.topic.follow(until="now", partitions=[1]):
        error = follower.start("next").fails("Unavailable", saying="partition")
        check("no progress" not in error.message, f"the follower has waited: {error.message}")
    same(join(follow_to_end(scene.topic, partitions=[0, 2])), [[0, 0, "a"]], "the open partitions")


@rule(36, seconds=35)
def a_partition_that_closes_fails_the_run_and_loses_nothing(scene: Scene) -> None:
    """On Kafka, a partition that loses its leader can look like an outage."""
    scene.fill(["a"], 0)
    scene.fill(["b"], 1)
    follower = scene.topic.follow(file="position", until="now")
    batches = [follower.do("next")]
    with scene.outage():  # serve must forget the records that it has read ahead.
        pass
    scene.close_partition(1)
    error = follower.start("next").fails("Unavailable", saying="partition")
    check(scene.server or "no progress" not in error.message, f"the follower has waited: {error.message}")
    scene.reopen_partition(1)
    same(join(batches + follow_to_end(scene.topic, file="position")), scene.log(), "the records")


@rule(36, seconds=3)
def it_waits_through_an_outage_and_keeps_its_ends(scene: Scene) -> None:
    scene.fill(["a", "b"])
    follower = scene.topic.follow(until="now", limit=1)
    follower.do("next")
    scene.fill(["later"])
    with scene.outage():
        waiting = follower.start("next")
        until(lambda: "retrying" in scene.stderr(), "a warning")
    same(join([waiting.result(), *take_rest(follower)]), [[0, 1, "b"]], "the rest")


@rule(36, seconds=35)
def it_gives_up_after_30_seconds_but_not_for_slow_work_or_a_slow_page(scene: Scene) -> None:
    def send_nothing(request: Request) -> None:
        request.client.sendall(format_answer(200, FROM_GATEWAY | {"Stream-Next-Offset": request.query["offset"]}, b""))

    def trickle(request: Request) -> None:
        whole = request.ask_gateway()
        request.client.sendall(whole[:-11])
        for byte in whole[-11:]:
            time.sleep(3)
            request.client.sendall(bytes([byte]))

    scene.fill(["a", "b"])
    busy = scene.proxied.follow(until="now", limit=1)
    busy.do("next")
    slow = open_with_pages(scene, trickle).follow(until="now").start("next")
    causes = (hang, "timed out"), (send_nothing, "timed out"), (answer(503), "the proxy's reason")
    calls = [(open_with_pages(scene, step).follow(until="now").start("next"), cause) for step, cause in causes]
    for call, cause in calls:
        call.fails("Unavailable", saying=cause)
        check(call.seconds > 25, f"the follower gave up after {call.seconds:.0f} s")
    same(slow.result()["records"], scene.log(), "the slow page")
    scene.proxy.script = [answer(503)]
    same(join(take_rest(busy)), [[0, 1, "b"]], "the records after slow work")


@rule(36, languages=("go", "node"), seconds=3)
def a_deadline_in_an_outage_is_an_error_but_stop_is_not(scene: Scene) -> None:
    scene.fill(["a"])
    topics = [open_with_pages(scene, step) for step in (hang, answer(503))]
    failing = [topic.follow(until="now", timeout=3).start("next") for topic in topics]
    stopped = topics[1].follow(until="now")
    ending = [stopped.start("next"), topics[1].follow(timeout=3).start("next")]
    for call in failing:
        call.fails("Unavailable", saying="; no answer before the deadline")
    stopped.do("stop")
    same([call.result() for call in ending], [None, None], "the batches after stop, and without until")


def list_lags(name: str) -> set[int]:
    return {row["lag"] for row in map(json.loads, run("logbroker", "clients", "-o", "jsonl").splitlines()) if row["reader"] == name}


@rule(36)
def a_finished_job_leaves_no_lag(scene: Scene) -> None:
    for count in 3, 1:
        scene.fill(make_records(count), 0)
        scene.fill(make_records(120), 2)
        follow_to_end(scene.topic, file="follower")
        catch_up(scene.topic, directory="consumer")
        for name in "follower", "consumer":
            same(list_lags(name), {0}, f"the lags of the {name}")


@rule(36, seconds=3)
def a_job_ends_well_if_its_last_report_fails(scene: Scene) -> None:
    def obstruct_reports(request: Request) -> None:
        is_report = request.query.get("limit") == "0" and "offset" in request.query
        (obstacle if is_report else forward)(request)

    scene.fill(["a"])
    scene.proxy.otherwise = obstruct_reports
    for number, obstacle in enumerate([hang, answer(503), answer(400)]):  # noqa: B007
        same(join(follow_to_end(scene.proxied, file=f"follower{number}")), scene.log(), "the follower's records")
        same(catch_up(scene.proxied, directory=f"consumer{number}"), ["a"], "the consumer's records")
    check("retrying" not in scene.stderr(), "a report was repeated")
