"""SIGTERM and until end a run whose function waits in an outage. The next start gets that batch again."""

import re
import time

from kit.checks import check, same, wait_for
from kit.drivers import SLACK
from outages import OUTAGES, outage
from stage import PRODUCING, SHARES, Process, Stage

STOP_SECONDS, UNTIL_SECONDS = 5, 30
COME_AGAIN = "these records will come again at the next start: "


def check_not_saved(stage: Stage, process: Process) -> None:
    process.is_saved = False
    stage.catch_up()
    handled = stage.count_handled()
    same({handled[record] for record in process.find_last_batch()}, {2}, "the calls for each record of the unfinished batch")


def stop_in_each_outage(stage: Stage) -> None:
    stage.start_shares()
    for name in stage.random.sample(list(OUTAGES), len(OUTAGES)):
        share = stage.catch_at_work(stage.random.choice(["request", "answer"]), is_large=True)
        process, warnings = stage.shares[share], stage.stderr().count(COME_AGAIN)
        with outage(stage, name):
            wait_for(stage.check_running, stage.random.uniform(0.5, 2))
            began = time.time()
            process.child.terminate()
            seconds = process.await_run() - began
        check(STOP_SECONDS - 1 <= seconds <= STOP_SECONDS + SLACK, f"the run ended {seconds:.1f} s after SIGTERM")
        check("the run has failed" not in stage.stderr(), "the run has failed after SIGTERM")
        loses_queue = stage.language == "node" and stage.way in PRODUCING  # Rule 22 sets the exit code for that.
        process.ends_with(1 if loses_queue else 0, "SIGTERM")
        if stage.way not in PRODUCING:
            same(stage.stderr().count(COME_AGAIN) - warnings, 1, "the warnings that the records will come again")
        stage.start_share(share)
        check_not_saved(stage, process)
    stage.finish()


def give_up_with_until(stage: Stage, name: str) -> None:
    records, chosen, share = stage.make_work(is_large=True)
    stage.append(records)
    stage.hold_at(chosen)
    process = stage.start_share(share, "now")
    stage.await_hold()
    began = time.time()
    stage.end_start()
    with outage(stage, name):
        released = time.time()  # Other records of the batch may be stored only now.
        ended = process.await_run()
    check(began + UNTIL_SECONDS - SLACK <= ended <= released + UNTIL_SECONDS + SLACK, f"the run ended after {ended - began:.1f} s")
    process.ends_with(1, "an outage with until")
    check(re.search("the run has failed: (Unavailable|OutcomeUnknown): ", stage.stderr()), "the run has another error")
    for each in range(SHARES):
        stage.start_share(each)
    check_not_saved(stage, process)
    stage.finish()
