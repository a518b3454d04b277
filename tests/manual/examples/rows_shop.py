"""The programs of logbroker-tutorial(7), together and as printed: each event takes effect once, or a program says what to do."""

import json
import os
import re
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from subprocess import TimeoutExpired

from kit.case import Case, require
from kit.checks import Failure, run
from kit.manual import Commands, Display
from kit.mishaps import end_broker, start_again
from kit.roles import Role, is_append
from kit.slowdisk import Disk
from kit.table import SURVIVES, Row, expect
from kit.verdict import Observed
from shop import HOME, WRAPPED, Order, Process, Shop

PAGE = "logbroker-tutorial.7"
SERVICES = ("site", "mailer", "totals")
FAIL_SECONDS = 60


def lose_answer(shop: Shop, send: Callable[[], object]) -> None:
    """The broker stores the append that `send` starts, but the site gets no answer. Returns when the retry is stored too."""
    relay, before = shop.case.relay, shop.case.broker.count("orders")
    relay.held = None
    relay.hold_at(is_append, upstream=True)
    send()
    require(lambda: relay.held, "an append")
    assert relay.held
    relay.held.mute = True
    relay.release()
    require(lambda: relay.held.dropped_bytes, "an answer to lose")
    relay.held.cut()
    require(lambda: shop.case.broker.count("orders") >= before + 2, "the retry")


def retry(shop: Shop) -> None:
    """The printed curl and a browser each get 504 for a stored order, and send it again."""
    shop.dismiss_customers()
    shop.orders["3"] = Order(7, time.time())
    lose_answer(shop, lambda: shop.start("curl", Path("curl").read_text()))
    shop.succeed(shop.processes[-1])
    lose_answer(shop, lambda: shop.admit_customers(1))
    shop.dismiss_customers()
    records = shop.read_log()
    if len(records) - len(set(records)) < 2 or Path("site.err").read_text().count(" 504 ") < 2:
        raise Failure("the site has not stored two orders twice, each after a 504")


def deploys(shop: Shop) -> None:
    """Each service runs beside its new copy, and then gets SIGTERM. So does the cron job. The broker restarts too."""
    for _ in range(3):
        old = dict(shop.services)
        for name in SERVICES:
            shop.start_service(name)
        jobs = [start_busy_job(shop), shop.start_cron_job()]
        jobs[0].terminate()
        shop.await_services(more=20)
        for process in old.values():
            process.terminate()
            shop.await_end(process)
        shop.succeed(old["mailer"], jobs[1])
        shop.await_services(more=10)
    end_broker(shop.case, signal.SIGTERM)
    start_again(shop.case)


def start_busy_job(shop: Shop) -> Process:
    """Returns the cron job after its first mail. The job must have new orders."""
    size = Path("cron.out").stat().st_size
    job = shop.start_cron_job()
    while Path("cron.out").stat().st_size == size and job.poll() is None:
        time.sleep(0.001)
    return job


def kills(shop: Shop) -> None:
    """SIGKILL to the broker's worker, then to its gateway, and each time to all programs."""
    for program in "logworker", "loggateway", "logworker":
        shop.case.broker.signal_all(signal.SIGKILL, program)
        shop.await_services(more=20)
        start_busy_job(shop)
        shop.kill_programs()
        restart_services(shop)


def restart_services(shop: Shop) -> None:
    shop.crashes.update(["mailer", "cron"])
    for name in SERVICES:
        shop.start_service(name)
    shop.await_services(more=10)


def cut_power(shop: Shop, disk: Disk) -> None:
    """The broker and the programs share the disk. One cut comes while the jobs run, and one after they have succeeded."""
    def kill_all() -> None:
        shop.case.relay.close()
        shop.case.broker.signal_all(signal.SIGKILL)
        shop.kill_programs()

    run("sync", "-f", HOME)  # for the programs themselves
    for awaits_jobs in False, True:
        shop.await_services(more=20)
        shop.pass_midnight()
        jobs = shop.start_daily(), start_busy_job(shop)
        if awaits_jobs:
            shop.succeed(*jobs)
        disk.cut_power(kill_all)
        shop.case.broker.process.wait()
        start_again(shop.case)
        restart_services(shop)


def read_advice(shop: Shop, name: str, start: Callable[[], Process], pattern: str) -> str:
    """The program must fail at each start. Returns the part of its message that matches."""
    for _ in range(2):
        Path(f"{name}.err").write_text("")
        process = start()
        with suppress(TimeoutExpired):
            process.wait(FAIL_SECONDS)
        found = re.search(pattern, Path(f"{name}.err").read_text())
        if not process.returncode or not found:
            raise Failure(f"retention has removed unread records, but {name} did not fail with the advice '{pattern}'")
    return found[0]


def skip_in_daily_files(shop: Shop) -> None:
    """The message names two ways forward. Both must give the same files."""
    option = read_advice(shop, "daily", shop.start_daily, "--on-gap earliest")
    shop.succeed(shop.start("copy", "cp -a days failed-days"))
    shop.succeed(shop.start_daily("{job} " + option))
    wanted = {day: sorted(lines) for day, lines in shop.read_days().items()}
    shop.succeed(shop.start("copy", "rm -r days && mv failed-days days"))
    seek = read_advice(shop, "daily", shop.start_daily, r"logbroker seek .* orders/0 --to \d+")
    shop.succeed(shop.start("seek", f"{seek} --apply"))
    shop.succeed(shop.start_daily())
    if {day: sorted(lines) for day, lines in shop.read_days().items()} != wanted:
        raise Failure("after seek, the daily files differ from those of --on-gap earliest")


def retention(shop: Shop) -> None:
    """The consumers stop for so long that partition 0 loses unread records. The operator follows each message."""
    shop.dismiss_customers()
    shop.pass_midnight()
    shop.succeed(shop.start_cron_job(), shop.start_daily())
    shop.await_services()
    for name in "mailer", "totals":
        shop.services[name].terminate()
        shop.await_end(shop.services.pop(name))
    known = set(shop.read_log())
    for _ in range(20):
        shop.place_order()
    shop.removed = [record.decode() for partition, record in shop.case.broker.read("orders") if partition == 0]
    shop.lost = [record for record in shop.removed if record not in known]
    shop.case.broker.trim("orders", 0)
    for _ in range(20):
        shop.place_order()
    shop.pass_midnight()
    seek = r"logbroker seek --checkpoint \S+ orders/0 --to earliest --apply"
    read_advice(shop, "totals", lambda: shop.start("totals", "exec python3 totals.py"), seek)
    shop.succeed(shop.start("seek", Path("seek").read_text()))
    for name, start in ("mailer", lambda: shop.start("mailer", "exec python3 mailer.py")), ("cron", shop.start_cron_job):
        shop.succeed(shop.start("seek", read_advice(shop, name, start, seek)))
    skip_in_daily_files(shop)
    for name in "mailer", "totals":
        shop.start_service(name)


def days(shop: Shop) -> None:
    """Cron starts daily.sh twice at once, and misses two days. The script dies in a write, and after each of its commands."""
    shop.pass_midnight()
    shop.succeed(shop.start_daily(), shop.start_daily())
    shop.succeed(shop.start_daily())
    for _ in range(3):
        shop.await_services(more=10)
        shop.pass_midnight()
    failing = [shop.await_end(shop.start_daily("ulimit -f 1; {job}"))]
    failing += [shop.await_end(shop.start_daily(kill_after=name)) for name in WRAPPED[1:]]
    if not all(failing):
        raise Failure(f"daily.sh should have died each time, but its statuses are {failing}")
    shop.succeed(shop.start_daily())
    for day, lines in shop.read_days().items():
        for order in (shop.orders[json.loads(line)["order"]] for line in lines):
            if order.began >= shop.midnights.get(day + timedelta(1), 0) or 0 < order.ended < shop.midnights.get(day, 0):
                raise Failure(f"the file of {day} has an order of another day")


@dataclass(kw_only=True)
class Together(Role):
    """Runs all programs while customers order, and then the mishap."""

    mishap: Callable[[Shop], None]

    @property
    def mishaps(self) -> tuple[str, ...]:
        return ("drill",)

    def begin(self, case: Case) -> None:
        shop = Shop(case)
        try:
            for name in SERVICES:
                shop.start_service(name)
            shop.admit_customers()
            shop.await_services(more=10)
            shop.succeed(shop.start_cron_job())
            shop.await_services(more=10)
            self.mishap(shop)
            shop.check()
        except Failure:
            with open("stderr", "w") as file:  # the runner prints the end of this file
                for path in sorted(set(Path().glob("*.err")) - {Path("broker.err"), Path("site.err")}):
                    file.writelines(f"{path.stem}: {line}\n" for line in path.read_text().splitlines()[-1:])
            raise
        finally:
            shop.kill_programs()

    def finish(self, case: Case) -> Observed:
        return Observed(0, "")


class OnCachingDisk(Role):
    """Like Together, on a disk whose power can fail."""

    mishaps = ("drill",)

    def begin(self, case: Case) -> None:
        end_broker(case, signal.SIGTERM)
        run("umount", "disk")
        os.rmdir("disk")
        disk = Disk(Path("caching-disk").resolve(), "ext4")
        try:
            start_again(case)
            Together(mishap=lambda shop: cut_power(shop, disk)).begin(case)
        finally:
            case.broker.signal_all(signal.SIGKILL)
            disk.remove()

    def finish(self, case: Case) -> Observed:
        return Observed(0, "")


FILES = {
    "mailer.py": Display(PAGE, "def send_mail"),
    "totals.py": Display(PAGE, "GUARD"),
    "daily.sh": Display(PAGE, "flock"),
    "crontab": Display(PAGE, "bin/python mailer.py"),
    "daily-crontab": Display(PAGE, "sh daily.sh"),
    "first-day": Commands(PAGE, "yesterday"),
    "curl": Commands(PAGE, "curl --retry"),
    "seek": Commands(PAGE, "logbroker seek"),
}
INSTALL_FLASK = """bash -c '. "$0"; install_once python "${0%/*}/requirements.txt"' "$TOP/tests/gateway/clients/common.sh" """
COMPILE_DISK = '${CC:-gcc} -std=c23 -D_GNU_SOURCE -O2 -o caching-disk "$TOP/tests/faults/slowdisk/disk.c"'


def make_row(name: str, role: Role, build: str = "", needs: tuple[str, ...] = (), devices: tuple[str, ...] = ()) -> Row:
    return Row(f"tutorial-{name}", Display(PAGE, "Flask"), role, expect(drill=SURVIVES), file="shop.py", files=dict(FILES),
               edits={"logbroker-venv/bin/python": "python3"}, build=f"{INSTALL_FLASK}\n{build}",
               needs=("curl", "sqlite3", *needs), devices=devices, costly=True, topic="orders", partitions=2,
               ini="[topic orders]\ncontent_type = application/json")


ROWS = [
    *(make_row(mishap.__name__, Together(mishap=mishap)) for mishap in (retry, deploys, kills, retention, days)),
    make_row("power", OnCachingDisk(), COMPILE_DISK, needs=("mkfs.ext4",), devices=("/dev/fuse", "/dev/loop-control")),
]
