"""Rule 56, for unread records that retention has removed."""

import re
import shlex
import threading
from pathlib import Path

from jobs import list_skips
from kit.checks import check, run, same
from kit.consumers import DIRECTORY, Job, catch_up, follow_to_end, join, list_handled
from kit.drivers import Call, make_records, until
from proxy import forward, forward_after
from scene import BOTH, Scene, rule

FILE = Path("position").resolve()
OPTION = {"go": "WithOnGap(GapEarliest)", "node": 'onGap: "earliest"'}
ENDS = {}, {"until": "now"}


def remove_unread(scene: Scene, partition: int) -> None:
    """Removes five records, and leaves the record "kept"."""
    scene.fill(make_records(5), partition)
    scene.trim(partition)
    scene.fill(["kept"], partition)


def expect_refusal(scene: Scene, call: Call, path: Path | None, partition: int) -> str:
    """Returns the command that the error names."""
    option = OPTION.get(scene.language, 'on_gap="earliest"')
    how = "run" if path else "write the position into a FILE, and store its new content after this"
    command = f"logbroker seek --checkpoint {shlex.quote(str(path or 'FILE'))} events/{partition} --to earliest --apply"
    error = call.fails("Refused", status=410)
    text = f" in partition {partition}; to skip such records always, pass {option}; to skip only these, {how}: {command}"
    check(error.message.endswith(text), f"the error must end with '{text}': {error}")
    same(list_skips(scene), [], "the skips")
    return command


def list_texts(batches: list[dict]) -> list[str]:
    return [text for _, _, text in join(batches)]


@rule(56, ways=BOTH)
def a_consumer_fails_until_the_named_seek_has_run(scene: Scene) -> None:
    catch_up(scene.topic)
    remove_unread(scene, 1)
    for end in ENDS:
        command = expect_refusal(scene, Job(scene.topic, **end).run, DIRECTORY, 1)
    remove_unread(scene, 2)
    run("sh", "-c", command)
    run("sh", "-c", expect_refusal(scene, Job(scene.topic, share=[0, 2]).run, DIRECTORY, 2))
    same(catch_up(scene.topic), ["kept"] * 2, "the records")


@rule(56, ways=BOTH)
def a_follower_fails_until_the_named_seek_has_run(scene: Scene) -> None:
    follow_to_end(scene.topic, file="position")
    remove_unread(scene, 1)
    saved = FILE.read_text()
    for end in ENDS:
        command = expect_refusal(scene, scene.topic.follow(file="position", **end).start("next"), FILE, 1)
    same(FILE.read_text(), saved, "the file")
    run("sh", "-c", command)
    same(list_texts(follow_to_end(scene.topic, file="position")), ["kept"], "the records")


@rule(56)
def the_error_says_how_to_move_a_position_that_the_program_keeps(scene: Scene) -> None:
    scene.fill(["a"])
    position = follow_to_end(scene.topic)[-1]["position"]
    remove_unread(scene, 1)
    expect_refusal(scene, Job(scene.topic, position=position).run, None, 1)
    for end in ENDS:
        command = expect_refusal(scene, scene.topic.follow(position=position, **end).start("next"), None, 1)
    Path("FILE").write_text(position)
    run("sh", "-c", command)
    same(list_texts(follow_to_end(scene.topic, position=Path("FILE").read_text())), ["kept"], "the records")


@rule(56)
def a_reader_fails_if_it_is_overtaken_after_its_first_batch(scene: Scene) -> None:
    scene.fill(make_records(150))
    followers = [scene.topic.follow(limit=1, **end) for end in ENDS]
    for follower in followers:
        follower.do("next")
    job = Job(scene.topic, hold_on="r000000")
    job.await_record("r000000")
    scene.trim(0)
    Path("release").touch()
    expect_refusal(scene, job.run, DIRECTORY, 0)
    same(list_handled(), make_records(100), "the ledger")
    for follower in followers:
        expect_refusal(scene, follower.start("next"), None, 0)


@rule(56, partitions=1)
def an_added_partition_counts_from_offset_0(scene: Scene) -> None:
    catch_up(scene.topic)
    follow_to_end(scene.topic, file="position")
    position = FILE.read_text()
    scene.set_partitions(2)
    remove_unread(scene, 1)
    run("sh", "-c", expect_refusal(scene, Job(scene.topic).run, DIRECTORY, 1))
    for end in ENDS:
        expect_refusal(scene, scene.topic.follow(position="0:0", **end).start("next"), None, 1)
        command = expect_refusal(scene, scene.topic.follow(file="position", **end).start("next"), FILE, 1)
    run("sh", "-c", command)
    same((catch_up(scene.topic), list_texts(follow_to_end(scene.topic, file="position"))), (["kept"], ["kept"]), "the records")
    same(scene.topic.follow(position=position, on_gap="earliest").do("next")["skipped"], 5, "skipped")


@rule(56, partitions=2)
def a_first_start_and_an_omitted_partition_begin_at_the_log_start(scene: Scene) -> None:
    remove_unread(scene, 1)
    same(catch_up(scene.topic), ["kept"], "the consumer's records")
    for options in {}, {"offsets": {0: 0}}, {"since": "@0"}, {"position": "0:0", "partitions": [0, 1]}:
        for end in ENDS:
            batch = scene.topic.follow(**options, **end).do("next")
            same((batch["records"], batch["skipped"]), ([[1, 5, "kept"]], 0), f"the batch with {options} {end}")
    same(list_skips(scene), [], "the skips")


@rule(56, partitions=1)
def a_first_start_survives_retention_before_its_first_page(scene: Scene) -> None:
    def list_pages() -> list[str]:
        return [request.target for request in scene.proxy.requests if is_page(request.target)]

    def is_page(target: str) -> bool:
        return "/records" in target and "limit=0" not in target

    scene.fill(["removed"])
    trimmed = threading.Event()
    scene.proxy.otherwise = lambda request: (forward_after(trimmed) if is_page(request.target) else forward)(request)
    job = Job(scene.proxied)
    waiting = [scene.proxied.follow(**end).start("next") for end in ENDS]
    until(lambda: len(list_pages()) >= 3, "the requests for the first pages")
    scene.trim(0)
    scene.fill(["kept"])
    trimmed.set()
    job.await_record("kept")
    same([waiting[0].result()["records"], waiting[1].result()], [[[0, 1, "kept"]], None], "the first batches")


@rule(56)
def a_skip_is_saved_only_with_the_batch_that_counts_it(scene: Scene) -> None:
    follow_to_end(scene.topic, file="position")
    saved = FILE.read_text()
    remove_unread(scene, 0)
    for end in ENDS:
        follower = scene.topic.follow(file="position", on_gap="earliest", **end)
        same(follower.do("next")["skipped"], 5, "skipped")
        follower.do("leave")
        same(FILE.read_text(), saved, "the file after an exception")


@rule(56)
def an_unknown_on_gap_is_a_bad_argument(scene: Scene) -> None:
    scene.topic.start("follow", name="wrong", on_gap="latest").fails("BadArgument")
    scene.topic.start("consumer", name="wrong", directory="state", on_gap="latest").fails("BadArgument")


@rule(56, partitions=2)
def a_period_that_has_lost_its_start_is_refused(scene: Scene) -> None:
    scene.fill(["gone"], 1)
    scene.trim(1)
    for since, end in zip(("1h", "2020-01-01"), ENDS, strict=True):
        error = scene.topic.read(since=since, **end).start("take").fails("Refused", status=410)
        ending = r"the earliest complete period starts at \S+Z; to read the remaining records, .*(?i:offsets).*$"
        check(re.search(ending, error.message), f"the error must name a time, and advise offsets: {error}")
        for call in Job(scene.topic, since=since, **end).run, scene.topic.follow(since=since, **end).start("next"):
            error = call.fails("Refused", status=410)
            option = OPTION.get(scene.language, 'on_gap="earliest"')
            check(error.message.endswith(f"Z; to skip such records always, pass {option}"), f"the error must advise: {error}")
    scene.fill(["kept"], 1)
    same(offsets := scene.topic.do("offsets", at="1h"), {"0": 0, "1": 1}, "the offsets")
    same(scene.topic.read_all(offsets=offsets), [[1, 1, "kept"]], "the records of the advised read")
    same(list_texts(follow_to_end(scene.topic, since="1h", on_gap="earliest")), ["kept"], "the follower's records")
    same(catch_up(scene.topic, since="1h", on_gap="earliest"), ["kept"], "the consumer's records")
