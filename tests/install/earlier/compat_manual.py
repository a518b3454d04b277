"""Runs the services of a release's logbroker-libraries(3) on today's runtimes, with the library of a source tree.

    compat_manual.py RELEASE_DIRECTORY TREE LANGUAGE GATEWAY_ADDRESS

The page's producer appends to the topic "events", and its consumer prints the records. Both must end cleanly after SIGTERM.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

from kit.checks import same
from kit.drivers import PATIENCE, until
from kit.manual import list_displays

RELEASE, TREE, LANGUAGE, GATEWAY = sys.argv[1:]
LIBRARY = Path(TREE, "client", LANGUAGE)
IMPORT = {"python": "import logbroker", "go": '/logbroker"', "node": 'from "logbroker"'}[LANGUAGE]


def install_library() -> None:
    if LANGUAGE == "go":
        shutil.copytree(LIBRARY, "internal/logbroker", ignore=shutil.ignore_patterns("go.mod"))
        module = Path(RELEASE, "client/go/go.mod").read_text()  # A module of that time keeps its "go" line.
        Path("go.mod").write_text(module.replace("module logbroker", "module example.com/shop"))
    elif LANGUAGE == "node":
        shutil.copytree(LIBRARY, "node_modules/logbroker")
    else:
        shutil.copytree(LIBRARY / "logbroker", "logbroker")


def prepare(name: str, mark: str) -> list[str]:
    """Returns the command for the page's program that has this text. Only its address and its directory change."""
    [text] = [text for text in list_displays(f"{RELEASE}/man/logbroker-libraries.3")
              if IMPORT in text and "SIGTERM" in text and mark in text]
    file = Path(name).with_suffix({"python": ".py", "go": ".go", "node": ".mjs"}[LANGUAGE])
    file.write_text(text.replace("localhost:9094", GATEWAY).replace("/var/lib", os.getcwd()))
    if LANGUAGE != "go":
        return [sys.executable if LANGUAGE == "python" else "node", str(file)]
    subprocess.run(["go", "build", "-trimpath", "-buildvcs=false", file], check=True)
    return [f"./{name}"]


def read_ticks(text: str) -> list[str]:
    return re.findall(r"tick \d+", text)


def read_log() -> list[str]:
    return read_ticks(subprocess.check_output(["logbroker", "consume", "events"], text=True))


def read_output() -> list[str]:
    return read_ticks(Path("printed").read_text())


def main() -> None:
    install_library()
    commands = prepare("producer", "tick"), prepare("consumer", "/var/lib/audit")
    with open("printed", "w") as printed, open("programs.err", "w") as errors:
        producer, consumer = (subprocess.Popen(command, stdout=printed, stderr=errors) for command in commands)
    try:
        until(lambda: len(read_output()) >= 3, "three printed records")
        producer.terminate()
        same(producer.wait(PATIENCE), 0, "the producer's status")
        log = read_log()
        same(log, [f"tick {n}" for n in range(len(log))], "the log")
        until(lambda: len(read_output()) >= len(log), "the other records")
        consumer.terminate()
        same(consumer.wait(PATIENCE), 0, "the consumer's status")
        same(read_output(), log, "the printed records")
    finally:
        producer.kill()
        consumer.kill()


main()
