#!/usr/bin/env python3
"""Writes the tables of `docs/reference/json.md` from the types that the tool prints, and from their comments.

The exit status is 1 if the page is out of date. With SLOTPROOF_WRITE_TABLES=1 it is written again.
"""

import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import fields
from fields import Item

TREE = Path(__file__).resolve().parents[2]
PAGE = TREE / "docs/reference/json.md"
BEGIN, END = ("<!-- from the code (SLOTPROOF_WRITE_TABLES=1 scripts/json-reference/write.py) -->\n", "<!-- end -->\n")
# The page describes the events of this command in a table of its own.
OF_EVENTS = "cluster"
ORDER = ["audit", "plan", "check", "simulate", "bench"]
# The structs that have the comments for the fields of a struct which only serves for serialising.
COMMENTED_IN = {
    "Fields": [("model/src/check/world/verdict/findings.rs", "Findings"), ("harness/src/report/check/run.rs", "Run")],
}
# The meanings of fields without a doc comment.
MEANINGS = {
    "scenario": "The name of the world.",
    "shifts": "How the result of each property has changed.",
    "doubts": "The reasons to doubt that a violation is really fixed.",
    "before": "The result without the switch.",
    "after": "The result with the switch.",
    "division": "How several processes have shared the search.",
    "name": "The heading of the column: the rules, or the value of the key.",
    "partial_order": "What `--partial-order` has left out.",
}
HEAD = "| field | type | meaning |\n|---|---|---|\n"

# A field's name, its type in Rust, the file that declares it, whether it can be absent, and its meaning.
Field = tuple[str, str, str, bool, str]


def comment(file: str, struct: str, field: str) -> str:
    """Returns the first paragraph of a field's doc comment, without the links of rustdoc."""
    body = re.search(
        rf"^( *)(?:pub\S* )?struct {struct}\b.*?^\1\}}", (TREE / file).read_text(), re.DOTALL | re.MULTILINE
    )
    found = body and re.search(rf"((?: *///.*\n)+)(?: *#\[.*\n)* *(?:pub\S* )?{field}:", body[0])
    text = re.sub(r" */// ?", "", found[1]).split("\n\n")[0] if found else ""
    text = re.sub(r"\[([^][]*)\]\([^)]*\)", r"\1", " ".join(text.split()))
    text = re.sub(r"\[?`(?:\w+::)*(\w+)`\]?", r"`\1`", text)
    return text.replace("`None`", "`null`").replace("|", "\\|")


class Tables:
    """Describes each struct once, under the first path that has it."""

    def __init__(self) -> None:
        self.types = fields.Types(fields.sources_of(TREE))
        self.headings: dict[tuple[str, str], str] = {}

    def fields_of(self, item: Item) -> Iterator[Field]:
        """Yields the fields of a struct, and those that it flattens into itself."""
        in_rust = [
            name for attributes, name, _ in fields.MEMBER.findall(item.body) if not re.search(r"\bskip\b", attributes)
        ]
        for own, (name, rust, how) in zip(in_rust, item.members(), strict=True):
            places = [(item.file, item.name), *COMMENTED_IN.get(item.name, [])]
            meaning = next(filter(None, (comment(*place, own) for place in places)), MEANINGS.get(name, ""))
            if "serialize_with" in how:
                first, *others = fields.NAMES_OF[how["serialize_with"]]
                yield first, rust, item.file, False, meaning
                yield from ((other, rust, item.file, False, f"Another name of `{first}`.") for other in others)
            elif "flatten" in how:
                yield from self.fields_of(self.types.find(plain(rust), item.file))
            else:
                is_optional = "skip_serializing_if" in how
                never_null = re.sub(r"^Option<(.*)>$", r"\1", plain(rust)) if is_optional else rust
                meaning = meaning.replace("`null`", "Absent") if is_optional else meaning
                yield name, never_null, item.file, is_optional, meaning

    def kind(self, path: str, rust: str, file: str, below: list[tuple[str, Item]]) -> str:
        """Returns a type in the words of JSON. A struct that has no table yet is added to `below`."""
        rust = plain(rust)
        if inner := re.fullmatch(fields.OPTION, rust):
            return f"{self.kind(path, inner[1], file, below)} or null"
        if inner := re.fullmatch(fields.LIST, rust):
            return f"list of {self.kind(path + '[]', inner[1], file, below)}"
        if inner := re.fullmatch(fields.MAP, rust):
            return f"map to {self.kind(path + '.*', inner[1], file, below)}"
        for pattern, scalar in fields.SCALARS.items():
            if re.fullmatch(pattern, rust):
                return scalar
        item = self.types.find(rust, file)
        if item.kind == "enum":
            return ", ".join(f'`"{name}"`' for name, _, _ in item.members())
        if (item.file, item.name) not in self.headings:
            self.headings[item.file, item.name] = path
            below.append((path, item))
        return f"[object](#{anchor(self.headings[item.file, item.name])})"

    def table(self, path: str, members: list[Field]) -> str:
        """Returns the table of an object, and then the tables of its parts."""
        below: list[tuple[str, Item]] = []
        text = HEAD
        for name, rust, file, is_optional, meaning in members:
            kind = self.kind(f"{path}{'.' if ': ' in path else ': '}{name}", rust, file, below)
            text += f"| `{name}`{'?' if is_optional else ''} | {kind} | {meaning} |\n"
        return text + "".join(f"\n### `{part}`\n\n{self.table(part, list(self.fields_of(it)))}" for part, it in below)

    def command(self, name: str) -> str:
        """Returns the section of a command."""
        text = f"\n## `{name}`\n\n"
        if name not in fields.OUTPUTS:
            file = "harness/src/cli/switched.rs"
            return text + self.table(
                name, [(it, rust, file, False, MEANINGS[it]) for it, rust in fields.SWITCHED.items()]
            )
        rust, file = fields.OUTPUTS[name]
        listed = re.fullmatch(fields.LIST, rust)
        members = list(self.fields_of(self.types.find(listed[1] if listed else rust, f"harness/src/{file}")))
        if name.startswith("check"):
            # Each of these commands prints results of a search, which get one table.
            run = self.types.find("Run", "harness/src/cli/switched.rs")
            self.headings[run.file, run.name] = "check"
            if name != "check":
                members = [it for it in members if it not in list(self.fields_of(run))]
                text += "Each object of the list has the fields of [`check`](#check) but `division`, and also:\n\n"
        return text + self.table(name, members)


def plain(rust: str) -> str:
    return re.sub(fields.BORROWED, "", rust)


def anchor(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading).replace(" ", "-")


def current(page: str) -> str:
    """Returns the page with the present tables. It fails if the events of `cluster` lack a word."""
    before, _, rest = page.partition(BEGIN)
    tables = Tables()
    for path, facts in fields.declared(tables.types.sources).items():
        if path.startswith(f"{OF_EVENTS} $."):
            values = [fact.removeprefix(fields.VALUE) for fact in facts if fact.startswith(fields.VALUE)]
            if missing := [it for it in [path.rpartition(".")[2].rstrip("[]"), *values] if f"`{it}`" not in before]:
                raise ValueError(f"{PAGE.name} does not describe {missing} of `{OF_EVENTS} --json`")
    names = [name for name in [*fields.OUTPUTS, "check --switch"] if name != OF_EVENTS]
    names.sort(key=lambda name: ORDER.index(name.split()[0]))
    return f"{before}{BEGIN}{''.join(map(tables.command, names))}\n{END}{rest.partition(END)[2]}"


def main() -> int:
    page = PAGE.read_text()
    wanted = current(page)
    if "SLOTPROOF_WRITE_TABLES" in os.environ:
        PAGE.write_text(wanted)
    elif page != wanted:
        print(
            f"{PAGE.name} is out of date: run SLOTPROOF_WRITE_TABLES=1 scripts/json-reference/write.py", file=sys.stderr
        )
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
