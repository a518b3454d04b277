"""Rules 53 and 54, for logbroker seek. A row has readers in several languages, so that all of them also run on Kafka."""

import re
import shutil
import signal
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from kit.checks import check, run, same
from kit.drivers import PATIENCE, make_records, until
from readers import ADDRESS, Consumer, Follower, OpaqueFollower, Reader, Records, Tool, make_readers, open_topics
from scene import Scene, rule

ALL_LANGUAGES = {"all_drivers": True, "languages": ("python",), "needs": ("go", "node"), "seconds": 30}
ALL_KINDS = Consumer, Follower, OpaqueFollower, Tool
PLAIN = "[log]\nrecord_format = plain"
BUSY = 9

# The logs start at 2, 0, 0, 0. They had reached 4, 4, 4, 0 at MOMENT. Each reader is at 6, 6, 6, 0, and the ends are 8, 8, 8, 2.
TARGETS = {  # the arguments of each seek, and the offsets at which a reader then continues
    ("events --to earliest",): (2, 0, 0, 0),
    ("events --to end",): (8, 8, 8, 2),
    ("events/0 --to earliest", "events/3 --to end"): (2, 6, 6, 2),
    ("events/1 --to 3", "events/2 --to 7"): (6, 3, 7, 0),
    ("events --to 0:3,2:8,3:1",): (3, 6, 8, 1),
    ("events --since MOMENT",): (4, 4, 4, 0),
    ("events/1 --to 1", "events --since MOMENT"): (4, 1, 4, 0),
    ("events --at-most 0:5,1:7,2:0,3:2",): (5, 6, 0, 0),
}


def append(scene: Scene, label: str, counts: Sequence[int]) -> None:
    """Appends so many records to each partition. All records differ, so that a wrong fingerprint shows."""
    for partition, count in enumerate(counts):
        if count:
            scene.fill([f"{label}-{partition}-{number}" for number in range(count)], partition)


def select(log: Records, starts: Sequence[int], share: range | None = None) -> Records:
    return [record for record in log if record[1] >= starts[record[0]] and (share is None or record[0] in share)]


def read_whole_log(scene: Scene, readers: list[Reader]) -> None:
    log = scene.log()
    for reader in readers:
        reader.gets(log, "at the first start")


def write_files(files: dict[Path, bytes]) -> None:
    for path, content in files.items():
        path.write_bytes(content)


def try_each_target(scene: Scene) -> None:
    append(scene, "removed", [2])
    scene.trim(0)
    append(scene, "old", [2, 4, 4])
    moment = int(time.time()) + 3
    readers = make_readers(scene, *ALL_KINDS)
    until(lambda: time.time() > moment + 1, "a later second")
    append(scene, "read", [2, 2, 2])
    read_whole_log(scene, readers)
    append(scene, "unread", [2, 2, 2, 2])
    log = scene.log()
    for reader in readers:
        files = reader.read_files()
        for seeks, starts in TARGETS.items():
            write_files(files)
            for arguments in seeks:
                reader.seek(f"{arguments} --apply".replace("MOMENT", f"@{moment}"))
            reader.gets(select(log, starts), f"after {seeks}")
    check("skipped" not in scene.stderr(), "a reader was moved before the start of the log")


def restore(scene: Scene) -> str:
    """Returns the position of the backup."""
    with scene.outage():
        if not scene.server:
            shutil.rmtree(scene.broker.data)
            done = subprocess.run(["logbroker", "restore", "backup", scene.broker.data], capture_output=True, text=True)
            printed = re.search(r"(?m)^logbroker: position of events: (\S+)$", done.stderr)
            check(done.returncode == 0 and printed, f"restore has printed no position: {done.stderr}")
            return printed[1]
        scene.broker.restore()
    return ",".join(f"{partition}:{each['watermark']}" for (_, partition), each in scene.broker.describe().items())


def rewind_after_a_restore(scene: Scene) -> None:
    """A reader is then among the new records in partition 0, beyond the end in 1 and 3, and before the backup's end in 2."""
    readers = make_readers(scene, *ALL_KINDS)
    append(scene, "kept", [4, 4, 4])
    scene.broker.back_up()
    append(scene, "old", [2, 2, 2, 2])
    read_whole_log(scene, readers)
    ahead = {}
    for reader in readers:
        reader.seek("events/2 --to 1 --apply")
        ahead[reader] = reader.read_files()
        reader.seek("events --to 0:5,1:4,3:0 --apply")
    position = restore(scene)
    append(scene, "new", [3, 1, 3])
    log = scene.log()
    for reader in readers:
        reader.is_refused(": 409 ", "status 8")  # only the fingerprint that seek gave to 0:5 shows the other log
        write_files(ahead[reader])
        reader.seek(f"events --at-most {position} --apply")
        reader.gets(select(log, (4, 4, 1, 0)), f"after --at-most {position}")


@rule(53, **ALL_LANGUAGES)
def readers_continue_at_each_target(scene: Scene) -> None:
    try_each_target(scene)


@rule(53, **ALL_LANGUAGES, ini=PLAIN)
def readers_continue_at_each_target_without_checksums(scene: Scene) -> None:
    try_each_target(scene)


@rule(53, **ALL_LANGUAGES, partitions=1)
def readers_continue_in_a_partition_that_seek_has_added(scene: Scene) -> None:
    readers = make_readers(scene, *ALL_KINDS)
    append(scene, "old", [2])
    read_whole_log(scene, readers)
    scene.set_partitions(3)
    append(scene, "new", [1, 2, 4])
    log = scene.log()
    for reader in readers:
        reader.seek("events/2 --to 3 --apply")
        reader.gets(select(log, (2, 0, 3)), "after the seek")


@rule(53, **ALL_LANGUAGES)
def readers_miss_nothing_after_a_restore(scene: Scene) -> None:
    rewind_after_a_restore(scene)


@rule(53, **ALL_LANGUAGES, ini=PLAIN)
def readers_miss_nothing_after_a_restore_without_checksums(scene: Scene) -> None:
    rewind_after_a_restore(scene)


@rule(53, **ALL_LANGUAGES, partitions=200)
def the_printed_command_undoes_a_move_of_200_partitions(scene: Scene) -> None:
    halves = [range(0, 200, 2), range(1, 200, 2)]  # a share or a follower has at most 128 partitions
    shares = {Consumer: halves, OpaqueFollower: halves[1:], Tool: [None]}

    def check_records(reader: Reader, starts: list[int], when: str) -> None:
        for share in shares[type(reader)]:
            reader.gets(select(log, starts, share), when, share)

    readers = make_readers(scene, *shares)
    scene.spread(make_records(330))
    log = scene.log()
    old = [sum(record[0] == partition for record in log) for partition in range(200)]
    for reader in readers:
        check_records(reader, [0] * 200, "at the first start")
    scene.spread(make_records(200, first=330))
    log = scene.log()
    for reader in readers:
        undo = re.search(r"(?m)^logbroker: to undo: (.*)", reader.seek("events --to earliest --apply").stderr)
        check(undo and ADDRESS in undo[1], f"seek has printed no command with this broker for {reader.name}")
        check_records(reader, [0] * 200, "after the move")
        run("sh", "-c", undo[1])
        check_records(reader, old, "after the undo")


@rule(54, **ALL_LANGUAGES)
def a_reader_allows_only_a_preview_until_it_is_killed(scene: Scene) -> None:
    readers = make_readers(scene, Consumer, Follower, Tool)
    append(scene, "old", [2, 2, 2, 2])
    read_whole_log(scene, readers)
    append(scene, "new", [1, 1, 1, 1])
    for reader in readers:
        reader.start()
        reader.await_records(4)
        reader.seek("events --to earliest --apply", BUSY)
        reader.seek("events/3 --to 1 --apply", BUSY)
    row = r"(?m)^\s*(?:events/)?[0-3]\s+3\s+0\s+3\s+0$"  # partition, old, new, repeated, skipped
    for reader in readers:
        until(lambda each=reader: len(re.findall(row, each.seek("events --to earliest").stdout)) == 4, f"a save of {reader.name}")
    append(scene, "last", [1, 1, 1, 1])
    log = scene.log()
    for reader in readers:
        reader.await_records(8)
        same(reader.list_records(), select(log, (2, 2, 2, 2)), f"the records of {reader.name}")
    for reader in readers:
        reader.kill()
    same(sum(path.is_socket() for path in Path().glob("node's */**/*")), 5, "the number of sockets that Node.js has left")
    topics = open_topics(scene)
    for reader in readers:
        reader.seek("events --to 0:0,1:1,2:2,3:3 --apply")
        reader.topic = topics.get(reader.language)
        reader.gets(select(log, (0, 1, 2, 3)), "after the kill")


@rule(54, **ALL_LANGUAGES)
def a_share_keeps_running_while_other_partitions_move(scene: Scene) -> None:
    held, free = range(1, 4, 2), range(0, 4, 2)
    consumers = make_readers(scene, Consumer)
    append(scene, "old", [2, 2, 2, 2])
    read_whole_log(scene, consumers)
    append(scene, "new", [0, 1, 0, 1])
    for consumer in consumers:
        consumer.start(held)
        consumer.await_records(2)
        consumer.seek("events/0 --to 1 --apply")
        consumer.seek("events --to 2:1 --apply")
        for arguments in "events --to earliest", "events --to 0:0,2:0,3:0":  # the free partitions must not move either
            consumer.seek(f"{arguments} --apply", BUSY)
    append(scene, "last", [1, 1, 1, 1])
    log = scene.log()
    for consumer in consumers:
        consumer.await_records(4)
        consumer.stop()
        consumer.ends_with(select(log, (1, 2, 1, 2), held), "in the running share")
        consumer.gets(select(log, (1, 2, 1, 2), free), "in the moved share", free)


def start_and_freeze_seek(reader: Reader, arguments: str) -> subprocess.Popen[bytes]:
    """Stops seek at its first flush, until it gets SIGCONT."""
    trace = Path(f"{reader.name}.trace")
    trace.touch()
    tracer = "strace", "-D", "-o", trace, "-e", "trace=fsync", "-e", "inject=fsync:signal=STOP:when=1"
    with open("stderr", "ab") as stderr:
        seek = subprocess.Popen([*tracer, *reader.format_seek(arguments)], stdout=subprocess.DEVNULL, stderr=stderr)
    until(lambda: seek.poll() is not None or "stopped by SIGSTOP" in trace.read_text(), "the first flush of seek")
    same(seek.poll(), None, f"the status of seek for {reader.name} at its first flush")
    return seek


@rule(54, **ALL_LANGUAGES | {"needs": ("go", "strace")})
def a_reader_that_starts_during_a_move_gets_no_record_before_its_end(scene: Scene) -> None:
    readers = make_readers(scene, Consumer, Follower, Tool, languages=("python", "go"))
    append(scene, "old", [2, 2, 2, 2])
    read_whole_log(scene, readers)
    append(scene, "new", [1, 1, 1, 1])
    log = scene.log()
    for reader in readers:
        seek = start_and_freeze_seek(reader, "events --to 0:1,1:0,2:3,3:1 --apply")
        if isinstance(reader, Consumer):
            reader.start(to_end=True)
            until(lambda each=reader: each.running.done() or f"another consumer of {each.path}" in scene.stderr(), "the warning")
        else:
            reader.is_refused("another follower uses", f"status {BUSY}")
        same(reader.list_records(), [], f"the records of {reader.name} during the move")
        seek.send_signal(signal.SIGCONT)
        same(seek.wait(PATIENCE), 0, f"the status of seek for {reader.name}")
        if not isinstance(reader, Consumer):
            reader.start(to_end=True)
        reader.ends_with(select(log, (1, 0, 3, 1)), "after the move")


@rule(54, languages=("node",), needs=("strace",))
def a_reader_in_node_that_starts_during_a_move_is_reported(scene: Scene) -> None:
    """seek creates no socket, so it cannot keep this reader out."""
    arguments = "events --to 0:1,1:0,2:3,3:1 --apply"
    readers = make_readers(scene, Consumer, Follower, languages=("node",))
    append(scene, "old", [2, 2, 2, 2])
    read_whole_log(scene, readers)
    append(scene, "new", [1, 1, 1, 1])
    for reader in readers:
        seek = start_and_freeze_seek(reader, arguments)
        reader.start()
        reader.await_records(4)
        reader.topic.driver.process.send_signal(signal.SIGSTOP)  # a consumer that sees the change would end before seek looks
        seek.send_signal(signal.SIGCONT)
        same(seek.wait(PATIENCE), BUSY, f"the status of seek for {reader.name}")
        reader.topic.driver.process.send_signal(signal.SIGCONT)
    readers[0].kill()  # both are in one process
    for reader in readers:
        reader.seek(arguments)
        reader.topic = scene.topic
        reader.gets(select(scene.log(), (1, 0, 3, 1)), "after the second seek")
