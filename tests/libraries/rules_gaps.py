"""Rule 55, for the repaired topic of tests/kit/gaps.sh."""

import re
from pathlib import Path

from jobs import list_skips
from kit.checks import check, same
from kit.consumers import Job, catch_up, follow_to_end, join, read_ledger
from kit.drivers import PATIENCE, until
from readers import Records
from scene import Scene, rule

REPAIRED = {"partitions": 2, "ini": "[log]\nskippable_gaps = yes"}
GAPS = [(0, 7, 7), (0, 40, 59), (0, 100, 104), (1, 3, 3)]  # partition, first and last offset
LOST = 27
NEXT = [0, 105, "next"]  # the record after the gap at the end


def make_gaps(scene: Scene) -> Records:
    with scene.outage():
        return scene.broker.make_gaps()


def list_gaps(scene: Scene) -> list[tuple[int, int, int]]:
    ranges = re.findall(r"offsets (\d+) to (\d+) in partition (\d+)", scene.stderr())
    return sorted((int(partition), int(first), int(last)) for first, last, partition in ranges)


def check_warned_once(scene: Scene) -> None:
    until(lambda: len(list_gaps(scene)) >= len(GAPS), "a warning of each gap")
    same((list_gaps(scene), sum(list_skips(scene))), (GAPS, LOST), "the warnings")
    check("closed" not in scene.stderr(), "a gap was reported as a closed partition")


def sort_ledger() -> Records:
    return sorted(read_ledger(), key=lambda record: record[0])


@rule(55, **REPAIRED)
def a_follower_gets_the_survivors_and_goes_on(scene: Scene) -> None:
    survivors = make_gaps(scene)
    follower = scene.topic.follow(file="position")
    batches = []
    while len(join(batches)) < len(survivors):
        batches.append(follower.do("next"))
    waiting = follower.start("next")
    check_warned_once(scene)
    scene.fill(["next"])
    batches.append(waiting.result())
    same(join(batches), sorted([*survivors, NEXT]), "the records")
    same(sum(batch["skipped"] for batch in batches), LOST, "skipped")
    check_warned_once(scene)


@rule(55, **REPAIRED)
def a_follower_with_until_ends_after_the_last_gap(scene: Scene) -> None:
    survivors = make_gaps(scene)
    batches = follow_to_end(scene.topic, file="position", limit=9)
    same(join(batches), survivors, "the records")
    same(sum(batch["skipped"] for batch in batches), LOST - 5, "skipped before the last batch")
    same(follow_to_end(scene.topic, file="position"), [], "the batches of the second run")
    scene.fill(["next"])
    same(join(follow_to_end(scene.topic, file="position")), [NEXT], "the records of the third run")
    check_warned_once(scene)


@rule(55, **REPAIRED)
def a_failed_batch_comes_again_with_its_count_of_skipped_records(scene: Scene) -> None:
    make_gaps(scene)
    for end in {}, {"until": "now"}:
        Path("position").write_text("0:40,1:10\n")
        for _ in range(2):
            follower = scene.topic.follow(file="position", limit=1, **end)
            batch = follower.do("next")
            follower.do("leave")
            same((batch["records"][0][1], batch["skipped"]), (60, 20), "the offset and the skipped records")
            same(Path("position").read_text(), "0:40,1:10\n", "the file")


@rule(55, **REPAIRED)
def a_position_that_the_program_keeps_passes_each_gap(scene: Scene) -> None:
    """Each run takes one batch, so some start at a gap, and with the fingerprint of the record before it."""
    survivors = make_gaps(scene)
    batches = []
    while len(join(batches)) < len(survivors):
        follower = scene.topic.follow(until="now", **{"position": batches[-1]["position"]} if batches else {})
        batches.append(follower.do("next"))
        follower.do("leave")
    scene.fill(["next"])
    batches += follow_to_end(scene.topic, position=batches[-1]["position"])
    same(join(batches), sorted([*survivors, NEXT]), "the records")
    same(sum(batch["skipped"] for batch in batches), LOST, "skipped")
    check_warned_once(scene)


@rule(55, **REPAIRED)
def a_consumer_gets_the_survivors_and_goes_on(scene: Scene) -> None:
    survivors = make_gaps(scene)
    job = Job(scene.topic)
    job.await_save(0, 105)
    job.await_save(1, 10)
    scene.fill(["next"])
    job.await_record("next")
    job.stop()
    same(sort_ledger(), sorted([*survivors, NEXT]), "the ledger")
    check_warned_once(scene)


@rule(55, **REPAIRED)
def a_consumer_with_until_ends_after_the_last_gap(scene: Scene) -> None:
    survivors = make_gaps(scene)
    catch_up(scene.topic)
    same(sort_ledger(), survivors, "the ledger")
    same(catch_up(scene.topic), [], "the records of the second run")
    scene.fill(["next"])
    same(catch_up(scene.topic), ["next"], "the records of the third run")
    check_warned_once(scene)


@rule(55, **REPAIRED)
def read_is_refused_at_each_gap_with_the_next_offset(scene: Scene) -> None:
    survivors = make_gaps(scene)
    for end in {}, {"until": "now"}:
        scene.topic.read(timeout=PATIENCE, **end).start("take").fails("Refused", status=410, saying="; go on at offset ")
        starts = {0: 0, 1: 0}
        for partition, first, last in GAPS:
            reader = scene.topic.read(partitions=[partition], offsets={partition: starts[partition]}, timeout=PATIENCE, **end)
            before = [record for record in survivors if record[0] == partition and starts[partition] <= record[1] < first]
            same(reader.do("take", count=len(before)), before, "the records before the gap")
            error = reader.start("take").fails("Refused", status=410)
            text = f"410 offset {first} is lost in partition {partition}; go on at offset {last + 1}"
            check(error.message.endswith(text), f"the error must end with '{text}': {error}")
            starts[partition] = last + 1
        same(scene.topic.read_all(offsets=starts, **end), survivors[-6:], "the records after the last gaps")
