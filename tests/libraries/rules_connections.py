"""Rule 26, for names and connections."""

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from kit.checks import check, run, same
from kit.drivers import SLACK, WITH_PRODUCER, Handle, until
from name_server import HOST, NameServer
from proxy import Proxy, hang_up
from scene import NGINX, Scene, rule

PORT = 8001
ORIGIN = f"http://{HOST}:{PORT}"
ALLOW_HOST = f"[gateway]\nallow_host = {HOST}"
FIRST, LAST = "127.0.0.1", "127.0.0.200"  # a resolver that sorts addresses keeps this order
IDLE_SECONDS = 0.3  # after this time, a POST without TLS needs a new connection
REFRESH_SECONDS = 10


@contextmanager
def dropping_packets(*addresses: str) -> Iterator[None]:
    """Linux ignores new connections to a socket whose backlog is full."""
    with ExitStack() as sockets:
        for address in addresses:
            sockets.enter_context(socket.create_server((address, PORT), backlog=0))
            sockets.enter_context(socket.create_connection((address, PORT)))
        yield


def list_unanswered_addresses() -> set[str]:
    return {line.split()[3].partition(":")[0] for line in run("ss", "-Htn", "state", "syn-sent").decode().splitlines()}


def append_on_new_connection(topic: Handle) -> None:
    """The call has the default timeout, which is shorter than the resolver's."""
    time.sleep(IDLE_SECONDS)
    topic.start("append", record="a").result()


@rule(26, ini=ALLOW_HOST, seconds=12)
def all_calls_keep_the_addresses_while_the_name_server_is_silent(scene: Scene) -> None:
    names, topic = NameServer(FIRST), scene.open(f"http://{HOST}:9094")
    began = time.monotonic()
    for call in [topic.start("append", record="a", timeout=None) for _ in range(5)]:
        call.result()
    names.is_silent = True
    append_on_new_connection(topic)
    check(names.lookups == 1 or time.monotonic() - began > REFRESH_SECONDS, f"6 appends made {names.lookups} lookups")
    time.sleep(REFRESH_SECONDS)
    append_on_new_connection(topic)
    until(lambda: names.lookups > 1, "a lookup in the background")
    topic.read_all()
    topic.follow().do("next")
    if scene.language in WITH_PRODUCER:
        producer = topic.producer()
        producer.do("send", records=["b"])
        producer.do("close")
    same((names.lookups, scene.stderr()), (2, ""), "lookups and standard error")


@rule(26, ini=ALLOW_HOST, seconds=6)
def a_failed_lookup_keeps_the_addresses(scene: Scene) -> None:
    names, topic = NameServer(FIRST), scene.open(f"http://{HOST}:9094")
    topic.do("append", record="a")
    names.addresses = []
    for is_failing in True, False:  # Some resolvers say "no such name" in an outage too.
        names.is_failing, names.lookups = is_failing, 0
        scene.relay.close()
        time.sleep(IDLE_SECONDS)
        call = topic.start("append", record="b", timeout=None)
        until(lambda: names.lookups > 1, "further lookups")
        scene.relay.open()
        call.result()


@rule(26, seconds=12)
def an_idle_program_leaves_a_running_host_when_its_name_moves(scene: Scene) -> None:
    names, old, new = NameServer(FIRST), Proxy(FIRST, PORT), Proxy(LAST, PORT)
    scene.fill(["a", "b"])
    writer, reader = scene.open(ORIGIN), scene.open(ORIGIN)
    follower = scene.open(ORIGIN).follow(limit=1)
    writer.do("append", record="c")
    reader.do("offsets")  # The reader and the follower keep their connections.
    follower.do("next")
    names.addresses = [LAST]
    time.sleep(REFRESH_SECONDS + IDLE_SECONDS)
    old.requests.clear()
    writer.do("append", record="e")
    reader.do("offsets")
    follower.do("next")
    same([request.target for request in old.requests], [], "requests at the old address")
    check(new.requests, "the new address got no request")


@rule(26, seconds=12)
def a_failed_lookup_is_repeated_soon_while_the_old_host_answers(scene: Scene) -> None:
    names, topic, new = NameServer(FIRST), scene.open(ORIGIN), Proxy(LAST, PORT)
    Proxy(FIRST, PORT)
    topic.do("append", record="a")
    names.is_failing, lookups = True, names.lookups
    time.sleep(REFRESH_SECONDS + IDLE_SECONDS)
    topic.do("append", record="b")
    until(lambda: names.lookups > lookups, "the failed lookup")
    time.sleep(IDLE_SECONDS)  # A resolver may ask again within one lookup.
    names.addresses, names.is_failing, end = [LAST], False, time.monotonic() + 1 + SLACK
    while not new.requests:
        check(time.monotonic() < end, "the appends still go to the old address")
        topic.do("append", record="c")
        time.sleep(0.05)


@rule(26, seconds=12)
def a_busy_connection_ends_when_its_name_moves(scene: Scene) -> None:
    names, topic, new = NameServer(FIRST), scene.open(ORIGIN), Proxy(LAST, PORT)
    Proxy(FIRST, PORT)
    topic.do("append", record="a")
    names.addresses, end = [LAST], time.monotonic() + REFRESH_SECONDS + SLACK
    while not new.requests:
        check(time.monotonic() < end, "the appends still go to the old address")
        topic.do("append", record="b")
        time.sleep(0.05)


@rule(26, seconds=6)
def a_name_is_looked_up_again_when_its_address_refuses_or_is_silent(scene: Scene) -> None:
    names, topic, old = NameServer(FIRST), scene.open(ORIGIN), Proxy(FIRST, PORT)
    topic.do("append", record="a")
    old.stop_listening()
    names.addresses, new = [LAST], Proxy(LAST, PORT)
    append_on_new_connection(topic)
    new.stop_listening()
    names.addresses, newest = [FIRST], Proxy(FIRST, PORT)
    with dropping_packets(LAST):
        append_on_new_connection(topic)
    check(new.requests and newest.requests, "a new address got no request")


@rule(26, seconds=3)
def an_error_names_the_lookup(scene: Scene) -> None:
    names = NameServer()
    for is_silent in False, True:
        names.is_silent = is_silent
        scene.open(ORIGIN).start("append", record="a", timeout=1).times_out(1, "Unavailable", saying=f"cannot look up {HOST}: ")
    if scene.language != "node":  # Node.js cannot end during a lookup
        began = time.monotonic()
        scene.driver.end_input()
        check(time.monotonic() - began < 3 * SLACK, "the lookup has kept the program alive")


@rule(26, seconds=3)
def silent_addresses_are_passed_soon_and_only_once(scene: Scene) -> None:
    silent = [f"127.0.0.{number}" for number in range(1, 6)]
    NameServer(*silent, LAST)
    topic, working = scene.open(ORIGIN), Proxy(LAST, PORT)
    with dropping_packets(*silent):
        append_on_new_connection(topic)
        until(lambda: not list_unanswered_addresses(), "the end of the other tries")
    Proxy(FIRST, PORT)
    append_on_new_connection(topic)
    same(len(working.requests), 2, "requests at the address that worked")


@rule(26)
def a_call_with_a_short_timeout_passes_a_silent_address(scene: Scene) -> None:
    NameServer(FIRST, LAST)
    topic, working = scene.open(ORIGIN), Proxy(LAST, PORT)
    with dropping_packets(FIRST):
        until(lambda: topic.start("append", record="a", timeout=0.2).ended.wait() and working.requests, "a request")


@rule(26)
def a_slow_address_is_not_given_up_for_the_next(scene: Scene) -> None:
    NameServer(FIRST, LAST)
    with dropping_packets(FIRST, LAST):
        scene.open(ORIGIN).start("append", record="a", timeout=None)
        until(lambda: list_unanswered_addresses() == {FIRST, LAST}, "tries of both addresses at once")


@rule(26, seconds=3)
def a_get_uses_an_idle_connection_and_replaces_it_without_a_warning(scene: Scene) -> None:
    scene.fill(["a", "b", "c"])
    follower = scene.proxied.follow(limit=1)
    follower.do("next")
    time.sleep(2.5)
    follower.do("next")
    same(scene.proxy.connections, 1, "connections of the follower")
    scene.proxy.script = [hang_up]
    same(follower.do("next")["records"], [[0, 2, "c"]], "the batch")
    same(scene.stderr(), "", "standard error")
    scene.proxied.read_all()
    append_on_new_connection(scene.proxied)
    check(scene.proxy.requests[-1].client is not scene.proxy.requests[-2].client, "a POST has used an old connection")


@rule(26, ways=NGINX)
def certificates_are_loaded_once(scene: Scene) -> None:
    driver = scene.start_driver(SSL_CERT_FILE="logbroker.crt", NODE_EXTRA_CA_CERTS="logbroker.crt")
    topic = driver.create("topic", "topic", url=f"{scene.origin}/topics/events")
    follower = topic.follow()
    topic.do("append", record="a")
    Path("logbroker.crt").unlink()
    follower.do("next")
