"""Lets a library save positions, or continue from saved ones. make.sh describes the files.

    readers.py URL write LANGUAGE TREE        with the library of that source tree, into the folder LANGUAGE
    readers.py URL open LANGUAGE PATH...      with today's library
"""

import os
import sys
from pathlib import Path
from typing import Any

sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

from kit import TOP
from kit.checks import check, same
from kit.consumers import LEDGER, read_ledger
from kit.drivers import Handle, start_driver

URL, ACTION, LANGUAGE, *PATHS = sys.argv[1:]


def note_next(path: Path, handled: list[list[Any]]) -> None:
    check(handled, f"{path}: the reader has handled no record")
    offsets = dict.fromkeys(range(3), 0) | {partition: offset + 1 for partition, offset, _ in handled}
    Path(f"{path}.next").write_text("".join(f"{partition} {offset}\n" for partition, offset in offsets.items()))


def write_file(topic: Handle, path: Path) -> None:
    follower = topic.follow(file=str(path), limit=7)
    handled = follower.do("next")["records"] + follower.do("next")["records"]
    follower.do("stop")
    same(follower.do("next"), None, "the batch after stop")
    note_next(path, handled)


def write_directory(topic: Handle, path: Path) -> None:
    LEDGER.unlink(missing_ok=True)
    topic.consumer(directory=str(path)).start("run", ledger=str(LEDGER), fail_on="1-6").fails("Function")
    note_next(path, read_ledger())


def write_all(topic: Handle, tree: Path) -> None:
    folder = Path(LANGUAGE)
    folder.mkdir()
    write_file(topic, folder / "follower")
    if (tree / "client/go/consumer.go").exists():
        write_directory(topic, folder / "consumer")


def continue_file(topic: Handle, path: Path, ends: dict[str, int]) -> list[list[Any]]:
    follower, handled = topic.follow(file=str(path)), []
    while not all([int(partition), end - 1] in (record[:2] for record in handled) for partition, end in ends.items()):
        handled += follower.do("next")["records"]
    follower.do("leave")
    return handled


def continue_directory(topic: Handle, path: Path) -> list[list[Any]]:
    LEDGER.unlink(missing_ok=True)
    topic.consumer(directory=str(path), until="now").do("run", ledger=str(LEDGER))
    return read_ledger()


def open_all(topic: Handle) -> None:
    ends = topic.do("offsets", at="now")
    for path in map(Path, PATHS):
        starts = map(str.split, Path(f"{path}.next").read_text().splitlines())
        expected = [[int(number), offset, f"{number}-{offset}"] for number, start in starts
                    for offset in range(int(start), ends[number])]
        handled = continue_directory(topic, path) if path.is_dir() else continue_file(topic, path, ends)
        same(sorted(handled, key=lambda record: record[0]), expected, f"the records after {path}")


def main() -> None:
    if not Path("drivers.err").is_symlink():
        os.symlink("stderr", "drivers.err")  # check shows *.err after a failure
    tree = Path(PATHS[0]).resolve() if ACTION == "write" else TOP
    driver = start_driver(tree, LANGUAGE)
    try:
        topic = driver.create("topic", "topic", url=URL)
        if ACTION == "write":
            write_all(topic, tree)
        else:
            open_all(topic)
    finally:
        driver.kill()


main()
