#!/usr/bin/env python3
"""Compares the public interface of the libraries with the list of each release in this folder.

The exit status is 1 if a program for a release may no longer compile.
"""

import argparse
import difflib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from facts import DUTY, Facts, Interface
from signatures import Json

HERE = Path(__file__).resolve().parent
CRATES = ["slotproof_model", "slotproof_node", "slotproof"]
BETWEEN = " | "


def documented(tree: Path) -> list[Json]:
    """Returns rustdoc's JSON of the published crates. It reuses what `cargo doc --workspace` has compiled."""
    # With other flags, Cargo does not take the HTML of an earlier run for the result.
    env = os.environ | {"RUSTDOC": str(HERE / "rustdoc-json"), "RUSTDOCFLAGS": "--cap-lints allow"}
    subprocess.run(["cargo", "doc", "--quiet", "--workspace", "--no-deps", "--lib"], cwd=tree, env=env, check=True)
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=tree)
    folder = Path(json.loads(metadata)["target_directory"]) / "doc"
    return [json.loads((folder / f"{name}.json").read_bytes()) for name in CRATES]


def listed(crates: list[Json]) -> str:
    """Returns the list of a release. Each path has its facts below it, and its traits share a line."""
    lines = []
    for path, facts in sorted(Interface(crates).facts().items()):
        traits = {fact for fact in facts if fact.startswith("impl")}
        lines += [path, *(f"  {line}" for line in [*sorted(facts - traits), BETWEEN.join(sorted(traits))] if line)]
    return "\n".join(lines) + "\n"


def parsed(text: str) -> Facts:
    entries = (entry.split(BETWEEN) for entry in text.replace("\n  ", BETWEEN).splitlines())
    return {path: set(facts) for path, *facts in entries}


def breaks(release: str, crates: list[Json]) -> Iterator[str]:
    """Describes each way in which the crates depart from the list of a release."""
    released = parsed(release)
    current = Interface(crates, released).facts()
    for path, old in released.items():
        if path not in current:
            yield f"{path}: is gone"
            continue
        added = sorted(current[path] - old)
        yield from (f"{path}: now {fact}" for fact in added if fact.startswith(DUTY))
        for fact in sorted(old - current[path]):
            if not fact.startswith(DUTY):
                yield f"{path}: has lost: {fact}{replacement(fact, added)}"


def replacement(fact: str, added: list[str]) -> str:
    """Shows the new parts of the fact that has probably taken the place of a lost one."""
    others = [other for other in added if not other.startswith("impl")]
    for other in difflib.get_close_matches(fact, others, n=1, cutoff=0.4):
        old, new = (text.removesuffix(" }").split(", ") for text in (fact, other))
        further = [part for part in new if part not in old]
        return f"\n    new: {', '.join(further) if further and 'exactly' in fact else other}"
    return ""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--list", type=Path, metavar="TREE", help="print the list of the release in this source tree")
    if tree := parser.parse_args().list:
        sys.stdout.write(listed(documented(tree)))
        return 0
    releases = sorted(HERE.glob("*.txt"))
    if not releases:
        parser.error(f"{HERE} has no list of a release")
    crates, status = documented(HERE), 0
    for release in releases:
        text = release.read_text()
        found = list(breaks(text, crates))
        print(*found, f"release {release.stem}: {len(parsed(text))} public paths, {len(found)} breaks", sep="\n")
        status |= bool(found)
    return status


if __name__ == "__main__":
    sys.exit(main())
