"""Rules 13, 47 and 56, for the broker's counter: a skip or refusal of removed records counts once for each partition."""

import re

from kit.checks import run, same
from kit.consumers import DIRECTORY, Job, catch_up, follow_to_end
from kit.drivers import make_records
from rules_retention import ENDS, FILE, expect_refusal
from scene import BOTH, Scene, rule

CONTROL = "/run/logbroker/control.sock"  # The case has its own /run.


def list_counts() -> list[int]:
    metrics = run("curl", "-sS", "--noproxy", "*", "--unix-socket", CONTROL, "http://localhost/metrics").decode()
    return [int(count) for count in re.findall(r'reads_overtaken_total\{topic="events".*\} (\d+)', metrics)]


def remove_unread(scene: Scene) -> None:
    for partition in 0, 1:
        scene.fill(make_records(5), partition)
        scene.trim(partition)


@rule(13, ways=BOTH, partitions=3)
def a_restarted_followers_skip_counts_once(scene: Scene) -> None:
    scene.fill(["a"])
    scene.topic.follow(file="position").do("next")
    scene.driver.kill()
    remove_unread(scene)
    scene.fill(["b"])
    scene.open(driver=scene.start_driver()).follow(file="position", on_gap="earliest").do("next")
    same(list_counts(), [1, 1, 0], "the overtaken reads")


@rule(13, ways=BOTH, partitions=3)
def a_busy_followers_skip_counts_once(scene: Scene) -> None:
    scene.fill(["a"])
    follower = scene.topic.follow(file="position", on_gap="earliest")
    follower.do("next")
    for gaps in 1, 2:
        remove_unread(scene)
        if gaps == 2:
            run("logbroker", "status")  # The supervisor counts the readers that it finds overtaken.
        scene.fill(["b"])
        follower.do("next")
        same(list_counts(), [gaps, gaps, 0], "the overtaken reads")


@rule(47, ways=BOTH, partitions=3)
def a_consumers_skip_counts_once(scene: Scene) -> None:
    catch_up(scene.topic)
    remove_unread(scene)
    catch_up(scene.topic, on_gap="earliest")
    same(list_counts(), [1, 1, 0], "the overtaken reads with until")
    remove_unread(scene)
    scene.fill(["a"])
    job = Job(scene.topic, on_gap="earliest")
    job.await_record("a")
    job.await_save(1, 10)
    job.stop()
    catch_up(scene.topic)
    same(list_counts(), [2, 2, 0], "the overtaken reads without until")


@rule(56, ways=BOTH, partitions=3)
def a_consumers_refusal_counts_once(scene: Scene) -> None:
    catch_up(scene.topic)
    for gaps, end in enumerate(ENDS, 1):
        scene.fill(make_records(5), 1)
        scene.trim(1)
        command = expect_refusal(scene, Job(scene.topic, **end).run, DIRECTORY, 1)
        same(list_counts(), [0, gaps, 0], f"the overtaken reads with {end}")
        run("sh", "-c", command)


@rule(56, ways=BOTH, partitions=3)
def a_followers_refusal_counts_once(scene: Scene) -> None:
    follow_to_end(scene.topic, file="position")
    for gaps, end in enumerate(ENDS, 1):
        scene.fill(make_records(5), 1)
        scene.trim(1)
        command = expect_refusal(scene, scene.topic.follow(file="position", **end).start("next"), FILE, 1)
        same(list_counts(), [0, gaps, 0], f"the overtaken reads with {end}")
        run("sh", "-c", command)
