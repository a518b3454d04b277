"""Restores a point for campaign.py, and compares the result with what the clients have noted."""

import json
import os
import re
import shutil
import sys
from datetime import datetime
from pathlib import Path

from campaign_load import LIBRARY, PARTITIONS, TOPICS, Broker, Load, Partition, run_tool

sys.path.insert(0, str(LIBRARY))
import logbroker  # noqa: E402


def parse_time(piece: Path) -> float:
    return datetime.fromisoformat(piece.name.split("-")[1]).timestamp()


def find_points(dest: Path) -> list[Path]:
    """Return the last 50, in the order of their folders and numbers."""
    pieces = sorted((top, name) for top, _, names in os.walk(dest) for name in names)
    assert not any(name.endswith(".late") for _, name in pieces), "the writer sent a late point"
    points = [piece for piece in pieces if piece[1].endswith(".point")]
    return [Path(*point) for point in points[-50:]]


def read_records(broker: Broker, *arguments: object) -> list[dict]:
    return json.loads(run_tool("-b", broker.address, "consume", "-o", "json", *arguments).stdout)


class Restore:
    """The constructor restores and checks. `time` is that of the point, or 0 if the destination has no point yet."""

    def __init__(self, load: Load, dest: Path, write_mode: str, *options: str, statuses: tuple[int, ...] = (0,)) -> None:
        self.load = load
        self.home = load.broker.home / "restored"
        self.offsets: dict[Partition, range] = {}
        self.time = 0.0
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir()
        done = run_tool("restore", *options, "--positions", self.home / "positions", dest, self.home / "data", statuses=statuses)
        if done.returncode != 0:
            return
        self.time = datetime.fromisoformat(re.search(r"restored the point of (\S+Z)", done.stderr)[1]).timestamp()
        # A round reads the positions just before its own time.
        self.previous_time = max((time for time in map(parse_time, find_points(dest)) if time < self.time), default=0)
        self.verify_files()
        broker = Broker(self.home)
        broker.start(write_mode)
        try:
            self.check_records(broker)
            for partition, offsets in self.offsets.items():
                assert broker.append(partition, ["new"]) == offsets.stop, f"{partition} does not continue after {offsets}"
            self.check_consumers(broker)
        finally:
            broker.kill()

    def verify_files(self) -> None:
        report = run_tool("verify", "-o", "jsonl", self.home / "data").stdout
        assert '"kind"' not in report, f"verify has findings: {report}"

    def check_records(self, broker: Broker) -> None:
        found: dict[Partition, dict[int, str]] = {partition: {} for partition in PARTITIONS}
        for topic in TOPICS:
            for record in read_records(broker, topic):
                found[topic, record["partition"]][record["offset"]] = record["payload"]
        for partition, records in found.items():
            offsets = self.offsets[partition] = broker.find_offsets(partition)
            assert list(records) == list(offsets), f"{partition} lacks records of {offsets}"
            end = self.load.acknowledged.before(partition, self.time)
            assert offsets.stop >= end, f"{partition} has {offsets}, but {end} records were acknowledged before the point"
            start = self.load.trimmed.before(partition, self.time)
            assert offsets.start >= start, f"{partition} has {offsets}, but was trimmed to {start} before the point"
            for offset, record in records.items():
                unanswered = record if record in self.load.unanswered[partition] else None
                assert record == self.load.records[partition].get(offset, unanswered), f"{partition} differs at {offset}"

    def check_consumers(self, broker: Broker) -> None:
        places = {name: self.home / "positions" / path.relative_to("/") for name, path in self.load.directories.items()}
        records = read_records(broker, "--allow-pipe", "--checkpoint", places["tool"] / "position", "kept")
        got = {"tool": [(record["partition"], record["offset"]) for record in records], "library": []}
        consumer = logbroker.Topic(broker.kept_url).consumer(places["library"], until="now")
        consumer.run(lambda record: got["library"].append((record.partition, record.offset)))
        for name in got:
            for number in range(TOPICS["kept"]):
                self.check_consumer(name, number, [offset for where, offset in got[name] if where == number])

    def check_consumer(self, name: str, number: int, offsets: list[int]) -> None:
        who = f"the {name}'s consumer of kept/{number}"
        end = self.offsets["kept", number].stop
        assert offsets and offsets == list(range(offsets[0], end + 1)), f"{who} did not read up to the new record {end}: {offsets}"
        skipped = [offset for offset in range(offsets[0]) if (number, offset) not in self.load.handled[name]]
        assert not skipped, f"{who} skips {skipped}"
        saved = self.load.saved[name].before(("kept", number), self.previous_time)
        assert offsets[0] >= saved, f"{who} starts at {offsets[0]}, but had saved {saved} before the previous point"

    def check_starts(self, starts: dict[Partition, int]) -> None:
        """`starts` are the log starts of the original broker at some time after the point."""
        for partition, offsets in self.offsets.items():
            assert offsets.start <= starts[partition], f"{partition} has {offsets}, but the broker starts at {starts[partition]}"
