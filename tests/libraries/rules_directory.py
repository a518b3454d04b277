"""Rules 41, 42, 44, 45 and 49 to 51, for a consumer's directory."""

import fcntl
import itertools
import os
import re
import shutil
import subprocess
import threading
import time
from pathlib import Path

from jobs import apply_advice, check_handled_once, describe_closed, describe_rewind, describe_step, list_skips, read_files
from kit.checks import check, run, same
from kit.consumers import DIRECTORY, LEDGER, RELEASE, SAVE_BYTES, Job, catch_up, list_handled, read_save
from kit.drivers import Handle, make_records, until
from proxy import FROM_GATEWAY, Request, answer, forward, forward_after
from rules_files import AS_SERVICE, GROUP, USER, read_owner
from scene import LANGUAGES, Scene, full_disk, let_records_age, mount_small_disk, rule

DISK, FILE, TOPIC = DIRECTORY.parent, DIRECTORY / "0", DIRECTORY / "topic"
CHANGED = f"{FILE} was changed while this consumer held it; the next start continues from its new content"
OTHER_LOG = 'belongs to another log, or is beyond its end; see "Rewind consumers" in logbroker-consumers(7)'
EDIT = "; after an edit, leave only the number"
CALLS = {  # the name of a step, and its line in the output of strace
    "write": r"p?write\w*\(\d+<([^>]*)>",
    "cut": rf"ftruncate\w*\(\d+<([^>]*)>, {SAVE_BYTES}\b",
    "empty": r"ftruncate\w*\(\d+<([^>]*)>|open\w*\(.*\"(.*)\".*O_TRUNC",
    "flush": r"f(?:data)?sync\(\d+<([^>]*)>",
    "replace": r"rename\w*\(.*\"(.*)\"",
    "create": r"mkdir\w*\(.*\"(.*)\"",
}


def open_traced(scene: Scene) -> Handle:
    calls = "trace=/^(p?write|ftruncate|open|f(data)?sync|rename|mkdir)"
    return scene.open(driver=scene.start_driver("strace", "-fy", "-s0", "--seccomp-bpf", "-o", "trace", "-e", calls))


def list_steps(*names: str) -> list[str]:
    """Returns the traced calls for the files with these names, such as "flush 0"."""
    steps = []
    for line in Path("trace").read_text().splitlines():
        calls = [(step, Path(found[found.lastindex]).name) for step in CALLS if (found := re.search(CALLS[step], line))]
        steps += [f"{step} {name}" for step, name in calls[:1] if name in names]
    return steps


def take_texts(follower: Handle) -> list[str]:
    return [text for _, _, text in follower.do("next")["records"]]


def check_order(steps: list[str], *expected: str) -> None:
    rest = iter(steps)
    check(all(step in rest for step in expected), f"the calls {steps} lack the order {expected}")


@rule(41)
def after_sigkill_only_the_current_record_repeats(scene: Scene) -> None:
    scene.fill(["a", "123456789", "c", "d"])
    Job(scene.topic, hold_on="c").await_record("c")
    scene.driver.kill()
    (place, tag), inode = FILE.read_text().split(), FILE.stat().st_ino
    same(place, "2:9:e3069283", "the place")
    same(catch_up(scene.open(driver=scene.start_driver())), ["c", "d"], "the next run")
    same((read_save(0), FILE.stat().st_ino), (4, inode), "the save and its inode")
    check(tag not in FILE.read_text(), "two runs have the same tag")


@rule(41, partitions=2, needs=("strace",))
def the_order_of_system_calls_leaves_each_file_whole(scene: Scene) -> None:
    scene.fill(["a", "b", "c"])
    topic = open_traced(scene)
    catch_up(topic, share=[0, 2])
    topic.driver.end_input()
    steps = list_steps("state", "mailer", "0", "1", "topic", "topic.new", "ledger")
    start = steps[: steps.index("write ledger")]
    check_order(start, "create mailer", "flush state")
    check_order(start, "replace topic", "flush mailer", "write 0")  # numbered files never exist without it
    for name in "0", "1":
        check_order(start, f"write {name}", f"flush {name}", "flush mailer", "replace topic", "flush mailer")
    same([step for step in steps if "topic" in step and step != "empty topic.new"],
         ["write topic.new", "flush topic.new", "replace topic"] * 2, "the calls for the file topic")
    same([step for step in start if step.endswith(" 0")][-3:], ["write 0", "cut 0", "flush 0"], "the calls after the lock")
    check("empty 0" not in steps[steps.index("flush 0") :], "the file was emptied")
    same([step for step in steps[len(start) :] if step != "flush 0"], ["write ledger", "write 0"] * 3, "the calls for the records")
    same(steps[-1], "flush 0", "the last call")
    same(re.findall(r'write\w*\(\d+<[^>]*/mailer/0>, ""\.*, (\d+)', Path("trace").read_text())[-4:], ["64"] * 4, "the sizes")


@rule(41, partitions=2)
def a_full_disk_fails_before_the_first_record_or_changes_nothing(scene: Scene) -> None:
    mount_small_disk(DISK)
    scene.spread(["a", "b"])
    for free_pages in range(4):  # the start writes topic, two files, and topic again
        shutil.rmtree(DIRECTORY, ignore_errors=True)
        with full_disk(DISK, free_pages):
            error = Job(scene.topic, until="now").run.fails("Error", saying=str(DIRECTORY))
        check("no space" in error.message.lower(), f"the error hides its cause: {error}")
        same(len(list_handled()), 2 * free_pages, "the length of the ledger")
        same(catch_up(scene.topic), ["a", "b"], "the run with free space")
    scene.spread(["c", "d"])
    with full_disk(DISK):
        same([catch_up(scene.topic), catch_up(scene.topic)], [["c", "d"], []], "two runs that need no new block")


@rule(41)
def a_read_only_disk_fails_before_the_first_record(scene: Scene) -> None:
    mount_small_disk(DISK)
    catch_up(scene.topic)
    scene.fill(["a"])
    run("mount", "-o", "remount,bind,ro", str(DISK))  # this fails if the run has left a file open
    for directory in str(DIRECTORY), str(DISK / "new"):
        error = Job(scene.topic, directory=directory).run.fails("Error", saying=directory)
        check("read-only" in error.message.lower(), f"the error hides its cause: {error}")
    same(list_handled(), [], "the ledger")


@rule(42, partitions=2, needs=("strace",), seconds=8)
def changed_files_are_flushed_when_idle_in_an_outage_at_work_and_after_an_error(scene: Scene) -> None:
    def await_flush(when: str) -> None:
        until(lambda: list_steps("0", "ledger")[-2:] == ["write 0", "flush 0"], f"a flush {when}")

    topic = open_traced(scene)
    scene.fill(make_records(50))
    job = Job(topic, hold_on="a", fail_on="bad")
    job.await_save(0, 50)
    await_flush("of an idle consumer")
    check(list_steps("0").count("flush 0") < 4 + 2 * (time.monotonic() - job.run.began), "it flushes too often")
    untouched = list_steps("1")
    scene.fill(["a"])
    job.await_record("a")
    with scene.outage():
        RELEASE.touch()
        job.await_save(0, 51)
        await_flush("in an outage")
    scene.fill(["b", "c", "bad", "d", "e", "f"])
    job.run.fails("Function")
    await_flush("after an error")
    same(list_steps("1"), untouched, "the calls for a file without news")
    before = len(list_steps("0", "ledger"))
    catch_up(topic, pause=0.8)
    check_order(list_steps("0", "ledger")[before:], "write ledger", "flush 0", "write ledger")


@rule(44, partitions=2)
def new_partitions_get_files_for_all_shares_and_begin_at_offset_0(scene: Scene) -> None:
    scene.spread(["old", "old"])
    let_records_age()
    same(catch_up(scene.topic, share=[0, 2], since="now"), [], "the first run")
    same(TOPIC.read_text(), "events 2\n", "the file topic")
    scene.set_partitions(4)
    for partition, text in enumerate("abcd"):
        scene.fill([text], partition)
    for name, remains in {"2": "", "3": "1" * 100, "topic.new": "x" * 100}.items():
        (DIRECTORY / name).write_text(remains)
    same(catch_up(scene.topic, share=[0, 2], since="now"), ["a", "c"], "the first share")
    same((TOPIC.read_text(), (DIRECTORY / "3").read_text().split()[0]), ("events 4\n", "0"), "the files topic and 3")
    same(catch_up(scene.topic, share=[1, 2], since="now"), ["b", "d"], "the second share")


@rule(44, partitions=1)
def only_an_added_partition_reports_what_retention_removed_before_it_had_a_file(scene: Scene) -> None:
    scene.fill(make_records(7))
    scene.trim(0)
    catch_up(scene.topic, share=[0, 2])
    scene.set_partitions(3)
    scene.fill(make_records(50), 1)
    scene.trim(1)
    scene.fill(["a"], 1)
    catch_up(scene.topic, share=[0, 2])
    catch_up(scene.topic, directory="first")
    catch_up(scene.topic, directory="late", since="now")
    same(list_skips(scene), [], "the skips of first starts and of another share")
    same(catch_up(scene.topic, share=[1, 2], on_gap="earliest"), ["a"], "the records of its share")
    same(catch_up(scene.topic), [], "the records of a successor")
    same(list_skips(scene), [50], "the skips")


@rule(44, needs=("strace",))
def a_parent_that_cannot_be_flushed_is_accepted_unless_its_disk_fails(scene: Scene) -> None:
    def open_failing(error: str) -> Handle:
        fault = "-P", str(DISK), "-e", "trace=fsync", "-e", f"inject=fsync:error={error}"
        return scene.open(driver=scene.start_driver("strace", "-f", "--seccomp-bpf", "-o", error, *fault))

    scene.fill(["a"])
    DISK.mkdir()
    topic = open_failing("EIO")
    Job(topic, until="now").run.fails("Error", saying=str(DISK))
    topic.follow(file=str(DISK / "lost")).start("next").fails("Error", saying=str(DISK))
    topic = open_failing("EINVAL")  # as in squashfs
    same(catch_up(topic), ["a"], "the records")
    topic.follow(file=str(DISK / "position")).do("next")


@rule(44, languages=("python", "go"), seconds=11)  # Node.js has other locks
def a_consumer_warns_while_another_process_hangs_in_the_first_start(scene: Scene) -> None:
    scene.fill(["a"])
    DIRECTORY.mkdir(parents=True)
    with (DIRECTORY / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        job = Job(scene.topic)
        until(lambda: f"another consumer of {DIRECTORY}" in scene.stderr(), "the warning")
    job.await_record("a")


@rule(44, partitions=1)
def the_slower_of_two_first_starts_keeps_the_files_of_the_faster(scene: Scene) -> None:
    scene.fill(["a"])
    overtaken = threading.Event()
    scene.proxy.script = [forward, forward_after(overtaken)]
    slower = Job(scene.proxied, since="1h")
    until(lambda: any("/offsets" in request.target for request in scene.proxy.requests), "the request for the starts")
    Job(scene.topic).await_save(0, 1)
    before = read_files()
    overtaken.set()
    slower.run.goes_on(2)
    same(read_files(), before, "the directory")
    check_handled_once(scene)


@rule(45)
def a_mistyped_topic_leaves_a_new_directory_usable(scene: Scene) -> None:
    Job(scene.open(name="evnts")).run.fails("Refused", status=404)
    catch_up(scene.topic)


@rule(45, partitions=2)
def the_position_of_a_wider_topic_is_refused(scene: Scene) -> None:
    Job(scene.topic, until="now", position="0:0,1:0,2:5").run.fails("Refused", status=409)


@rule(45, partitions=1, seconds=11)
def removed_files_cause_no_second_first_start(scene: Scene) -> None:
    job = Job(scene.topic, since="now", share=[1, 2])
    until(lambda: "has none of" in scene.stderr(), "the end of the first start")
    FILE.unlink()
    TOPIC.unlink()
    until(lambda: job.run.ended.is_set() or FILE.exists(), "the next look for partitions")
    check(not FILE.exists(), "since has applied again")
    job.run.fails("Error", saying=f"{TOPIC} is missing")


@rule(45)
def since_and_position_apply_only_to_the_first_start(scene: Scene) -> None:
    scene.fill(["a", "b"])
    position = scene.topic.follow(limit=1).do("next")["position"]
    same(catch_up(scene.topic, position=position), ["b"], "the records after the follower's position")
    for start in {"position": position}, {"since": "now"}, {"since": "1h"}:
        scene.fill(["c"])
        same(catch_up(scene.topic, **start), ["c"], f"a later start with {start}")
    TOPIC.write_text("events 0\n")
    same(catch_up(scene.topic, position=position), ["b", "c", "c", "c"], "the run after an unfinished first start")
    for options in {"share": [0, 2], "position": position}, {"share": [2, 2]}, {"share": [-1, 2]}, {"share": [0, 0]}:
        scene.topic.start("consumer", name="wrong", directory="wrong", **options).fails("BadArgument")
    check(not Path("wrong").exists(), "a bad argument has created the directory")


@rule(45)
def numbered_files_without_a_topic_are_an_error(scene: Scene) -> None:
    catch_up(scene.topic)
    advice = "write the topic's name and the number of partition files into it"
    for content in None, "", "events\n", "events -1\n", "events 4x\n":
        TOPIC.unlink(missing_ok=True)
        if content is not None:
            TOPIC.write_text(content)
        before = read_files()
        Job(scene.topic, until="now").run.fails("Error", saying=f"{TOPIC} is missing or damaged; {advice}")
        same(read_files(), before, "the directory")


@rule(49, partitions=1)
def a_person_may_write_a_number_into_a_file(scene: Scene) -> None:
    scene.fill(["a", "bad", "c"])
    Job(scene.topic, fail_on="bad").run.fails("Function")
    for content in b"2\n", b"2", b"%020d\n" % 2, b"\n \t2 " + b"a remark " * 20, "\ufeff2\r\n".encode():
        FILE.write_bytes(content)
        same((catch_up(scene.topic), read_save(0)), (["c"], 3), f"the records and the save after {content[:12]!r}")


@rule(49, partitions=1)
def a_number_in_utf_16_is_refused_and_kept(scene: Scene) -> None:
    scene.fill(["a", "bad", "c"])
    Job(scene.topic, fail_on="bad").run.fails("Function")
    for encoding in "utf-16-le", "utf-16-be":
        content = "\ufeff2\r\n".encode(encoding)
        FILE.write_bytes(content)
        Job(scene.topic, until="now").run.fails("Error", saying=f"{FILE} is in UTF-16; save it as UTF-8")
        same(FILE.read_bytes(), content, "the file")


@rule(49, partitions=1)
def an_unclear_edit_is_refused_with_advice(scene: Scene) -> None:
    scene.fill(["a", "b", "bad", "c"])
    Job(scene.topic, fail_on="bad").run.fails("Function")
    save = FILE.read_text()
    edits = {OTHER_LOG: [f"3{save[1:]}", f"1{save[1:]}"],
             f"has no offset; restore it, or write the next offset into it{EDIT}":
                 [f"0{save[1:]}", "0:3", "3,", '"3"', "offset=3", "1,003", "3.0", "14:00", "# next\n3", "partition 0 3"],
             f"has two numbers{EDIT}":
                 [f"{save}3\n", f"{save}@1767103200\r\n", "0 3", "0\t3\n", "1\u00a0003", "1\u202f003"]}
    for complaint, contents in edits.items():
        for content in contents:
            FILE.write_text(content)
            Job(scene.topic, until="now").run.fails("Error", "Refused", saying=f"{FILE} {complaint}")
            check(complaint == OTHER_LOG or FILE.read_text().split()[0] == content.split()[0], f"{content!r} was replaced")
    for content in "3 # was 2\n", f"3\n{save}", "3 12345678\n", "003\r\n\r\n":
        FILE.write_text(content)
        same(catch_up(scene.topic), ["c"], f"the records after {content!r}")


@rule(49, partitions=2, seconds=5)
def a_time_in_each_file_repeats_the_records_since_then(scene: Scene) -> None:
    scene.spread(["old", "old"])
    moment = int(time.time()) + 2
    until(lambda: time.time() > moment + 1, "a later second")
    scene.spread(["a", "b"])
    catch_up(scene.topic)
    for name in "0", "1":
        (DIRECTORY / name).write_text(f"@{moment}\n")
    same([catch_up(scene.topic), catch_up(scene.topic)], [["a", "b"], []], "the records of two runs")


@rule(49, partitions=1)
def an_edit_during_a_record_ends_the_run_and_is_kept(scene: Scene) -> None:
    def replace_by_copy() -> None:
        Path(shutil.copy(FILE, "copy")).rename(FILE)

    def change_tag() -> None:
        FILE.write_text(re.sub(r" \w{8}", " 00000000", FILE.read_text()))

    for number, edit in enumerate([lambda: FILE.write_text("0\n"), replace_by_copy, change_tag, FILE.unlink]):
        RELEASE.unlink(missing_ok=True)
        scene.fill([f"held{number}", "next"])
        job = Job(scene.topic, hold_on=f"held{number}", until="now")
        job.await_record(f"held{number}")
        edit()
        edited = read_files()
        RELEASE.touch()
        job.run.fails("Error", saying=CHANGED)
        same((read_files(), list_handled()[-1]), (edited, f"held{number}"), "the directory and the last record")


@rule(49, partitions=1, seconds=3)
def a_standby_follows_a_replaced_file_and_the_old_holder_handles_no_more(scene: Scene) -> None:
    scene.fill(["a"])
    holder = Job(scene.topic)
    holder.await_save(0, 1)
    standby = Job(scene.topic)
    until(lambda: "another consumer" in scene.stderr(), "the standby's warning")
    Path("edited").write_text("0\n")
    Path("edited").rename(FILE)
    scene.fill(["b"])
    holder.run.fails("Error", saying=CHANGED)
    standby.await_save(0, 2)
    same(list_handled(), ["a", "a", "b"], "the ledger")


@rule(50, ini="[topics]\nother = 4")
def a_wrong_file_is_named_and_kept(scene: Scene) -> None:
    catch_up(scene.topic)
    Job(scene.open(name="other")).run.fails(
        "Error", saying=f"{TOPIC} belongs to the topic events; if that topic was renamed, "
        'see "Rename a topic" in logbroker-operations(7); otherwise give each topic its own directory')
    scene.fill(["a"])
    advice = "restore it, or write the next offset into it"
    for content in b"", bytes(SAVE_BYTES), b"-1\n", b"1.5\n", b"0,1:0\n", b"1:1\n", b"now\n", b"\xff\n", "\u0661".encode():
        FILE.write_bytes(content)
        Job(scene.topic, until="now").run.fails("Error", saying=f"{FILE} has no offset; {advice}")
        same(FILE.read_bytes(), content, "the file")
    for impossible in "0:9:e3069283", "1:0:00000000", "9" * 20:
        FILE.write_text(impossible)
        Job(scene.topic, until="now").run.fails("Error", saying=f"{FILE} has no offset; {advice}")
    FILE.write_text("9" * 30)
    Job(scene.topic, until="now").run.fails("Error", "Refused", saying=str(FILE))
    FILE.unlink()
    Job(scene.topic, until="now").run.fails("Error", saying=f"{FILE} is missing; {advice}")
    same((FILE.exists(), list_handled()), (False, []), "the file's existence and the ledger")


@rule(50, partitions=2)
def another_log_is_refused_also_by_a_run_that_has_nothing_to_read(scene: Scene) -> None:
    scene.fill(["a", "b"], 1)
    catch_up(scene.topic)
    file = DIRECTORY / "1"
    for place in "1:1:00000000", "2:1:00000000", "3":
        file.write_text(place)
        for end in {}, {"until": "now"}:
            error = Job(scene.topic, **end).run.fails("Refused", status=409)
            same(error.message.partition("events: ")[2], f"409 {file} {OTHER_LOG} {describe_rewind(DIRECTORY)}", "the error")
            same(file.read_text().split()[0], place, "the place")
    for name, content in {"1": "2", "2": "0", "topic": "events 3"}.items():
        (DIRECTORY / name).write_text(content)
    Job(scene.topic, until="now").run.fails("Refused", status=409, saying=OTHER_LOG)
    check_handled_once(scene)


@rule(50, partitions=1, seconds=5)
def a_start_at_the_end_notices_another_log_before_its_first_record(scene: Scene) -> None:
    scene.fill(make_records(5))
    let_records_age()
    catch_up(scene.topic, since="now")
    same(scene.topic.follow(file="position", since="now", until="now").do("next"), None, "the first batch")
    with scene.outage():
        shutil.rmtree(scene.broker.data)
    scene.fill(make_records(8, first=100))
    Job(scene.topic, since="now").run.fails("Refused", status=409)
    scene.topic.follow(file="position", since="now").start("next").fails("Refused", status=409)


@rule(50, ini="[topics]\nnarrow = 1")
def a_topic_that_shrinks_during_a_run_is_another_log(scene: Scene) -> None:
    def shrink(request: Request) -> None:
        request.target = request.target.replace("/events/records", "/narrow/records")
        forward(request)

    scene.proxy.otherwise = shrink
    Job(scene.proxied).run.fails("Refused", status=409, saying=f"{TOPIC} {OTHER_LOG}")


@rule(50)
def the_error_for_a_damaged_record_says_how_to_step_over_it(scene: Scene) -> None:
    scene.fill(["a", "b", "damaged", "c"], 1)
    scene.damage("damaged", 1)
    text = f"events: 500 the record at offset 2 is damaged in partition 1; {describe_step(DIRECTORY, 1, 3)}"
    apply_advice(Job(scene.topic).run.fails("Refused", status=500, saying=text).message)
    catch_up(scene.topic)
    same(list_handled(), ["a", "b", "c"], "the ledger")
    file = Path("ann's $position").resolve()
    follower = scene.topic.follow(file=str(file))
    same(take_texts(follower), ["a", "b"], "the first batch")
    apply_advice(follower.start("next").fails("Refused", status=500, saying=describe_step(file, 1, 3)).message)
    same(take_texts(scene.topic.follow(file=str(file))), ["c"], "the batch after the step")


@rule(50, partitions=2)
def the_command_in_a_409_rewinds_a_consumer_and_a_follower(scene: Scene) -> None:
    scene.fill(["a", "b", "c"], 1)
    catch_up(scene.topic)
    (DIRECTORY / "1").write_text("3:1:00000000")
    Path("position").write_text("0:0,1:3:1:00000000")
    for call in Job(scene.topic).run, scene.topic.follow(file="position").start("next"):
        apply_advice(call.fails("Refused", status=409).message, POSITION="0:0,1:2")
    same([catch_up(scene.topic), take_texts(scene.topic.follow(file="position"))], [["c"], ["c"]], "the records")


@rule(50)
def the_error_for_a_gap_says_how_to_step_over_it(scene: Scene) -> None:
    """Only Kafka has such gaps. tests/kafka/readers.sh checks the gateway's text."""
    cause = "offset 2 has no record in partition 1"
    refuse = answer(500, FROM_GATEWAY | {"Logbroker-Partition": "1"}, f"{cause}; go on at offset 5; the server's log says why")
    scene.proxy.script = [lambda request: (refuse if "/records" in request.target else forward)(request)] * 20
    Job(scene.proxied).run.fails("Refused", status=500, saying=f"events: 500 {cause}; {describe_step(DIRECTORY, 1, 5)}")
    file = Path("position").resolve()
    file.write_text("1:2")
    scene.proxied.follow(file=str(file)).start("next").fails("Refused", status=500, saying=f"{cause}; {describe_step(file, 1, 5)}")


@rule(50, ini="[log]\nsegment_bytes = 4KiB")
def a_consumer_waits_at_a_lost_segment_until_its_file_is_moved_on(scene: Scene) -> None:
    records = make_records(3, 4000)
    for record in records:
        scene.fill([record], 1)
    with scene.outage():
        sorted(scene.broker.data.glob("events-1/*.log"))[1].unlink()
    job = Job(scene.topic)
    job.await_save(1, 1)
    until(lambda: describe_closed("1") in scene.stderr(), "a warning")
    job.stop()
    (DIRECTORY / "1").write_text("2\n")
    catch_up(scene.topic)
    same(list_handled(), [records[0], records[2]], "the ledger")


@rule(50, ini="[log]\nsegment_bytes = 4KiB")
def at_an_accepted_loss_readers_read_the_other_partitions_until_seek(scene: Scene) -> None:
    records = make_records(3, 4000)
    for record in records:
        scene.fill([record], 1)
    with scene.outage():
        sorted(scene.broker.data.glob("events-1/*.log"))[1].unlink()
        subprocess.run(["logbroker", "repair", "--apply", scene.broker.data / "events-1"], capture_output=True)
        run("logbroker", "verify", str(scene.broker.data))
    job, follower = Job(scene.topic), scene.topic.follow(file="position")
    job.await_save(1, 1)
    same(take_texts(follower), records[:1], "the batch before the gap")
    for partition in 0, 2:
        scene.fill([f"other{partition}"], partition)
        job.await_save(partition, 1)
        same(take_texts(follower), [f"other{partition}"], "the batch of another partition")
    until(lambda: scene.stderr().count(describe_closed("1")) >= 2, "the warning of each reader")
    job.stop()
    follower.do("stop")
    follower.do("next")
    for path in "state/mailer", "position":
        apply_advice(scene.broker.log(), PATH=path)
    same([catch_up(scene.topic), take_texts(scene.topic.follow(file="position"))], [records[2:]] * 2, "the records after the gap")


@rule(51, all_drivers=True, languages=("python",), needs=("go", "node"), seconds=5)
def a_directory_passes_from_each_language_to_each_other(scene: Scene) -> None:
    scene.spread(make_records(20))
    topics = {language: scene.open(driver=scene.start_driver(language=language)) for language in LANGUAGES}
    for first, second in itertools.permutations(LANGUAGES, 2):
        Job(topics[first], fail_on="r000010").run.fails("Function")
        catch_up(topics[second])
        same(catch_up(topics[first]), [], f"the records of {first} after {second}")
        same(sorted(list_handled()), make_records(20), f"the ledger of {first} and {second}")
        shutil.rmtree(DIRECTORY)
        LEDGER.unlink()


@rule(51, all_drivers=True, languages=("python",), needs=("go", "node"), partitions=1, seconds=5)
def of_two_languages_at_once_only_one_handles_a_record(scene: Scene) -> None:
    go, node = (scene.open(driver=scene.start_driver(language=language)) for language in ("go", "node"))
    scene.fill(["a"])
    holder = Job(scene.topic)
    holder.await_save(0, 1)
    save, standby = FILE.read_text(), Job(go)
    until(lambda: "another consumer" in scene.stderr(), "the warning of Go")
    standby.stop()
    unaware = Job(node)
    until(lambda: FILE.read_text() != save, "the tag of Node.js")
    scene.fill(["b"])
    holder.run.fails("Error", saying=CHANGED)
    unaware.await_save(0, 2)
    check_handled_once(scene)


@rule(51, needs_root=True)
def a_run_as_root_does_not_lock_the_service_out(scene: Scene) -> None:
    DISK.mkdir()
    LEDGER.touch()
    for path in DISK, LEDGER:
        os.chown(path, USER, GROUP)
    scene.fill(["a"])
    Job(scene.topic).await_save(0, 1)
    scene.driver.kill()
    for path in DIRECTORY, *DIRECTORY.iterdir():
        same(read_owner(path), (USER, GROUP), f"the owner of {path}")
    scene.set_partitions(5)
    scene.fill(["b"], 0)
    scene.fill(["c"], 4)
    same(catch_up(scene.open(driver=scene.start_driver(*AS_SERVICE))), ["b", "c"], "the records of the service")
