"""A row of the table, and the results that it can expect."""

import os
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from kit.manual import Source, read_page

if TYPE_CHECKING:
    from kit.case import Case
    from kit.roles import Role


# Further mishaps, each with the column that it resembles. The work is that of the column, and the example may also end.
VARIANTS = {"worker": "kill", "stalled": "kill", "cut": "kill", "late": "lost", "shorter": "restore"}
SHORT_LINGER = {"--linger 5s": "--linger 50ms"}  # an edit that keeps the cases of a recipe short


@dataclass(frozen=True)
class Expected:
    """The results that pass. Join them with | where the result depends on timing."""

    results: frozenset[str]
    message: str = r"\S"
    stated: tuple[str, str] | None = None

    def __or__(self, other: Expected) -> Expected:
        message = other.message if self.message == Expected.message else self.message
        return Expected(self.results | other.results, message, self.stated or other.stated)

    def saying(self, pattern: str) -> Expected:
        """If the example ends or reports, its standard error must match this regular expression."""
        return replace(self, message=pattern)

    def __str__(self) -> str:
        return "|".join(sorted(self.results - {"survives"} if "repeats" in self.results else self.results))


SURVIVES = Expected(frozenset({"survives"}))  # each record once and in order
REPEATS = Expected(frozenset({"survives", "repeats"}))  # the same, but records may be doubled
ENDS = Expected(frozenset({"ends"}))  # a message and a failing status; a reader must not have skipped a record
REPORTS = Expected(frozenset({"reports"}))  # a message about the records that retention took; all others arrive


def limit(page: str, sentence: str) -> Expected:
    """Records may be lost, because `page` says so in `sentence`."""
    return Expected(frozenset({"survives", "limit"}), stated=(page, sentence))


def caught(pattern: str) -> Expected:
    """For a planted mistake: the case must fail, with a reason that matches."""
    return Expected(frozenset({"caught"}), pattern)


def expect(**results: Expected) -> dict[str, Expected]:
    """A result for each mishap of the role, except "calm", which every example must survive."""
    return results


@dataclass(eq=False)
class Row:
    """One example. Commands are for bash, and have $TOP, $LOGBROKER_BUILD, and the build's programs in $PATH."""

    name: str
    source: Source | str  # only a planted mistake is given as text
    role: Role
    results: dict[str, Expected]
    file: str = "example"  # the name under which the text is saved
    command: str = "sh example"  # its status, standard output and standard error are the example's
    edits: dict[str, str] = field(default_factory=dict)  # old and new text; the old must occur in the source or in `files`
    files: dict[str, Source | str] = field(default_factory=dict)  # further files, from the manual or as text
    build: str = ""  # runs once, outside the namespaces; each case gets a copy of the directory
    setup: Callable[[Case], None] | None = None  # runs before the example; see Case.serve for a proxy
    needs: tuple[str, ...] = ()  # without these programs, the row is skipped
    devices: tuple[str, ...] = ()  # the same without the right to write these files
    costly: bool = False  # the start needs seconds of processor time, so only one such case runs on each processor
    forks_for_records: bool = False  # ended children, and one request for each printed record, do not count as spinning
    topic: str = "events"
    partitions: int = 8
    ini: str = ""  # keys for broker.ini, under their sections; they are merged into the defaults
    timeout: float = 30  # seconds of silence that the example tolerates; "frozen" lasts longer
    outage: float = 8  # seconds for which the broker is down after "kill"

    def expected(self, mishap: str) -> Expected:
        if mishap in VARIANTS:
            like = self.results[VARIANTS[mishap]] | self.results.get("lost", SURVIVES)
            return (like | SURVIVES | ENDS).saying(Expected.message)
        return SURVIVES if mishap == "calm" else self.results[mishap]

    def sources(self) -> list[Source]:
        return [source for source in (self.source, *self.files.values()) if not isinstance(source, str)]

    def mishaps(self) -> tuple[str, ...]:
        return tuple(self.results) if isinstance(self.source, str) else self.role.mishaps

    def variants(self) -> tuple[str, ...]:
        return () if isinstance(self.source, str) else tuple(name for name, like in VARIANTS.items() if like in self.results)

    def texts(self) -> dict[str, str]:
        """The text of each file, after the edits."""
        files = {self.file: self.source} | self.files
        texts = {name: source.text() for name, source in files.items() if not isinstance(source, str)}
        for old, new in self.edits.items():
            if not any(old in text for text in texts.values()):
                raise LookupError(f"the example no longer contains '{old}', which its row replaces")
            texts = {name: text.replace(old, new) for name, text in texts.items()}
        return texts | {name: text for name, text in files.items() if isinstance(text, str)}

    def check(self) -> None:
        if {"calm", *self.results} != {"calm", *self.mishaps()}:
            raise LookupError(f"the row must expect a result for exactly these: {', '.join(sorted({*self.mishaps()} - {'calm'}))}")
        for page, sentence in (result.stated for result in self.results.values() if result.stated):
            if sentence not in " ".join(read_page(page).split()):
                raise LookupError(f"{page} no longer states the limit '{sentence}'")

    def find_obstacle(self) -> str:
        return ", ".join(f"cannot write {device}" for device in self.devices if not os.access(device, os.W_OK))

    def estimate_seconds(self, mishap: str) -> float:
        return {"frozen": self.timeout + 5, "kill": self.outage, "slow": self.role.backlog / 1000}.get(mishap, 0)
