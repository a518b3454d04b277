"""Rule 25, for warnings. The rows compare whole texts, so that the languages agree."""

import re
import time
from pathlib import Path

from jobs import apply_advice, describe_closed, describe_step
from kit.checks import check, same
from kit.consumers import DIRECTORY, Job, catch_up
from kit.drivers import PATIENCE, WITH_PRODUCER, Handle, make_records, until
from proxy import NOT_STORED, Request, answer, forward, hang
from scene import Scene, let_records_age, rule

OUTAGE = answer(503, NOT_STORED)
RETRYING, AGAIN = "NAME: 503 the proxy's reason; retrying", "NAME: the gateway answers again"


def open_topic(scene: Scene, warn: bool = True) -> Handle:
    return scene.open(scene.proxy.origin.replace("//", "//ann:hush@"), warn=warn)


def list_lines(scene: Scene) -> list[str]:
    return scene.stderr().replace(f"{scene.proxy.origin.removeprefix('http://')}/topics/events", "NAME").splitlines()


def expect_warnings(scene: Scene, *texts: str) -> None:
    """The program's function must get these texts, and nothing may bypass it."""
    expected = [f"WARN {text}" for text in texts]
    until(lambda: list_lines(scene) not in [expected[:count] for count in range(len(expected))], f"the warning '{texts[-1]}'")
    same(list_lines(scene), expected, "standard error")


def describe_first_start(path: Path, following: int, left_out: int) -> str:
    return f"NAME: first start, because {path} had no position; records that follow: {following}, left out: {left_out}"


def fill_after_retention(scene: Scene) -> None:
    """Leaves the offsets 5 to 7 in partition 0, and 0 to 3 in partition 1."""
    scene.fill(make_records(5))
    scene.trim(0)
    scene.fill(make_records(3))
    scene.fill(make_records(4), 1)


def queue_in_outage(scene: Scene, warn: bool = True) -> Handle:
    scene.proxy.otherwise = OUTAGE
    producer = open_topic(scene, warn).producer()
    producer.do("send", records=make_records(137))
    until(lambda: "retrying" in scene.stderr(), "a warning")
    return producer


@rule(25)
def an_idle_follower_reports_an_outage_and_its_end(scene: Scene) -> None:
    def hold_long_polls(request: Request) -> None:
        (hang if "long-poll" in request.target and "timeout=0" not in request.target else forward)(request)

    scene.fill(["a"])
    follower = open_topic(scene).follow()
    follower.do("next")
    scene.proxy.script, scene.proxy.otherwise = [OUTAGE, OUTAGE], hold_long_polls
    follower.start("next")
    expect_warnings(scene, RETRYING, AGAIN)


@rule(25, seconds=4)
def a_gateway_that_refuses_only_long_polls_is_not_flooded(scene: Scene) -> None:
    scene.proxy.otherwise = lambda request: (OUTAGE if request.query.get("timeout", "0") != "0" else forward)(request)
    topic = open_topic(scene)
    waiting = topic.follow().start("next")
    Job(topic)
    until(lambda: "retrying" in scene.stderr(), "a warning")
    waiting.goes_on(4)
    requests, lines, seconds = len(scene.proxy.requests), len(list_lines(scene)), time.monotonic() - waiting.began
    check(requests < 40 + 5 * seconds and lines < 4 + seconds, f"{requests} requests and {lines} warnings in {seconds:.0f} s")


@rule(25)
def a_follower_reports_retention_and_closed_partitions(scene: Scene) -> None:
    def close_partitions(request: Request) -> None:
        request.client.sendall(request.ask_gateway().replace(b"\r\n", b"\r\nLogbroker-Closed-Partitions: 1,3\r\n", 1))

    scene.fill(make_records(38))
    follower = open_topic(scene).follow(limit=1, on_gap="earliest")
    follower.do("next")
    scene.trim(0)
    scene.fill(["a", "b", "c"])
    follower.do("next")
    scene.proxy.otherwise = close_partitions
    follower.do("next")
    follower.do("next")
    expect_warnings(scene, "NAME: skipped 37 records that retention has removed or that are lost: offsets 1 to 37 in partition 0",
                    f"NAME: {describe_closed('1,3')}")


@rule(25)
def a_consumer_reports_its_first_start_once_if_the_topic_has_records(scene: Scene) -> None:
    topic = open_topic(scene)
    catch_up(topic, directory="empty")
    fill_after_retention(scene)
    for share in 0, 1, 0:
        catch_up(topic, share=[share, 2])
    let_records_age()
    catch_up(topic, directory="late", since="now")
    catch_up(topic, directory="moved", position="0:6,1:1")
    expect_warnings(scene, describe_first_start(DIRECTORY, 7, 0), describe_first_start(Path.cwd() / "late", 0, 7),
                    describe_first_start(Path.cwd() / "moved", 5, 2))


@rule(25)
def a_first_start_advises_against_a_general_name(scene: Scene) -> None:
    scene.fill(["a"])
    topic = open_topic(scene)
    topic.follow(file="position").do("next")
    topic.follow(file="billing.position").do("next")
    catch_up(topic, directory="Offsets")
    option = "WithName" if scene.language == "go" else "name"
    lines = [describe_first_start(Path.cwd() / name, 1, 0) for name in ("position", "billing.position", "Offsets")]
    lines[0] += f'; other consumers may also be named "position", so pass the option {option}'
    lines[2] += f'; other consumers may also be named "Offsets", so pass the option {option}'
    expect_warnings(scene, *lines)


@rule(25, partitions=1)
def a_new_partition_is_no_first_start(scene: Scene) -> None:
    catch_up(scene.topic)
    scene.set_partitions(2)
    scene.fill(["a"], 1)
    same(catch_up(scene.open(warn=True)), ["a"], "the records")
    check("first start" not in scene.stderr(), "the consumer reports a first start")


@rule(25)
def a_follower_reports_a_new_file_once_if_the_topic_has_records(scene: Scene) -> None:
    def begin(file: str, **options: object) -> None:
        follower = topic.follow(file=file, **options)
        waiting = follower.start("next")
        until(Path(file).exists, "the position file")
        follower.do("stop")
        if waiting.result():
            follower.do("next")

    topic = open_topic(scene)
    begin("empty")
    fill_after_retention(scene)
    topic.follow().do("next")
    for _ in range(2):
        begin("all", limit=1)
    let_records_age()
    begin("late", since="now")
    begin("part", partitions=[1], offsets={"1": 1})
    expect_warnings(scene, *(describe_first_start(Path.cwd() / name, *counts)
                             for name, counts in {"all": (7, 0), "late": (0, 7), "part": (3, 1)}.items()))


@rule(25)
def a_consumer_names_the_offsets_that_it_skips(scene: Scene) -> None:
    topic = open_topic(scene)
    catch_up(topic)
    for partition, count in (0, 30), (2, 7):
        scene.fill(make_records(count), partition)
        scene.trim(partition)
    catch_up(topic, on_gap="earliest")
    catch_up(topic, directory="moved", position="0:28,2:7", on_gap="earliest")
    skipped = "NAME: skipped {} records that retention has removed or that are lost: offsets {} to 29 in partition 0"
    expect_warnings(scene, skipped.format(37, 0) + ", offsets 0 to 6 in partition 2", skipped.format(2, 28))
    same(sum("on_gap" in request.target and "28" in request.target for request in scene.proxy.requests), 1, "requests that skip")


@rule(25)
def a_consumer_warns_once_of_a_time_in_the_future(scene: Scene) -> None:
    topic = open_topic(scene)
    catch_up(topic)
    scene.fill(["unread"])
    now = int(time.time())
    for partition, moment in enumerate([now + 86400, (now + 86400) * 1000, now * 1000, now + 3]):
        (DIRECTORY / str(partition)).write_text(f"@{moment}\n")
    same([catch_up(topic), catch_up(topic)], [[], []], "the records of two runs")
    expect_warnings(scene, *(f"NAME: the time in {DIRECTORY}/{partition} is in the future, so the existing records are left out"
                             for partition in (0, 1)))


@rule(25)
def a_consumer_names_the_record_at_which_its_function_fails(scene: Scene) -> None:
    topic = open_topic(scene)
    catch_up(topic)
    scene.fill(["a", "b", "bad", "c"], 3)
    same(Job(topic, fail_on="bad").run.fails("Function").message, "bad record", "the error")
    until(lambda: "--to 3" in scene.stderr(), "the warning")
    apply_advice(scene.stderr())
    same(catch_up(topic, fail_on="bad"), ["c"], "the records after the step")
    end = ["NAME: the consumer has failed: BadRecord('bad record')"] * (scene.language == "asyncio")
    expect_warnings(scene, f"NAME: the function failed at offset 2 in partition 3; {describe_step(DIRECTORY, 3, 3)}", *end)


@rule(25, languages=WITH_PRODUCER)
def a_producer_reports_an_outage_its_end_and_a_dropped_record(scene: Scene) -> None:
    scene.proxy.script = [OUTAGE, OUTAGE, forward, forward, answer(413)]
    producer = open_topic(scene).producer()
    for record in "a", "b":
        producer.do("send", records=[record])
        producer.do("flush")
    producer.do("send", records=["too large"])
    producer.start("close", timeout=PATIENCE).fails("Refused", status=413)
    expect_warnings(scene, RETRYING, AGAIN, "NAME: 413 the proxy's reason; dropped one record")


@rule(25, languages=WITH_PRODUCER)
def a_close_that_fails_counts_the_loss_once(scene: Scene) -> None:
    for warn in True, False:
        queue_in_outage(scene, warn).start("close", timeout=0.1).fails("OutcomeUnknown")
    scene.driver.end_input()
    lines = [line for line in list_lines(scene) if "retrying" not in line]
    same(lines[:1], ["WARN NAME: 137 records may not be stored: 503 the proxy's reason"], "the function's warning")
    check(len(lines) == 2 and re.match("(?!WARN).*NAME: 137 records may not be stored: ", lines[1]), f"by default: {lines[1:]}")


@rule(25, languages=("python", "node"), seconds=6)
def the_end_of_the_program_counts_the_loss_once(scene: Scene) -> None:
    queue_in_outage(scene)
    scene.driver.end_input()
    loss = "the program ends: NAME: 503 the proxy's reason; records not acknowledged: 137"
    error = [f"logbroker: error: {loss}"] if scene.language == "python" else []
    same([line for line in list_lines(scene) if line != f"WARN {RETRYING}"], [*error, f"WARN {loss}"], "standard error")
