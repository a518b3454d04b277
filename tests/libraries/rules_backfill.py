"""Rule 57, for a second backfill with the same position. Each row runs for a consumer, and for a follower with a file."""

import os
import re
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

from kit.checks import Failure, check, run, same
from kit.consumers import DIRECTORY, Job, catch_up, follow_to_end, join
from kit.drivers import Handle, Raised
from proxy import Request
from readers import TOOL, open_topics
from rules_files import AS_SERVICE, GROUP, USER, read_owner
from scene import Scene, rule

# All records are later than these days, so each period until "now" has them all.
SUNDAY, MONDAY, TUESDAY, WEDNESDAY = (f"2020-01-0{day}T00:00:00Z" for day in (5, 6, 7, 8))
NOTES = {MONDAY: "@1578268800.000\n", TUESDAY: "@1578355200.000\n"}
RECORDS = ["a", "b"]
RESUMING = "which is before since; since applies only to a first start, and logbroker seek moves the position"


class Backfill:
    """A consumer or follower with its own path."""

    word: str  # for that path
    note: Path

    def __init__(self, topic: Handle, path: Path) -> None:
        self.topic, self.path = topic, path.absolute()
        self.path.parent.mkdir(exist_ok=True)

    def run(self, share: int | None = None, **options: object) -> list[str]:
        """Returns the sorted texts. A share is one of two. The default of until is "now"."""
        raise NotImplementedError

    def await_record(self, text: str, **options: object) -> None:
        """Runs without until, and stops after that record."""
        raise NotImplementedError

    def remove_position(self) -> None:
        raise NotImplementedError

    def gets(self, texts: list[str], **options: object) -> None:
        same(self.run(**options), texts, f"the records of the {self.word} with {options}")

    def has_note(self, text: str | None) -> None:
        same(self.note.read_text() if self.note.exists() else None, text, f"the note of the {self.word}")

    def fails(self, ending: str, **options: object) -> None:
        """The run must end with a plain error, and change no file."""
        before = self.read_files()
        try:
            texts = self.run(**options)
        except Raised as error:
            check(error.kind == "Error" and error.message.endswith(ending), f"{error}; expected Error with the ending '{ending}'")
        else:
            raise Failure(f"the run of the {self.word} with {options} has succeeded with {texts}")
        same(self.read_files(), before, "the files after the error")

    def is_refused(self, began: str, **options: object) -> None:
        self.fails(f"/topics/events: {self.path} began at {began}, after this since, so the run would leave out records; "
                   f"use a new {self.word} for this period", **options)

    def seek(self, target: str) -> None:
        run(*TOOL, "seek", "--checkpoint", str(self.path), target, "--to", "earliest", "--apply")

    def read_files(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.path.parent.rglob("*") if path.is_file() and "lock" not in path.name}


class Consumer(Backfill):
    word = "directory"
    note = property(lambda self: self.path / "since")

    def run(self, share: int | None = None, **options: object) -> list[str]:
        return catch_up(self.topic, directory=str(self.path), **({} if share is None else {"share": [share, 2]}), **options)

    def await_record(self, text: str, **options: object) -> None:
        job = Job(self.topic, directory=str(self.path), **options)
        job.await_record(text)
        job.stop()

    def remove_position(self) -> None:
        for path in set(self.path.iterdir()) - {self.note}:
            shutil.rmtree(path) if path.is_dir() else path.unlink()


class Follower(Backfill):
    word = "file"
    note = property(lambda self: Path(f"{self.path.resolve()}.since"))

    def run(self, share: int | None = None, **options: object) -> list[str]:
        options |= {} if share is None else {"partitions": [share, share + 2]}
        return sorted(text for _, _, text in join(follow_to_end(self.topic, file=str(self.path), **options)))

    def await_record(self, text: str, **options: object) -> None:
        follower = self.topic.follow(file=str(self.path), **options)
        while text not in [found for _, _, found in follower.do("next")["records"]]:
            pass
        follower.do("stop")
        follower.do("next")

    def remove_position(self) -> None:
        self.path.unlink()


def make_both(topic: Handle, name: str = "position") -> list[Backfill]:
    return [Consumer(topic, Path("consumer", name)), Follower(topic, Path("follower", name))]


def fill(scene: Scene) -> None:
    for partition, record in enumerate(RECORDS):
        scene.fill([record], partition)


def fill_days(scene: Scene, count: int) -> Iterator[str]:
    """Appends the record dayN to the partitions 0 and 1 in each period. Yields the times between, far from each record."""
    yield MONDAY
    for day in range(count):
        for partition in 0, 1:
            scene.fill([f"day{day}"], partition)
        midnight = int(time.time()) + 3  # On Kafka, a time is not exact at a whole second.
        time.sleep(midnight + 3 - time.time())
        yield f"@{midnight}"


def count_resuming(scene: Scene, backfill: Backfill) -> int:
    return scene.stderr().count(f"/topics/events: resuming from {backfill.path}, {RESUMING}\n")


@rule(57, sample=True)
def a_period_before_the_first_one_is_refused(scene: Scene) -> None:
    fill(scene)
    for backfill in make_both(scene.topic):
        backfill.gets(RECORDS, since=TUESDAY)
        backfill.is_refused(TUESDAY, since=MONDAY)
        backfill.has_note(NOTES[TUESDAY])


@rule(57)
def the_same_or_a_later_since_continues_and_a_new_path_begins_again(scene: Scene) -> None:
    fill(scene)
    for backfill, new in zip(make_both(scene.topic), make_both(scene.topic, "new"), strict=True):
        backfill.gets(RECORDS, since_time=1578355200.75)
        backfill.is_refused(TUESDAY, since_time=1578355200.5)
        for since in "2020-01-07T08:00:00.75+08:00", WEDNESDAY:
            backfill.gets([], since=since)
        backfill.has_note("@1578355200.750\n")
        new.gets(RECORDS, since=MONDAY)
    check("resuming" not in scene.stderr(), "a position that is not before since has caused a warning")


@rule(57)
def a_run_without_until_notes_its_since_but_is_never_refused(scene: Scene) -> None:
    """Such a follower saves an opaque position."""
    scene.fill(["a"])
    for backfill in (both := make_both(scene.topic)):
        backfill.await_record("a", since=TUESDAY)
        backfill.is_refused(TUESDAY, since=MONDAY)
    scene.fill(["b"])
    for backfill in both:
        backfill.await_record("b", since=MONDAY)
        backfill.has_note(NOTES[TUESDAY])


@rule(57)
def a_share_is_refused_for_the_position_of_another_one(scene: Scene) -> None:
    fill(scene)
    backfill = Consumer(scene.topic, DIRECTORY)
    backfill.gets(["a"], since=TUESDAY, share=0)
    backfill.is_refused(TUESDAY, since=MONDAY, share=1)
    scene.fill(["c"])
    holder = Job(scene.open(driver=scene.start_driver()), share=[0, 2])
    holder.await_save(0, 2)
    backfill.is_refused(TUESDAY, since=MONDAY, share=1)
    backfill.gets(["b"], since=TUESDAY, share=1)
    holder.stop()


@rule(57)
def a_follower_checks_the_partitions_that_it_follows(scene: Scene) -> None:
    fill(scene)
    backfill = Follower(scene.topic, Path("follower/position"))
    backfill.gets(["b"], since=TUESDAY, share=1)
    backfill.is_refused(TUESDAY, since=MONDAY, share=1)
    backfill.seek("events/1")
    backfill.gets(["b"], since=MONDAY, share=1)


@rule(57)
def after_seek_an_earlier_period_runs_and_lowers_the_note(scene: Scene) -> None:
    fill(scene)
    for backfill in make_both(scene.topic):
        backfill.gets(RECORDS, since=TUESDAY)
        backfill.seek("events/0")
        backfill.is_refused(TUESDAY, since=MONDAY)
        backfill.seek("events")
        backfill.gets(RECORDS, since=MONDAY)
        backfill.has_note(NOTES[MONDAY])
        backfill.gets([], since=MONDAY)
        backfill.is_refused(MONDAY, since=SUNDAY)


@rule(57, seconds=5)
def a_closed_partition_keeps_the_note_from_being_lowered(scene: Scene) -> None:
    fill(scene)
    backfill = Consumer(scene.topic, DIRECTORY)
    backfill.gets(RECORDS, since=TUESDAY)
    backfill.seek("events/0")
    scene.close_partition(1)
    Job(scene.topic, share=[0, 2], since=MONDAY, until="now").run.fails("Unavailable")
    backfill.has_note(NOTES[TUESDAY])


@rule(57)
def shares_that_start_together_after_seek_both_run(scene: Scene) -> None:
    fill(scene)
    backfill = Consumer(scene.topic, DIRECTORY)
    topics = [scene.open(driver=scene.start_driver()) for _ in range(2)]
    for year in range(2019, 2012, -1):
        jobs = [Job(topic, share=[share, 2], since=f"{year}-01-01 UTC", until="now") for share, topic in enumerate(topics)]
        for job in jobs:
            job.run.result()
        backfill.seek("events")
    backfill.has_note("@1356998400.000\n")


@rule(57)
def a_time_in_a_file_is_neither_before_nor_beyond_since(scene: Scene) -> None:
    scene.fill(["a"])
    backfill = Consumer(scene.topic, DIRECTORY)
    backfill.gets(["a"], since=TUESDAY)
    (DIRECTORY / "0").write_text("@1000\n")
    backfill.gets(["a"], since=MONDAY)
    backfill.has_note(NOTES[MONDAY])
    same(count_resuming(scene, backfill), 0, "the warnings")


@rule(57, seconds=18)
def a_restarted_loop_over_days_gets_each_record_once(scene: Scene) -> None:
    times = list(fill_days(scene, 3))
    for backfill in make_both(scene.topic):
        for first_new, days in (0, 2), (2, 3), (3, 3):
            for day in range(days):
                backfill.gets([f"day{day}"] * 2 * (day >= first_new), since=times[day], until=times[day + 1])
    check("resuming" not in scene.stderr(), "the loop has caused a warning")


@rule(57, seconds=12)
def a_position_before_since_continues_with_a_warning(scene: Scene) -> None:
    times = list(fill_days(scene, 2))
    scene.fill(["day2"], 1)
    rest = ["day1", "day1", "day2"]
    for name, since, warnings in ("fixed", times[2], 1), ("relative", "1s", 0):
        for backfill in make_both(scene.topic, name):
            backfill.gets(["day0"] * 2, since=times[0], until=times[1])
            backfill.gets(rest, since=since)
            backfill.gets([], since=since)
            same(count_resuming(scene, backfill), warnings, f"the warnings of the {backfill.word} for a {name} since")
    backfill = Consumer(scene.topic, DIRECTORY)
    backfill.gets(["day0", "day1"], since=times[0], share=0)
    for share, texts in enumerate([[], ["day0", "day1", "day2"]]):
        backfill.gets(texts, since=times[2], share=share)
        same(count_resuming(scene, backfill), share, f"the warnings after the share {share}")


@rule(57)
def a_relative_since_is_neither_noted_nor_refused(scene: Scene) -> None:
    fill(scene)
    for backfill in make_both(scene.topic, "relative"):
        backfill.gets(RECORDS, since="1h")
        backfill.gets([], since=MONDAY)
        backfill.has_note(None)
    for backfill in make_both(scene.topic, "fixed"):
        backfill.gets(RECORDS, since=f"@{int(time.time()) - 600}")
        note = backfill.note.read_text()
        for start in {"since": "1h"}, {"since": "2 days ago"}, {"since": "yesterday"}, {}:
            backfill.gets([], **start)
        backfill.has_note(note)


@rule(57)
def a_first_start_replaces_or_removes_a_stale_note(scene: Scene) -> None:
    fill(scene)
    for backfill in make_both(scene.topic):
        starts = [({"since": MONDAY}, NOTES[MONDAY]), ({"since": "1h"}, None), ({}, None)]
        starts += [({"since": MONDAY, "position": "0:0,1:0"}, None)] * isinstance(backfill, Consumer)
        backfill.gets(RECORDS, since=TUESDAY)
        for start, note in starts:
            backfill.remove_position()
            backfill.note.write_text(NOTES[TUESDAY])
            backfill.gets(RECORDS, **start)
            backfill.has_note(note)


@rule(57)
def a_damaged_note_is_named_but_an_editor_may_save_it(scene: Scene) -> None:
    fill(scene)
    for backfill in make_both(scene.topic):
        backfill.gets(RECORDS, since=TUESDAY)
        for content in b"\xef\xbb\xbf@1578355200.000\r\n", b" @1578355200.000 \n\n", b"@1578355200.000":
            backfill.note.write_bytes(content)
            backfill.is_refused(TUESDAY, since=MONDAY)
        for content in b"", b"Tuesday\n", b"@\n", b"@nan\n", b"@1578355200.000 x\n", b"\xff\0\0\0", b"@" + b"9" * 30 + b".000\n":
            backfill.note.write_bytes(content)
            backfill.fails(f"{backfill.note} is damaged; remove it", since=TUESDAY)
        backfill.gets([])
        backfill.note.unlink()
        backfill.gets([], since=TUESDAY)


@rule(57)
def a_position_without_a_note_is_never_refused_and_gets_none(scene: Scene) -> None:
    """The release 3.0.0 leaves such a position."""
    fill(scene)
    for backfill in make_both(scene.topic):
        backfill.gets(RECORDS, since=TUESDAY)
        backfill.note.unlink()
        for since in MONDAY, WEDNESDAY:
            backfill.gets([], since=since)
        backfill.has_note(None)


@rule(57)
def with_an_older_gateway_nothing_is_noted_or_checked(scene: Scene) -> None:
    def drop_header(request: Request) -> None:
        request.client.sendall(re.sub(rb"Logbroker-Since: \S+\r\n", b"", request.ask_gateway()))

    fill(scene)
    scene.proxy.otherwise = drop_header
    for backfill in make_both(scene.proxied):
        backfill.gets(RECORDS, since=TUESDAY)
        backfill.has_note(None)
        backfill.note.write_text(NOTES[TUESDAY])
        backfill.gets([], since=MONDAY)
        backfill.has_note(NOTES[TUESDAY])


@rule(57)
def no_position_is_saved_before_the_note(scene: Scene) -> None:
    fill(scene)
    for backfill in make_both(scene.topic):
        (backfill.note / "obstacle").mkdir(parents=True)
        try:
            backfill.run(since=TUESDAY)
        except Raised:
            shutil.rmtree(backfill.note)
        check(not backfill.note.exists(), f"the {backfill.word} has begun without its note")
        backfill.gets(RECORDS, since=MONDAY)
        backfill.has_note(NOTES[MONDAY])


@rule(57)
def the_note_is_beside_the_target_of_a_link(scene: Scene) -> None:
    fill(scene)
    target, link = Follower(scene.topic, Path("volume/position")), Follower(scene.topic, Path("follower/link"))
    link.path.symlink_to(target.path)
    link.gets(RECORDS, since=TUESDAY)
    target.is_refused(TUESDAY, since=MONDAY)
    same(list(link.path.parent.glob("*since*")), [], "the notes beside the link")


@rule(57, needs_root=True)
def a_note_of_root_does_not_lock_the_service_out(scene: Scene) -> None:
    fill(scene)
    service = scene.open(driver=scene.start_driver(*AS_SERVICE))
    Path("ledger").touch()
    for backfill in make_both(scene.topic):
        for path in backfill.path.parent, "ledger":
            os.chown(path, USER, GROUP)
        backfill.gets(RECORDS, since=TUESDAY)
        same(read_owner(backfill.note), (USER, GROUP), f"the owner of {backfill.note}")
        backfill.seek("events")
        backfill.topic = service
        backfill.gets(RECORDS, since=MONDAY)
        backfill.has_note(NOTES[MONDAY])


@rule(57, all_drivers=True)
def a_note_passes_from_each_language_to_each_other(scene: Scene) -> None:
    fill(scene)
    others = open_topics(scene).values()
    for backfill in make_both(scene.topic):
        backfill.gets(RECORDS, since=TUESDAY)
        for backfill.topic in others:
            backfill.is_refused(TUESDAY, since=MONDAY)
            backfill.gets([], since=TUESDAY)
