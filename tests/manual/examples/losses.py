"""A drill for the programs of client/examples that keep a position: retention passes them while they are stopped."""

from collections.abc import Callable
from dataclasses import dataclass

from kit.case import Case, require
from kit.checks import Failure
from kit.roles import Role
from kit.verdict import Observed


@dataclass
class Losses(Role):
    """The row's command must end in $FLAGS."""

    skip: Callable[[str], int]  # follows the advice in an error message, and returns the partition that it names
    endless: bool = False  # the example saves its position at SIGTERM; otherwise it exits at the end of the log
    mishaps = ("drill",)

    @staticmethod
    def remove_unread(case: Case, partition: int) -> None:
        case.broker.append("events", partition, [b"removed"] * 3)
        case.broker.trim("events", partition)
        case.broker.append("events", partition, [b"kept-%d" % partition])

    def run(self, case: Case, partitions: list[int], flags: str = "") -> tuple[int, str]:
        """Runs the example until it ends, or has printed the records of these partitions. Returns its status and messages."""
        known = len(case.stderr()) if case.processes else 0
        process = case.start(FLAGS=flags)
        if self.endless:
            require(lambda: process.poll() is not None or all(b"kept-%d" % n in case.stdout() for n in partitions), "the records")
            process.terminate()
        require(lambda: process.poll() is not None, "the example's end")
        return process.returncode, case.stderr()[known:]

    def expect_records(self, case: Case, partitions: list[int], flags: str = "") -> str:
        status, messages = self.run(case, partitions, flags)
        if status not in (0, 143) or any(case.stdout().count(b"kept-%d" % n) != 1 for n in partitions):
            raise Failure(f"it must print the records of {partitions} once; status {status}:\n{messages}")
        return messages

    def expect_failure(self, case: Case, partitions: list[int]) -> str:
        status, messages = self.run(case, partitions)
        if status != 1 or "add --on-gap earliest" not in messages:
            raise Failure(f"it must fail at the loss in {partitions}, and advise; status {status}:\n{messages}")
        return messages

    def finish(self, case: Case) -> Observed:
        return Observed(0, "")


class OldPartitions(Losses):
    """A first start passes removed records. Later, each advised step skips the loss of one partition."""

    def begin(self, case: Case) -> None:
        self.remove_unread(case, 0)
        self.expect_records(case, [0])
        self.remove_unread(case, 2)
        self.remove_unread(case, 5)
        skipped = [self.skip(self.expect_failure(case, [2, 5])) for _ in range(2)]
        if sorted(skipped) != [2, 5]:
            raise Failure(f"it must name each partition once, not {skipped}")
        self.expect_records(case, [2, 5])


class AddedPartition(Losses):
    """The loss is in a partition that the position lacks, and the option skips it."""

    def begin(self, case: Case) -> None:
        self.remove_unread(case, 0)
        self.expect_records(case, [0])
        case.broker.process.terminate()
        case.broker.await_end()
        case.broker.set_partitions("events", 10)
        case.broker.start()
        self.remove_unread(case, 8)
        if self.skip(self.expect_failure(case, [8])) != 8:
            raise Failure("it must name the added partition")
        self.remove_unread(case, 9)
        if "skipped 3 records" not in self.expect_records(case, [8, 9], "--on-gap earliest"):
            raise Failure("it must report the records that the option skips")
