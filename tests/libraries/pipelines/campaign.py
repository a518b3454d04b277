"""The seeded campaign: two shares meet kills, stops, bad records, restarts and long outages in a random order."""

import signal
import time
from functools import partial
from pathlib import Path

from kit import SCALE
from kit.checks import check, wait_for
from kit.mishaps import end_broker, start_again
from outages import OUTAGES, outage
from stage import Stage

OUTAGE_SECONDS = 10, 13


def work_briefly(stage: Stage) -> None:
    stage.relay.release()
    time.sleep(stage.random.uniform(0, 0.01))


def kill_share(stage: Stage, moment: str) -> None:
    """The moment is before the broker gets a "request", before its "answer" arrives, or "any"."""
    share = stage.catch_at_work("request" if moment == "any" else moment)
    if moment == "any":
        work_briefly(stage)
    stage.shares[share].child.kill()
    stage.shares[share].ends_with(-signal.SIGKILL, "SIGKILL")
    stage.relay.held.cut()
    stage.relay.release()
    stage.start_share(share)


def stop_share(stage: Stage) -> None:
    share = stage.catch_at_work()
    if stage.random.random() < 0.5:
        work_briefly(stage)
    stage.shares[share].child.terminate()
    work_briefly(stage)
    stage.shares[share].ends_with(0, "SIGTERM")
    stage.start_share(share)


def refuse_record(stage: Stage) -> None:
    records, chosen, share = stage.make_work()
    Path(chosen).touch()
    stage.bad_records += 1
    stage.append(records)
    stage.shares[share].ends_with(1, "a bad record")
    check(f"bad record {chosen}" in stage.stderr(), "the error of the function did not end the run")
    Path(chosen).unlink()
    stage.start_share(share)


def restart_broker(stage: Stage, number: signal.Signals) -> None:
    stage.catch_at_work(stage.random.choice(["request", "answer"]))
    end_broker(stage, number)
    stage.doubt_last_batches(1)
    start_again(stage)
    stage.catch_up()


def outlast(stage: Stage, name: str) -> None:
    stage.catch_at_work(stage.random.choice(["page", "request", "answer"]), is_large=True)
    with outage(stage, name):
        wait_for(stage.check_running, stage.random.uniform(*OUTAGE_SECONDS))
    stage.catch_up()


def play(stage: Stage) -> None:
    mishaps = [partial(kill_share, moment=moment) for moment in ("request", "request", "answer", "any", "any")]
    mishaps += [stop_share, refuse_record] * 2
    mishaps += [partial(restart_broker, number=number) for number in (signal.SIGTERM, signal.SIGKILL)]
    mishaps += [partial(outlast, name=name) for name in OUTAGES]
    stage.start_shares()
    for mishap in stage.random.sample(mishaps * SCALE, len(mishaps) * SCALE):
        mishap(stage)
    stage.finish()
