"""Decides the result of a case from what was observed, and compares it with the row."""

import re
from dataclasses import dataclass

from kit.checks import Failure
from kit.table import Expected


@dataclass
class Observed:
    status: int | None  # None if the example still runs
    stderr: str
    endless: bool = False  # the example is meant to keep running
    missing: int = 0  # records that did not arrive, not counting `removed`
    removed: int = 0  # records that retention took first
    doubled: int = 0
    disordered: bool = False
    skipped: bool = False  # a reader went on after a record that it did not get


def count_doubles(numbers: list[int]) -> int:
    return len(numbers) - len(set(numbers))


def is_ordered(numbers: list[int]) -> bool:
    """True if the first copies are in order."""
    firsts = list(dict.fromkeys(numbers))
    return firsts == sorted(firsts)


def name_result(seen: Observed, expected: Expected) -> str:
    reported = re.search(expected.message, seen.stderr)
    if seen.status is not None and seen.status != 0:
        if seen.status < 0 or seen.status > 128:
            raise Failure(f"a signal killed it (status {seen.status})")
        if not reported:
            raise Failure(f"it ended with status {seen.status}, but no message matches '{expected.message}'")
        if seen.skipped:
            raise Failure("it skipped records before it ended")
        return "ends"
    if seen.status == 0 and seen.endless:
        raise Failure("it should run on, but exited with 0")
    if seen.status is None and not seen.endless:
        raise Failure(f"it waits for ever, with {seen.missing} records to go")
    if seen.missing and "limit" in expected.results:
        return "limit"
    if seen.missing:
        raise Failure(f"{seen.missing} records are missing, but it {'runs on' if seen.status is None else 'exited with 0'}")
    if seen.disordered:
        raise Failure("the records are out of order")
    if seen.removed and not reported:
        raise Failure(f"retention took {seen.removed} records, but no message matches '{expected.message}'")
    if seen.removed:
        return "reports"
    return "repeats" if seen.doubled else "survives"


def judge(expected: Expected, seen: Observed) -> str:
    """Returns the result, or raises Failure."""
    result = name_result(seen, expected)
    if seen.doubled and "repeats" not in expected.results:
        raise Failure(f"{seen.doubled} records are doubled")
    if result not in expected.results:
        raise Failure(f"it {result}, but the row expects: {expected}")
    return result
