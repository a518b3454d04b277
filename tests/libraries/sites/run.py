"""Runs five web sites under a steady load, while their one broker goes through mishaps. run.sh starts it in its namespaces.

Each site has a home page, and a view that appends the request's body with the library's defaults. The view answers
"Stored PARTITION OFFSET", or the error's name and message. For each site and mishap, these rules hold:

  * The site answers every request, and recovers. None of its processes ends.
  * A request waits only for its own append, and for the requests before it if the site has too few workers.
  * A stored record is in the log once, at its place. After Unavailable or Refused it is not there, and otherwise at most once.
  * Only the errors in MISHAPS occur.

It prints a table of the outcomes. The name "uwsgi" chooses the checks of uwsgi_settings.py, which need no mishap.
"""

import json
import math
import os
import re
import signal
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

from kit.case import is_listening
from kit.checks import Failure, run, wait_for
from manager import ManagedBroker
from uwsgi_settings import check_uwsgi
from visitors import VISITORS, Site, Visit

APPEND_SECONDS = 5  # the libraries' default timeout
SLACK_SECONDS = 3  # This allows for a busy machine, but not for waiting for another append.
RECOVERY_SECONDS = 60
RESTARTS, FROZEN_SECONDS, OUTAGE_SECONDS = 20, 15, 60
FRAME_BYTES = 64 << 10
INI = f"[broker]\nworkers = 2\ncontrol = off\nmax_frame_bytes = {FRAME_BYTES}\n[gateway]\nlisten = 127.0.0.1:9094\n"
INI += "[log]\nvisibility = written"  # The broker's disk is a tmpfs, where a service refuses durable topics.
OUTCOMES = ("Stored", "Refused", "Unavailable", "OutcomeUnknown")

GUNICORN = f"{sys.executable} -m gunicorn --preload --no-control-socket --bind 127.0.0.1:{{port}} flask_site:app"
SITES = [
    Site("gunicorn-sync", 8001, f"{GUNICORN} --workers 3", slots=3),
    Site("gunicorn-gthread", 8002, f"{GUNICORN} --workers 2 --worker-class gthread --threads 8"),
    Site("uvicorn", 8003, f"{sys.executable} -m uvicorn --no-access-log --port {{port}} fastapi_site:app"),
    Site("go", 8004, "go-site 127.0.0.1:{port}"),
    Site("node", 8005, f"node '{Path(__file__).with_name('site.mjs')}' {{port}}"),
]


def await_sites(outcome: str = "Stored") -> None:
    """Waits until each visitor has got this outcome for a new request."""
    since = time.monotonic()
    if not wait_for(lambda: all(site.has_served_all(since, outcome) for site in SITES), RECOVERY_SECONDS):
        late = {site.name: site.visits[0][-1:] for site in SITES if not site.has_served_all(since, outcome)}
        raise Failure(f"waited {RECOVERY_SECONDS} s for '{outcome}' from {late}")


def restart(broker: ManagedBroker) -> None:
    """Under a light load, the stop meets idle connections of each age. Under a brisk one, it meets running requests."""
    for pause in [0.8, 0.1] * (RESTARTS // 2):
        for site in SITES:
            site.pause = pause
        await_sites()
        broker.stop()
        if is_listening(9094) != broker.stores_sockets:
            raise Failure("between two runs, the gateway's port must be open only with stored sockets")
        broker.start()


def drop_sockets(broker: ManagedBroker) -> None:
    broker.stores_sockets = False
    broker.release_sockets()


def restart_bare(broker: ManagedBroker) -> None:
    drop_sockets(broker)
    restart(broker)


def kill(broker: ManagedBroker) -> None:
    """Before some kills, the workers are frozen for a second. The gateway then holds requests without an answer."""
    for seconds in 0, 1, 0, 1:
        broker.signal_all(signal.SIGSTOP, "logworker")
        time.sleep(seconds)
        broker.stop(signal.SIGKILL)
        broker.start()
        await_sites()


def freeze(broker: ManagedBroker) -> None:
    broker.signal_all(signal.SIGSTOP)
    time.sleep(FROZEN_SECONDS)
    broker.signal_all(signal.SIGCONT)


def stay_away(broker: ManagedBroker) -> None:
    drop_sockets(broker)
    broker.stop()
    time.sleep(OUTAGE_SECONDS)
    broker.start()


def send_too_much(_: ManagedBroker) -> None:
    for site in SITES:
        site.padding = FRAME_BYTES
    await_sites("Refused")
    for site in SITES:
        site.padding = 0


class Mishap(NamedTuple):
    play: Callable[[ManagedBroker], None]
    allowed: str = ""  # This pattern must match each error, as the view gives it.
    needed: str = ""  # Each site must get this error, or the mishap has missed it.


RESET = "OutcomeUnknown .*(reset by peer|ECONNRESET)"
MISHAPS = {  # The stored sockets are dropped for good in restart-bare.
    "restart": Mishap(restart),
    "too-large": Mishap(send_too_much, "Refused .*413", "Refused"),
    "kill": Mishap(kill, "OutcomeUnknown", "OutcomeUnknown"),
    "frozen": Mishap(freeze, "OutcomeUnknown|Unavailable", "OutcomeUnknown"),
    "restart-bare": Mishap(restart_bare, RESET),
    "outage": Mishap(stay_away, f"Unavailable|{RESET}", "Unavailable"),
}


def read_places(broker: ManagedBroker) -> dict[str, list[str]]:
    places = defaultdict(list)
    for record in map(json.loads, broker.tool("consume", "-o", "jsonl", "events").splitlines()):
        places[record["payload"].rstrip()].append(f"{record['partition']} {record['offset']}")
    return places


def find_faults(site: Site, mishap: Mishap, visits: list[Visit], places: dict[str, list[str]]) -> Iterator[str]:
    turns_before = math.ceil((VISITORS + 1) / site.slots) - 1
    for visit in visits:
        answer, found = f"{visit.outcome} {visit.detail}", places.get(visit.record, [])
        if visit.outcome not in ("home", "Stored") and not (mishap.allowed and re.match(mishap.allowed, answer)):
            yield f"a request got '{answer}'"
        if visit.seconds > (turns_before + bool(visit.record)) * APPEND_SECONDS + SLACK_SECONDS:
            yield f"'{answer}' took {visit.seconds:.1f} s"
        if found != {"Stored": [visit.detail], "OutcomeUnknown": found[:1]}.get(visit.outcome, []):
            yield f"after '{answer}', the log has the record at {found}"
    if mishap.needed and not any(visit.outcome == mishap.needed for visit in visits):
        yield f"no request got {mishap.needed}"


def print_row(*cells: object) -> None:
    print("| {:12} | {:16} | {:>6} | {:>7} | {:>11} | {:>14} | {:>15} | {:>12} |".format(*cells))


def print_outcomes(name: str, site: Site, visits: list[Visit], places: dict[str, list[str]]) -> None:
    counts = Counter(visit.outcome for visit in visits)
    stored_anyway = sum(visit.outcome == "OutcomeUnknown" and visit.record in places for visit in visits)
    slowest = max(visit.seconds for visit in visits if not visit.record)
    print_row(name, site.name, *(counts[outcome] for outcome in OUTCOMES), stored_anyway, f"{slowest:.2f} s")


def play_mishaps(broker: ManagedBroker, names: list[str]) -> dict[str, list[str]]:
    """Returns the faults of each check."""
    times = [0.0]
    for site in SITES:
        site.start()
    for site in SITES:
        site.begin_load()
    await_sites()
    processes = {site.name: site.list_processes() for site in SITES}
    for name in names:
        MISHAPS[name].play(broker)
        await_sites()
        times.append(time.monotonic())
    for site in SITES:
        site.end_load()
    times[-1] = math.inf
    places, faults = read_places(broker), {}
    print_row("mishap", "site", *OUTCOMES, "of those stored", "slowest home")
    for name, start, end in zip(names, times, times[1:], strict=False):
        for site in SITES:
            visits = site.list_visits(start, end)
            print_outcomes(name, site, visits, places)
            faults[f"{site.name}:{name}"] = list(find_faults(site, MISHAPS[name], visits, places))
    for site in SITES:
        is_calm = site.list_processes() == processes[site.name] and not re.search("Traceback|Warning:|panic", site.log())
        faults[f"{site.name}:processes"] = [] if is_calm else [f"a process has ended or complained:\n{site.log()[-3000:]}"]
    return faults


def main() -> int:
    known = [*MISHAPS, "uwsgi"]
    chosen = sys.argv[1:] or known
    if unknown := set(chosen) - set(known):
        sys.exit(f"run.py: unknown mishap '{unknown.pop()}' (known: {', '.join(known)})")
    os.setsid()  # Linux shares the processors between sessions.
    run("ip", "link", "set", "lo", "up")
    broker = ManagedBroker(INI)
    try:
        broker.start()
        faults = check_uwsgi(broker) if "uwsgi" in chosen else {}
        if names := [name for name in MISHAPS if name in chosen]:
            faults |= play_mishaps(broker, names)
    except Failure as failure:
        faults = {"run": [f"{failure}\n{broker.log()[-3000:]}"]}
    failed = {check: found for check, found in faults.items() if found}
    for check, found in failed.items():
        print(f"tests/libraries/sites/run.py:1:F:sites:{check}:0: {len(found)} faults:", *found[:5], sep="\nFAIL ")
    print(f"{100 - 100 * len(failed) // len(faults)}%: Checks: {len(faults)}, Failures: {len(failed)}, Errors: 0")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
