"""Counts the results of the long suites, and times the first commands of the README."""

import os
import re
import shlex
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from common import ROOT, Blocks, Failed, Programs, run, table

MUTANTS_NOTICED_BY = {
    "roles": "the searches of the roles, without a disturbance",
    "tests": "the tests of jobs and of routing in `model/tests`",
    "disturbed": "the searches of the roles, with one disturbance",
    "worlds": "eight small worlds",
    "SURVIVES": "nothing",
}


def from_fresh_clone(*commands: str, variables: tuple[str, ...] = ()) -> str:
    rows = []
    for command in commands:
        # Below this checkout, Cargo would read the configuration of both.
        with tempfile.TemporaryDirectory() as place:
            clone = Path(place)
            run("git", "clone", "--quiet", ROOT, clone)
            run("cargo", "fetch", "--quiet", folder=clone)
            done = run("env", "-u", "CARGO_TARGET_DIR", *variables, *command.split(), folder=clone)
        rows.append([f"`{command}`", f"{done.seconds:.0f}", f"{done.processor_seconds:.0f}"])
    return table(["from a fresh clone", "seconds", "processor seconds"], rows)


def first_commands(_: Programs) -> Blocks:
    return {"first-commands": from_fresh_clone("cargo run -p slotproof -- demo", "cargo test")}


def install(_: Programs) -> Blocks:
    """Leaves the program in target/installed, where it can serve as the --tool of other subjects."""
    root = f"CARGO_INSTALL_ROOT={ROOT / 'target/installed'}"
    return {"install": from_fresh_clone("cargo install --locked --path harness", variables=(root,))}


def replays(programs: Programs) -> Blocks:
    """The tool writes its own tables into the page. Its status is 1 if a story differs."""

    def replay(server: str, *options: object) -> str:
        return run(programs.tool, "replay", *options, "--live", "--server", server, statuses=(0, 1)).output

    page, harsher = ["--page", "proofs/results/replayed.md"], []
    for server in [programs.valkey, programs.redis]:
        for stories in [["--worlds", "--max-states", "300000"], ["--walks", "1010", "--seed", "1"]]:
            replay(server.command[0], *stories, "--jobs", 24, "--attempts", 4, *page)
        walks = ["--walks", 200, "--steps", 40, "--seed", 5, "--worlds", *sorted(ROOT.glob("proofs/walks/*.toml"))]
        printed = replay(server.command[0], *walks, "--jobs", 16)
        found = re.search(r"\d+ of \d+ \([\d.]+ %\) happen step by step", printed)
        if not found:
            raise Failed("the walks have no summary")
        harsher.append(f"- {server.title}: {found[0]}.")
    replay("slotproof,redis-server", "--all", "--jobs", 16, *page)
    return {"harsher-walks": "\n".join(harsher)}


def hunted_replays(programs: Programs) -> Blocks:
    """Hunts each known loss among six nodes, and replays its run once."""
    folder = ROOT / "proofs/six-nodes"
    missed = (folder / "missed.txt").read_text().split()
    servers = {server.rules: server.command[0] for server in [programs.old_redis, programs.redis, programs.valkey]}

    def replay(world: Path) -> str:
        text = world.read_text()
        # Only Slotproof's nodes have switches.
        rules = "" if "[switches]" in text else re.findall(r'^rules = "(.*)"', text, re.MULTILINE)[0]
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(run(programs.tool, "check", world, "--first", statuses=(0, 1, 3)).output)
            file.flush()
            options = ["--world", world, "--live", "--server", servers.get(rules, "slotproof")]
            output = run(programs.tool, "replay", file.name, *options, statuses=(0, 1)).output
        if "can't be tried: " in output:
            return "cannot be tried"
        return "replay at the first attempt" if "The real nodes did the same" in output else "differ"

    worlds = [world for world in sorted(folder.glob("*.toml")) if world.stem not in missed]
    names: dict[str, list[str]] = {"replay at the first attempt": [], "differ": [], "cannot be tried": []}
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for world, result in zip(worlds, pool.map(replay, worlds)):
            names[result].append(world.stem)
    rows = [[result, len(them), "" if at == 0 else ", ".join(them)] for at, (result, them) in enumerate(names.items())]
    return {"hunted-replays": table(["runs that", "number", "worlds"], rows)}


def tests_of_redis(programs: Programs, *mode: str) -> str:
    """The suite needs the server as a program without arguments."""
    with tempfile.TemporaryDirectory() as place:
        node = Path(place, "node")
        node.write_text(f'#!/bin/sh\nexec {shlex.join(programs.own.command)} "$@"\n')
        node.chmod(0o755)
        return run("env", f"SLOTPROOF_NODE={node}", "scripts/redis-suite", *mode).output


def redis_clusters(programs: Programs) -> Blocks:
    printed = tests_of_redis(programs, "failover")
    return {"redis-clusters": f"{printed.count('Testing unit')} units: {printed.splitlines()[-1]}."}


def redis_suite(programs: Programs) -> Blocks:
    printed = tests_of_redis(programs)
    totals: dict[str, list[int]] = {}
    for mode, *counts in re.findall(r"^(\w+) +\S+ +(\d+) passed +(\d+) failed +(\d+) skipped", printed, re.MULTILINE):
        totals[mode] = [total + int(count) for total, count in zip(totals.get(mode, [0, 0, 0]), counts)]
    rows = [[mode, *(f"{count:,}" for count in counts)] for mode, counts in totals.items()]
    return {"redis-suite": table(["mode", "passed", "failed", "skipped"], rows)}


def mutants(_: Programs) -> Blocks:
    found = re.findall(r"^ *\d+ (\w+) +(.*)$", run("scripts/mutate-handover").output, re.MULTILINE)
    if not found:
        raise Failed("no mutant has a result")
    counts = Counter(check for check, _ in found)
    rows = [[counts[check], words] for check, words in MUTANTS_NOTICED_BY.items()]
    endless = sum(rest.startswith("(no end)") for _, rest in found)
    text = table([f"of {len(found)} mutants", "noticed first by"], rows)
    return {"mutants": f"{text}\n\nWith {endless} of the mutants, the check does not end."}


def linearizable_faults(programs: Programs) -> Blocks:
    output = run(programs.tool, "torture", "linearizable", "--rounds", 500, "--minutes", 120, "--clusters", 5).output
    rows = re.findall(r"^(\w+) +(\d+) +(\d+) ms$", output, re.MULTILINE)
    totals = output[output.index("500 rounds with") :].strip()
    return {"linearizable-faults": f"{table(['fault', 'rounds', 'longest outage, ms'], rows)}\n\n{totals}"}
