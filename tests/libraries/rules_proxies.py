"""Rule 27, for proxies."""

import json

from kit import TOP
from kit.checks import same
from kit.drivers import PATIENCE, WITH_PRODUCER
from proxy import FROM_GATEWAY, NOT_STORED, answer, forward, store_and
from scene import Scene, rule

PACKAGE = TOP / "client/node/package.json"


@rule(27)
def requests_name_the_library_refuse_compression_and_wait_ten_seconds(scene: Scene) -> None:
    scene.proxied.do("append_many", records=["a", "b"])
    scene.proxied.read_all()
    follower = scene.proxied.follow(limit=1)
    follower.do("next")
    follower.do("next")
    if scene.language in WITH_PRODUCER:
        producer = scene.proxied.producer()
        producer.do("send", records=["c"])
        producer.do("close")
    agent = f"logbroker-{scene.language.replace('asyncio', 'python')}/{json.loads(PACKAGE.read_text())['version']}"
    for request in scene.proxy.requests:
        same([request.headers.get_all(name) for name in ("User-Agent", "Accept-Encoding")], [[agent], ["identity"]], "headers")
    queries = [request.query for request in scene.proxy.requests]
    same({query.get("timeout") for query in queries if "live" in query}, {"10"}, "the timeouts of long polls")


@rule(27)
def after_a_good_answer_every_call_waits_through_the_404_of_a_proxy(scene: Scene) -> None:
    topic = scene.proxied
    scene.proxy.otherwise = answer(404)
    for call in topic.follow().start("next"), topic.read(timeout=PATIENCE).start("take"):
        call.fails("Refused", status=404)
    scene.proxy.otherwise, earlier = forward, topic.follow()
    scene.fill(["a"])
    topic.follow().do("next")
    for use in lambda: earlier.do("next"), lambda: topic.do("append", record="b"), topic.read_all:
        scene.proxy.script = [answer(404), answer(404)]
        use()
    scene.holds("a", "b")


@rule(27)
def the_404_of_the_gateway_is_always_refused(scene: Scene) -> None:
    scene.proxied.do("append", record="a")
    for headers in FROM_GATEWAY, NOT_STORED:
        scene.proxy.script = [answer(404, headers)]
        scene.proxied.start("append", record="b", timeout=PATIENCE).fails("Refused", status=404)
    scene.proxied.follow(partitions=[4]).start("next").fails("Refused", status=404)


@rule(27)
def statuses_520_to_530_count_like_502(scene: Scene) -> None:
    for status in 520, 530:
        scene.proxy.script = [answer(status, NOT_STORED), store_and(answer(status))]
        scene.proxied.start("append", record=str(status), timeout=PATIENCE).fails("OutcomeUnknown")
        for use in lambda: scene.proxied.follow().do("next"), scene.proxied.read_all:
            scene.proxy.script = [answer(status)]
            use()
    for status in 519, 531:
        scene.proxy.script = [answer(status)]
        scene.proxied.follow().start("next").fails("Refused", status=status)
    scene.holds("520", "530")


@rule(27)
def a_redirect_names_its_target_without_the_password(scene: Scene) -> None:
    topic, secure = scene.proxied, "https://localhost/topics/events"
    for target, shown in {secure: secure, "/login": "/login", secure.replace("//", "//ann:hush@hush@"): secure}.items():
        scene.proxy.otherwise = answer(308, {"Location": target})
        for call in topic.start("append", record="a", timeout=PATIENCE), topic.follow().start("next"):
            call.fails("Refused", status=308, saying=f"redirect to {shown}")
