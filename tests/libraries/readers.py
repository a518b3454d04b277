"""Each kind of reader whose position `logbroker seek` can move, with the same calls for all kinds."""

import json
import subprocess
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

from kit.case import NATIVE_PORT
from kit.checks import Failure, check, same
from kit.consumers import follow_to_end, join
from kit.drivers import PATIENCE, Handle, until
from scene import Scene

ADDRESS = f"127.0.0.1:{NATIVE_PORT}"
TOOL = "logbroker", "-b", ADDRESS
LANGUAGES = "python", "go", "node"
Records = list[list[Any]]  # partition, offset and text


class Reader:
    """A share is a range of partitions, such as range(1, 4, 2) for the second of two. None means the whole topic."""

    def __init__(self, language: str, topic: Handle | None = None) -> None:
        self.name = f"{language}'s {type(self).__name__}"
        self.language = language
        self.topic = topic
        self.path = Path(self.name, "position").resolve()  # a printed command must quote this name
        self.path.parent.mkdir()
        self.output = Path(f"{self.name}.out").resolve()

    def run(self, share: range | None, to_end: bool) -> None:
        """Writes a line "PARTITION OFFSET TEXT" into `output` for each record."""
        raise NotImplementedError

    def kill(self) -> None:
        self.topic.driver.kill()

    def start(self, share: range | None = None, to_end: bool = False) -> None:
        self.output.write_text("")
        self.running: Future[None] = ThreadPoolExecutor(1).submit(self.run, share, to_end)

    def list_records(self) -> Records:
        """Returns the records of the last run by partition, each in the order of delivery."""
        lines = map(str.split, self.output.read_text().split("\n")[:-1])
        return sorted(([int(partition), int(offset), text] for partition, offset, text in lines), key=lambda record: record[0])

    def await_records(self, count: int) -> None:
        until(lambda: self.running.done() or len(self.list_records()) >= count, f"{count} records of {self.name}")
        if self.running.done():
            raise Failure(f"{self.name} has ended: {self.running.exception()}")

    def ends_with(self, expected: Records, when: str) -> None:
        error = self.running.exception(PATIENCE)
        check(not error, f"{self.name} {when}: {error}")
        same(self.list_records(), expected, f"the records of {self.name} {when}")

    def gets(self, expected: Records, when: str, share: range | None = None) -> None:
        self.start(share, to_end=True)
        self.ends_with(expected, when)

    def is_refused(self, *texts: str) -> None:
        """A run must fail with one of the texts."""
        self.start(to_end=True)
        error = self.running.exception(PATIENCE)
        check(any(text in str(error) for text in texts), f"the error of {self.name}: {error}; expected one of {texts}")

    def format_seek(self, arguments: str) -> list[str]:
        return [*TOOL, "seek", "--checkpoint", str(self.path), *arguments.split()]

    def seek(self, arguments: str, status: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(self.format_seek(arguments), capture_output=True, text=True)
        check(done.returncode == status, f"seek {arguments} for {self.name}: status {done.returncode}, not {status}: {done.stderr}")
        return done

    def read_files(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.path.parent.rglob("*") if path.is_file()}

    def note(self, records: Iterable[Iterable[Any]]) -> None:
        with self.output.open("a") as output:
            for record in records:
                print(*record, file=output, flush=True)


class Consumer(Reader):
    def run(self, share: range | None, to_end: bool) -> None:
        options = ({"share": [share.start, share.step]} if share else {}) | ({"until": "now"} if to_end else {})
        self.consumer = self.topic.consumer(directory=str(self.path), **options)
        self.consumer.start("run", ledger=str(self.output)).result(None)

    def stop(self) -> None:
        self.consumer.do("stop")


class Follower(Reader):
    """A run to the end saves a plain position."""

    def run(self, share: range | None, to_end: bool) -> None:
        options = ({"partitions": list(share)} if share else {}) | ({"until": "now"} if to_end else {})
        follower = self.topic.follow(file=str(self.path), **options)
        while batch := follower.start("next").result(None):
            self.note(batch["records"])


class OpaqueFollower(Follower):
    """It follows without until, and so saves an opaque position."""

    def gets(self, expected: Records, when: str, share: range | None = None) -> None:
        options = {"partitions": list(share)} if share else {}
        follower = self.topic.follow(file=str(self.path), **options)
        batches = []
        while len(join(batches)) < len(expected):
            batches.append(follower.do("next"))
        follower.do("stop")
        same(follower.do("next"), None, "the batch after stop")
        position = self.path.read_text().strip()
        check(":" not in position, f"{self.name} has the plain position {position} {when}")
        batches += follow_to_end(self.topic, position=position, **options)
        same(join(batches), expected, f"the records of {self.name} {when}")


class Tool(Reader):
    def run(self, share: range | None, to_end: bool) -> None:
        selection = ["-p", ",".join(map(str, share))] if share else []
        command = [*TOOL, "consume", "--to", "end" if to_end else "never", "--checkpoint", self.path, "-o", "jsonl", *selection]
        with subprocess.Popen([*command, "--allow-pipe", "events"], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as self.process:
            self.note((each["partition"], each["offset"], each["payload"]) for each in map(json.loads, self.process.stdout))
            errors = self.process.stderr.read()
        if self.process.returncode != 0:
            raise Failure(f"status {self.process.returncode}: {errors}")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def open_topics(scene: Scene, languages: Iterable[str] = LANGUAGES) -> dict[str, Handle]:
    return {language: scene.open(driver=scene.start_driver(language=language)) for language in languages}


def make_readers(scene: Scene, *kinds: type[Reader], languages: Iterable[str] = LANGUAGES) -> list[Reader]:
    """Returns a reader of each kind in each language, but only one Tool."""
    topics = open_topics(scene, languages)
    readers = [kind(language, topic) for language, topic in topics.items() for kind in kinds if kind is not Tool]
    return [*readers, Tool("logbroker")] if Tool in kinds else readers
