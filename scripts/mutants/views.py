#!/usr/bin/env python3
"""Changes the rules of linearizable shards, and prints which property catches each change.

Only a violated property counts. A moved number of states, a panic or a search without end does not.
proofs/views-mutants.tsv names a world for each mutant, or the kind of a survivor. The script tries that world
first, and writes the file again. With --survivors it also tries the listed survivors.
The exit status is 1 if a survivor has no kind.
"""

import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from changes import ROOT, Copy, set_limits
from protocol import SURVIVES, names_of

DRIVER = """//! Explores one world, and prints what is wrong in it and which mutants have run.
use slotproof_model::check::{scenario::Scenario, search::Hunt, world::World};
fn main() {
    let name = std::env::args().nth(1).unwrap();
    let violated = match std::fs::read_to_string(&name) {
        Ok(text) => {
            let mut hunt = Hunt::new(&Scenario::parse(&text).unwrap(), &[]).unwrap();
            hunt.advance(10_000, &mut || true).first().map(|it| it.name.clone())
        }
        Err(_) => {
            let world = World::new(Scenario::built_in(&format!("views-{name}")).unwrap()).unwrap();
            let report = world.search().stop_at_violation().run().unwrap();
            world.findings(&report).violations.first().map(|it| it.property.clone())
        }
    };
    println!("{}\\t{}", violated.unwrap_or_default(), slotproof_model::reached());
}
"""
TABLE = ROOT / "proofs/views-mutants.tsv"
HEAD = "file\tfunction\tchange\tviolated property\tworld, or kind of survivor"
# The files that safety depends on. The others decide only when a node acts, what it says, and what operators may do.
FILES = ["view", "state", "gate", "ballots", "voters", "roles", "first", "guards", "step"]
# The cheaper ones come first.
WORLDS = ["four-voters", "ballot", "joining", "restart", "power", "walk-shard", "walk-handovers", "first-view"]
WORLDS += ["switched-off", "two-nodes", "reads", "cut", "recovery-from-power"]
MAX_SECONDS = 90


def main() -> None:
    copy = Copy("views")
    for name in FILES:
        copy.mutate(ROOT / f"model/src/views/{name}.rs", is_thorough=True)
    copy.build(DRIVER)
    set_limits(MAX_SECONDS)
    names = names_of(copy)
    lines = TABLE.read_text().splitlines()[1:] if TABLE.exists() else []
    stored = {name: (result, place) for name, result, place in (line.rsplit("\t", 2) for line in lines)}

    def explore(mutant: int, world: str) -> tuple[str, set[int]]:
        program, env = copy.built / "examples/mutant", {"MUTANT": str(mutant)}
        name = ROOT / f"proofs/tests/views/{world}.toml" if world.startswith("walk") else world
        done = subprocess.run([program, name], env=env, capture_output=True, text=True, check=False)
        why, _, reached = done.stdout.partition("\t")
        return why, set(map(int, reached.split()))

    def result_of(mutant: int) -> tuple[str, str]:
        result, place = stored.get(names[mutant], (SURVIVES, ""))
        kind = place if result == SURVIVES else ""
        if kind and "--survivors" not in sys.argv:
            return result, kind
        for world in sorted(WORLDS, key=lambda it: it != place):
            if mutant in unchanged[world][1] and (why := explore(mutant, world)[0]):
                return why, world
        return SURVIVES, kind

    with ThreadPoolExecutor(min(os.cpu_count() or 1, 16)) as pool:
        unchanged = dict(zip(WORLDS, pool.map(lambda it: explore(0, it), WORLDS)))
        if any(why or not reached for why, reached in unchanged.values()):
            sys.exit(f"the unchanged code has no result, or violates a property: {unchanged}")
        results = list(pool.map(result_of, range(1, len(names))))
    TABLE.write_text(HEAD + "\n" + "".join("\t".join([name, *it]) + "\n" for name, it in zip(names[1:], results)))
    kinds = Counter(place for result, place in results if result == SURVIVES)
    print(f"{len(results) - kinds.total()} of {len(results)} mutants violate a property. Survivors: {dict(kinds)}")
    unexplained = [str(mutant) for mutant, it in zip(copy.mutants[1:], results) if it == (SURVIVES, "")]
    sys.exit("\n".join(unexplained) or None)


if __name__ == "__main__":
    main()
