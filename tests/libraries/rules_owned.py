"""Rules 58 and 25, for the appends of a consumer's function. pipelines/ has the long outages."""

import re

from jobs import describe_step
from kit.checks import check, same
from kit.consumers import DIRECTORY, Job, catch_up, list_handled, read_save
from kit.drivers import Handle
from proxy import NOT_STORED, Request, Step, answer, forward, hang_up, store_and
from rules_append import describe_slices
from rules_warnings import AGAIN, OUTAGE, RETRYING, expect_warnings, list_lines, open_topic
from scene import Scene, rule

INI = "[topics]\ncopies = 1"
COME_AGAIN = "NAME: these records will come again at the next start: "


def prepare(scene: Scene) -> tuple[Handle, Handle]:
    """Returns the input, which has one unread record, and the output. Only the input has a function for warnings."""
    events = open_topic(scene)
    catch_up(events)
    scene.fill(["a"])
    return events, scene.open(scene.proxy.origin, "copies")


def treat_appends(scene: Scene, *steps: Step) -> None:
    """Gives the next appends to these steps."""
    def treat(request: Request) -> None:
        (script.pop(0) if script and request.method == "POST" else forward)(request)

    script = list(steps)
    scene.proxy.otherwise = treat


def list_methods(scene: Scene) -> list[str]:
    return [request.method for request in scene.proxy.requests if "/copies" in request.target]


def start_copy(events: Handle, output: Handle, records: list[str] | None = None) -> Job:
    return Job(events, until="now", output=output.name, records=records or ["copy"])


def list_verdicts(scene: Scene) -> list[str]:
    """Returns standard error without the warnings of an outage, and without asyncio's warning of any failed run."""
    return [line for line in list_lines(scene) if not re.search("; retrying$|answers again$|the consumer has failed: ", line)]


def expect_no_advice(scene: Scene, message: str) -> None:
    """The consumer must say once that the records will come again, and must not save."""
    cause = re.sub(r"^logbroker: [a-z ]+: ", "", message)  # Go's errors begin with their kind.
    same(list_verdicts(scene), [f"WARN {COME_AGAIN}{cause}"], "standard error")
    check(not read_save(0), "the position was saved")


@rule(58, ini=INI)
def localhost_and_its_address_are_one_gateway(scene: Scene) -> None:
    events, _ = prepare(scene)
    origin = scene.proxy.origin
    other = origin.replace("localhost", "127.0.0.1") if "localhost" in origin else origin.replace("127.0.0.1", "localhost")
    check(other != origin, f"{origin} has neither name")
    treat_appends(scene, hang_up)
    start_copy(events, scene.open(other, "copies")).run.result()
    same(list_methods(scene), ["POST", "GET", "POST"], "the requests for the output")


@rule(58, ini=INI, seconds=8)
def it_retries_beyond_the_default_timeout_and_warns_through_the_consumer(scene: Scene) -> None:
    events, copies = prepare(scene)
    treat_appends(scene, *[answer(503, NOT_STORED, seconds=3)] * 2)
    start_copy(events, copies).run.result()
    name = f"{scene.proxy.origin.removeprefix('http://')}/topics/copies"
    expect_warnings(scene, RETRYING.replace("NAME", name), AGAIN.replace("NAME", name))
    same((list_handled(), scene.broker.read("copies")), (["a"], [(0, b"copy")]), "the calls and the copies")


@rule(58, ini=INI)
def after_an_unknown_outcome_it_sends_again_when_a_get_is_answered(scene: Scene) -> None:
    def treat_output(request: Request) -> None:
        if "/copies" in request.target:
            steps.pop(0)(request)
        else:
            forward(request)

    events, copies = prepare(scene)
    steps = [store_and(hang_up), answer(502), OUTAGE, answer(403), forward]
    scene.proxy.otherwise = treat_output
    start_copy(events, copies).run.result()
    same(list_methods(scene), ["POST", "GET", "GET", "GET", "POST"], "the requests")
    same((list_handled(), scene.broker.count("copies")), (["a"], 2), "the calls and the copies")


@rule(58, ini=INI)
def it_fails_after_four_unknown_outcomes(scene: Scene) -> None:
    events, copies = prepare(scene)
    treat_appends(scene, answer(502), OUTAGE, *[answer(502)] * 3)
    error = start_copy(events, copies).run.fails("OutcomeUnknown")
    same(list_methods(scene).count("POST"), 5, "the tries")
    expect_no_advice(scene, error.message)


@rule(58, ini=INI)
def a_refusal_after_an_unknown_outcome_is_unknown_too(scene: Scene) -> None:
    events, copies = prepare(scene)
    treat_appends(scene, store_and(hang_up), answer(400))
    error = start_copy(events, copies).run.fails("OutcomeUnknown", saying="stored")
    expect_no_advice(scene, error.message)


@rule(25, ini=INI)
def a_mistyped_output_topic_gets_no_advice_to_skip(scene: Scene) -> None:
    events, _ = prepare(scene)
    error = start_copy(events, scene.open(scene.proxy.origin, "copeis")).run.fails("Refused", status=404)
    expect_no_advice(scene, error.message)


@rule(25, ini=INI)
def a_forbidden_append_gets_no_advice_to_skip(scene: Scene) -> None:
    events, copies = prepare(scene)
    treat_appends(scene, answer(403, NOT_STORED))
    expect_no_advice(scene, start_copy(events, copies).run.fails("Refused", status=403).message)


@rule(25, ini=INI, seconds=5)
def an_absent_second_broker_gets_no_advice_to_skip(scene: Scene) -> None:
    events, _ = prepare(scene)
    error = start_copy(events, scene.open("http://127.0.0.1:9095", "copies")).run.times_out(5, "Unavailable")
    expect_no_advice(scene, error.message)


@rule(25, ini=INI)
def too_many_records_in_one_call_get_no_advice_to_skip(scene: Scene) -> None:
    events, _ = prepare(scene)
    error = start_copy(events, scene.open(name="copies"), ["x" * 1_000_000] * 17).run.fails("Refused", status=413)
    check(error.message.endswith(describe_slices(17, 17_000_000)), f"the error must advise slices: {error}")
    expect_no_advice(scene, error.message)
    same(scene.broker.count("copies"), 0, "the copies")


@rule(25, ini=INI)
def a_refusal_that_the_record_can_cause_gets_the_advice(scene: Scene) -> None:
    events, copies = prepare(scene)
    treat_appends(scene, answer(400), answer(413))
    for status in 400, 413:
        start_copy(events, copies).run.fails("Refused", status=status)
    advice = f"WARN NAME: the function failed at offset 0 in partition 0; {describe_step(DIRECTORY, 0, 1)}"
    same(list_verdicts(scene), [advice] * 2, "standard error")
