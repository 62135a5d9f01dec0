#!/usr/bin/env python3
"""Compares the flags and the JSON fields of the tool with the lists of each release in this folder.

The exit status is 1 if a script for a release may no longer work.
"""

import argparse
import sys
from collections.abc import Iterator
from pathlib import Path

import fields
import flags
import runs
from check import BETWEEN, HERE, parsed
from facts import DUTY, Facts


def text_of(facts: Facts) -> str:
    return "".join(BETWEEN.join([path, *sorted(own)]) + "\n" for path, own in sorted(facts.items()))


def json_facts(tool: Path, tree: Path) -> Facts:
    sources = fields.sources_of(tree)
    facts = fields.declared(sources)
    runs.add_literals(facts, sources)
    for root, output in runs.outputs(tool):
        runs.confirm(facts, root, output)
    return facts


def breaks(released: Facts, current: Facts) -> Iterator[str]:
    """Describes each fact that is lost, and each argument that has become required."""
    for path, old in released.items():
        if path in current:
            yield from (
                f"{path}: has lost: {fact}" for fact in sorted(old - current[path]) if not fact.startswith(DUTY)
            )
        else:
            yield f"{path}: is gone"
    for path, new in current.items():
        yield from (f"{path}: now {fact}" for fact in new - released.get(path, set()) if fact.startswith(DUTY))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tool", type=Path, help="the program `slotproof`")
    parser.add_argument("--tree", type=Path, default=HERE.parents[1], help="the source from which it was built")
    parser.add_argument("--store", metavar="RELEASE", help="write the lists of this release, and compare nothing")
    args = parser.parse_args()
    tool = args.tool.resolve()
    of_json = json_facts(tool, args.tree)
    if args.store:
        (HERE / f"{args.store}.flags").write_text(text_of(flags.listed(tool, flags.aliases_in(args.tree))))
        (HERE / f"{args.store}.fields").write_text(text_of(of_json))
        return 0
    releases = sorted(HERE.glob("*.flags"))
    if not releases:
        parser.error(f"{HERE} has no list of a release")
    status = 0
    for release in releases:
        old_flags, old_json = parsed(release.read_text()), parsed(release.with_suffix(".fields").read_text())
        found = [*breaks(old_flags, flags.current(tool, old_flags)), *breaks(old_json, of_json)]
        counts = f"{len(old_flags)} commands and arguments, {len(old_json)} JSON paths, {len(found)} breaks"
        print(*found, f"release {release.stem}: {counts}", sep="\n")
        status |= bool(found)
    return status


if __name__ == "__main__":
    sys.exit(main())
