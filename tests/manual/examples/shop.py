"""The programs of logbroker-tutorial(7) around one broker, their customers, and the check of what they have done."""

import itertools
import json
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import threading
import time
from collections import Counter
from contextlib import closing, suppress
from dataclasses import dataclass
from datetime import date, timedelta
from http.client import HTTPException
from pathlib import Path
from urllib.request import urlopen

from kit import TOP
from kit.case import HTTP_PORT, NATIVE_PORT, Case, require
from kit.checks import Failure

Process = subprocess.Popen[bytes]
HOME, CRON_HOME = "disk/home", "disk/cron"  # the second has the mailer that cron starts
SITE_PORTS = (5000, 5001)  # a deploy starts the new copy on the other port
FIRST_DAY = date(2020, 12, 30)

# Precedes these programs in the PATH of daily.sh. It replaces the calendar, so that a day can last a second, and can kill the job.
WRAPPED = ("date", "rm", "mkdir", "cp", "logbroker", "sync", "mv")
WRAPPER = f"""#!/bin/bash
name=${{0##*/}} PATH=${{PATH#*:}} arguments=()
case "$name $*" in
'date +%F') exec cat "$CALENDAR/today" ;;
'date -d yesterday +%F') exec echo {FIRST_DAY - timedelta(1)} ;;
esac
for word; do
    [[ $name = logbroker && -f $CALENDAR/$word ]] && word=$(<"$CALENDAR/$word")
    arguments+=("$word")
done
"$name" "${{arguments[@]}}" || exit
[ "$name" != "$KILL_AFTER" ] || kill -KILL 0
"""


@dataclass
class Order:
    customer: int
    began: float
    ended: float = 0


def compare(what: str, found: Counter[str], wanted: Counter[str], repeats: int = 0) -> None:
    missing, surplus = wanted - found, found - wanted
    if missing or surplus.total() > repeats or surplus.keys() - wanted.keys():
        raise Failure(f"{what}: {missing.total()} of {wanted.total()} are missing, and {surplus.total()} are too many; "
                      f"the first is {next(iter(missing + surplus))}")


class Shop:
    """Each program writes to the files NAME.out and NAME.err, which a power cut does not reach."""

    def __init__(self, case: Case) -> None:
        self.case = case
        self.orders: dict[str, Order] = {}  # by the text of the order
        self.removed: list[str] = []  # the records that retention took
        self.lost: list[str] = []  # those of them that no program had read
        self.crashes: Counter[str] = Counter()  # of each mailer
        self.midnights: dict[date, int] = {}  # when each day began
        self.today = FIRST_DAY
        self.processes: list[Process] = []
        self.services: dict[str, Process] = {}
        self._ports = itertools.cycle(SITE_PORTS)
        self._numbers = itertools.count(1000)
        self._customers: list[threading.Thread] = []
        self._is_open = False
        case.relay.close()
        case.relay.ports = {9192: NATIVE_PORT, 9194: HTTP_PORT}
        case.relay.open()
        self._install()

    def _install(self) -> None:
        for folder in HOME, CRON_HOME, "calendar", "wrapped":
            Path(folder).mkdir()
        for name in "shop.py", "mailer.py", "totals.py", "daily.sh":
            shutil.copy(name, HOME)
        Path(CRON_HOME, "mailer.py").write_text(Path("mailer.py").read_text().replace('/ "mailer")', '/ "mailer", until="now")'))
        for name in WRAPPED:
            Path("wrapped", name).write_text(WRAPPER)
            Path("wrapped", name).chmod(0o755)
        self.succeed(self.start_daily(command=Path("first-day").read_text()))
        self.pass_day()  # no file in calendar/ replaces this midnight, so the tool gets the date itself
        self.succeed(self.start_daily())

    def start(self, name: str, command: str, home: str = HOME, **variables: str) -> Process:
        environment = os.environ | {"HOME": os.path.abspath(home), "LOGBROKER_ADDR": "127.0.0.1:9192",
                                    "PYTHONPATH": f"{TOP}/client/python:{TOP}/build/clients/python",
                                    "PYTHONPYCACHEPREFIX": os.path.abspath("compiled")} | variables
        with open(f"{name}.out", "ab") as stdout, open(f"{name}.err", "ab") as stderr:
            self.processes.append(subprocess.Popen(["sh", "-c", command], cwd=home, env=environment, stdout=stdout, stderr=stderr,
                                                   start_new_session=True))
        return self.processes[-1]

    def start_service(self, name: str) -> None:
        """Starts "site", "mailer" or "totals". An older copy keeps running."""
        command = f"-m flask --app shop run --port {next(self._ports)}" if name == "site" else f"{name}.py"
        self.services[name] = self.start(name, f"exec python3 {command}")

    def start_cron_job(self) -> Process:
        job = Path("crontab").read_text().split(maxsplit=5)[5]
        return self.start("cron", f"exec {job}", CRON_HOME)

    def start_daily(self, command: str = "{job}", kill_after: str = "") -> Process:
        job = Path("daily-crontab").read_text().split(maxsplit=5)[5].strip()
        return self.start("daily", command.format(job=job), PATH=f"{os.path.abspath('wrapped')}:{os.environ['PATH']}",
                          CALENDAR=os.path.abspath("calendar"), KILL_AFTER=kill_after)

    def await_end(self, process: Process) -> int:
        require(lambda: process.poll() is not None, f"the end of {process.args!r}")
        return process.returncode

    def succeed(self, *processes: Process) -> None:
        for process in processes:
            if self.await_end(process) != 0:
                raise Failure(f"{process.args!r} ended with status {process.returncode}")

    def kill_programs(self) -> None:
        for process in self.processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)

    def pass_day(self) -> None:
        self.today += timedelta(1)
        Path("calendar/today").write_text(f"{self.today}\n")

    def pass_midnight(self) -> None:
        second = int(time.time()) + 1
        require(lambda: time.time() > second + 0.1, "midnight")
        self.pass_day()
        self.midnights[self.today] = second
        Path(f"calendar/{self.today}").write_text(f"@{second}")

    def place_order(self) -> None:
        """Loads the form, and sends it until the site has stored the order, as a person with a browser does."""
        number = next(self._numbers)
        order = self.orders[str(number)] = Order(number % 10, time.time())
        action = ""

        def is_stored() -> bool:
            nonlocal action
            for port in SITE_PORTS:
                with suppress(OSError, HTTPException):
                    if not action:
                        with urlopen(f"http://127.0.0.1:{port}/orders/{order.customer}") as form:
                            action = form.read().decode().split("action=")[1].split(">")[0]
                    with urlopen(f"http://127.0.0.1:{port}{action}", b"order=%d" % number) as answer:
                        return bool(answer.status == 201)
            return False

        require(is_stored, "the site to store an order")
        order.ended = time.time()

    def admit_customers(self, count: int = 3) -> None:
        def keep_ordering() -> None:
            while self._is_open:
                self.place_order()
                time.sleep(0.1)

        self._is_open = True
        self._customers = [threading.Thread(target=keep_ordering, daemon=True) for _ in range(count)]
        for customer in self._customers:
            customer.start()

    def dismiss_customers(self) -> None:
        self._is_open = False
        for customer in self._customers:
            customer.join()

    def check_services(self) -> None:
        for name, process in self.services.items():
            if process.poll() is not None:
                raise Failure(f"{name} has ended with status {process.returncode}")

    def read_mails(self, name: str) -> Counter[str]:
        return Counter(re.findall(r'mail for .*?"order": "(\d+)"', Path(f"{name}.out").read_text()))

    def read_totals(self) -> Counter[str]:
        with suppress(sqlite3.OperationalError), closing(sqlite3.connect(f"{HOME}/shop.db", timeout=60)) as database:
            return Counter(dict(database.execute("SELECT 'customer ' || customer, n FROM totals")))
        return Counter()

    def read_log(self) -> list[str]:
        return [record.decode() for _, record in self.case.broker.read("orders")]

    def list_owed(self) -> list[str]:
        lost = {json.loads(record)["order"] for record in self.lost}
        return [number for number in list(self.orders) if number not in lost]

    def await_services(self, more: int = 0) -> None:
        """Waits for `more` orders, and until the mailer and the totals have as many orders as exist then."""
        goal = len(self.list_owed()) + more

        def have_caught_up() -> bool:
            self.check_services()
            return len(self.read_mails("mailer")) >= goal and self.read_totals().total() >= goal

        require(have_caught_up, f"the mails and totals of {goal} orders")

    def read_days(self) -> dict[date, list[str]]:
        return {date.fromisoformat(path.parent.name): path.read_text().splitlines()
                for path in Path(HOME).glob("days/2*/orders.jsonl")}

    def check(self) -> None:
        """Lets each program finish. Each order must have taken effect once, but each crash of a mailer may repeat one mail."""
        self.dismiss_customers()
        for _ in range(10):
            self.place_order()  # so that each partition ends with a new event, after any repeat
        self.pass_midnight()
        self.succeed(self.start_cron_job(), self.start_daily())
        self.await_services()
        owed = self.list_owed()
        compare("the totals", self.read_totals(), Counter(f"customer {self.orders[number].customer}" for number in owed))
        for name in "mailer", "cron":
            compare(f"the mails of {name}", self.read_mails(name), Counter(owed), self.crashes[name])
        days = self.read_days()
        if sorted(days) != [FIRST_DAY + timedelta(n) for n in range((self.today - FIRST_DAY).days)]:
            raise Failure(f"on {self.today}, these days have a file: {', '.join(map(str, sorted(days)))}")
        lines = Counter(itertools.chain(*days.values()))
        compare("the daily files", lines, Counter(self.removed + self.read_log()) - Counter(self.lost))
        compare("the distinct events", Counter(json.loads(line)["order"] for line in set(lines)), Counter(owed))
