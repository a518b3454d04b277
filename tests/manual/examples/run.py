#!/usr/bin/env python3
"""Runs each example of README, the manual and client/examples through each mishap.

    LOGBROKER_BUILD=DIR tests/manual/examples/run.py [--keep] [--list] [--variants] [ROW | ROW:MISHAP | :MISHAP]...
    tests/manual/examples/run.py guard

ROW may be a pattern, as in 'java-*'. --keep keeps the directory of each case, with the files stdout, stderr and broker.err.

An example survives a mishap, or ends with a message and a failing status. Silent loss, status 0 with work undone, spinning and
waiting for ever fail, whatever the row expects. The rows are the lists ROWS in the files rows_*.py:

    Row("shipper", Session("logbroker-operations.7", "tail -n 0 -F"), Writer(into="app.log", endless=True),
        expect(restart=SURVIVES, kill=REPEATS, frozen=SURVIVES, slow=SURVIVES, lost=REPEATS, full=REPEATS))

    kit/manual.py    where the text comes from: Display, Session, Commands, File
    kit/table.py     the fields of a Row, and the results that it can expect
    kit/roles.py     the work that an example gets: Writer, Fixed, Counter, Follower, OneShot
    kit/mishaps.py   the columns
    kit/verdict.py   the result, from what the log holds and what the example printed
    kit/launcher.py  how a case gets its process and namespaces
    guard.py         which examples need a row

Each case has its own directory and its own network, mount and process namespaces. So an example uses the addresses that it
prints, localhost:9092 and localhost:9094, any other port is free, and no process outlives the case. A relay on those two ports
holds the traffic in the middle of the example's work, and the mishap begins then.
"""

import argparse
import importlib
import re
import shutil
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from types import ModuleType

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

from guard import check_rules, find_strays, find_times_without_date, find_unsafe_units, find_wasteful_followers  # noqa: E402
from kit.case import Case  # noqa: E402
from kit.checks import Failure  # noqa: E402
from kit.launcher import PROCESSORS, Launcher  # noqa: E402
from kit.mishaps import MISHAPS  # noqa: E402
from kit.runner import can_run, choose, make_scratch, prepare, read_end, report, set_environment  # noqa: E402
from kit.table import Row  # noqa: E402
from kit.verdict import judge  # noqa: E402

HERE = Path(__file__).resolve().parent
CASE_SECONDS = 600
CASES_PER_PROCESSOR = 14  # the cases mostly wait


def find_stale_rows(rows: list[Row]) -> Iterator[str]:
    """Yields a message for each row that no longer fits its example."""
    for row in rows:
        try:
            row.check()
            row.texts()
        except LookupError as error:
            yield f"{row.name}: {error}"


def run_guard(families: list[ModuleType]) -> list[tuple[str, str]]:
    """Returns one failure if an example has no row, or a row is stale."""
    sources = [source for family in families for row in family.ROWS for source in row.sources()]
    sources += [source for family in families for source in getattr(family, "EXEMPT", {})]
    messages = [*check_rules(), *find_strays(sources), *find_unsafe_units(), *find_times_without_date(), *find_wasteful_followers()]
    messages += find_stale_rows([row for family in families for row in family.ROWS])
    return [("guard", "\nFAIL ".join(["see below", *messages]))] if messages else []


def run_inside(row: Row, mishap: str) -> int:
    """Runs a case as the first process of its namespaces, and prints its result."""
    expected = row.expected(mishap)
    try:
        case = Case(row, mishap)
        case.end_start()
        MISHAPS[mishap](case, row.role)
        print(judge(expected, row.role.finish(case)))
    except Failure as failure:
        is_planted = "caught" in expected.results and re.search(expected.message, str(failure))
        print("caught" if is_planted else failure)
        return 0 if is_planted else 1
    return 0


def run_case(launcher: Launcher, row: Row, mishap: str, scratch: Path, prepared: Future[str]) -> tuple[bool, str]:
    """Returns whether the case passed, and its result or the reason."""
    if error := prepared.result():
        return False, error
    directory = shutil.copytree(scratch / row.name, scratch / f"{row.name}.{mishap}", symlinks=True)
    passed, text = launcher.run(f"{row.name}:{mishap}", directory)
    if not passed:
        text += "".join(read_end(directory / name) for name in ("stderr", "browser.err", "broker.err"))
    return passed, text


def print_table(cells: dict[tuple[str, str], str]) -> None:
    names = dict.fromkeys(name for name, _ in cells)
    columns = [mishap for mishap in MISHAPS if any(mishap == column for _, column in cells)]
    lines = [["example", *columns]] + [[name] + [cells.get((name, mishap), "") for mishap in columns] for name in names]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for line in lines:
        print("|", "  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip())


def run_table(cases: list[tuple[Row, str]], keep: bool) -> list[tuple[str, str]]:
    """Prints the table and the skipped cases. Returns the name and reason of each failure."""
    set_environment()
    launcher = Launcher({f"{row.name}:{mishap}": partial(run_inside, row, mishap) for row, mishap in cases}, CASE_SECONDS)
    cases = [(row, mishap) for row, mishap in cases
             if can_run(f"{row.name}:{mishap}", launcher.obstacle or row.find_obstacle(), row.needs)]
    rows = {row.name: row for row, _ in cases}
    scratch, futures = make_scratch("examples.", keep), {}
    with (ThreadPoolExecutor(PROCESSORS) as builders, ThreadPoolExecutor(PROCESSORS) as costly,
          ThreadPoolExecutor(CASES_PER_PROCESSOR * PROCESSORS) as cheap):
        prepared = {name: builders.submit(prepare, row, scratch / name) for name, row in rows.items()}
        for row, mishap in sorted(cases, key=lambda case: -case[0].estimate_seconds(case[1])):
            runners = costly if row.costly else cheap
            futures[row.name, mishap] = runners.submit(run_case, launcher, row, mishap, scratch, prepared[row.name])
            time.sleep(0.15)  # staggers the starts of the examples' programs
    results = {(row.name, mishap): futures[row.name, mishap].result() for row, mishap in cases}
    print_table({cell: text.splitlines()[-1] if passed else "FAILED" for cell, (passed, text) in results.items()})
    return [(":".join(cell), text) for cell, (passed, text) in results.items() if not passed]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", action="store_true", help="keep the directories of the cases")
    parser.add_argument("--list", action="store_true", help="print the expected results, and run nothing")
    parser.add_argument("--variants", action="store_true", help="run the further mishaps of kit/table.py instead")
    parser.add_argument("cases", nargs="*", metavar="ROW:MISHAP")
    options = parser.parse_args()
    families = [importlib.import_module(path.stem) for path in sorted(HERE.glob("rows_*.py"))]
    guards = options.cases in ([], ["guard"])
    table = {f"{row.name}:{mishap}": (row, mishap) for family in families for row in family.ROWS
             for mishap in (row.variants() if options.variants else row.mishaps())}
    cases = [] if options.cases == ["guard"] else choose(table, options.cases)
    if options.list:
        print_table({(row.name, mishap): str(row.expected(mishap)) for row, mishap in cases})
        return 0
    failures = (run_guard(families) if guards else []) + (run_table(cases, options.keep) if cases else [])
    return report("examples", len(cases) + 1 if guards else len(cases), failures)


if __name__ == "__main__":
    sys.exit(main())
