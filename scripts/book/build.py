#!/usr/bin/env python3
"""Builds the manual as a book in target/book/html, and checks each link and anchor of the result.

The pages are written to be read in the repository, so they link to sources, worlds and folders.
mdBook knows only the pages of one folder. This script therefore writes a folder for it:

- Each page of docs/SUMMARY.md is copied, with its links rewritten. A README.md becomes index.md.
- The page of each finding becomes a chapter below the entry of the findings.
- Each other file or folder that a page links to gets a plain HTML page. A browser would download
  most of these files, and not show them.
- What lies outside docs/ goes below repository/, so the book needs no address of the repository.

It needs mdBook 0.5, which scripts/install-peers installs. SLOTPROOF_MDBOOK names that program.
"""

import argparse
import html
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
SUMMARY = DOCS / "SUMMARY.md"
FINDINGS = DOCS / "check/findings.md"
# book.toml names these two folders too.
SOURCE = ROOT / "target/book/src"
BUILT = ROOT / "target/book/html"

# Code is matched too, so that text in it is not taken for a link.
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|`[^`\n]*`|\]\((?P<target>[^)\s]+)\)", re.MULTILINE | re.DOTALL)
PICTURES = {".svg", ".png"}
# A page has no other elements. Any other name was meant as text, such as <slot>, and would vanish.
ELEMENTS = {
    *("h1", "h2", "h3", "h4", "h5", "h6", "p", "div", "span", "blockquote", "hr", "br", "pre", "code"),
    *("ul", "ol", "li", "table", "thead", "tbody", "tr", "th", "td", "details", "summary"),
    *("a", "em", "strong", "del", "sub", "sup", "img", "label", "input"),
}

VIEW = """<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{name} - Slotproof</title>
<style>:root {{ color-scheme: light dark; font-family: sans-serif }} body {{ margin: 1em 2em }}</style>
<p><a href="{manual}">Slotproof</a> / <strong>{name}</strong></p>
{body}
</html>
"""


class Failed(Exception):
    """The book cannot be built, or has a defect."""


def main() -> int:
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter).parse_args()
    try:
        Source().write()
        run_mdbook()
        links = check(BUILT)
    except Failed as failure:
        print(failure, file=sys.stderr)
        return 1
    print(f"All {links:,} links lead somewhere. Open {BUILT.relative_to(ROOT)}/index.html")
    return 0


class Source:
    """The folder from which mdBook builds the book."""

    def __init__(self) -> None:
        targets = (it["target"] for it in CODE_OR_LINK.finditer(chapters()) if it["target"])
        self.pages = {(DOCS / target).resolve() for target in targets}
        self.shown: set[Path] = set()

    def write(self) -> None:
        if missing := sorted(str(page.relative_to(ROOT)) for page in self.pages if not page.is_file()):
            raise Failed(f"docs/SUMMARY.md names pages that do not exist: {', '.join(missing)}")
        shutil.rmtree(SOURCE, ignore_errors=True)
        write(SOURCE / "SUMMARY.md", self.relinked(SUMMARY, chapters()))
        for page in self.pages:
            write(place_of_page(page), self.relinked(page, read(page)))

    def relinked(self, page: Path, text: str) -> str:
        """Returns the text of a page, with links that work in the book."""

        def relink(found: re.Match[str]) -> str:
            if not found["target"]:
                # mdBook would guess a language for a block that names none, and colour it at random.
                return re.sub(r"\A( *```)\n", r"\1text\n", found[0])
            link = urlsplit(found["target"])
            if link.scheme or not link.path:
                return found[0]
            target = (page.parent / unquote(link.path)).resolve()
            if not target.exists() or not target.is_relative_to(ROOT):
                # The check of the built book reports it, together with all other broken links.
                return found[0]
            anchor = f"#{link.fragment}" if link.fragment else ""
            return f"]({address(self.include(target), place_of_page(page))}{anchor})"

        return CODE_OR_LINK.sub(relink, text)

    def include(self, target: Path) -> Path:
        """Makes a file or a folder part of the book. Returns the place to which links lead."""
        for page in (target, target / "README.md"):
            if page in self.pages:
                return place_of_page(page)
        if target.suffix == ".md":
            raise Failed(f"a link leads to {target.relative_to(ROOT)}, which docs/SUMMARY.md lacks")
        place = place_of(target)
        if target.suffix in PICTURES:
            place.parent.mkdir(parents=True, exist_ok=True)
            return Path(shutil.copyfile(target, place))
        view = place / "index.html" if target.is_dir() else place.with_name(f"{place.name}.html")
        if target not in self.shown:
            self.shown.add(target)
            body = self.listing(target, view) if target.is_dir() else f"<pre>{html.escape(read(target))}</pre>"
            name = html.escape(str(target.relative_to(ROOT)))
            write(view, VIEW.format(name=name, manual=address(SOURCE / "index.html", view), body=body))
        return view

    def listing(self, folder: Path, view: Path) -> str:
        """Returns the entries of a folder as a list. The book includes its files, but not its folders."""
        items = []
        for entry in sorted(folder.iterdir()):
            name = html.escape(entry.name)
            if entry.is_dir():
                items.append(f"<li>{name}/</li>")
            else:
                place = self.include(entry)
                place = place.with_suffix(".html") if place.suffix == ".md" else place
                items.append(f'<li><a href="{address(place, view)}">{name}</a></li>')
        return "\n".join(["<ul>", *items, "</ul>"])


def chapters() -> str:
    """Returns docs/SUMMARY.md with a chapter for each finding, in the order of the page of findings."""
    entry = f"]({FINDINGS.relative_to(DOCS)})\n"
    below = []
    for page in dict.fromkeys(re.findall(r"\]\(\.\./(findings/[\w-]+/README\.md)", read(FINDINGS))):
        title = read(DOCS / page).partition("\n")[0].removeprefix("# ")
        below.append(f"  - [{title}]({page})\n")
    return read(SUMMARY).replace(entry, entry + "".join(below))


def place_of(path: Path) -> Path:
    if path.is_relative_to(DOCS):
        return SOURCE / path.relative_to(DOCS)
    return SOURCE / "repository" / path.relative_to(ROOT)


def place_of_page(page: Path) -> Path:
    names = {"README.md": "index.md", "SUMMARY.md": "contents.md"}
    return place_of(page).with_name(names.get(page.name, page.name))


def address(target: Path, origin: Path) -> str:
    return quote(os.path.relpath(target, origin.parent))


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def run_mdbook() -> None:
    """Builds the book. A warning fails too, because mdBook only warns of HTML that it drops."""
    program = os.environ.get("SLOTPROOF_MDBOOK", "mdbook")
    try:
        done = subprocess.run(
            [program, "build", ROOT],
            env={**os.environ, "MDBOOK_LOG": "warn"},
            capture_output=True,
            text=True,
            check=False,
        )
    except OSError as error:
        raise Failed(f'cannot run {program}: {error.strerror}. Try eval "$(scripts/install-peers)"') from error
    if done.returncode != 0 or done.stderr.strip():
        raise Failed(f"mdbook has failed or warned:\n{done.stderr.rstrip()}")


class Page(HTMLParser):
    """The anchors and links of a built page, and the unknown elements in its text."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: list[str] = []
        self.unknown: list[str] = []
        self.is_in_text = False
        self.feed(read(path))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if self.is_in_text and tag not in ELEMENTS:
            self.unknown.append(tag)
        self.is_in_text |= tag == "main"
        self.anchors.update(value for name, value in attrs if value and name == "id")
        self.links.extend(value for name, value in attrs if value and name in ("href", "src") and tag != "base")

    def handle_endtag(self, tag: str) -> None:
        self.is_in_text &= tag != "main"


def check(book: Path) -> int:
    """Returns the number of links within the book. Links to other sites are not followed."""
    pages = {path: Page(path) for path in sorted(book.rglob("*.html"))}

    def defects(path: Path, page: Page) -> Iterator[str]:
        yield from (f"<{tag}> is taken for HTML: put it in backticks" for tag in page.unknown)
        for link in page.links:
            parts = urlsplit(link)
            if parts.scheme:
                continue
            target = Path(os.path.normpath(path.parent / unquote(parts.path))) if parts.path else path
            if not target.is_relative_to(book) or not target.is_file():
                yield f"{link} leads to no file"
            elif parts.fragment and (target not in pages or unquote(parts.fragment) not in pages[target].anchors):
                yield f"{link} leads to no anchor"

    found = [f"{path.relative_to(book)}: {it}" for path, page in pages.items() for it in defects(path, page)]
    if found:
        raise Failed("\n".join(found))
    return sum(not urlsplit(link).scheme for page in pages.values() for link in page.links)


if __name__ == "__main__":
    sys.exit(main())
