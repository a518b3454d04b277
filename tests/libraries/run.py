#!/usr/bin/env python3
"""Runs one table of cases against the client libraries, each case on a real broker of its own.

    LOGBROKER_BUILD=DIR tests/libraries/run.py [--keep] [--list] [--kafka] [--sample | --variants]
                                               [LANGUAGE | [LANGUAGE]:CASE]...

LANGUAGE is python, asyncio, go or node. CASE may be a pattern:

    07-*            the rows for rule 7 of README; rule 0 is the interface itself
    follow-kill     append, append_many, producer, read or follow in a mishap of kit/mishaps.py
    nginx-*         the same rows through the recipe of loggateway(8), with TLS, a password and a path prefix
    kafka-*         with --kafka: each row in one language, against logbroker-kafka serve --gateway on a mock cluster
    shared-*        with --kafka --variants: the same with --shared; kafka-nginx-* also needs both options
    own             LANGUAGE/run.sh: what only one language has, such as fork (rule 1), logging (2), signals (16) and exit (23)

The drivers use this Python, and go and node from PATH. --keep keeps the directory of each case, with stderr and broker.err.

    rules_*.py      the rows for the rules
    programs.py     the rows for the mishaps
    scene.py        the fields of a row, and the broker, relay and nginx that it gets
    kafka.py        serve and its cluster, in place of that broker
    kafka.list      the rows that cannot apply to serve
    readers.py      how a row runs each kind of reader, and logbroker seek
    proxy.py        a proxy that gives scripted answers
    name_server.py  a name server that a row controls

kit/drivers.py shows how a row calls a library, and kit/consumers.py how it runs a consumer.

As in tests/manual/examples, each case has its own network, mount and process namespaces.
"""

import argparse
import importlib
import os
import re
import shutil
import subprocess
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from fnmatch import fnmatch
from functools import partial
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

import kafka  # noqa: E402
from kit import SCALE, runner  # noqa: E402
from kit.checks import Failure, run  # noqa: E402
from kit.launcher import PROCESSORS, Launcher  # noqa: E402
from kit.nginx import behind_nginx  # noqa: E402
from kit.roles import Role  # noqa: E402
from kit.table import VARIANTS, Row  # noqa: E402
from scene import DRIVERS, NGINX, PASSWORD, PREFIX, TABLE, Entry, Scene  # noqa: E402

PROGRAMS = {"python": "python3", "asyncio": "python3", "go": "go", "node": "node"}
OWN = Entry("own", lambda _: None, languages=("python", "go", "node"), seconds=20)
ON_KAFKA = "go", "node", "python", "asyncio"  # a row runs there in the first of these that it has
CASE_SECONDS = 400 * SCALE
CASES_PER_PROCESSOR = 20  # the cases mostly wait


class Cell(NamedTuple):
    language: str
    way: str
    entry: Entry
    server: str = ""

    def __str__(self) -> str:
        return f"{self.language}:{self.server}{self.way}{self.entry.name}"

    def is_variant(self) -> bool:
        return self.entry.mishap in VARIANTS or self.server == "shared-" or (self.server, self.way) == ("kafka-", "nginx-")


def list_cells() -> list[Cell]:
    for path in [*sorted(HERE.glob("rules_*.py")), HERE / "programs.py"]:
        importlib.import_module(path.stem)
    for where, pattern in kafka.read_list():
        if where not in ("both", "shared") or not any(fnmatch(entry.name, pattern) for entry in TABLE):
            sys.exit(f"run.py: error: '{where} {pattern}' in {kafka.LIST} matches no row; correct or remove that line")
    entries = sorted([*TABLE, OWN], key=lambda entry: entry.name)
    cells = [Cell(language, way, entry) for entry in entries for way in entry.ways for language in entry.languages]
    return cells + [cell._replace(server=server) for server in kafka.SERVERS for cell in cells
                    if cell.entry is not OWN and cell.language == min(cell.entry.languages, key=ON_KAFKA.index)]


def choose_cells(options: argparse.Namespace) -> list[Cell]:
    cells = [cell for cell in list_cells() if cell.is_variant() == options.variants and (options.kafka or not cell.server)]
    if options.sample:
        cells = [cell for cell in cells if cell.entry.sample and cell.way not in NGINX]
    return runner.choose({str(cell): cell for cell in cells}, options.cases)


def run_inside(cell: Cell, scratch: Path) -> int:
    """Runs one case as the first process of its namespaces."""
    run("mount", "--bind", ".", str(scratch))  # the rows have resolved their paths there, at their import
    os.chdir(scratch)
    try:
        scene = (kafka.KafkaScene if cell.server else Scene)(cell.entry, cell.language, cell.way, cell.server)
        cell.entry.play(scene)
        scene.check_output()
    except Failure as failure:
        rows = [frame for frame in traceback.extract_tb(failure.__traceback__) if "/rules_" in frame.filename]
        print(failure, *(f"({Path(frame.filename).name}:{frame.lineno})" for frame in rows[:1]))
        return 1
    return 0


def prepare_nginx(directory: Path) -> None:
    """Follows the recipe. Only the paths of files, the host's name and the prefix differ from the printed text."""
    row = behind_nginx(Row("recipe", "", Role(), {}))
    edits = {"passwd -6": f"passwd -6 {PASSWORD}", "location / ": f"location {PREFIX}/ ", ":9094;": ":9094/;"}
    if error := runner.prepare(replace(row, edits=row.edits | edits), directory):
        sys.exit(f"run.py: error: nginx: {error}")


def run_own(launcher: Launcher, language: str, directory: Path) -> tuple[bool, str]:
    try:
        with launcher.starting:  # these tests keep starting programs
            done = subprocess.run([HERE / language / "run.sh", os.environ["LOGBROKER_BUILD"]], cwd=directory, timeout=CASE_SECONDS,
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")
    except (OSError, subprocess.TimeoutExpired) as error:
        return False, str(error)
    return done.returncode == 0, done.stdout.strip() or f"status {done.returncode}"


def run_cell(launcher: Launcher, cell: Cell, scratch: Path) -> str:
    """Returns why the case failed, or nothing."""
    directory = scratch / str(cell).replace(":", ".")
    if cell.way in NGINX:
        shutil.copytree(scratch / "nginx", directory)
    directory.mkdir(exist_ok=True)
    passed, text = run_own(launcher, cell.language, directory) if cell.entry is OWN else launcher.run(str(cell), directory)
    print("".join(re.findall(r"(?m)^(?:SKIPPED |LOGBROKER_TEST_SEED=).*\n", f"{text}\n")), end="")
    reason = "" if passed else "\nFAIL ".join(text.splitlines()[-30:])
    if cell.server and kafka.is_excluded(cell.server, cell.entry.name):
        reason = "" if reason else "it passes; remove it from tests/libraries/kafka.list"
    return reason and reason + "".join(runner.read_end(directory / name) for name in ("stderr", "broker.err"))


def can_run(cell: Cell, obstacle: str) -> bool:
    needs = PROGRAMS[cell.language], *cell.entry.needs, *["openssl"] * (cell.way in NGINX)
    return runner.can_run(str(cell), "needs root" if cell.entry.needs_root and os.geteuid() != 0 else obstacle, needs)


def run_table(cells: list[Cell], scratch: Path, with_race: bool) -> list[tuple[str, str]]:
    """Prints the skipped cases. Returns the name and reason of each failure."""
    built = Path(os.environ["LOGBROKER_BUILD"], "tests/libraries")
    python = [sys.executable, "-S", f"{HERE}/python/driver.py"]  # -S starts faster
    go = f"{built}/go-driver{'-race' * with_race}"
    DRIVERS.update(python=python, asyncio=[*python, "--async"], go=[go], node=["node", f"{HERE}/node/driver.mjs"])
    os.environ.update(GORACE="atexit_sleep_ms=0", DRIVER_CACHE=f"{built}/pycache")
    launcher = Launcher({str(cell): partial(run_inside, cell, scratch) for cell in cells}, CASE_SECONDS)
    cells = sorted((cell for cell in cells if can_run(cell, launcher.obstacle)), key=lambda cell: -cell.entry.seconds)
    if any(cell.language == "go" or cell.entry.all_drivers for cell in cells):
        on_disk = os.environ | {"TMPDIR": os.environ["LOGBROKER_BUILD"], "GOGC": "400"}  # its files would fill a small /dev/shm
        flags = ["-race"] if with_race else ["-tags=netgo", "-gcflags=all=-N -l -dwarf=false"]  # quick with an empty cache
        if subprocess.call(["go", "build", "-buildvcs=false", *flags, "-o", go], cwd=HERE / "go", env=on_disk):
            sys.exit("run.py: error: the driver for Go does not build")
    if any(cell.way in NGINX for cell in cells):
        prepare_nginx(scratch / "nginx")
    with ThreadPoolExecutor(CASES_PER_PROCESSOR * PROCESSORS) as runners:
        reasons = runners.map(lambda cell: run_cell(launcher, cell, scratch), cells)
        return [(str(cell), reason) for cell, reason in zip(cells, reasons, strict=True) if reason]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", action="store_true", help="keep the directories of the cases")
    parser.add_argument("--list", action="store_true", help="print the names of the cases, and run nothing")
    parser.add_argument("--kafka", action="store_true", help="add the cases on Kafka; ./runtests libraries builds their programs")
    parser.add_argument("--sample", action="store_true", help="run only a few quick rows, without Go's race detector")
    parser.add_argument("--variants", action="store_true", help="run the further mishaps, shared-* and kafka-nginx-* instead")
    parser.add_argument("cases", nargs="*", metavar="LANGUAGE:CASE")
    options = parser.parse_args()
    if not options.list:
        runner.set_environment()
    os.chdir(runner.make_scratch("libraries.", options.keep))
    cells = choose_cells(options)
    if options.list:
        print(*cells, sep="\n")
        return 0
    return runner.report("libraries", len(cells), run_table(cells, Path.cwd(), with_race=not options.sample))


if __name__ == "__main__":
    sys.exit(main())
