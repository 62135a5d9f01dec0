"""Finds the words that programs compare in fields of the type `String`, and runs the commands that need no server."""

import json
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from facts import Facts
from fields import ALWAYS, NOT_NULL, VALUE, Sources
from signatures import Json

PRINTED = "printed "
CHECKED, JUDGED, PLANNER = "harness/src/report/check", "model/src/check/world/verdict", "harness/src/admin/planner"
PROTOCOLS = (("model/src/recipe",), "handover|valkey|redis")
# For each field, the folders whose string literals have its words, and a pattern of these literals.
# This finds a word that no short run prints. It does not show that the word still reaches the field.
LITERALS = {
    "bench --atomic $.contestants[].protocol": PROTOCOLS,
    "check $.properties[].outcome": ((CHECKED, JUDGED), "holds|violated|not violated yet|not judged"),
    "check $.questions[].answer": ((CHECKED, JUDGED), "holds|violated|yes|no|open"),
    "check $.stopped_by": ((CHECKED,), r"--max-\w+|--first|interrupted|all questions are answered"),
    "check $.verdict": ((CHECKED,), "as expected|not as expected|cut off|not finished"),
    "plan $.by": ((PLANNER,), r"slotproof cluster|\w+-cli --cluster"),
    "plan $.migration.protocol": PROTOCOLS,
    "plan $.theorem.checked[].name": ((PLANNER,), "version|replicas-known|slots-at-rest|nodes-ready"),
}
# The fields whose values in the runs below are stored.
COMPARED = re.compile(
    r"check.*\.(outcome|answer|verdict|stopped_by|rules|sampled_by\[\]|properties\[\]\.name)"
    r"|audit .*\.kind|plan \$\.(by|rules\[\]\.rules)|simulate .*\.(experiment|name|unit)"
)

WORLD = """
like = "gossip-2"
reach = [{ name = "reached", state = "A.up" }, { name = "not reached", state = "!A.up" }]
never = [{ name = "found", state = "A.up" }, { name = "not found", state = "!A.up" }]
"""
A, B = "a" * 40, "b" * 40
VIEW = f"""
{A} 127.0.0.1:7001@17001 myself,master - 0 0 1 connected 0-8191
{B} 127.0.0.1:7002@17002 master - 0 0 2 connected 8192-16383
"""
RUNS = [
    ("audit", "--file view.txt"),
    ("audit", "--file open.txt"),
    ("check", "world.toml"),
    ("check", "world.toml --max-states 2"),
    ("check", "abort-during-ask --first"),
    ("check", "gossip-2 --partial-order --rules hardened"),
    ("check", "gossip-2 --processes 2"),
    ("check --compare", "redis_7_0,redis_8,valkey_9_1,hardened world.toml"),
    ("check --switch", "hands_over=true world.toml"),
    ("cluster", "info no-address"),
    ("plan", f"reshard --file view.txt --server redis-7.0.15 --to {B} --ranges 0 --crashes 0"),
    ("simulate", "--nodes 6 --slots 16 --runs 1"),
]
KINDS = {dict: "object", list: "list", str: "string", bool: "boolean", int: "integer", float: "number"}


def add_literals(facts: Facts, sources: Sources) -> None:
    for path, (folders, pattern) in LITERALS.items():
        text = "".join(text for file, text in sources.items() if file.startswith(folders))
        facts.get(path, set()).update(VALUE + word for word in re.findall(f'"({pattern})"', text))


def outputs(tool: Path) -> Iterator[tuple[str, Json]]:
    """Yields the root of each run's paths, and its output."""
    with tempfile.TemporaryDirectory() as folder:
        files = {"world.toml": WORLD, "view.txt": VIEW, "open.txt": VIEW.replace("0-8191", f"1-8191 [1->-{B}]")}
        for name, text in files.items():
            Path(folder, name).write_text(text)
        for command, arguments in RUNS:
            line = [str(tool), *command.split(), *arguments.split(), "--json"]
            done = subprocess.run(line, cwd=folder, capture_output=True, text=True, timeout=600, check=False)
            if not done.stdout.startswith(("{", "[")):
                raise ValueError(f"`{' '.join(line)}` has printed no JSON: {done.stdout}{done.stderr}")
            yield f"{command} $", json.loads(done.stdout)


def confirm(facts: Facts, path: str, value: Json) -> None:
    """Compares real output with the facts of the types, and adds the words that it has."""
    known = facts.get(path, set())
    if not known or (NOT_NULL in known if value is None else KINDS[type(value)] not in known):
        raise ValueError(f"{path} is {value!r} in a real run, but fields.py has found {sorted(known)}")
    if isinstance(value, dict):
        for field, own in facts.items():
            parent, _, name = field.rpartition(".")
            if parent == path and name not in value:
                own.discard(ALWAYS)
        for name, part in value.items():
            confirm(facts, f"{path}.*" if f"{path}.*" in facts else f"{path}.{name}", part)
    elif isinstance(value, list):
        for part in value:
            confirm(facts, f"{path}[]", part)
    elif value and COMPARED.fullmatch(path):
        known.add(PRINTED + value)
