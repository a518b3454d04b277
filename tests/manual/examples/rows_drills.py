"""The operator's recipes for consumers and backups. The consumers keep their printed paths, in an empty /var/lib."""

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import threading
import time
from contextlib import suppress
from pathlib import Path

from kit import TOP
from kit.case import NATIVE_PORT, Case, require
from kit.checks import Failure, run, wait_for
from kit.manual import Commands, Display, File, Session
from kit.roles import Role, find_numbers, make_record
from kit.table import SURVIVES, Row, expect
from kit.verdict import Observed

OPERATIONS, CONSUMERS_PAGE, BACKUPS = "logbroker-operations.7", "logbroker-consumers.7", "logbroker-backup.7"
PROGRAMS = {"mailer.py": Display(CONSUMERS_PAGE, "send_mail"), "audit.mjs": Display("logbroker-libraries.3", "console.log")}
PROGRAM_EDITS = {"topics/events": "topics/orders", 'from "logbroker"': f'from "{TOP}/client/node/index.cjs"'}
MAILER = 'env PYTHONPATH="$TOP/client/python" python3 -Bu mailer.py'
# Each consumer's saved position below /var/lib, and its processes.
CONSUMERS = {
    "mailer": [f"{MAILER} 0 2", f"{MAILER} 1 2"],
    "audit": ["node audit.mjs"],
    "forward/events.pos": ["logbroker follow --checkpoint /var/lib/forward/events.pos orders"],
}
# The pause lets the consumers pass the end of the backup, which shows a recipe that copies their positions too late.
STAND_INS = 'systemctl() { :; }; runuser() { "${@:4}" && sleep "${PAUSE-0.3}"; }'


def type_commands(file: str) -> None:
    run("bash", "-c", f"{STAND_INS}; . ./{file}")


class Drill(Role):
    """Runs consumers of the row's topic. Its steps raise Failure."""

    consumers = CONSUMERS

    @property
    def mishaps(self) -> tuple[str, ...]:
        return ("drill",)

    def begin(self, case: Case) -> None:
        run("mount", "-t", "tmpfs", "none", "/var/lib")
        self.case, self.appended = case, 0
        self.processes: list[subprocess.Popen[bytes]] = []

    def append(self, count: int) -> set[int]:
        """Appends `count` records to each partition, and returns their numbers."""
        first = self.appended
        for partition in range(self.case.row.partitions):
            records = [make_record(self.appended + n, 20).encode() for n in range(count)]
            self.case.broker.append(self.case.row.topic, partition, records)
            self.appended += count
        return set(range(first, self.appended))

    def start_consumers(self) -> None:
        """Each start has new output."""
        for name, commands in self.consumers.items():
            Path(f"{Path(name).name}.out").write_bytes(b"")
            with open(f"{Path(name).name}.out", "ab") as stdout, open("stderr", "ab") as stderr:
                self.processes += [subprocess.Popen(["bash", "-c", f"exec {command}"], stdout=stdout, stderr=stderr,
                                                    start_new_session=True) for command in commands]

    def end_consumers(self, number: signal.Signals) -> None:
        while self.processes:
            os.killpg(self.processes[-1].pid, number)
            self.processes.pop().wait()

    def handled(self, name: str) -> list[int]:
        return find_numbers(Path(f"{Path(name).name}.out").read_bytes())

    def await_records(self, numbers: set[int]) -> None:
        def have_arrived() -> bool:
            if any(process.poll() is not None for process in self.processes):
                raise Failure("a consumer has ended")
            return all(numbers <= set(self.handled(name)) for name in self.consumers)

        require(have_arrived, "the consumers")

    def check_handled(self, name: str, owed: set[int], done: set[int]) -> None:
        numbers = self.handled(name)
        if missing := owed - set(numbers):
            raise Failure(f"{name} has missed {len(missing)} records")
        if repeated := len(done & set(numbers)) + len(numbers) - len(set(numbers)):
            raise Failure(f"{name} has repeated {repeated} records")

    def finish(self, case: Case) -> Observed:
        return Observed(0, case.stderr())


class StoppedForwarder(Drill):
    """Stops the forwarder as systemd would, while a batch waits for the central broker. The relay is the way to that broker."""

    def begin(self, case: Case) -> None:
        super().begin(case)
        unit = dict(re.findall(r"(?m)^(\w+)=(.*)", Path("unit").read_text()))
        seconds = int(unit.get("TimeoutStopSec", "90s").removesuffix("s"))
        owed = self.append(5)
        case.relay.close()
        forwarder = case.start()
        require(lambda: case.count_requests() > 0, "the first batch")
        (os.kill if unit.get("KillMode") == "mixed" else os.killpg)(forwarder.pid, signal.SIGTERM)
        if not wait_for(case.has_ended, min(seconds, 10)) and seconds > 10:
            raise Failure("the unit needs more than 10 s to stop")
        with suppress(ProcessLookupError):
            os.killpg(forwarder.pid, signal.SIGKILL)
        forwarder.wait()
        case.relay.open()
        case.start()
        require(lambda: {find_numbers(record)[0] for _, record in case.broker.read("copy")} == owed, "the copy")


class Replay(Drill):
    """The log has times of about a second, so pauses separate the periods."""

    consumers = {name: CONSUMERS[name] for name in ("mailer", "audit")}

    def begin(self, case: Case) -> None:
        super().begin(case)
        earlier = self.append(5)
        self.start_consumers()
        self.await_records(earlier)
        time.sleep(3)
        os.environ["TIME"] = time.strftime("%F %T")
        later = self.append(5)
        self.await_records(later)
        self.end_consumers(signal.SIGTERM)
        type_commands("example")
        Path("for-audit").write_text(Path("example").read_text().replace("mailer", "audit"))
        type_commands("for-audit")
        self.start_consumers()
        self.await_records(self.append(1))
        for name in self.consumers:
            self.check_handled(name, owed=later, done=earlier)


class Rename(Drill):
    """Each kind of position continues under the new name. Some records are unread at the rename."""

    consumers = {name: CONSUMERS[name] for name in ("mailer", "forward/events.pos")} | {
        "billing": ['env PYTHONPATH="$TOP/client/python" python3 -Bu billing.py']}

    def begin(self, case: Case) -> None:
        super().begin(case)
        Path("/var/lib/forward").mkdir()
        done = self.append(5)
        self.start_consumers()
        self.await_records(done)
        self.end_consumers(signal.SIGTERM)
        unread = self.append(5)
        type_commands("convert")
        case.broker.signal_all(signal.SIGTERM)
        case.broker.await_end()
        type_commands("example")
        run("logbroker", "verify", str(case.broker.data))
        run("sed", "-i", "s/orders/sales/g", "broker.ini", "mailer.py", "billing.py")
        self.consumers = {name: [line.replace("orders", "sales") for line in lines] for name, lines in self.consumers.items()}
        case.broker.start()
        self.start_consumers()
        self.await_records(unread)
        for name in self.consumers:
            self.check_handled(name, owed=unread, done=done)


class Deletion(Drill):
    """The broker has not run without the topic, so it still lists the topic's logs."""

    def begin(self, case: Case) -> None:
        super().begin(case)
        self.append(5)
        case.broker.signal_all(signal.SIGTERM)
        case.broker.await_end()
        if case.start().wait() != 0:
            raise Failure("the recipe has failed")
        run("logbroker", "verify", str(case.broker.data))
        case.broker.start()
        new = self.append(1)
        if {number for _, record in case.broker.read("orders") for number in find_numbers(record)} != new:
            raise Failure("a new topic of that name does not begin empty")


BILLING = """import signal, logbroker
follower = logbroker.Topic("http://localhost:9094/topics/orders").follow(file="billing.position")
signal.signal(signal.SIGTERM, lambda *_: follower.stop())
for batch in follower:
    for record in batch:
        print(record.data.decode())
"""


class LostMachine(Drill):
    """The backups run while records arrive and the consumers work."""

    def begin(self, case: Case) -> None:
        super().begin(case)
        self.install()
        self.start_consumers()
        self.await_records(self.append(20))
        is_over = threading.Event()
        feeder = threading.Thread(target=self.feed, args=(is_over,), daemon=True)
        feeder.start()
        for _ in range(3):
            saved = {name: self.list_saved(name) for name in self.consumers}
            self.back_up()
        self.end_backups()
        handled = {name: set(self.handled(name)) for name in self.consumers}
        is_over.set()
        feeder.join()
        self.await_records(self.append(20))
        owners = self.list_owners()
        self.lose_machine()
        self.restore()
        if self.list_owners() != owners:
            raise Failure("the restore has changed an owner")
        case.broker.start()
        restored = {number for _, record in case.broker.read("orders") for number in find_numbers(record)}
        self.start_consumers()
        self.await_records(new := self.append(20))
        for name in self.consumers:
            if not saved[name] or not saved[name] <= restored:
                raise Failure(f"the backup lacks records that {name} had saved before it")
            self.check_handled(name, owed=restored - handled[name] | new, done=saved[name])

    def back_up(self) -> None:
        type_commands("example")

    def end_backups(self) -> None:
        pass

    def fail_last_backup(self) -> None:
        """It fails after it has copied positions that are beyond the end of the previous one."""
        with suppress(Failure):
            self.back_up()

    def restore(self) -> None:
        type_commands("restore")

    @staticmethod
    def install() -> None:
        """With DynamicUser, the state directory is a link."""
        for name in "/run/backup", "/var/lib/mailer", "/var/lib/private/forward":
            Path(name).mkdir(parents=True)
        Path("/var/lib/forward").symlink_to("private/forward")
        with suppress(OSError):  # a user namespace has only one user
            os.chown("/var/lib/mailer", 4711, 4711)

    @staticmethod
    def list_owners() -> dict[Path, int]:
        return {path: path.stat().st_uid for path in [Path("/var/lib/mailer"), *Path("/var/lib/mailer").iterdir()]}

    def feed(self, is_over: threading.Event) -> None:
        while not is_over.wait(0.01):
            self.append(10)

    def list_saved(self, name: str) -> set[int]:
        """The records before the consumer's saved positions."""
        lines = self.case.broker.tool("topics", "-o", "jsonl", "--checkpoint", f"/var/lib/{name}").splitlines()
        ends = {line["partition"]: line["position"] for line in map(json.loads, lines)}
        records = map(json.loads, self.case.broker.tool("consume", "-o", "jsonl", "orders").splitlines())
        return {find_numbers(record["payload"].encode())[0] for record in records if record["offset"] < ends[record["partition"]]}

    def lose_machine(self) -> None:
        self.case.broker.signal_all(signal.SIGSTOP)
        self.case.broker.signal_all(signal.SIGKILL)
        self.case.broker.await_end()
        self.end_consumers(signal.SIGKILL)
        self.fail_last_backup()
        shutil.rmtree(self.case.broker.data)
        self.case.broker.data.mkdir()
        run("mount", "-t", "tmpfs", "none", "/var/lib")


def await_points(case: Case, count: int) -> None:
    """Waits until the continuous backup has so many more points."""
    def count_points() -> int:
        if case.has_ended():
            raise Failure("the backup has ended")
        return len(list(Path("copy").rglob("*.point")))

    goal = count_points() + count
    require(lambda: count_points() >= goal, "the backup's points")


class ContinuousLostMachine(LostMachine):
    consumers = {name: CONSUMERS[name] for name in ("mailer", "forward/events.pos")}

    def back_up(self) -> None:
        """The first of the points may have begun before this call, and the third may be unfinished."""
        if not self.case.processes:
            self.case.start()
        await_points(self.case, 3)

    def end_backups(self) -> None:
        self.case.processes[0].kill()
        self.case.processes[0].wait()

    def fail_last_backup(self) -> None:
        pass

    def restore(self) -> None:
        """systemd would make the directory and the link."""
        Path("/var/lib/private").mkdir()
        super().restore()
        type_commands("place-positions")
        Path("/var/lib/forward").symlink_to("private/forward")


class InterruptedBackup(Drill):
    """Ctrl-C ends the backup, and a broker serves all records from the restored directory."""

    def begin(self, case: Case) -> None:
        super().begin(case)
        self.append(5)
        backup = case.start()
        require(lambda: any(Path("copy").rglob("*.point")) or case.has_ended(), "the first point")
        self.append(5)
        records = sorted(case.broker.read("events"))
        backup.send_signal(signal.SIGINT)
        if backup.wait() != 0:
            raise Failure(f"the backup has ended with {backup.returncode}")
        case.broker.signal_all(signal.SIGKILL)
        case.broker.await_end()
        shutil.rmtree(case.broker.data)
        type_commands("restore")
        shutil.move("restored", case.broker.data)
        case.broker.start()
        if sorted(case.broker.read("events")) != records:
            raise Failure("the restored records differ")


class Generations(Drill):
    """Later runs append, drop records, replace a damaged copy and are killed."""

    def begin(self, case: Case) -> None:
        super().begin(case)
        LostMachine.install()
        run("mount", "-t", "tmpfs", "-o", "size=16m", "none", "/run/backup")
        Path("stderr").touch()
        self.saved: dict[Path, tuple[list[tuple[int, bytes]], str]] = {}
        self.pass_nights(case)
        for generation in self.saved:
            self.check_restore(generation)

    def pass_nights(self, case: Case) -> None:
        expired = [Path(f"/run/backup/saved.2001-01-{day:02}") for day in range(1, 31)]
        for path in expired:
            path.mkdir()
        self.save()
        self.save()
        case.broker.trim("orders", 0)
        self.save()
        self.damage_copy()
        self.save()
        self.kill_run()
        self.save()
        if sorted(Path("/run/backup").glob("saved.*")) != expired[len(self.saved):] + list(self.saved):
            raise Failure("the recipe has not kept exactly the newest 30 generations")

    def back_up(self) -> None:
        self.append(50)
        Path("/var/lib/mailer/position").write_text(str(self.appended))
        type_commands("example")

    def save(self) -> None:
        self.back_up()
        self.saved[max(Path("/run/backup").glob("saved.*"))] = sorted(self.case.broker.read("orders")), str(self.appended)

    def expect_failure(self, message: str) -> None:
        try:
            self.back_up()
        except Failure as failure:
            if message not in str(failure):
                raise
        else:
            raise Failure(f"the recipe has not failed with '{message}'")

    @staticmethod
    def damage_copy() -> None:
        """Damage in a shared file would be in the generations too, so the damaged file is a new one."""
        path = max(Path("/run/backup/logbroker/orders-1").glob("*.log"))
        size = path.stat().st_size
        path.unlink()
        path.write_bytes(bytes(size))

    def kill_run(self) -> None:
        """The run stays in its report of the dropped records, because the pipe is full. It has then updated partition 0."""
        self.append(50)
        self.case.broker.trim("orders", 1)
        path = max(Path("/run/backup/logbroker/orders-0").glob("*.log"))
        size = path.stat().st_size
        reader, writer = os.pipe()
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
        stand_in = f'runuser() {{ "${{@:4}}" 2>&{writer}; }}'
        script = subprocess.Popen(["bash", "-c", f"{stand_in}; . ./example"], pass_fds=[writer], start_new_session=True)
        require(lambda: path.stat().st_size > size, "the run's append")
        os.killpg(script.pid, signal.SIGKILL)
        if script.wait() != -signal.SIGKILL:
            raise Failure("the run has ended before the kill")
        os.close(reader)
        os.close(writer)
        run("flock", "/run/backup/logbroker", "true")

    def check_restore(self, generation: Path) -> None:
        broker = self.case.broker
        broker.signal_all(signal.SIGKILL)
        broker.await_end()
        os.environ["GENERATION"] = generation.name
        type_commands("restore")
        broker.start()
        if (sorted(broker.read("orders")), Path("/var/lib/mailer/position").read_text()) != self.saved[generation]:
            raise Failure(f"{generation} has not restored its own records and positions")


class FullDestination(Generations):
    """Only a lack of space in the destination removes generations early, and the newest three stay."""

    def pass_nights(self, case: Case) -> None:
        os.environ["PAUSE"] = "0"
        self.append(2000)
        for _ in range(8):
            self.save()
        os.environ["LOGBROKER_CONTROL"] = "/run/no-broker"
        self.expect_failure("no-broker")
        del os.environ["LOGBROKER_CONTROL"]
        self.expect_generations(8, 8)
        for free_kib in 48, 4, 0:  # the records do not fit, tar writes a part, and tar writes nothing
            self.fill_disk(free_kib)
            self.save()
            self.expect_generations(5, len(self.saved) - 1)
        self.append(20000)
        self.expect_failure("still holds the previous one")
        self.expect_generations(3, 3)
        os.remove("/run/backup/filler")
        self.save()
        self.expect_generations(4, 4)

    @staticmethod
    def fill_disk(free_kib: int) -> None:
        Path("/run/backup/filler").write_bytes(b"")
        Path("/run/backup/filler").write_bytes(bytes(shutil.disk_usage("/run/backup").free - free_kib * 1024))

    def expect_generations(self, least: int, most: int) -> None:
        found = sorted(Path("/run/backup").glob("saved.*"))
        if not least <= len(found) <= most or found != list(self.saved)[-len(found):]:
            raise Failure(f"the recipe has kept {len(found)} generations, expected the newest {least} to {most}")
        self.saved = {path: self.saved[path] for path in found}


BACKUP, RESTORE = File("client/examples/nightly-backup.sh"), Commands(BACKUPS, "logbroker restore $from")
BACKUP_EDITS = {"/backup": "/run/backup", "/var/lib/logbroker": "disk/data", "/etc/logbroker/": "",
                " -o logbroker -g logbroker": ""}
GENERATION_EDITS = BACKUP_EDITS | {"tail -n 1": 'grep -F "$GENERATION"'}
ROWS = [
    Row("forward-stop", Display(OPERATIONS, "exec logbroker follow"), StoppedForwarder(), expect(drill=SURVIVES),
        files={"unit": File("etc/examples/forward-events.service")}, command="exec sh example",
        edits={"logbroker follow": f"logbroker -b 127.0.0.1:{NATIVE_PORT} follow", "central:": "127.0.0.1:",
               '_PARTITION" events': '_PARTITION" copy', "/var/lib/forward/": ""},
        partitions=1, ini="[topics]\ncopy = 1"),
    Row("replay", Session(CONSUMERS_PAGE, "orders \\\n    --since"), Replay(), expect(drill=SURVIVES), files=dict(PROGRAMS),
        edits=PROGRAM_EDITS | {"'2026-01-31 14:00'": '"$TIME" --apply'}, topic="orders", partitions=6, needs=("node",)),
    Row("rename", Commands(OPERATIONS, "mv -T orders"), Rename(), expect(drill=SURVIVES),
        files={"convert": Commands(OPERATIONS, "plain=$(curl"), "mailer.py": PROGRAMS["mailer.py"], "billing.py": BILLING},
        edits={"/var/lib/logbroker": "disk/data", "/srv/job/pos": "/var/lib/forward/events.pos"}, topic="orders", partitions=2),
    Row("deletion", Commands(OPERATIONS, "rm -rf orders"), Deletion(), expect(drill=SURVIVES),
        command=". ./example", edits={"/var/lib/logbroker": "disk/data"}, topic="orders", partitions=2, ini="[topics]\nkept = 1"),
    Row("lost-machine", BACKUP, LostMachine(), expect(drill=SURVIVES), files=PROGRAMS | {"restore": RESTORE},
        edits=PROGRAM_EDITS | BACKUP_EDITS | {"mailer forward": "mailer forward audit"},
        topic="orders", partitions=6, needs=("node",)),
    Row("continuous", Session(BACKUPS, "backup --continuous"), ContinuousLostMachine(), expect(drill=SURVIVES),
        files={"mailer.py": PROGRAMS["mailer.py"], "restore": Commands(BACKUPS, "--positions /root/positions"),
               "place-positions": Commands(BACKUPS, "cp -a /root/positions")},
        edits={"logbroker backup": "exec logbroker backup --every 50ms --checkpoint /var/lib/mailer --checkpoint /var/lib/forward",
               "~/": "", "/root/": "", "/mnt/nas/logbroker/first": "copy", "rclone:vault:first": "copy",
               "/var/lib/logbroker": "disk/data", " -o logbroker -g logbroker": "", "sync && ": ""},
        command=". ./example", topic="orders", partitions=6),
    Row("readme-backup", Session("README.md", "backup --continuous"), InterruptedBackup(), expect(drill=SURVIVES),
        files={"restore": Session("README.md", "logbroker restore")}, edits={"sudo": "exec", "/mnt/nas/logbroker/first": "copy"},
        command=". ./example"),
    Row("generations", BACKUP, Generations(), expect(drill=SURVIVES), files={"restore": RESTORE},
        edits=GENERATION_EDITS, topic="orders", partitions=2),
    Row("full-destination", BACKUP, FullDestination(), expect(drill=SURVIVES), files={"restore": RESTORE},
        edits=GENERATION_EDITS, topic="orders", partitions=2),
]
