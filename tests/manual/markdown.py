"""Compares man/markdown, as GitHub's renderer shows it, with the mdoc pages. Shares no code with the converter."""

import difflib
import functools
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

sys.dont_write_bytecode = True
sys.path += [str(folder) for folder in Path(__file__).resolve().parents if folder.name == "tests"]

from kit import TOP  # noqa: E402
from kit.manual import PAGES, list_displays, unescape  # noqa: E402

COPY = TOP / "man/markdown"
READMES = [TOP / folder / "README.md" for folder in (".", "client/python", "client/go", "client/node")]

# Lines that the converter must refuse, and a part of its message.
REFUSED = {
    ".Mt root@localhost": "cannot convert <a class='Mt'>",
    ".Bl -ohang\n.It tag\ntext\n.El": "cannot convert <dl class='Bl-ohang'>",
    ".Bd -filled\ntext\n.Ed": "cannot convert <div class='Bd",
    ".Zz text": "unknown macro",
    ".Sx Missing": "no such heading",
}
# Text that Markdown would take for markup.
SPECIAL = ["a\\*b\\.", "*a* _b_ `c` ~d~", "[a](b) <i> &amp;", "# a", "> a", "- a", "1. a"]


class Rendered(HTMLParser):
    """The headings, code blocks, links and text of a Markdown file."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.headings: list[str] = []
        self.blocks: list[str] = []
        self.links: list[str] = []
        self.labels: list[tuple[str, str]] = []  # the text and the target of each link
        self.text = ""
        self.link_start = 0
        self.first_label = 0  # after the list of contents
        self.starts: list[int] = []  # of headings and code blocks, in the text
        extensions = [word for name in ("table", "strikethrough", "autolink", "tagfilter", "tasklist") for word in ("-e", name)]
        self.feed(subprocess.check_output(["cmark-gfm", "--unsafe", *extensions, path], encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.links += [value or "" for name, value in attrs if name in ("href", "src")]
        if re.fullmatch(r"pre|h\d", tag):
            self.starts.append(len(self.text))
            if len(self.starts) == 2:
                self.first_label = len(self.labels)
        elif tag == "a":
            self.link_start = len(self.text)

    def handle_endtag(self, tag: str) -> None:
        if re.fullmatch(r"pre|h\d", tag):
            (self.blocks if tag == "pre" else self.headings).append(self.text[self.starts[-1] :])
        elif tag == "a":
            self.labels.append((self.text[self.link_start :], self.links[-1]))

    def handle_data(self, data: str) -> None:
        self.text += data

    def list_anchors(self) -> list[str]:
        slugs = ["".join(c for c in text.lower().replace(" ", "-") if c.isalnum() or c in "-_") for text in self.headings]
        return [f"{slug}-{slugs[:i].count(slug)}" if slug in slugs[:i] else slug for i, slug in enumerate(slugs)]


render = functools.cache(Rendered)


def render_copy(page: Path) -> Rendered:
    return render(COPY / f"{page.name}.md")


def compare(expected: list[str], found: list[str]) -> Iterator[str]:
    return difflib.unified_diff(expected, found, "mdoc", "Markdown", n=2, lineterm="")


def the_copy_is_current() -> Iterator[str]:
    with tempfile.TemporaryDirectory() as directory:
        for page in PAGES:
            shutil.copy(page, directory)
        subprocess.run([sys.executable, shutil.copy(TOP / "man/markdown.py", directory)], check=True)
        fresh = {path.name: path.read_bytes() for path in Path(directory, "markdown").iterdir()}
    for name, text in fresh.items():
        if not (COPY / name).exists() or (COPY / name).read_bytes() != text:
            yield f"man/markdown/{name} is out of date; run man/markdown.py, or make markdown"
    for path in COPY.glob("[!.]*"):
        if path.name not in fresh:
            yield f"man/markdown/{path.name} belongs to no page; remove it"


def convert_lines(lines: str, directory: str) -> subprocess.CompletedProcess[str]:
    script = shutil.copy(TOP / "man/markdown.py", directory)
    Path(directory, "a.1").write_text(f".Dd May 1, 2020\n.Dt A 1\n.Os\n.Sh NAME\n.Nm a\n.Nd b\n.Sh DESCRIPTION\n{lines}\n")
    return subprocess.run([sys.executable, script], capture_output=True, text=True)


def special_characters_stay_text() -> Iterator[str]:
    with tempfile.TemporaryDirectory() as directory:
        convert_lines("\n.Pp\n".join(SPECIAL).replace("\\", "\\e"), directory).check_returncode()
        text = Rendered(Path(directory, "markdown/a.1.md")).text
    return compare(SPECIAL, text.partition("DESCRIPTION\n")[2].splitlines())


def unknown_markup_is_refused() -> Iterator[str]:
    for lines, message in REFUSED.items():
        with tempfile.TemporaryDirectory() as directory:
            result = convert_lines(lines, directory)
            if result.returncode == 0 or message not in result.stderr or Path(directory, "markdown").exists():
                yield f"{lines!r}: status {result.returncode}, {result.stderr!r}"


def code_blocks_equal_their_source(page: Path) -> Iterator[str]:
    """Prototypes have no layout in mdoc; the_text_is_complete compares them."""
    expected = list_displays(page.name)
    found = [block for block in render_copy(page).blocks if block in expected or not re.fullmatch(r"([\w *]+\([^;]*\);\n)+", block)]
    return compare(list(map(repr, expected)), list(map(repr, found)))


def the_text_is_complete(page: Path) -> Iterator[str]:
    """Compares each character with mandoc's text for a terminal, except spaces, quotation marks and the markers of lists."""
    text = subprocess.check_output(["mandoc", "-Tutf8", "-Owidth=1000", page], encoding="utf-8")
    text = re.sub(r"(?m)^ +(\+\x08\+\x08o\x08o|-\x08-|\d+\.)  +", "", text)
    text = re.sub(".\x08", "", text).strip()
    expected = text[text.index("\n") : text.rindex("\n")]
    # The title, the note and the contents come before the first section, and are not in the page.
    found = render_copy(page).text[render_copy(page).starts[1] :]
    expected, found = (re.sub("[\\s`'\"‘’“”—–•]", "", side) for side in (expected, found))
    if expected != found:
        at = next(i for i in range(len(expected) + 1) if expected[i : i + 1] != found[i : i + 1])
        yield f"mdoc:     {expected[max(at - 40, 0) : at + 40]}\nMarkdown: {found[max(at - 40, 0) : at + 40]}"


def headings_and_references_are_kept(page: Path) -> Iterator[str]:
    source, copy = page.read_text("utf-8"), render_copy(page)
    yield from compare([unescape(text) for text in re.findall(r"(?m)^\.S[hs] (.*)", source)], copy.headings[1:])
    for name, number in re.findall(r"(?m)^\.(?:.* )?Xr (\S+) (\d)", source):
        if TOP / f"man/{name}.{number}" in PAGES and f"{name}.{number}.md" not in copy.links:
            yield f"{name}({number}) is not a link"
    for heading in set(re.findall(r'(?m)^\.(?:It )?Sx "?(.*?)"?(?: [.,:;)].*)?$', source)):
        count = len(re.findall(rf'Sx "?{re.escape(heading)}"?(?: [.,:;)]|\n)', source))
        link = "#" + dict(zip(copy.headings, copy.list_anchors(), strict=True))[unescape(heading)]
        if copy.labels[copy.first_label :].count((unescape(heading), link)) < count:
            yield f"'{heading}' is not a link to {link}"
    references = r'(?m)(?:^\.[DQ]q "?(.*?)"?\n|\b([A-Z]{4,}(?: [A-Z]+)*)\s)in\n\.Xr (\S+) (\d)'
    for quoted, capitals, name, number in re.findall(references, source):
        heading = quoted or capitals
        if (other := TOP / f"man/{name}.{number}") in PAGES:
            anchors = dict(zip(render_copy(other).headings, render_copy(other).list_anchors(), strict=True))
            if f"{other.name}.md#{anchors.get(unescape(heading))}" not in copy.links:
                yield f"'{heading}' is not a link; is it a heading of {name}({number})?"


def links_resolve(path: Path) -> Iterator[str]:
    for link in render(path).links:
        url = urlsplit(link)
        if url.scheme:
            continue
        target = (path.parent / unquote(url.path)).resolve() if url.path else path
        if not target.exists() or not target.is_relative_to(TOP):
            yield f"{link}: no such file"
        elif url.fragment and (target.suffix != ".md" or url.fragment not in render(target).list_anchors()):
            yield f"{link}: no such heading"


def links_lead_to_the_page_that_they_name(path: Path) -> Iterator[str]:
    for text, link in render(path).labels:
        if (page := re.fullmatch(r"(\S+)\((\d)\)", text)) and Path(urlsplit(link).path).name != f"{page[1]}.{page[2]}.md":
            yield f"{text} leads to {link}"


def run_check(check: Callable[..., Iterator[str]], *paths: Path) -> bool:
    try:
        faults = list(check(*paths))
    except subprocess.CalledProcessError as error:
        faults = [str(error)]
    if faults:
        name = " ".join([*(str(path.relative_to(TOP)) for path in paths), check.__name__])
        print(*faults, f"tests/manual/markdown.py:1:F:markdown:{name}:0: {faults[0].splitlines()[0]}", sep="\n")
    return not faults


def main() -> int:
    results = [run_check(check) for check in (the_copy_is_current, special_characters_stay_text, unknown_markup_is_refused)]
    for check in code_blocks_equal_their_source, the_text_is_complete, headings_and_references_are_kept:
        results += [run_check(check, page) for page in PAGES]
    for check in links_resolve, links_lead_to_the_page_that_they_name:
        results += [run_check(check, path) for path in READMES + sorted(COPY.glob("[!.]*.md"))]
    print(f"{100 * sum(results) // len(results)}%: Checks: {len(results)}, Failures: {results.count(False)}, Errors: 0")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
