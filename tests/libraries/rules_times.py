"""Rules 39 and 40, for the meaning of since and until."""

import itertools
import os
import struct
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

from kit.checks import check, same
from kit.consumers import LEDGER, catch_up, follow_to_end, join, list_handled
from kit.drivers import PATIENCE, Handle, until
from proxy import Request, forward
from rules_reading import collect
from rules_warnings import OUTAGE
from scene import Scene, let_records_age, rule

UNCLEAR_TIMES = ("Fri 2027-01-08 09:00 CST", "2027-01-08 09:00:00.5 CET", "2027-01-08 EST", "09:00 CEST", "today CST",
                 "Fri Jan  8 09:00:00 CST 2027", "Fri 08 Jan 2027 09:00:00 AM CST", "Fri, 08 Jan 2027 09:00:00",
                 "Fri 08 Jan 2027 09:00:00 AM")
CLEAR_FORMS = (  # hours east of UTC, and a format of strftime; the program is at +08:00
    (0, "%F %H:%M UTC"), (0, "%F %H:%M GMT"), (0, "%FT%H:%MZ"), (0, "%a %b %e %T UTC %Y"), (9, "%F %H:%M Japan"),
    (8, "%F %H:%M +08:00"), (8, "%F %H:%M Asia/Shanghai"), (8, "%a, %d %b %Y %T +0800"), (8, "%^a %F %H:%M"),
)


def prepare_readers(topic: Handle, since: str = "now") -> Callable[[], list[list[str]]]:
    """Makes two followers and a consumer. The result runs them to the ends, and returns the texts of each."""
    followers = [topic.follow(since=since, until="now", **options) for options in ({}, {"file": f"{since}.position"})]
    consumer = topic.consumer(directory=since, since=since, until="now")

    def run_readers() -> list[list[str]]:
        LEDGER.unlink(missing_ok=True)
        texts = [sorted(text for batch in iter(lambda each=each: each.do("next"), None) for _, _, text in batch["records"])
                 for each in followers]
        consumer.do("run", ledger=str(LEDGER))
        return [*texts, sorted(list_handled())]

    return run_readers


def check_start_at_the_call(scene: Scene) -> None:
    scene.fill(["old"])
    let_records_age()
    runs = {since: prepare_readers(scene.topic, since) for since in ("now", "100ms ago")}
    scene.fill(["first"], 1)
    time.sleep(2)  # The broker's times are exact to a second.
    scene.fill(["second"])
    for since, run_readers in runs.items():
        same(run_readers(), [["first", "second"]] * 3, f"the records of the readers since {since}")


def move_brokers_clock(scene: Scene, seconds: int) -> None:
    Path("clock").write_bytes(struct.pack("q", seconds))
    preload = Path(os.environ["LOGBROKER_BUILD"], "tests/faults/wallclock.so")
    check(preload.exists(), f"{preload} is missing; build it with make")
    with scene.outage():
        os.environ.update(LD_PRELOAD=str(preload), WALLCLOCK_FILE=os.path.abspath("clock"))
    del os.environ["LD_PRELOAD"]


@rule(39, seconds=7)
def now_is_the_call_and_not_the_start_of_the_loop(scene: Scene) -> None:
    check_start_at_the_call(scene)


@rule(39, seconds=7, languages=("python", "go", "node"))
def now_is_the_call_if_the_brokers_clock_is_behind(scene: Scene) -> None:
    move_brokers_clock(scene, -3600)
    check_start_at_the_call(scene)


@rule(39, seconds=7, languages=("python", "go", "node"))
def now_is_the_call_if_the_brokers_clock_is_ahead(scene: Scene) -> None:
    move_brokers_clock(scene, 3600)
    check_start_at_the_call(scene)


@rule(39, seconds=2)
def now_includes_the_records_of_an_outage(scene: Scene) -> None:
    scene.proxy.otherwise = OUTAGE
    waiting = scene.proxied.follow(since="now").start("next")
    until(lambda: "retrying" in scene.stderr(), "a warning")
    scene.fill(["a"])
    time.sleep(2)
    scene.proxy.otherwise = forward
    until(lambda: any("limit=500" in request.target for request in scene.proxy.requests), "the request for records")
    scene.fill(["b"])
    same(waiting.result()["records"][0], [0, 0, "a"], "the first record")


@rule(39, seconds=4)
def now_includes_the_records_that_overtake_a_slow_request(scene: Scene) -> None:
    def append_and_stall(request: Request) -> None:
        if "since=" in request.target or "offset=now" in request.target:
            scene.proxy.otherwise = forward
            scene.fill([name])
            time.sleep(2)
        forward(request)

    name, scene.proxy.otherwise = "a", append_and_stall
    same(join(follow_to_end(scene.proxied, since="now")), [[0, 0, "a"]], "the follower's records")
    name, scene.proxy.otherwise = "b", append_and_stall
    for _ in range(2):  # The first run may find its end before that request.
        catch_up(scene.proxied, since="now")
    same(list_handled()[-1:], ["b"], "the consumer's last record")


@rule(39)
def a_moving_start_is_refused_while_the_program_has_no_position(scene: Scene) -> None:
    none = "" if scene.language == "go" else None
    for since in "now", "5m", "2 days ago", "today", "14:05":
        scene.proxied.start("follow", name="wrong", position=none, since=since).fails(
            "BadArgument", saying='"A position in a database" in logbroker-libraries(3)')
    same(scene.proxy.connections, 0, "connections")
    scene.fill(["old"])
    ends = scene.topic.do("offsets", at="now")
    scene.fill(["new"])
    same(collect(scene.topic.follow(position=none, offsets=ends), 1), ["new"], "the records of the manual's recipe")
    for start in {"since": "2020-01-31"}, {"since_time": 0}, {"since": "1h", "file": "position"}:
        same(collect(scene.topic.follow(position=none, **start), 2), ["old", "new"], f"the records with {start}")


@rule(40)
def a_time_of_day_is_in_the_programs_zone(scene: Scene) -> None:
    scene.fill(["a"])
    for side in 1, -1:
        east = next(side * hours for hours in (5, 9) if 1 <= (datetime.now(UTC).hour + side * hours) % 24 <= 22)
        topic = scene.open(driver=scene.start_driver(TZ=f"Etc/GMT{-east:+d}"))
        now = datetime.now(timezone(timedelta(hours=east)))
        before, after = (f"{now + timedelta(minutes=minutes):%H:%M}" for minutes in (-20, 20))
        same(topic.read_all(since=before, until=after), [[0, 0, "a"]], f"read at UTC{east:+d}")
        same(topic.read_all(until=before), [], f"read until an earlier time at UTC{east:+d}")
        same(topic.do("offsets", at=after)["0"], 1, f"the offset of a later time at UTC{east:+d}")
        same(join(follow_to_end(topic, since=before)), [[0, 0, "a"]], f"follow at UTC{east:+d}")
        same(catch_up(topic, directory=f"east{east}", since=before, until=after), ["a"], f"a consumer at UTC{east:+d}")


@rule(40, partitions=1)
def text_gets_the_offset_of_its_own_date(scene: Scene) -> None:
    def find_sent(option: str, text: str) -> set[str]:
        scene.proxy.requests.clear()
        topic.read_all(**{option: text})
        return {request.query[option] for request in scene.proxy.requests if option in request.query}

    scene.fill(["a"])
    topic = scene.open(scene.proxy.origin, driver=scene.start_driver(TZ="America/St_Johns"))
    for option, text, sent in [
        ("since", "2026-01-31", "2026-01-31T00:00-03:30"),
        ("since", " Fri 2026-07-31 9:05:09,5 ", "Fri 2026-07-31T09:05:09,5-02:30"),
        ("until", "2026-07-31t14", "2026-07-31T14:00-02:30"),
        ("since", "2026-03-08 03:30", "2026-03-08T03:30-02:30"),
        ("since", "2026-03-08 02:30", "2026-03-08T02:30-02:30"),  # Daylight saving skips this time,
        ("until", "2026-03-08 02:30", "2026-03-08T02:30-03:30"),
        ("since", "2025-11-02 01:30", "2025-11-02T01:30-02:30"),  # and repeats this one.
        ("until", "2025-11-02 01:30", "2025-11-02T01:30-03:30"),
        *(("since", text, text) for text in ("14:05 UTC", "2026-01-31T14:05+01:00", "5m", "@1769868300")),
    ]:
        same(find_sent(option, text), {sent}, f"{option} for '{text}'")
    for text, days in {"Yesterday": -1, "today 0:00": 0, "tomorrow": 1}.items():
        began = datetime.now(UTC)
        midnight = datetime.fromisoformat(find_sent("since", text).pop()) - timedelta(days=days)
        is_today = began - timedelta(hours=26) < midnight < datetime.now(UTC) + timedelta(hours=1)
        check(is_today, f"{text} is {days} days after {midnight}")
    for text in "2026-02-30", "24:05", "Mon 2026-01-31", "14":
        topic.read(since=text, timeout=PATIENCE).start("take").fails("Refused", status=400)


@rule(40)
def a_time_without_a_clear_zone_is_a_bad_argument(scene: Scene) -> None:
    calls = [("offsets", "at", {})]
    calls += [(operation, option, {"name": "wrong"} | fields) for option in ("since", "until")
              for operation, fields in (("read", {}), ("follow", {}), ("consumer", {"directory": "state"}))]
    for text, (operation, option, fields) in itertools.product(UNCLEAR_TIMES, calls):
        complaint = f'the time "{text}" has no clear zone; write an offset such as +08:00, UTC, or a name such as Asia/Shanghai'
        scene.proxied.start(operation, **fields, **{option: text}).fails("BadArgument", saying=complaint)
    same(scene.proxy.connections, 0, "connections")


@rule(40, partitions=1)
def the_zone_of_the_gateway_changes_no_period(scene: Scene) -> None:
    """CST is the abbreviation of both zones."""
    with scene.outage():
        os.environ["TZ"] = "America/Chicago"
    topic = scene.open(driver=scene.start_driver(TZ="Asia/Shanghai"))
    scene.fill(["a"])
    for zone, form in CLEAR_FORMS:
        now = datetime.now(timezone(timedelta(hours=zone)))
        before, after = (f"{now + timedelta(minutes=minutes):{form}}" for minutes in (-20, 20))
        same([topic.do("offsets", at=text)["0"] for text in (before, after)], [0, 1], f"the offsets at {before} and {after}")
    for text, offset in {"5 MIN AGO": 0, "1 day AGO": 0, "+5 MIN": 1, "YESTERDAY": 0, "TOMORROW": 1, "@0": 0}.items():
        same(topic.do("offsets", at=text)["0"], offset, f"the offset at {text}")
    same(topic.read_all(until="NOW"), [[0, 0, "a"]], "the records until NOW")
    topic.start("offsets", at=f"{datetime.now(timezone(timedelta(hours=8))):%a %F %H:%M} CST").fails("BadArgument")
    topic.start("offsets", at="SOON", timeout=PATIENCE).fails("Refused", status=400)


@rule(40, seconds=4)
def periods_that_meet_at_a_whole_second_have_each_record_once(scene: Scene) -> None:
    meeting = int(time.time()) + 2
    for number in itertools.takewhile(lambda _: time.time() < meeting + 1, itertools.count()):
        scene.topic.do("append", record=f"r{number}")
        time.sleep(0.02)
    periods = [{"until": f"@{meeting}"}, {"since_time": meeting}]
    readers = {
        "read": lambda period: [text for _, _, text in scene.topic.read_all(**period)],
        "follow": lambda period: [text for _, _, text in join(follow_to_end(scene.topic, **period))],
        "consumer": lambda period: catch_up(scene.topic, directory=next(iter(period)), **period),
    }
    for name, read_period in readers.items():
        same(sorted(read_period(periods[0]) + read_period(periods[1])), sorted(text for _, _, text in scene.log()), name)
