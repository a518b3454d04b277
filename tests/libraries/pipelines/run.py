#!/usr/bin/env python3
"""Two shares of a keyed pipeline from topic to topic meet mishaps and outages, in each library.

    LOGBROKER_BUILD=DIR tests/libraries/pipelines/run.py [--keep] [LANGUAGE | [LANGUAGE]:CASE]...

LANGUAGE is python, asyncio, go or node. CASE is one of these, or a pattern:

    campaign-WAY       SIGKILL, SIGTERM, a bad record, a restart of the broker, and each OUTAGE for 10 s or more, in a random order
    stop-WAY           SIGTERM in each OUTAGE ends the run after 5 s, without a save
    until-WAY-OUTAGE   until ends the run with an error after 30 s, without a save
    timeout, expect    a function's append with that option is not sent again after a lost answer
    outside            the same for an append of another thread or context
    logging            a logging handler that appends to an absent second broker stops no consumer

WAY is one of these. All have the default timeouts.

    send               run_batches, whose function gives each record to a producer
    append_many        run_batches, whose function stores the batch with one call
    append             run_batches, whose function appends each record
    run                run, whose function gives its record to a producer
    forgotten          run, whose function does not await its append; only in asyncio and Node.js

OUTAGE is a "stopped" or "frozen" broker, a killed "gateway" or "worker", or a "full" disk.

No record may be lost, and the first copies of each key must be in order. A kill or an error may repeat the batch at work.
An outage ends no process and repeats no call, and so SIGTERM outside an outage repeats nothing. Only a bad record gets the advice
to skip.

Each program here has the arguments WAY SHARE LIMIT [UNTIL], and copies the topic "events" to "copies". A record begins with its
key. The function first prints its batch in one line; that is the ledger. It fails at a record while a file has that record's name.
After its run, the program creates the file ended-PID.

LOGBROKER_TEST_SCALE=N runs N rounds of the campaign. LOGBROKER_TEST_SEED repeats the choices, but not the timing.
As in tests/manual/examples, each case has its own broker, relay and namespaces. --keep keeps its directory.
"""

import argparse
import os
import random
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

import bystanders  # noqa: E402
import campaign  # noqa: E402
import endings  # noqa: E402
from kit import SCALE, TOP, runner  # noqa: E402
from kit.launcher import PROCESSORS, Launcher  # noqa: E402
from outages import OUTAGES  # noqa: E402
from stage import Stage  # noqa: E402

WAYS = "send", "append_many", "append", "run"
NEEDS = {"python": "python3", "asyncio": "python3", "go": "go", "node": "node"}
CASE_SECONDS = 600 * SCALE
CASES_PER_PROCESSOR = 20  # the cases mostly wait

Play = Callable[[Stage], None]


def list_cases(language: str) -> dict[str, tuple[str, Play]]:
    """Returns the program's WAY and the play of each case."""
    ways = [*WAYS, "forgotten"] if language in ("asyncio", "node") else WAYS
    return {
        **{f"campaign-{way}": (way, campaign.play) for way in ways},
        **{f"stop-{way}": (way, endings.stop_in_each_outage) for way in ways},
        **{f"until-{way}-{name}": (way, partial(endings.give_up_with_until, name=name)) for way in ways for name in OUTAGES},
        **{way: (way, bystanders.lose_one_answer) for way in ("timeout", "expect", "outside")},
        "logging": ("logging", bystanders.log_to_absent_broker),
    }


def run_inside(play: Play, language: str, command: list[str], way: str, seed: str) -> int:
    play(Stage(language, command, way, seed))
    return 0


def run_case(launcher: Launcher, scratch: Path, name: str) -> str:
    """Returns why the case failed, or nothing."""
    directory = scratch / name.replace(":", ".")
    directory.mkdir()
    passed, text = launcher.run(name, directory)
    return "" if passed else text + "".join(runner.read_end(directory / log) for log in ("stderr", "broker.err"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", action="store_true", help="keep the directories of the cases")
    parser.add_argument("cases", nargs="*", metavar="LANGUAGE:CASE")
    options = parser.parse_args()
    runner.set_environment()
    seed = os.environ.get("LOGBROKER_TEST_SEED") or random.randrange(2**31)
    print(f"LOGBROKER_TEST_SEED={seed}")
    scratch, build = runner.make_scratch("pipelines.", options.keep), os.environ["LOGBROKER_BUILD"]
    python, go = [sys.executable, "-S", "-X", f"pycache_prefix={scratch}/pycache"], f"{build}/tests/libraries/pipelines/go-pipeline"
    commands = {"python": [*python, f"{HERE}/pipeline.py"], "asyncio": [*python, f"{HERE}/pipeline_async.py"], "go": [go],
                "node": ["node", f"{HERE}/pipeline.mjs"]}
    os.environ.update(PYTHONPATH=str(TOP / "client/python"), PYTHONDONTWRITEBYTECODE="", GORACE="atexit_sleep_ms=0")
    cases = {f"{language}:{name}": partial(run_inside, play, language, command, way, f"{seed} {language} {name}")
             for language, command in commands.items() for name, (way, play) in list_cases(language).items()}
    chosen = runner.choose({name: name for name in cases}, options.cases)
    launcher = Launcher(cases, CASE_SECONDS)
    names = [name for name in chosen if runner.can_run(name, launcher.obstacle, [NEEDS[name.partition(":")[0]]])]
    names.sort(key=lambda name: "campaign" not in name)  # the longest cases start first
    if any(name.startswith("go:") for name in names):
        on_disk = os.environ | {"TMPDIR": build}  # its files would fill a small /dev/shm
        if subprocess.call(["go", "build", "-buildvcs=false", "-race", "-o", go], cwd=HERE, env=on_disk):
            sys.exit("run.py: error: the program for Go does not build")
    with ThreadPoolExecutor(CASES_PER_PROCESSOR * PROCESSORS) as runners:
        reasons = list(runners.map(partial(run_case, launcher, scratch), names))
    return runner.report("pipelines", len(chosen), [pair for pair in zip(names, reasons, strict=True) if pair[1]])


if __name__ == "__main__":
    sys.exit(main())
