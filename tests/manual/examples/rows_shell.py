"""The shell recipes of the manual."""

import os
import threading
from pathlib import Path

from kit.case import Case
from kit.checks import run
from kit.manual import Display, File, Session
from kit.roles import Counter, Fixed, Follower, OneShot, Writer, after_marks, make_record
from kit.table import ENDS, REPEATS, SHORT_LINGER, SURVIVES, Expected, Row, expect

TOOL, OPERATIONS, CONSUMERS, JOURNAL = "logbroker.1", "logbroker-operations.7", "logbroker-consumers.7", "logbroker-journal.8"
JOURNAL_REMOTE = "/lib/systemd/systemd-journal-remote"
JOB_HERE = {"/srv/job/": ""}
GAP = ENDS.saying("records are gone")
OTHER_LOG = ENDS.saying("not the log that the position was taken from")


def as_service(command: str) -> str:
    """Restarts the command as its unit does. After three failures, the unit counts as failed."""
    return f"for run in 1 2; do {command}; sleep 5; done; {command}"


class JournalWriter(Writer):
    """The records are the entries of journal/."""

    def begin(self, case: Case) -> None:
        self.count, size = (self.backlog, 1000) if case.mishap == "slow" else (self.records, 200)
        self.pressed = self.over = threading.Event()
        entry = "__REALTIME_TIMESTAMP=17{0:014}\n__MONOTONIC_TIMESTAMP={0}\n_BOOT_ID={1:032}\nMESSAGE={2}\n\n"
        Path("journal").mkdir()
        Path("entries").write_text("".join(entry.format(n + 1, 1, make_record(n, size)) for n in range(self.count)))
        run(JOURNAL_REMOTE, "--compress=no", "-o", str(Path("journal/test.journal").resolve()), "entries")
        case.relay.hold_at(after_marks(self.count // 4), upstream=True)
        case.start()


def make_salvage(count: int) -> list[bytes]:
    return [make_record(number, 1000).encode() for number in range(count)]


class Salvager(Fixed):
    """The records are in a file that has the format of a segment."""

    def begin(self, case: Case) -> None:
        case.broker.append("old", 0, self.makes(self.backlog if case.mishap == "slow" else self.records))
        Path("00000000000000004711.cut").write_bytes(next(case.broker.data.glob("old-0/*.log")).read_bytes())
        super().begin(case)


def start_tunnel(case: Case) -> None:
    case.serve("tail -n +3 broker.sh | sh", 9096)
    case.serve("tail -n +3 client.sh | sh", 9095)


def through_tls(name: str, role: Writer | Follower, command: str, results: dict[str, Expected]) -> Row:
    return Row(name, Display("broker.ini.5", "OPENSSL-LISTEN"), role, results, file="broker.sh",
               files={"client.sh": Display("broker.ini.5", "TCP-LISTEN")}, edits={"broker.example.org": "localhost"},
               build="head -qn 2 broker.sh client.sh | sh", setup=start_tunnel, needs=("openssl", "socat"),
               command=f"logbroker -b 127.0.0.1:9095 {command}")


ROWS = [
    Row("stock", File("client/examples/buy.sh"), Counter(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES | ENDS, slow=SURVIVES, lost=SURVIVES, full=SURVIVES),
        topic="stock", needs=("jq",)),
    Row("batches", Session(TOOL, "gzip >$f &&"), OneShot(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS, slow=SURVIVES, retention=GAP, restore=OTHER_LOG),
        edits=JOB_HERE, command="sh example; status=$?; ls -v *.gz | xargs -r zcat; exit $status"),
    Row("append", Session(TOOL, ">>events.txt"), OneShot(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS, slow=SURVIVES, retention=GAP, restore=OTHER_LOG),
        edits=JOB_HERE | {"events.txt": "stdout"}),
    Row("all-at-once", Session(TOOL, "--exec-all ./report"), OneShot(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS, slow=SURVIVES, retention=GAP, restore=OTHER_LOG),
        edits=JOB_HERE, files={"report": "#!/bin/sh\ncat"}, build="chmod +x report"),
    Row("each-record", Session(TOOL, "--exec ./job"), OneShot(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS, slow=SURVIVES, retention=GAP, restore=OTHER_LOG),
        edits=JOB_HERE, files={"job": "#!/bin/sh\nread -r record; echo $record"}, build="chmod +x job", forks_for_records=True),
    Row("rotation", Session(TOOL, "conv=fsync"), Follower(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS | SURVIVES, slow=SURVIVES, retention=GAP, restore=OTHER_LOG),
        edits=JOB_HERE | SHORT_LINGER | {"/var/log/events.log": "stdout"}),
    Row("copy", Session(TOOL, "copy/0"), OneShot(copy_to="copy"),
        expect(restart=SURVIVES, kill=REPEATS, frozen=ENDS | REPEATS, slow=SURVIVES, lost=REPEATS, full=ENDS, retention=GAP,
               restore=OTHER_LOG),
        partitions=1, ini="[topics]\ncopy = 1"),
    Row("shipper", Session(OPERATIONS, "tail -n 0 -F"), Writer(into="app.log", endless=True),
        expect(restart=SURVIVES, kill=REPEATS, frozen=SURVIVES, slow=SURVIVES, lost=REPEATS, full=SURVIVES)),
    Row("forward", Display(OPERATIONS, "exec logbroker follow"), Follower(copy_to="copy"),
        expect(restart=SURVIVES, kill=REPEATS, frozen=REPEATS, slow=SURVIVES, lost=REPEATS, full=SURVIVES, retention=GAP,
               restore=OTHER_LOG),
        files={"unit": File("etc/examples/forward-events.service")}, command=as_service("sh example"),
        edits=SHORT_LINGER | {"central:": "localhost:", '_PARTITION" events': '_PARTITION" copy', "/var/lib/forward/": ""},
        ini="[topics]\ncopy = 8"),
    Row("share", Session(CONSUMERS, "--exec ./job"), Follower(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS | SURVIVES, slow=SURVIVES, retention=GAP, restore=OTHER_LOG),
        edits=JOB_HERE, files={"job": "flock job cat"}, build="chmod +x job",
        command=". ./example; wait -n", partitions=4),
    Row("salvage", Session("logbroker-repair.1", "dump --framing len32"), Salvager(makes=make_salvage),
        expect(restart=SURVIVES, kill=ENDS | SURVIVES, frozen=ENDS, slow=SURVIVES, lost=ENDS, full=ENDS),
        topic="orders", ini="[topics]\nold = 1"),
    Row("journal", Session(JOURNAL, "enable --now"), JournalWriter(endless=True),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES, lost=SURVIVES, full=SURVIVES),
        edits={"systemctl enable --now logbroker-journal": "logbroker-journal 127.0.0.1:9092 journal --directory=journal"},
        command="while :; do sh example; sleep 5; done", topic="journal", partitions=1, needs=(JOURNAL_REMOTE, "journalctl"),
        ini=f"[topic journal]\nallow_read = 127.0.0.0/8, user:{os.getuid()}"),
    through_tls("tls-produce", Writer(), "produce --retry --wait-for-space events",
                expect(restart=SURVIVES, kill=REPEATS, frozen=ENDS, slow=SURVIVES, lost=REPEATS, full=SURVIVES)),
    through_tls("tls-follow", Follower(), "follow --from earliest events",
                expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS | SURVIVES, slow=SURVIVES, retention=GAP, restore=OTHER_LOG)),
]

EXEMPT = {
    Display("logbroker-containers.7", "import signal"): "tests/install/container/compose.sh runs it, also through a restore",
    Display("logbroker-operations.7", "mv new kept"): "tests/backup/salvage.sh runs it, with typos and a failed export",
    Display("logbroker-operations.7", "ls $work/kept"): "tests/backup/salvage.sh runs it, with typos and a failed export",
    Session("logbroker-backup.7", "logbroker dump"): "tests/install/vm/backup.sh runs it, and the row salvage has the mishaps",
    Display("logbroker-performance.7", "linger  writes/s"): "a table of figures",
    Display("logbroker-performance.7", "local disk"): "a table of figures",
    Session(TOOL, "| cmp - access.log"): "a comparison, which fails if a record is missing",
    Session(TOOL, "tail -n 100"): "shows an option to a person at a terminal",
    Display(TOOL, "delaycompress"): "settings, which tests/tool/rotation.sh gives to logrotate",
    Session(JOURNAL, "| jq -r .MESSAGE"): "shows records to a person at a terminal",
    Session(JOURNAL, "journalctl -n 1"): "a person stores one record, and sees the producer's status",
    Session("logbroker-kafka.8", "while logbroker-kafka status"): "waits for a lag of 0, and reads no record",
    Session("logbroker-kafka.8", "logbroker-kafka mirror"): "needs Kafka; tests/kafka has the mirror's mishaps",
    File("client/examples/nginx-serve.conf"): "needs Kafka; tests/kafka/real/machines.sh has its mishaps",
    Display("logbroker-protocol.7", "for each byte"): "the definition of a hash",
    Display("logsupervisor.8", "until grep"): "waits for the broker, and reads no record",
}
