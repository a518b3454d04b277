"""Rules 59 to 61: the broker can tell a named reader that works from one that hangs or keeps failing."""

import time

from kit.checks import check, same
from kit.consumers import Job, follow_to_end, list_handled
from kit.drivers import SLACK, make_records, until
from proxy import Request, answer, forward, hang
from rules_linger import LONG
from rules_warnings import list_lines, open_topic
from scene import Scene, rule

MINUTE = 60
IDLE_SECONDS = 30  # a library uses no connection that has been idle for longer


def list_reads(scene: Scene, name: str | None) -> list[Request]:
    return [request for request in scene.proxy.requests if "/records" in request.target and request.query.get("reader") == name]


def is_report(request: Request) -> bool:
    return request.query.get("limit") == "0"


@rule(59, sample=True)
def a_named_reader_says_whether_it_has_an_end(scene: Scene) -> None:
    scene.fill(["a"])
    follow_to_end(scene.proxied, label="export")
    Job(scene.proxied, directory="state/nightly", until="now").run.result()
    scene.proxied.follow(file="audit").do("next")
    Job(scene.proxied).await_save(0, 1)
    scene.proxied.follow().do("next")
    scene.proxied.read_all()
    for name, expected in ("export", ["yes"]), ("nightly", ["yes"]), ("audit", ["no"]), ("mailer", ["no"]), (None, None):
        found = [request.headers.get_all("Logbroker-Reader-Ends") for request in list_reads(scene, name)]
        check(found and all(each == expected for each in found), f"the headers of {name}: {found}; expected {expected}")


@rule(60, partitions=8, seconds=15)
def a_slow_consumer_sends_all_its_places_within_a_page(scene: Scene) -> None:
    def list_offsets(name: str) -> list[int]:
        reads = list_reads(scene, name)
        return [int(place.split(":")[1]) for place in reads[-1].query["offset"].split(",")] if reads else []

    scene.spread(make_records(800))
    began = time.monotonic()
    Job(scene.proxied, directory="state/nightly", until="now", pause=4)
    Job(scene.proxied, pause=4)
    for name in "nightly", "mailer":
        until(lambda name=name: any(list_offsets(name)), f"a new position of {name}")
        same(len(list_offsets(name)), 8, f"the number of places of {name}")
    check(time.monotonic() - began < MINUTE, "the positions came after more than a minute")
    check(sum(list_offsets("nightly") + list_offsets("mailer")) <= len(list_handled()), "a position is after unhandled records")


@rule(60, seconds=55)
def a_lingering_follower_reports_its_position_and_ignores_a_failure(scene: Scene) -> None:
    def obstruct_reports(request: Request) -> None:
        (obstacles[request.query["reader"]] if is_report(request) else forward)(request)

    def list_reports(name: str) -> list[Request]:
        return list(filter(is_report, list_reads(scene, name)))

    obstacles = {"heard": forward, "refused": answer(400), "unavailable": answer(503), "unanswered": hang}
    scene.fill(["a"], 1)
    scene.proxy.otherwise = obstruct_reports
    topic = open_topic(scene)
    followers = {name: topic.follow(label=name, position="1:0", partitions=[1], linger=LONG) for name in obstacles}
    positions = {name: follower.do("next")["position"] for name, follower in followers.items()}
    calls = [follower.start("next") for follower in followers.values()]
    for count in 1, 2:
        began = time.monotonic()
        until(lambda count=count: all(len(list_reports(name)) >= count for name in obstacles), f"report {count}")
        until(lambda count=count: list_reports("unanswered")[count - 1].end, "the end of a report without an answer")
        check(time.monotonic() - began < MINUTE, f"report {count} came after more than a minute")
    for name, follower in followers.items():
        sent = [(request.query["partitions"], request.query["offset"]) for request in list_reports(name)]
        same(sent, [("1", positions[name])] * 2, f"the reports of {name}")
        follower.do("stop")
    same([call.result(1 + SLACK) for call in calls], [None] * len(calls), "the batches after stop")
    same(list_lines(scene), [], "the warnings")


@rule(61, seconds=IDLE_SECONDS + 5)
def a_reader_that_hangs_sends_nothing_and_keeps_its_connection(scene: Scene) -> None:
    scene.fill(["a", "b"])
    scene.proxied.follow(file="audit", linger=LONG).do("next")
    job = Job(scene.proxied, hold_on="b")
    job.await_record("b")
    count = len(scene.proxy.requests)
    job.run.goes_on(IDLE_SECONDS + SLACK)
    same([request.target for request in scene.proxy.requests[count:]], [], "the requests")
    for name in "audit", "mailer":
        check(list_reads(scene, name)[-1].client in scene.proxy.clients, f"{name} has closed its connection")
