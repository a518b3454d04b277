#!/usr/bin/env python3
"""Converts the manual to GitHub-flavoured Markdown, through mandoc's HTML.

usage: man/markdown.py

Writes markdown/NAME.N.md for each page beside this script, and an index. Removes the copies of pages that are gone.
Markup that the script does not know is an error.
"""

import itertools
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from xml.etree.ElementTree import Element, ParseError, fromstring

MAN = Path(__file__).resolve().parent
CONTENTS_FROM = 12  # A page with this many headings gets a list of contents.
PROTOTYPE_WIDTH = 88

# The groups of the index, each in the order of reading. All other pages are in the last group, "Reference".
GROUPS = {
    "Learn": ["logbroker-tutorial(7)", "logbroker-design(7)"],
    "Program": ["logbroker-libraries(3)", "liblogbroker(3)", "loggateway(8)", "logbroker-postgres(7)"],
    "Operate": [
        "logbroker-operations(7)",
        "logbroker-consumers(7)",
        "logbroker-backup(7)",
        "logbroker-containers(7)",
        "logbroker-performance(7)",
        "logbroker-from-kafka(7)",
        "logbroker-kafka(8)",
    ],
}

# mandoc names the class of an element after its macro.
STYLES = {
    **dict.fromkeys("Cm Dv Er Ev Fa Fl Fn Ft Ic In Li Nm Pa Va Vt".split(), "code"),
    **dict.fromkeys(["Ar", "Em"], "italic"),
    **dict.fromkeys(["Nd", "No"], "plain"),
    "Sy": "bold",
}
BLOCK_TAGS = {"section", "p", "div", "dl", "ul", "ol", "table"}

# The first pattern that matches a code block selects its colours.
LANGUAGES = {
    "console": r"\A(\$ |# [a-z])",
    "sh": r"\A#!/bin/",
    "c": r"\A#include ",
    "go": r"\Apackage \w+\n",
    "js": r'\Aimport .* from "',
    "python": r"\A(import|from) \w",
    "ini": r"\A\[[\w ]+\]\n",
    "html": r"\A<\w",
}


class PageError(Exception):
    pass


@dataclass
class Page:
    file: str  # logbroker.1
    body: Element
    anchors: dict[str, str]  # from the text of a heading

    @property
    def title(self) -> str:
        return re.sub(r"\.(\d)$", r"(\1)", self.file)


def get_class(element: Element) -> str:
    return element.get("class", "").split(" ")[0]


def get_text(element: Element) -> str:
    return re.sub(r"[ \n]+", " ", "".join(element.itertext()))


def refuse_element(element: Element) -> PageError:
    markup = f"<{element.tag} class='{element.get('class', '')}'>"
    return PageError(f"cannot convert {markup} at '{get_text(element)[:60]}'; use other markup, or add it to man/markdown.py")


def list_headings(body: Element) -> list[Element]:
    return [section[0] for section in body.iter("section")]


def make_anchors(body: Element) -> Iterator[str]:
    """Yields GitHub's anchor for each heading. It numbers those that repeat."""
    seen: list[str] = []
    for heading in list_headings(body):
        slug = re.sub(r"[^\w -]", "", get_text(heading).lower()).replace(" ", "-")
        yield f"{slug}-{seen.count(slug)}" if slug in seen else slug
        seen.append(slug)


def read_page(path: Path) -> Page:
    html = subprocess.run(["mandoc", "-Thtml", "-Ofragment", "-Werror", path], stdout=subprocess.PIPE, check=True).stdout
    body = fromstring(b"<page>" + html + b"</page>").find("div[@class='manual-text']")
    if body is None:
        raise PageError("mandoc printed no text")
    anchors: dict[str, str] = {}
    for heading, anchor in zip(list_headings(body), make_anchors(body), strict=True):
        anchors.setdefault(get_text(heading), anchor)
    return Page(path.name, body, anchors)


def escape_text(text: str) -> str:
    return re.sub(r"[\\`*\[\]<~$]|&(?=#?\w+;)|(?<![^\W_])_|_(?![^\W_])", r"\\\g<0>", text)


def make_fence(code: str, shortest: int) -> str:
    return "`" * max([shortest, *(len(run) + 1 for run in re.findall("`+", code))])


def format_run(style: str, text: str) -> str:
    if style == "markdown":
        return text
    if style == "plain":
        # The site would turn an example's URL into a link.
        parts = re.split(r"(https?://\S*[^\s.,;:)”])", re.sub(" +", " ", text))
        return "".join(format_run("code", part) if i % 2 else escape_text(part) for i, part in enumerate(parts))
    if style == "code":
        fence = make_fence(text, 1)
        return f"{fence} {text} {fence}" if "`" in text else fence + text + fence
    mark = "**" if style == "bold" else "*"
    return mark + escape_text(text) + mark


def join_runs(runs: list[tuple[str, str]]) -> str:
    """Code that contains an argument, as /topics/T/records, becomes one HTML element. Its parts would look like several words."""
    parts = [format_run(style, text) for style, text in runs]
    initials = "".join(" " if style == "plain" and " " in text else style[0] for style, text in runs)
    for word in re.finditer("[ci](p?[ci])+", initials):
        if "c" in word[0] and "i" in word[0]:
            for i in range(*word.span()):
                parts[i] = f"<i>{escape_text(runs[i][1])}</i>" if initials[i] == "i" else escape_text(runs[i][1])
            parts[word.start()] = "<code>" + parts[word.start()]
            parts[word.end() - 1] += "</code>"
    return re.sub(r"</code>((\\\])+)", r"\1</code>", "".join(parts))


def format_code(code: str, language: str = "") -> str:
    language = language or next((name for name, pattern in LANGUAGES.items() if re.search(pattern, code)), "")
    fence = make_fence(code, 3)
    return f"{fence}{language}\n{code}\n{fence}"


def is_prototype(element: Element) -> bool:
    return element.tag == "p" and not element.text and [child.tag for child in element[:2]] == ["var", "br"]


def format_prototype(element: Element) -> str:
    first, *others = re.split("(?<=,) ", re.sub(r"\* ", "*", get_text(element).strip()))
    lines = [first]
    for parameter in others:
        if len(f"{lines[-1]} {parameter}") > PROTOTYPE_WIDTH:
            lines.append("   ")
        lines[-1] += f" {parameter}"
    return "\n".join(lines)


def format_item(marker: str, text: str) -> str:
    return marker + re.sub(r"\n(?=.)", "\n" + " " * len(marker), text)


def join_items(items: list[str]) -> str:
    return ("\n\n" if any("\n\n" in item for item in items) else "\n").join(items)


class Converter:
    """Converts one page. `manual` has all pages, by their titles."""

    def __init__(self, page: Page, manual: dict[str, Page]) -> None:
        self.page = page
        self.manual = manual

    def format_link(self, element: Element) -> str:
        text, kind = get_text(element), get_class(element)
        if kind == "Xr":
            return f"[{text}]({self.manual[text].file}.md)" if text in self.manual else escape_text(text)
        if kind == "Lk":
            return f"[{escape_text(text)}]({element.get('href')})"
        if text not in self.page.anchors:
            raise PageError(f".Sx names '{text}', but the page has no such heading")
        return f"[{escape_text(text)}](#{self.page.anchors[text]})"

    def list_runs(self, element: Element) -> Iterator[tuple[str, str]]:
        """Yields the style and the text of each piece of the element's content."""
        yield "plain", element.text or ""
        for child in element:
            kind = get_class(child)
            if kind == "permalink":
                yield from self.list_runs(child)
            elif kind in ("Xr", "Sx", "Lk"):
                yield "markdown", self.format_link(child)
            elif kind in STYLES and all(get_class(inner) in (*STYLES, "permalink") for inner in child.iter()):
                yield STYLES[kind], get_text(child)
            else:
                raise refuse_element(child)
            yield "plain", child.tail or ""

    def format_inline(self, element: Element, styles: dict[str, str] | None = None) -> str:
        """Returns one line. `styles` replaces some styles by others."""
        runs = [((styles or {}).get(style, style), text.replace("\n", " ")) for style, text in self.list_runs(element) if text]
        groups = itertools.groupby(runs, lambda run: run[0])
        line = join_runs([(style, "".join(text for _, text in group)) for style, group in groups]).strip()
        # Code needs no quotation marks, and includes the parentheses of a function.
        line = re.sub(r"‘(`[^‘’]*`)’", r"\1", line)
        return re.sub(r"(?<=\w)`\(\)", "()`", line)

    def link_sections(self, sentence: str) -> str:
        """Links the headings of the pages that the sentence names: those in quotation marks, and capitals before "in PAGE"."""
        for page in self.manual.values():
            reference = f"[{page.title}]({page.file}.md)"
            if reference not in sentence:
                continue
            for heading in sorted(page.anchors, key=len, reverse=True):
                text = escape_text(heading)
                pattern = f'[“"]{re.escape(text)}[”"]'
                if heading.isupper():
                    others = r"((,| and| or) ([A-Z ]+|\[[A-Z ]+\]\(\S+\)))*"
                    pattern += rf"|(?<![\w\[])(?<![A-Z] ){re.escape(text)}(?={others} in {re.escape(reference)})"
                link = f"[{text}]({page.file}.md#{page.anchors[heading]})"
                sentence = re.sub(pattern, link.replace("\\", r"\\"), sentence)
        return sentence

    def format_prose(self, element: Element) -> str:
        """Each sentence gets a line, which keeps the differences between versions small."""
        sentences = re.split(r"(?<=[\w)\]`*][.?]) (?=[A-Z]|[\[*“]\w|`[^`]|<code>)", self.format_inline(element))
        text = "\n".join(self.link_sections(sentence) for sentence in sentences)
        return re.sub(r"\A(\d+(?=[.)]( |$))|(?=[#>]|[-+]+( |$)))", r"\1\\", text)

    def format_tags(self, element: Element) -> str:
        """A tag without text shares the next item."""
        items, tags = [], []
        for tag, body in zip(element[::2], element[1::2], strict=True):
            tags.append(f"**{self.format_inline(tag, {'bold': 'plain'})}**")
            text = self.format_blocks(body)
            if text or body is element[-1]:
                begins_with_prose = bool((body.text or "").strip()) or len(body) > 0 and body[0].tag not in BLOCK_TAGS
                separator = "\n\n" if not begins_with_prose else " — " if "Bl-compact" in element.attrib["class"] else "\\\n"
                items.append(format_item("- ", ("\\\n".join(tags) + separator + text).rstrip()))
                tags = []
        return join_items(items) if "Bl-compact" in element.attrib["class"] else "\n\n".join(items)

    def format_table(self, element: Element) -> str:
        """A first row in bold is the header. Markdown has no table without a header, so the others get an empty one."""
        rows = [[self.link_sections(self.format_inline(cell)).replace("|", "\\|") for cell in row] for row in element]
        width = max(map(len, rows))
        if not all(re.fullmatch(r"(\*\*.*\*\*)?", cell) for cell in rows[0]):
            rows.insert(0, [""] * width)
        rows.insert(1, ["---"] * width)
        return "\n".join("| " + " | ".join(row + [""] * (width - len(row))) + " |" for row in rows)

    def format_block(self, element: Element) -> str:
        kind, tags = get_class(element), [child.tag for child in element]
        if element.tag == "section":
            return self.format_blocks(element)
        if kind in ("Sh", "Ss"):
            return ("## " if kind == "Sh" else "### ") + escape_text(get_text(element))
        if element.tag == "p":
            return self.format_prose(element)
        if kind == "Bd" and tags == ["pre"]:
            return format_code("".join(element[0].itertext()))
        if kind == "Bd" and tags == ["code"]:
            return format_code(get_text(element))
        if kind == "Bd-indent":
            return self.format_blocks(element)
        if kind == "Bl-tag":
            return self.format_tags(element)
        if kind in ("Bl-bullet", "Bl-dash", "Bl-enum"):
            markers = (f"{n}. " if kind == "Bl-enum" else "- " for n in itertools.count(1))
            return join_items([format_item(next(markers), self.format_blocks(item)) for item in element])
        if kind == "Bl-column":
            return self.format_table(element)
        if kind == "Nm":
            return " ".join(self.format_inline(cell, {"code": "bold"}) for cell in element.iter("td")).strip()
        raise refuse_element(element)

    def format_blocks(self, element: Element) -> str:
        blocks = []
        for prototypes, group in itertools.groupby(list_blocks(element), is_prototype):
            if prototypes:
                blocks.append(format_code("\n".join(map(format_prototype, group)), "c"))
            else:
                blocks += map(self.format_block, group)
        return "\n\n".join(filter(None, blocks))

    def format_contents(self) -> str:
        """Lists each section with its subsections, except NAME."""
        items: list[list[str]] = []
        for heading, anchor in zip(list_headings(self.page.body), make_anchors(self.page.body), strict=True):
            if get_class(heading) == "Sh":
                items.append([])
            items[-1].append(f"[{escape_text(get_text(heading))}](#{anchor})")
        return "\n".join(f"- {first}: " + " ·\n  ".join(others) if others else f"- {first}" for first, *others in items[1:])

    def format_page(self) -> str:
        sections = map(self.format_block, self.page.body)
        note = f"Generated from `man/{self.page.file}` by `make markdown`. [All pages](README.md)."
        contents = [self.format_contents()] if len(self.page.anchors) >= CONTENTS_FROM else []
        return "\n\n".join([f"# {self.page.title}", note, *contents, *sections]) + "\n"


def list_blocks(element: Element) -> Iterator[Element]:
    """Yields the children that are blocks, and a paragraph for the text between them. A line break begins a paragraph."""
    paragraph = Element("p")
    paragraph.text = element.text
    for child in element:
        if child.tag in BLOCK_TAGS or child.tag == "br" or get_class(child) in ("Sh", "Ss"):
            if len(paragraph) or get_text(paragraph).strip():
                yield paragraph
            if child.tag != "br":
                yield child
            paragraph = Element("p")
            paragraph.text = child.tail
        else:
            paragraph.append(child)
    yield paragraph


def format_group(name: str, pages: list[Page]) -> str:
    lines = [f"## {name}", "", "| page | subject |", "| --- | --- |"]
    for page in pages:
        subject = "".join(map(get_text, page.body.iterfind(".//*[@class='Nd']")))
        lines.append(f"| [{page.title}]({page.file}.md) | {escape_text(subject)} |")
    return "\n".join(lines)


def format_index(manual: dict[str, Page]) -> str:
    others = dict(manual)
    groups = {name: [others.pop(title) for title in titles if title in manual] for name, titles in GROUPS.items()}
    groups["Reference"] = list(others.values())
    tables = [format_group(name, pages) for name, pages in groups.items()]
    return "\n\n".join(["# The manual", "Generated from `man/` by `make markdown`.", *tables]) + "\n"


def convert_manual() -> dict[str, str]:
    """Returns the text of each file."""
    manual, files = {}, {}
    try:
        for name in sorted(path.name for path in MAN.glob("[!.]*.[1-9]")):
            page = read_page(MAN / name)
            manual[page.title] = page
        for page in manual.values():
            name = page.file
            files[f"{name}.md"] = Converter(page, manual).format_page()
    except (PageError, ParseError, subprocess.CalledProcessError) as error:
        sys.exit(f"man/{name}: {error}")
    except FileNotFoundError as error:
        sys.exit(f"man/markdown.py: {error.filename} is missing; install it")
    return files | {"README.md": format_index(manual)}


def main() -> None:
    if len(sys.argv) > 1:
        sys.exit(__doc__)
    directory = MAN / "markdown"
    files = convert_manual()
    directory.mkdir(exist_ok=True)
    for path in directory.glob("*.[1-9].md"):
        if path.name not in files:
            path.unlink()
    for name, text in files.items():
        (directory / name).write_bytes(text.encode())


if __name__ == "__main__":
    main()
