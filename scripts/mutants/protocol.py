#!/usr/bin/env python3
"""Changes the bus protocol, the router and the rules of journals, and prints which property catches each change.

Only a violated property counts. A moved number of states, a unit test or a search without end does not.
proofs/mutants.tsv names a world for each mutant, or the kind of a survivor. The script tries that world first,
then the other worlds of the file, and writes the file again. With --survivors it also tries the listed survivors.
The exit status is 1 if a survivor has no kind.
"""

import os
import re
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from changes import ROOT, Copy, set_limits

DRIVER = """//! Explores the worlds that its input names.
#![allow(warnings)]
#[path = "../../proofs/src/grid.rs"]
mod grid;
#[path = "../../proofs/src/mutants.rs"]
mod mutants;
#[path = "../../proofs/src/situations.rs"]
mod situations;
fn main() -> std::io::Result<()> {
    mutants::serve(std::env::var("MUTANT").unwrap() != "0", slotproof_model::reached)
}
"""
TABLE = ROOT / "proofs/mutants.tsv"
SURVIVES = "survives"
MAX_STATES = 200_000
MAX_SECONDS = 60
# The parser of commands and the frame for rules of other crates decide nothing in the protocol.
LEFT_OUT = re.compile(r"tests\.rs|own_rule|command\.rs")


@dataclass(frozen=True)
class World:
    """What the unchanged code does in a world."""

    name: str
    states: int
    millis: int
    violated: list[str]
    reached: set[int]


def build() -> Copy:
    copy, source = Copy("protocol"), ROOT / "model/src"
    for path in [*sorted((source / "protocol").rglob("*.rs")), source / "route.rs", source / "shard/journal.rs"]:
        if not LEFT_OUT.search(str(path.relative_to(source))):
            copy.mutate(path, is_thorough=True)
    copy.build(DRIVER)
    return copy


def explore(program: Path, mutant: int, request: list[str]) -> World | None:
    """Returns None if the search has no result."""
    line, env = "\t".join(request) + "\n", {"MUTANT": str(mutant)}
    done = subprocess.run([program], input=line, env=env, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        return None
    states, millis, violated, reached = done.stdout.split("\t")
    return World(request[0], int(states), int(millis), re.findall(r"[^|]+", violated), set(map(int, reached.split())))


def judge(program: Path, mutant: int, worlds: list[World]) -> tuple[str, str] | None:
    """Returns the first property that only the mutant violates, and its world."""
    for world in (it for it in worlds if mutant in it.reached):
        found = explore(program, mutant, [world.name, str(2 * world.states + 1000), *world.violated])
        if found and found.violated:
            return found.violated[0], world.name
    return None


def names_of(copy: Copy) -> list[str]:
    """Names the mutants without their lines, so that the table outlives changes elsewhere."""
    seen: Counter[str] = Counter()
    names = []
    for mutant in copy.mutants:
        name = f"{mutant.file}\t{mutant.function}\t{mutant.change}"
        seen[name] += 1
        names.append(name if seen[name] == 1 else f"{name} ({seen[name]})")
    return names


def main() -> None:
    copy = build()
    set_limits(MAX_SECONDS)
    program, names = copy.built / "examples/mutant", names_of(copy)
    head, *lines = TABLE.read_text().splitlines()
    stored = {name: (result, place) for name, result, place in (line.rsplit("\t", 2) for line in lines)}

    def unchanged(name: str) -> World:
        world = explore(program, 0, [name, str(MAX_STATES)])
        if not world or world.states >= MAX_STATES:
            sys.exit(f"the unchanged code has no result in {name}")
        return world

    def result_of(mutant: int) -> tuple[str, str]:
        result, place = stored.get(names[mutant], (SURVIVES, ""))
        kind = place if result == SURVIVES else ""
        if kind and "--survivors" not in sys.argv:
            return result, kind
        return judge(program, mutant, sorted(worlds, key=lambda it: (it.name != place, it.millis))) or (SURVIVES, kind)

    with ThreadPoolExecutor(min(os.cpu_count() or 1, 16)) as pool:
        worlds = list(pool.map(unchanged, {place for result, place in stored.values() if result != SURVIVES}))
        results = list(pool.map(result_of, range(1, len(names))))
    TABLE.write_text(head + "\n" + "".join("\t".join([name, *it]) + "\n" for name, it in zip(names[1:], results)))
    kinds = Counter(place for result, place in results if result == SURVIVES)
    print(f"{len(results) - kinds.total()} of {len(results)} mutants violate a property. Survivors: {dict(kinds)}")
    unexplained = [str(mutant) for mutant, it in zip(copy.mutants[1:], results) if it == (SURVIVES, "")]
    sys.exit("\n".join(unexplained) or None)


if __name__ == "__main__":
    main()
