"""Takes the text of an example from a README, a manual page or a file."""

import re
from dataclasses import dataclass

from kit import TOP

PAGES = sorted(TOP.glob("man/[!.]*.[1-9]"))
READMES = ["README.md", *(f"client/{language}/README.md" for language in ("python", "go", "node"))]
ESCAPES = {r"\e": "\\", r"\&": "", r"\-": "-", r"\(aq": "'", r"\(dq": '"', r"\(ha": "^", r"\(ti": "~", r"\(ga": "`"}


def read_page(page: str) -> str:
    return (TOP / page if page in READMES else TOP / "man" / page).read_text("utf-8")


def unescape(text: str) -> str:
    return re.sub("|".join(map(re.escape, ESCAPES)), lambda match: ESCAPES[match[0]], text)


def list_displays(page: str) -> list[str]:
    """The literal displays of a manual page, or the fenced and indented blocks of a README."""
    text = read_page(page)
    if page in READMES:
        blocks = re.findall(r"(?m)^```.*\n((?:.*\n)*?)```$|(?<=\n\n)(    .*\n(?:\n*    .*\n)*)", text)
        return [fenced or re.sub(r"(?m)^    ", "", indented) for fenced, indented in blocks]
    return [unescape(block or line) for block, line in re.findall(r"(?ms)^\.Bd [^\n]*\n(.*?)^\.Ed|^\.Dl ([^\n]*\n)", text)]


def split_commands(display: str) -> list[str]:
    """The commands of a terminal session, without prompts and output. Without a prompt, each line is a command."""
    prompted = display.startswith(("$ ", "# "))
    commands: list[str] = []
    continues = False
    for line in display.splitlines(keepends=True):
        if commands and (continues or line.startswith((" ", "> "))):
            commands[-1] += line.removeprefix("> ")
        elif not prompted or line.startswith(("$ ", "# ")):
            commands.append(line[2:] if prompted else line)
        continues = line.rstrip().endswith(("\\", "|", "&&"))
    return commands


@dataclass(frozen=True)
class Display:
    """The one display of `page`, such as "logbroker.1" or "README.md", that contains `containing`."""

    page: str
    containing: str

    def display(self) -> str:
        found = [text for text in list_displays(self.page) if self.containing in text]
        if len(found) != 1:
            raise LookupError(f"{self.page} has {len(found)} displays with '{self.containing}', expected one")
        return found[0]

    def text(self) -> str:
        return self.display()

    def parts(self) -> list[str]:
        """Returns the texts that this source selects."""
        return [self.display(), *split_commands(self.display())]


class Session(Display):
    """The commands of a display that contain `containing`, without prompts and output."""

    def text(self) -> str:
        return "".join(self.parts())

    def parts(self) -> list[str]:
        return [command for command in split_commands(self.display()) if self.containing in command]


class Commands(Display):
    """All commands of the display, without prompts and output."""

    def text(self) -> str:
        return "".join(split_commands(self.display()))


@dataclass(frozen=True)
class File:
    """A file, by its path from the top of the tree."""

    path: str

    def text(self) -> str:
        if not (TOP / self.path).is_file():
            raise LookupError(f"{self.path} does not exist")
        return (TOP / self.path).read_text()


Source = Display | File
