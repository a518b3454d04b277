"""Rules 30 to 35, for the calls that return or take offsets, and for the framing."""

import time

from kit.checks import check, run, same
from kit.consumers import Job, catch_up, list_handled
from kit.drivers import PATIENCE, make_records, until
from proxy import NOT_STORED, RECORD_HEAD, Request, answer, format_answer, forward, hang_up, store_and
from rules_reading import collect, list_texts
from scene import BOTH, Scene, rule


@rule(30, ways=BOTH)
def append_batch_returns_the_place_of_its_first_record(scene: Scene) -> None:
    home = scene.topic.do("append", record="a", key="k")["partition"]
    expected, records = [[home, 0, "a"]], ["b", "c\nd", "e"]
    for options in {"key": "k"}, {"partition": home, "ack": "forced"}, {}:
        place = scene.topic.do("append_batch", records=records, **options)
        check(not options or place["partition"] == home, f"the place with {options} is {place}")
        expected += [[place["partition"], offset, text] for offset, text in enumerate(records, place["offset"])]
    same(scene.log(), sorted(expected), "the log")


@rule(30)
def append_batch_keeps_the_rules_of_append(scene: Scene) -> None:
    for arguments in {"records": []}, {"records": ["a", ""]}, {"records": ["a"], "key": "k" * 1025}:
        scene.proxied.start("append_batch", **arguments).fails("BadArgument")
    same(scene.proxy.connections, 0, "connections")
    scene.proxy.script = [answer(503, NOT_STORED), store_and(hang_up)]
    batch = {"records": ["a", "b"], "partition": 1, "timeout": PATIENCE}
    scene.proxied.start("append_batch", expect=0, **batch).fails("OutcomeUnknown")
    scene.proxied.start("append_batch", expect=0, **batch).fails("Refused", status=409)
    same(scene.proxied.do("append_batch", expect=2, ack="forced", **batch), {"partition": 1, "offset": 2}, "the place")
    same(scene.proxy.requests[-1].query.get("ack"), "forced", "ack")
    scene.holds("a", "b", "a", "b")


@rule(31, ways=BOTH, partitions=3)
def offsets_gives_the_starts_the_ends_or_a_time(scene: Scene) -> None:
    scene.fill(["a", "b"])
    scene.trim(0)
    scene.fill(["c"])
    scene.fill(["d"], 1)
    same(scene.topic.do("offsets"), {"0": 2, "1": 0, "2": 0}, "the starts")
    same(scene.topic.do("offsets", at="now"), {"0": 3, "1": 1, "2": 0}, "the ends")
    same(scene.topic.do("offsets", at="1h"), {"0": 2, "1": 0, "2": 0}, "the offsets an hour ago")
    scene.open(name="absent").start("offsets", timeout=PATIENCE).fails("Refused", status=404, saying="unknown topic")


@rule(31, seconds=6)
def offsets_raises_for_a_closed_partition_and_at_its_deadline(scene: Scene) -> None:
    scene.fill(["a"], 1)
    scene.close_partition(1)
    for call in [scene.topic.start("offsets", timeout=2, **at) for at in ({}, {"at": "now"}, {"at": "1h"})]:
        call.fails("Unavailable")
    waiting = scene.topic.start("offsets", at="now", timeout=PATIENCE)
    waiting.goes_on(0.5)
    scene.reopen_partition(1)
    same(waiting.result()["1"], 1, "the end of the reopened partition")
    scene.open("http://127.0.0.1:8001").start("offsets", timeout=1).times_out(1, "Unavailable")


@rule(31, partitions=130)
def offsets_and_shares_work_above_128_partitions(scene: Scene) -> None:
    scene.spread(make_records(130))
    ends = scene.topic.do("offsets", at="now")
    same(ends, {str(partition): 1 for partition in range(130)}, "the ends")
    scene.fill(["a"], 0)
    scene.fill(["b"], 129)
    reader = scene.topic.read(offsets=ends, timeout=PATIENCE)
    records = reader.do("take", count=1)
    scene.fill(["later"], 129)
    same(sorted(records + reader.do("take")), [[0, 1, "a"], [129, 1, "b"]], "read")
    Job(scene.topic).run.fails("Error", saying="reads at most 128 partitions, not 130; run more consumers, each with its share")
    same(catch_up(scene.topic, share=[1, 2]), sorted(text for partition, _, text in scene.log() if partition % 2), "the share")


@rule(32, ways=BOTH, partitions=2)
def read_and_follow_begin_at_offsets_and_a_position_overrides_them(scene: Scene) -> None:
    scene.fill(["a", "b", "c"], 0)
    scene.fill(["d", "e"], 1)
    for start, texts in [({"offsets": {}}, "abcde"), ({"offsets": {0: 2}}, "cde"), ({"offsets": {0: 3, 1: 1}}, "e"),
                         ({"offsets": {0: 1, 1: 1}, "partitions": [0]}, "bc"), ({"offsets": {0: 1}, "partitions": [1]}, "de")]:
        same([text for _, _, text in scene.topic.read_all(**start)], list(texts), f"read with {start}")
        same(sorted(collect(scene.topic.follow(**start), len(texts))), list(texts), f"follow with {start}")
    follower = scene.topic.follow(file="position", offsets={0: 1, 1: 2}, limit=1)
    position = follower.do("next")["position"]
    follower.do("stop")
    follower.do("next")
    for start in {"position": position}, {"file": "position"}:
        same(list_texts(scene.topic.follow(offsets={0: 0}, **start).do("next")), ["c"], f"the batch with {start}")


@rule(32)
def wrong_offsets_are_refused(scene: Scene) -> None:
    scene.fill(["a", "b"])
    for operation in "read", "follow":
        for start in {"offsets": {0: -1}}, {"offsets": {-1: 0}}, {"offsets": {0: 0}, "since": "now"}:
            scene.topic.start(operation, name="wrong", **start).fails("BadArgument")
    for offsets in {0: 3}, {1: 1}, {4: 0}:
        scene.topic.read(offsets=offsets, timeout=PATIENCE).start("take").fails("Refused", status=404 if 4 in offsets else 409)
        scene.topic.follow(offsets=offsets).start("next").fails("Refused")
    scene.trim(0)
    scene.topic.read(offsets={0: 1}, timeout=PATIENCE).start("take").fails("Refused", status=410)
    scene.fill(["c"])
    scene.topic.follow(offsets={0: 1}).start("next").fails("Refused", status=410, saying="to skip such records always, pass")
    batch = scene.topic.follow(offsets={0: 1}, on_gap="earliest").do("next")
    same((list_texts(batch), batch["skipped"]), (["c"], 1), "the batch after a removed offset")


@rule(33, partitions=1, seconds=5)
def until_ends_at_a_time_and_never_waits(scene: Scene) -> None:
    scene.fill(["old"])
    time.sleep(3)  # the broker's times are exact to a second
    between, tomorrow = (time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(time.time() + ahead)) for ahead in (0, 86400))
    time.sleep(2)
    scene.fill(["new"])
    for end, count in {"1h": 0, between: 1, "now": 2, tomorrow: 2}.items():
        same(scene.topic.read_all(until=end), [[0, 0, "old"], [0, 1, "new"]][:count], f"read until {end}")
    same(scene.topic.read_all(offsets={0: 2}, until=between), [], "a read that begins after its end")
    same(scene.topic.do("offsets", at=between), {"0": 1}, "the offsets")
    same([catch_up(scene.topic, until=end) for end in (between, tomorrow, between)], [["old"], ["new"], []], "three consumers")
    scene.topic.read(until="soon", timeout=PATIENCE).start("take").fails("Refused", "BadArgument")


@rule(33)
def an_empty_period_needs_no_page(scene: Scene) -> None:
    scene.fill(["a"])
    same(scene.proxied.read_all(since="now", until="now"), [], "the records")
    same([request.target for request in scene.proxy.requests if "/records" in request.target], [], "the requests for pages")


@rule(34)
def a_reader_is_named_after_its_path_or_by_the_program(scene: Scene) -> None:
    scene.fill(["a"])
    odd, cut = "a b&\xe9.-" + "x" * 40, "a_b__.-" + "x" * 16 + "-fbd4361c"
    for options, name in ({}, None), ({"file": f"./{odd}"}, cut), ({"file": "position", "label": "audit"}, "audit"):
        scene.proxied.follow(**options).do("next")
        same(scene.proxy.requests[-1].query.get("reader"), name, f"the name with {options}")
    for options, name in ({"directory": f"state/{odd}/"}, cut), ({"label": "billing"}, "billing"):
        scene.proxy.requests.clear()
        catch_up(scene.proxied, **options)
        same({request.query.get("reader") for request in scene.proxy.requests if "/records" in request.target}, {name}, "names")
    names = {
        odd: cut,
        "a/b\n": "a_b_-26d1ae9c",
        "": "default",
        "y" * 32: "y" * 32,
        "y" * 32 + "1": "y" * 23 + "-5a71409c",
        "y" * 32 + "2": "y" * 23 + "-c3781126",
        "\u8ba2\u5355": "__-c2c15bb3",
        "\u90ae\U0001f4e7": "__-f5ccae66",
    }
    for label, name in names.items():
        scene.proxied.follow(label=label, **{} if label else {"file": "default"}).do("next")
        same(scene.proxy.requests[-1].query.get("reader"), name, f"the name for {label!r}")
    Job(scene.topic)
    until(lambda: b"mailer" in run("logbroker", "clients"), "the name in logbroker clients")


@rule(35, partitions=1)
def a_malformed_binary_page_gives_no_record(scene: Scene) -> None:
    def add_tail(request: Request) -> None:
        head, _, body = request.ask_gateway().partition(b"\r\n\r\n")
        if b"r000" not in body:
            forward(request)
            return
        framings.add(request.query.get("framing"))
        headers = dict(line.split(": ", 1) for line in head.decode().splitlines()[1:])
        request.client.sendall(format_answer(200, headers, body + tails[0]))

    scene.fill(make_records(2))
    framings: set[str | None] = set()
    tails = [b"\0", *(RECORD_HEAD.pack(0, 2, 0, size) + b"a" for size in (2, -RECORD_HEAD.size, 2**31 - 1))]
    scene.proxy.otherwise = add_tail
    while tails:
        for call in (scene.proxied.read(timeout=PATIENCE).start("take", count=1), scene.proxied.follow().start("next"),
                     Job(scene.proxied).run):
            call.fails("Error", "Refused")
        tails.pop(0)
    same((list_handled(), framings), ([], {"binary"}), "the ledger and the framings")
