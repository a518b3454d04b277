"""Runs a released driver against today's gateway, and passes positions between it and today's driver.

    compat_libraries.py RELEASE_DIRECTORY LANGUAGE GATEWAY_ADDRESS GATEWAY_PID

compat.sh starts the broker and the gateway; the last check stops the gateway.
Each driver uses the library of its own source tree; see tests/kit/drivers.py.
"""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

from kit import TOP
from kit.checks import same
from kit.consumers import Job, catch_up, follow_to_end, join, read_ledger, take_rest
from kit.drivers import PATIENCE, WITH_PRODUCER, Driver, Handle, make_records, start_driver, until

RELEASE, LANGUAGE, GATEWAY, GATEWAY_PID = sys.argv[1:]
KEYS = ["a", "b", "c", "d", "a b&c=%", "\xff"]


def open_topic(driver: Driver, name: str = "t", address: str = GATEWAY) -> Handle:
    return driver.create("topic", "topic", url=f"http://{address}/topics/{name}")


def read_log() -> list[list[Any]]:
    lines = subprocess.check_output(["logbroker", "consume", "-o", "jsonl", "t"]).splitlines()
    return sorted([record["partition"], record["offset"], record["payload"]] for record in map(json.loads, lines))


def every_write_is_stored_by_its_key(topic: Handle) -> None:
    records = make_records(len(KEYS))
    homes = [(topic.do("append", record=record, key=key)["partition"], record) for record, key in zip(records, KEYS, strict=True)]
    topic.do("append_many", records=records, keys=KEYS, ack="forced")
    copies = 2
    if LANGUAGE in WITH_PRODUCER:
        producer = topic.producer()
        producer.do("send", records=records, keys=KEYS)
        producer.do("close")
        copies += 1
    same(sorted((partition, text) for partition, _, text in read_log()), sorted(homes * copies), "the log")


def read_gives_every_page(topic: Handle) -> None:
    before = len(read_log())
    topic.do("append_many", records=make_records(120, 20_000))
    log = read_log()
    same(len(log), before + 120, "the number of records")
    same(topic.read_all(), log, "the records")
    same(topic.read_all(since="1h", partitions=[1]), [row for row in log if row[0] == 1], "partition 1")


def followers_continue_each_other(*topics: Handle) -> None:
    """Each saves the file after one batch. The last reads the rest, and then waits for a new record."""
    seen, count = [], len(read_log())
    for topic in topics[:-1]:
        follower = topic.follow(file="position", limit=7)
        seen += follower.do("next")["records"]
        follower.do("stop")
        same(follower.do("next"), None, "the batch after stop")
    follower = topics[-1].follow(file="position")
    while len(seen) < count:
        seen += follower.do("next")["records"]
    waiting = follower.start("next")
    topics[-1].do("append", record="late")
    same(sorted(seen + waiting.result()["records"]), read_log(), "the records of all followers")
    follower.do("leave")


def consumers_continue_each_other(first: Handle, second: Handle) -> None:
    """They take turns with one directory: after an error of the function, as a standby, and with one share each."""
    first.do("append_batch", records=["good", "bad", "next"], partition=0)
    Job(first, fail_on="bad").run.fails("Function")
    holder = Job(second)
    until(lambda: len(read_ledger()) >= len(read_log()), "the rest of the records")
    standby = Job(first)
    until(lambda: "another consumer" in Path("stderr").read_text(), "the standby's warning")
    holder.stop()
    second.do("append", record="taken-over")
    standby.await_record("taken-over")
    standby.stop()
    second.do("append_many", records=make_records(len(KEYS)), keys=KEYS)
    for number, topic in enumerate((first, second)):
        catch_up(topic, share=[number, 2])
    same([catch_up(first), catch_up(second)], [[], []], "the records of later runs")
    same(sorted(read_ledger(), key=lambda record: record[0]), read_log(), "the ledger, by partition")


def offsets_begin_and_end_a_read(topic: Handle) -> None:
    log = read_log()
    ends = {str(number): sum(partition == number for partition, _, _ in log) for number in range(4)}
    same(topic.do("offsets", at="now"), ends, "the ends")
    place = topic.do("append_batch", records=["a", "b"], partition=2)
    same(topic.read_all(offsets=ends, until="now"), [[2, place["offset"], "a"], [2, place["offset"] + 1, "b"]], "the new records")


def followers_with_until_get_each_record_once(topic: Handle, current: Handle) -> None:
    log = read_log()
    follower = topic.follow(until="now", limit=7)
    batches = [follower.do("next")]
    topic.do("append_many", records=make_records(len(KEYS)), keys=KEYS)
    batches += take_rest(follower)
    same(join(batches), log, "the first run")
    batches += follow_to_end(topic, position=batches[-1]["position"])
    same(join(batches), read_log(), "both runs")
    position = batches[-1]["position"]
    same(follow_to_end(topic, position=position), [], "a run with nothing new")
    place = topic.do("append", record="last", partition=0)
    same(current.follow(position=position).do("next")["records"], [[0, place["offset"], "last"]], "the batch of today's follower")
    topic.follow(position="0:0,1:1:1:00000000", until="now").start("next").fails("Refused", status=409)


def refusals_keep_their_status(driver: Driver) -> None:
    small, absent, every_byte = open_topic(driver, "small"), open_topic(driver, "absent"), bytes(range(256)).decode("latin-1")
    same(small.do("append", record=every_byte, partition=0, expect=0), {"partition": 0, "offset": 0}, "the place")
    small.start("append", record="a", partition=0, expect=0, timeout=PATIENCE).fails("Refused", status=409)
    small.start("append", record="x" * 100_000, timeout=PATIENCE).fails("Refused", status=413)
    same(small.read_all(), [[0, 0, every_byte]], "the records")
    absent.start("append", record="a", timeout=PATIENCE).fails("Refused", status=404)
    absent.read(timeout=PATIENCE).start("take").fails("Refused", status=404)
    absent.follow().start("next").fails("Refused", status=404)


def append_batch_and_a_named_follower_work(topic: Handle) -> None:
    end = sum(partition == 1 for partition, _, _ in read_log())
    follower = topic.follow(file="named", offsets=topic.do("offsets", at="now"), label="audit")
    waiting = follower.start("next")
    until(Path("named").exists, "the follower's start")
    same(topic.do("append_batch", records=["a", "b"], partition=1), {"partition": 1, "offset": end}, "the place")
    same(waiting.result()["records"], [[1, end, "a"], [1, end + 1, "b"]], "the batch")
    follower.do("leave")
    same(topic.read_all(since="now"), [], "the records since now")
    topic.read(partitions=[7], timeout=PATIENCE).start("take").fails("Refused", status=404, saying="has no partition")


def the_brokers_own_port_names_the_gateway(driver: Driver) -> None:
    topic = open_topic(driver, address=os.environ["LOGBROKER_ADDR"])
    for size in 1, 8_000_000:
        topic.start("append", record="x" * size, timeout=PATIENCE).fails("Refused", status=400, saying="loggateway")
    topic.follow().start("next").fails("Refused", status=400, saying="loggateway")


def an_outage_is_known_to_store_nothing(topic: Handle) -> None:
    os.kill(int(GATEWAY_PID), signal.SIGTERM)
    until(lambda: not Path("/proc", GATEWAY_PID).exists(), "the end of the gateway")
    topic.start("append", record="a", timeout=0.3).fails("Unavailable")


def main() -> None:
    os.symlink("stderr", "drivers.err")  # compat.sh shows *.err after a failure
    released, current = start_driver(Path(RELEASE), LANGUAGE), start_driver(TOP, LANGUAGE)
    try:
        topic = open_topic(released)
        every_write_is_stored_by_its_key(topic)
        read_gives_every_page(topic)
        followers_continue_each_other(topic, open_topic(current), topic)
        refusals_keep_their_status(released)
        the_brokers_own_port_names_the_gateway(released)
        append_batch_and_a_named_follower_work(topic)
        offsets_begin_and_end_a_read(topic)
        consumers_continue_each_other(topic, open_topic(current))
        followers_with_until_get_each_record_once(topic, open_topic(current))
        an_outage_is_known_to_store_nothing(topic)
    finally:
        released.kill()
        current.kill()


main()
