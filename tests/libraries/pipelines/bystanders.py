"""The appends for which a consumer neither waits without end nor sends again."""

import time

from kit.checks import check, same
from kit.drivers import until
from stage import Stage

APPEND_SECONDS = 5  # the default timeout


def lose_one_answer(stage: Stage) -> None:
    """The append must fail, and must not be sent again."""
    records = stage.make_records([0])
    stage.append(records)
    stage.hold_at(records[0])
    process = stage.start_share(0)
    stage.await_hold()
    stage.end_start()
    stage.lose_answer()
    connection = stage.relay.held
    stage.hold_at(records[0])
    connection.cut()
    until(lambda: stage.relay.held or process.has_ended(), "the end after a lost answer")
    check(not stage.relay.held, "the record was sent again")
    process.ends_with(1, "a lost answer")
    check("the run has failed: OutcomeUnknown: " in stage.stderr(), "the run has another error")
    same([record.decode() for _, record in stage.broker.read("copies")], records, "the copies")
    stage.judge_messages()


def log_to_absent_broker(stage: Stage) -> None:
    """A handler that blocks costs each batch its timeout. Otherwise the consumer waits only for the first lost line."""
    stage.end_start()
    stage.start_shares()
    until(lambda: stage.check_running() or "a log line is lost" in stage.stderr(), "the handler's error")
    if stage.language in ("asyncio", "node"):
        stage.catch_up()
        began, rounds = time.monotonic(), 8
        for _ in range(rounds):
            stage.catch_up()
        seconds = time.monotonic() - began
        check(seconds < rounds * APPEND_SECONDS / 2, f"{rounds} batches took {seconds:.0f} s")
    stage.finish()
