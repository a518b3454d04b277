"""Finds the examples that have no row.

Each file of client/examples, and each program or recipe in a display, must be a source of a row, or a key of EXEMPT in a file
rows_*.py. Output, tables, settings and single commands need neither.
"""

import re
from collections.abc import Iterator

from kit import TOP
from kit.manual import PAGES, READMES, Display, File, Source, list_displays, split_commands

# Matches any sign that an example uses the broker.
CLIENT = r"""\blogbroker\ (?:\S+\ )*?(?:produce|consume|replay|follow|tail|dump)\b | \blogbroker-(?:journal|kafka\ mirror)\b
    | /topics\b | \b(?:python3?|node|socat|nc)\ """
# Statements of a programming language.
CODE = r"""\w\((?!\d\)).*\) | ^Exec | ^\s*(?:(?:import|from|require|package|\#include)\ |\#!) | <script | [;{]$"""
# A command is a recipe if it has a loop, a job, a script in its arguments, or a pipe whose first command can fail.
LOOP = r"""(?:^|[;&|(]\s*)(?:while|until|for|watch|xargs)\ | << | \ -[ce]\ ['"] | --exec\b"""
JOINED = r"""(?<!&)&\s*(?:\#.*)?$ | \A(?!\s*(?:echo|printf)\ )[^\#]*?(?<!\|)\|(?!\|)"""


def has(pattern: str, text: str) -> bool:
    return re.search(pattern, text, re.VERBOSE | re.MULTILINE) is not None


def is_settings(display: str) -> bool:
    """True for a part of an ini file that runs no command."""
    return all(re.match(r"\[.*\]|(?!Exec)[\w.-]+ ?=(?!.*[$`])|[#;] |$", line) for line in display.splitlines())


def find_programs(page: str, display: str) -> list[str]:
    """The parts of a display that need a row."""
    if display.startswith(("$ ", "# ")) or page in READMES and not has(CODE, re.sub(r"\s# .*", "", display)):
        commands = split_commands(display)
        return [command for command in commands if has(LOOP, command) or has(CLIENT, command) and has(JOINED, command)]
    is_code = any(has(pattern, display) for pattern in (CLIENT, CODE, LOOP, "://"))
    is_single = len(split_commands(display)) == 1 and not any(has(pattern, display) for pattern in (CODE, LOOP, JOINED))
    return [display] if is_code and not is_single and not is_settings(display) else []


def is_covered(page: str, program: str, sources: list[Source]) -> bool:
    return any(program in source.parts() for source in sources if isinstance(source, Display) and source.page == page)


def find_strays(sources: list[Source]) -> Iterator[str]:
    """Yields a message for each example that is not among `sources`, and for each source that is gone."""
    present = []
    for source in dict.fromkeys(sources):
        try:
            source.text()
            present.append(source)
        except LookupError as error:
            yield str(error)
    advice = "give it a row in tests/manual/examples/rows_*.py, or a reason in EXEMPT there"
    for page in [*READMES, *(path.name for path in PAGES)]:
        for program in (program for display in list_displays(page) for program in find_programs(page, display)):
            if not is_covered(page, program, present):
                yield f"{page} has the example '{program.splitlines()[0]}'; {advice}"
    for path in sorted(TOP.glob("client/examples/**/*")):
        name = str(path.relative_to(TOP))
        if path.is_file() and not re.search(r"/Makefile\.inc$|/\.|__pycache__|\.o$", name) and File(name) not in present:
            yield f"{name} is an example; {advice}"


def find_unsafe_units() -> Iterator[str]:
    """By default, systemd also sends SIGTERM to a consumer's child. tests/install/vm shows the record that this loses."""
    units = [(path.name, display) for path in PAGES for display in list_displays(path.name)]
    units += [(path.name, path.read_text()) for path in sorted(TOP.glob("client/examples/*.service"))]
    for place, unit in units:
        if (start := re.search(r"(?m)^ExecStart=.+", unit)) and "KillMode=mixed" not in unit.splitlines():
            yield f"{place} has a unit with '{start[0]}'; add KillMode=mixed"


def find_wasteful_followers() -> Iterator[str]:
    """Without a linger, these followers run their command or save their position after almost every record."""
    follower = r"(?s)\blogbroker .*\b(?:follow|tail -f) .*--exec-batch|\.follow\(position="
    for page in [*READMES, *(path.name for path in PAGES)]:
        for command in (command for display in list_displays(page) for command in split_commands(display)):
            if re.search(follower, command) and "linger" not in command:
                yield f"{page} has the follower '{command.splitlines()[0]}'; add a linger"


def find_times_without_date() -> Iterator[str]:
    """Typed in the morning, 14:00 is in the future, and a consumer that starts there skips its unread records."""
    for page in [*READMES, *(path.name for path in PAGES)]:
        for display in list_displays(page):
            for found in re.findall(r"""(?:date -d|since|until|before)[ =]['"]?\d\d?:\d\d""", display):
                yield f"{page} has an example with '{found}'; add a date"


# Texts that the rules must notice, and texts that they must let pass.
PROGRAMS = [
    'from urllib.request import urlopen\nprint(urlopen(url).read())\n',
    'for await (const batch of follow(url, "position"))\n    handle(batch)\n',
    '#include <logbroker.h>\nint main(void)\n{\n}\n',
    'require "net/http"\nputs Net::HTTP.get URI "http://localhost:9094"\n',
    '#!/bin/sh\naddr=central:9092\nlogbroker -b $addr produce events app.log\n',
    'until logbroker produce events app.log; do sleep 1; done\n',
    '[Service]\nExecStart=/usr/local/bin/ship\n',
    '$ while sleep 1; do date; done >>app.log\n',
    '$ logbroker topics\n$ logbroker -b edge follow events |\n    logbroker produce copy\n',
    '$ logbroker follow --checkpoint pos --exec ./job events\n',
    '$ curl -N localhost:9094/topics/events/records?live=sse >>all &\n',
    '$ python3 - <<END\nprint(1)\nEND\n',
]
PLAIN = [
    '$ echo hello | logbroker produce events\n$ logbroker consume events\nhello\n',
    "$ curl 'localhost:9094/topics/events/records?last=10&live=sse'\n",
    '# logbroker status | grep pending\n',
    '[gateway]\nallow_origin = http://localhost:3000\n',
    'answer    int64 lower | int64 upper\n',
]


def check_rules() -> Iterator[str]:
    for page in "README.md", "logbroker.1":
        yield from (f"the guard misses {text!r} in {page}" for text in PROGRAMS if not find_programs(page, text))
        yield from (f"the guard wants a row for {text!r} in {page}" for text in PLAIN if find_programs(page, text))
