"""Rules 37 and 38, for a follower's linger."""

import itertools
import socket
import time
from contextlib import suppress
from pathlib import Path

from kit.checks import check, same
from kit.consumers import follow_to_end, join
from kit.drivers import PATIENCE, SLACK, Call, Handle, make_records, until
from proxy import FROM_GATEWAY, RECORD_HEAD, Request, format_answer
from rules_warnings import list_lines, open_topic
from scene import Scene, mount_small_disk, rule

LONG = 10 * PATIENCE  # a row fails if it has to wait for this linger
FILE = Path("position").absolute()


def begin_lingering(scene: Scene) -> tuple[Handle, Call]:
    """Returns a follower that has saved its first batch, and its call for the second."""
    scene.fill(["a"])
    follower = scene.topic.follow(file=str(FILE), linger=LONG)
    position = follower.do("next")["position"]
    waiting = follower.start("next")
    until(lambda: FILE.read_text().strip() == position, "the save before the linger")
    scene.fill(["b"])
    return follower, waiting


def take(follower: Handle, count: int) -> None:
    while count > 0:
        count -= len(follower.do("next")["records"])


def follow_trickle(scene: Scene, **options: object) -> Handle:
    """The proxy answers at once, with one record each. Each is at the end of the log."""
    offsets = itertools.count()

    def send_record(request: Request) -> None:
        offset = next(offsets)
        headers = FROM_GATEWAY | {"Stream-Next-Offset": f"0:{offset + 1}", "Stream-Up-To-Date": "true"}
        request.client.sendall(format_answer(200, headers, RECORD_HEAD.pack(0, offset, 0, 1) + b"a"))

    scene.proxy.otherwise = send_record
    return open_topic(scene).follow(**options)


def make_fast_file() -> str:
    """Returns a position file whose saves cost no flush of a disk."""
    path = FILE.parent / "fast/position"
    mount_small_disk(path.parent)
    path.write_text("0:0\n")
    return str(path)


def measure_next(follower: Handle) -> float:
    call = follower.start("next")
    call.result()
    return call.seconds


@rule(37, seconds=2)
def records_gather_for_one_linger(scene: Scene) -> None:
    scene.fill(["a"])
    follower = scene.topic.follow(linger=2)
    began = time.monotonic()
    follower.do("next")
    scene.fill(["b", "c"])
    second = follower.start("next")
    same(second.result()["records"], [[0, 1, "b"], [0, 2, "c"]], "the second batch")
    check(time.monotonic() - began >= 1.99, "the second batch came before the end of the linger")
    check(second.seconds < 2 + SLACK, f"a linger of 2 s took {second.seconds:.1f} s")


@rule(37, seconds=SLACK + 1)
def a_slow_program_does_not_linger(scene: Scene) -> None:
    follower = follow_trickle(scene, position="0:0", linger=SLACK + 1)
    follower.do("next")
    time.sleep(SLACK + 1)
    follower.start("next").result(SLACK)


@rule(37)
def a_fast_stream_of_full_batches_does_not_linger(scene: Scene) -> None:
    follower = scene.topic.follow(limit=10, linger=LONG)
    for count in 30, 10, 10, 25:
        scene.fill(make_records(count))
        take(follower, count)


@rule(37)
def a_backlog_of_short_batches_does_not_linger(scene: Scene) -> None:
    for partition in 0, 1:
        scene.fill(make_records(4, 300_000), partition)
    take(scene.topic.follow(linger=LONG), 8)


@rule(37)
def an_empty_answer_starts_no_linger(scene: Scene) -> None:
    waiting = scene.topic.follow(file=str(FILE), linger=LONG).start("next")
    until(FILE.exists, "the save of the start")
    scene.fill(["a"])
    same(waiting.result()["records"], [[0, 0, "a"]], "the first batch")


@rule(37)
def until_does_not_linger(scene: Scene) -> None:
    scene.spread(make_records(8))
    same(join(follow_to_end(scene.topic, file=str(FILE), linger=LONG)), scene.log(), "the records")


@rule(37)
def stop_ends_or_prevents_a_linger(scene: Scene) -> None:
    follower, waiting = begin_lingering(scene)
    waiting.goes_on(0.3)
    follower.do("stop")
    same(waiting.result(1 + SLACK), None, "the batch after a stop in the linger")
    follower = scene.topic.follow(file=str(FILE), linger=LONG)
    batch = follower.do("next")
    same(batch["records"], [[0, 1, "b"]], "the batch of the next run")
    follower.do("stop")
    same(follower.do("next"), None, "the batch after a stop in the work")
    same(FILE.read_text().strip(), batch["position"], "the saved position")
    same(scene.driver.end_input(), 0, "the status of the program")


@rule(37, languages=("node",))
def leaving_the_loop_ends_a_linger(scene: Scene) -> None:
    follower, waiting = begin_lingering(scene)
    follower.do("leave")
    same(waiting.result(), None, "the batch")


@rule(37, languages=("asyncio", "go", "node"))
def a_cancellation_ends_a_linger(scene: Scene) -> None:
    _, waiting = begin_lingering(scene)
    scene.driver.start("cancel", target=waiting.number).result()
    if scene.language == "asyncio":
        waiting.fails("Cancelled")
    else:
        same(waiting.result(), None, "the batch")
    same(scene.topic.follow(file=str(FILE)).do("next")["records"], [[0, 1, "b"]], "the batch of the next run")


@rule(37, seconds=7)
def a_linger_that_outlasts_the_timeout_or_the_connection_is_no_outage(scene: Scene) -> None:
    scene.fill(["a"])
    for linger in 0.5, 5.5:
        follower = open_topic(scene).follow(linger=linger)
        follower.do("next")
        for client in list(scene.proxy.clients):
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)
        scene.fill(["b"])
        same(len(follower.do("next")["records"]), 1, "the records after the linger")
    same(list_lines(scene), [], "the warnings")


@rule(37)
def a_bad_linger_is_a_bad_argument(scene: Scene) -> None:
    for linger in [-1] if scene.language == "go" else [-1, "1s", "1", True, [1]]:
        call = scene.topic.start("follow", name="bad", linger=linger)
        call.fails("BadArgument", saying="WithLinger needs a duration" if scene.language == "go" else "linger must be a")


@rule(38, seconds=2)
def a_follower_with_a_file_saves_a_steady_stream_four_times_a_second(scene: Scene) -> None:
    follower = follow_trickle(scene, file=make_fast_file())
    began = time.monotonic()
    take(follower, 9)
    seconds = time.monotonic() - began
    check(1.99 <= seconds < 2 + 2 * SLACK, f"eight saves took {seconds:.2f} s")


@rule(38)
def a_follower_with_linger_0_or_without_a_file_asks_again_at_once(scene: Scene) -> None:
    for options in {"file": make_fast_file(), "linger": 0}, {"position": "0:0"}:
        follower = follow_trickle(scene, **options)
        until(lambda follower=follower: follower.do("next") and measure_next(follower) < 0.1, f"a quick batch with {options}")
