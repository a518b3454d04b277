"""Rules 12 to 17, for read and follow."""

import re
import time
from pathlib import Path
from typing import Any

from kit.checks import check, same
from kit.drivers import PATIENCE, SLACK, Call, Handle, make_records, until
from proxy import FROM_GATEWAY, RECORD_HEAD, Request, answer, forward, hang, hang_up
from scene import BOTH, Scene, let_records_age, rule

FILE = Path("position")


def list_texts(batch: dict[str, Any] | None) -> list[str]:
    check(batch and batch["records"], f"the follower gave {batch} instead of a batch")
    return [text for _, _, text in batch["records"]]


def collect(follower: Handle, count: int) -> list[str]:
    texts: list[str] = []
    while len(texts) < count:
        texts += list_texts(follower.do("next"))
    return texts


def read_position() -> str:
    return FILE.read_text().strip() if FILE.exists() else ""


def fill_pages(scene: Scene) -> list[list[Any]]:
    """Fills about three answers, and leaves one partition empty. Returns the log."""
    for partition in range(3):
        scene.fill(make_records(50, 20_000), partition)
    return scene.log()


def stop_in_time(follower: Handle, waiting: Call) -> None:
    began = time.monotonic()
    follower.do("stop")
    same(waiting.result(), None, "the batch after stop")
    check(time.monotonic() - began < 1 + SLACK, f"the loop ended {time.monotonic() - began:.1f} s after stop")


@rule(12, ways=BOTH)
def read_ends_at_the_ends_that_it_saw_first(scene: Scene) -> None:
    same(scene.topic.read_all(), [], "an empty topic")
    log, reader = fill_pages(scene), scene.topic.read(timeout=PATIENCE)
    records = reader.do("take", count=1)
    for partition in range(4):
        scene.fill(["later"], partition)
    records += reader.do("take")
    same(sorted(records, key=lambda record: record[0]), log, "read")


@rule(12, ways=BOTH)
def read_keeps_nothing_open_between_pages(scene: Scene) -> None:
    log, reader = fill_pages(scene), scene.topic.read(timeout=PATIENCE)
    records = reader.do("take", count=1)
    with scene.outage():
        pass
    same(sorted(records + reader.do("take")), log, "read")


@rule(12)
def read_repeats_a_page_that_was_cut(scene: Scene) -> None:
    targets = set()

    def cut_each_page_once(request: Request) -> None:
        whole = request.ask_gateway()
        if request.target in targets or len(whole) < 20_000:
            request.client.sendall(whole)
            return
        targets.add(request.target)
        request.client.sendall(whole[: -RECORD_HEAD.size - 20_000])  # between two records
        hang_up(request)

    log, scene.proxy.otherwise = fill_pages(scene), cut_each_page_once
    same(scene.proxied.read_all(), log, "read")
    check(targets, "no page was cut")


@rule(12, ways=BOTH, seconds=8)
def read_raises_for_a_closed_partition(scene: Scene) -> None:
    scene.fill(["a"], 0)
    scene.fill(["b"], 1)
    scene.close_partition(1)
    scene.topic.read().start("take").fails("Unavailable")
    same(scene.topic.read_all(partitions=[0, 2]), [[0, 0, "a"]], "the other partitions")


@rule(12, seconds=8)
def read_raises_for_a_partition_that_closes_meanwhile(scene: Scene) -> None:
    fill_pages(scene)
    scene.fill(make_records(100, 20_000), 1)
    reader = scene.topic.read()
    reader.do("take", count=1)
    scene.close_partition(1)
    reader.start("take").fails("Unavailable")


@rule(12, ways=BOTH, partitions=200)
def above_128_partitions_read_works_and_follow_needs_a_list(scene: Scene) -> None:
    scene.topic.do("append_many", records=make_records(1000), keys=make_records(1000))
    log = scene.log()
    same(scene.topic.read_all(), log, "read")
    scene.topic.follow().start("next").fails("Refused", "BadArgument", saying="partitions")
    wanted = sorted(text for partition, _, text in log if partition >= 100)
    same(sorted(collect(scene.topic.follow(partitions=list(range(100, 200))), len(wanted))), wanted, "follow")


@rule(12, ways=BOTH, seconds=5)
def read_starts_at_since(scene: Scene) -> None:
    scene.fill(["old"])
    time.sleep(2.5)  # the broker's times are exact to a second
    between = time.time()
    time.sleep(2.5)
    scene.fill(["new"])
    same(scene.topic.read_all(since_time=between), [[0, 1, "new"]], "since a time")
    text = time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(between))
    same(scene.topic.read_all(since=text), [[0, 1, "new"]], "since a text")
    same(scene.topic.read_all(since="1h"), scene.log(), "since an hour")
    same(scene.topic.read_all(since="now"), [], "since now")
    scene.topic.read(since="soon", timeout=PATIENCE).start("take").fails("Refused", "BadArgument")


@rule(12, partitions=200)
def since_is_one_moment_for_all_partitions(scene: Scene) -> None:
    def forward_an_hour_later(request: Request) -> None:
        request.target = request.target.replace("since=1h", "offset=now")
        forward(request)

    scene.topic.do("append_many", records=make_records(1000), keys=make_records(1000))
    reader = scene.proxied.read(since="1h", timeout=PATIENCE)
    records = reader.do("take", count=1)
    check(any("since=1h" in request.target for request in scene.proxy.requests), "no request has since=1h")
    scene.proxy.otherwise = forward_an_hour_later
    same(sorted(text for _, _, text in records + reader.do("take")), make_records(1000), "read")


@rule(13, seconds=8)
def follow_waits_through_passing_errors_and_warns(scene: Scene) -> None:
    follower = scene.proxied.follow(limit=1)
    scene.fill(make_records(6))
    for step, record in zip([hang_up, *map(answer, (408, 429, 502, 503, 504))], make_records(6), strict=True):
        scene.proxy.script = [step]
        same(list_texts(follower.do("next")), [record], "the batch")
    check("the proxy's reason" in scene.stderr(), "no warning has the reason")


@rule(13, seconds=60)
def follow_gives_up_a_silent_connection(scene: Scene) -> None:
    scene.fill(["a"])
    scene.proxy.script = [forward, hang]
    same(list_texts(scene.proxied.follow().do("next")), ["a"], "the batch")


@rule(13, ways=BOTH, seconds=13)
def follow_gives_no_empty_batch_when_a_long_poll_ends(scene: Scene) -> None:
    waiting = scene.topic.follow().start("next")
    waiting.goes_on(12)
    check(scene.relay.requests < 10, f"an idle follower made {scene.relay.requests} requests")
    scene.fill(["a"])
    same(list_texts(waiting.result()), ["a"], "the batch")
    same(scene.stderr(), "", "standard error")


@rule(13)
def follow_raises_for_other_statuses(scene: Scene) -> None:
    scene.fill(["a", "b"])
    for status in 301, 400, 401, 403, 404, 409, 500, 501:
        follower = scene.proxied.follow(limit=1)
        follower.do("next")
        scene.proxy.script = [answer(status, FROM_GATEWAY if status == 404 else {})]
        follower.start("next").fails("Refused", status=status, saying="the proxy's reason")


@rule(13, ways=BOTH)
def a_damaged_record_is_refused(scene: Scene) -> None:
    scene.fill(["healthy", "damaged"])
    scene.damage("damaged")
    follower = scene.topic.follow(limit=1)
    same(list_texts(follower.do("next")), ["healthy"], "the batch")
    follower.start("next").fails("Refused", status=500, saying="damaged")
    scene.topic.read(timeout=PATIENCE).start("take").fails("Refused", status=500, saying="damaged")


@rule(13, ways=BOTH, seconds=4)
def follow_warns_of_a_closed_partition_and_gets_its_records_later(scene: Scene) -> None:
    scene.fill(["a"], 0)
    scene.fill(["b"], 1)
    scene.close_partition(1)
    follower = scene.topic.follow()
    same(list_texts(follower.do("next")), ["a"], "the batch")
    until(lambda: "closed" in scene.stderr(), "a warning")
    scene.reopen_partition(1)
    same(list_texts(follower.do("next")), ["b"], "the batch")


@rule(13, ways=BOTH)
def the_next_batch_counts_what_retention_took(scene: Scene) -> None:
    """The answer that reports the loss has no records."""
    scene.fill(make_records(38))
    follower = scene.topic.follow(limit=1, on_gap="earliest")
    same(follower.do("next")["skipped"], 0, "skipped")
    scene.trim(0)
    waiting = follower.start("next")
    until(lambda: "37" in scene.stderr(), "a warning with the count")
    scene.fill(["a", "b"])
    same([(list_texts(batch), batch["skipped"]) for batch in (waiting.result(), follower.do("next"))],
         [(["a"], 37), (["b"], 0)], "batches and their losses")


@rule(14, ways=BOTH)
def the_start_is_saved_first_and_since_applies_only_without_it(scene: Scene) -> None:
    scene.fill(["old"])
    let_records_age()
    scene.topic.follow(file=FILE.name, since="now").start("next")
    until(read_position, "the position file")
    scene.driver.kill()
    scene.fill(["meanwhile"], 1)
    follower = scene.open(driver=scene.start_driver()).follow(file=FILE.name, since="now")
    same(list_texts(follower.do("next")), ["meanwhile"], "the batch")


@rule(15, ways=BOTH, sample=True)
def asking_for_the_next_batch_saves_and_break_does_not(scene: Scene) -> None:
    scene.fill(["a", "b", "c"])
    follower = scene.topic.follow(file=FILE.name, limit=1)
    first = follower.do("next")
    check(read_position() != first["position"], "the batch was saved before the program had handled it")
    same(list_texts(follower.do("next")), ["b"], "the second batch")
    same(read_position(), first["position"], "the file")
    follower.do("leave")
    follower.start("next").fails()
    same(read_position(), first["position"], "the file after break and a second loop")
    same(list_texts(scene.topic.follow(file=FILE.name).do("next")), ["b", "c"], "the next follower's batch")


@rule(15, needs=("strace",))
def the_position_is_flushed_before_it_replaces_the_file(scene: Scene) -> None:
    scene.fill(["a", "b"])
    driver = scene.start_driver("strace", "-fy", "--seccomp-bpf", "-o", "trace", "-e", "trace=/^(rename.*|f(data)?sync)$")
    follower = scene.open(driver=driver).follow(file=FILE.name, limit=1)
    collect(follower, 2)
    follower.do("leave")
    driver.end_input()
    steps = re.findall(r'(sync)\(\d+<[^>]*/position\.new>|(rename).*position\.new"', Path("trace").read_text())
    same(["".join(step) for step in steps], ["sync", *["sync", "rename"] * 2], "the calls for the probe, the start and one batch")


@rule(15)
def a_position_that_cannot_be_saved_is_an_error(scene: Scene) -> None:
    scene.fill(["a", "b"])
    follower = scene.topic.follow(file=FILE.name, limit=1)
    follower.do("next")
    Path("position.new").mkdir()
    follower.start("next").fails("Error", saying="position")


@rule(16, ways=BOTH)
def stop_ends_the_loop_after_the_current_batch_and_saves_it(scene: Scene) -> None:
    scene.fill(["a", "b"])
    follower = scene.topic.follow(file=FILE.name, limit=1)
    batch = follower.do("next")
    follower.do("stop")
    same(follower.do("next"), None, "the batch after stop")
    same(read_position(), batch["position"], "the file")
    same(list_texts(scene.topic.follow(file=FILE.name).do("next")), ["b"], "the next follower's batch")


@rule(16, languages=("python", "asyncio", "node"))  # in Go, the function returns an error to leave a batch
def after_stop_a_batch_that_was_left_early_comes_again(scene: Scene) -> None:
    scene.fill(make_records(100))
    for count in 10, 100:  # break also leaves the last record unhandled
        follower = scene.topic.follow(file=FILE.name)
        same(len(follower.do("next", break_at=count)["records"]), count - 1, "the records before break")
        follower.do("stop")
        same(follower.do("next"), None, "the batch after stop")
    follower = scene.topic.follow(file=FILE.name, limit=50)
    same(list_texts(follower.do("next", break_at=3)), make_records(2), "the records of the next run")
    same(list_texts(follower.do("next")), make_records(50, first=50), "the batch after a break without stop")
    follower.do("stop")
    follower.do("next")
    scene.fill(["a"])
    same(list_texts(scene.topic.follow(file=FILE.name).do("next")), ["a"], "the records after a whole batch")


@rule(16, ways=BOTH, seconds=6)
def stop_ends_an_idle_loop_within_a_second(scene: Scene) -> None:
    for seconds in 1, 4:  # first in a long poll, then between retries
        follower = scene.topic.follow()
        waiting = follower.start("next")
        waiting.goes_on(seconds)
        stop_in_time(follower, waiting)
        scene.relay.close()


@rule(16)
def stop_before_the_loop_ends_it(scene: Scene) -> None:
    scene.fill(["a"])
    follower = scene.topic.follow()
    follower.do("stop")
    same(follower.do("next"), None, "the batch after stop")


@rule(15, partitions=8)  # The mock cluster keeps only 5 MiB of a partition.
def max_bytes_lets_a_follower_get_large_records_in_few_batches(scene: Scene) -> None:
    records = make_records(500, 50_000)
    for partition in range(8):
        scene.fill(records[partition::8], partition)
    follower = scene.topic.follow(max_bytes=8 << 20)
    texts: list[str] = []
    sizes: list[int] = []
    while len(texts) < len(records):
        batch = list_texts(follower.do("next"))
        texts += batch
        sizes.append(len(batch))
    check(len(sizes) <= 4, f"the batches have {sizes} records; expected at most four batches")
    same(sorted(texts), records, "the records")


@rule(17, ways=BOTH)
def a_position_works_in_a_file_and_as_an_argument(scene: Scene) -> None:
    scene.fill(make_records(600))
    batch = scene.topic.follow().do("next")
    same(list_texts(batch), make_records(500), "the batch at the default limit")
    FILE.write_text(f" \t{batch['position']}\r\n\n")
    for start in {"position": batch["position"]}, {"file": FILE.name}:
        follower = scene.topic.follow(since="now", **start)
        same(list_texts(follower.do("next")), make_records(100, first=500), f"the batch with {start}")
    follower.do("stop")
    follower.do("next")
    lags = scene.broker.tool("topics", "-o", "jsonl", "--checkpoint", FILE.name, "events")
    same(lags.count(b'"lag":0'), 4, "partitions without lag in logbroker topics")


@rule(17)
def a_damaged_position_is_refused_and_kept(scene: Scene) -> None:
    scene.fill(["a"])
    FILE.write_text("no position&offset=now\n")
    scene.topic.follow(file=FILE.name).start("next").fails("Refused", "Error")
    same(read_position(), "no position&offset=now", "the file")


@rule(17)
def a_file_has_one_follower_until_it_leaves_or_dies(scene: Scene) -> None:
    scene.fill(["a"])
    other = scene.open(driver=scene.start_driver())
    first = scene.topic.follow(file=FILE.name)
    first.do("next")
    for topic in scene.topic, other:
        topic.follow(file=f"./{FILE}").start("next").fails("Error", "Refused", saying=FILE.name)
    first.do("leave")
    same(list_texts(other.follow(file=FILE.name).do("next")), ["a"], "the batch after the first has left")
    other.driver.kill()
    same(list_texts(scene.topic.follow(file=FILE.name).do("next")), ["a"], "the batch after the second has died")
