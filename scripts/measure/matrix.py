"""Checks each method of moving a slot on each server, in the ordinary cluster with each kind of fault."""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from common import ROOT, Blocks, Failed, Programs, Server, run, table

FOLDER = ROOT / "proofs/ordinary/table"
NODES = ["A", "B", "C", "RA", "RB", "RC"]
# The world whose script each method takes.
METHODS = {"SETSLOT": "hardened-setslot", "atomic": "handover"}
FAULTS = {
    "no-fault": "no fault",
    "restart": "a restart",
    "failure": "a permanent failure",
    "partition": "a partition",
}
LINEARIZABLE = "hand-over, `cluster-linearizable`"
# If a run does not replay, the fault strikes only the source, and then only the target.
VICTIMS = [NODES, ["A"], ["B"]]
# A search that has not ended in this time gives way to a sample of this number of schedules.
MAX_TIME = "2m"
SCHEDULES = 4
# With that number, these samples do not end in 20 minutes.
FEWER_SCHEDULES = {"setslot-slotproof-restart": 1, "setslot-slotproof-partition": 1}


@dataclass(frozen=True)
class Cell:
    """A result in a word or two, its evidence, and the file that shows it."""

    result: str
    evidence: str
    file: Path

    @property
    def in_full(self) -> str:
        return f"[{self.result}](../../{self.file.relative_to(ROOT)}): {self.evidence}"


@dataclass(frozen=True)
class Case:
    """One cell of the table."""

    method: str
    server: Server
    fault: str

    @property
    def name(self) -> str:
        return f"{self.method}-{self.server.title.split()[0]}-{self.fault}".lower()

    @property
    def schedules(self) -> int:
        return FEWER_SCHEDULES.get(self.name, SCHEDULES)

    def write_world(self, victims: list[str], schedules: int = 0) -> Path:
        text = (FOLDER.parent / f"{METHODS[self.method]}.toml").read_text()
        about = f"A slot moves among six nodes ({self.method}), with {FAULTS[self.fault]}."
        for key, value in [("name", self.name), ("about", about), ("rules", self.server.rules)]:
            text = re.sub(f"^{key} = .*$", f'{key} = "{value}"', text, count=1, flags=re.MULTILINE)
        lines, options = [], [f"schedules = {schedules}"] if schedules else []
        if budget := {"restart": "crashes", "failure": "deaths"}.get(self.fault):
            lines = ["[faults]", f"{budget} = {{ times = 1, nodes = {victims} }}".replace("'", '"')]
        elif self.fault == "partition":
            lines = ["[faults]", "partitions = [", *(f'    {{ times = 1, nodes = ["{node}"] }},' for node in victims), "]"]
            options.append("most_faults = 1")
        lines += ["[options]", *options] if options else []
        path = FOLDER / f"{self.name}.toml"
        path.write_text(text.replace("[expect]", "\n".join([*lines, "[expect]"])).rstrip() + "\n")
        return path


def matrix(programs: Programs) -> Blocks:
    FOLDER.mkdir(exist_ok=True)
    for old in FOLDER.iterdir():
        old.unlink()
    rows = [(method, server) for method in METHODS for server in [programs.redis, programs.valkey, programs.own]]
    cases = [Case(method, server, fault) for method, server in rows for fault in FAULTS]
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        cells = dict(zip(cases, pool.map(lambda case: judge(programs, case), cases)))
    full, short = [], []
    for method, server in rows:
        name = "hand-over" if (method, server) == ("atomic", programs.own) else method
        row = [cells[Case(method, server, fault)] for fault in FAULTS]
        full.append([name, server.title, *(cell.in_full for cell in row)])
        short.append([name, server.title, *(cell.result for cell in row)])
    for rows_so_far, last in zip([full, short], linearizable_row(programs)):
        rows_so_far.append(last)
    heading = ["method", "server", *FAULTS.values()]
    return {"matrix": table(heading, full), "matrix-in-short": table(heading, short)}


def judge(programs: Programs, case: Case) -> Cell:
    """Searches the world of a cell. Only a run that real nodes repeat counts as a counterexample."""
    for victims in VICTIMS:
        world = case.write_world(victims)
        output = check(programs, world, "--max-time", MAX_TIME)
        if victims == NODES and "\n  not judged: " in output:
            output = check(programs, case.write_world(victims, case.schedules))
        complaint = re.search(r"\(S6m\) is violated: (.*)", output)
        if not complaint and victims == NODES:
            return holds(world, output, case.schedules)
        if complaint:
            file = world.with_suffix(".txt")
            file.write_text(output[output.rindex("\n", 0, complaint.start()) + 1 :])
            server = "slotproof" if case.server == programs.own else case.server.command[0]
            replay = run(programs.tool, "replay", file, "--world", world, "--live", "--server", server, statuses=(0, 1))
            if "The real nodes did the same." in replay.output:
                return Cell("**violated**", f"{complaint[1].split('; ')[-1]}, replayed", file)
    raise Failed(f"{case.name} is violated, and real nodes have repeated none of its runs")


def check(programs: Programs, world: Path, *options: str) -> str:
    return run(programs.tool, "check", world, "--first", *options, statuses=(0, 1, 3)).output


def holds(world: Path, output: str, schedules: int) -> Cell:
    verdict = re.search(r"(\d+) states, .*?, (explored to the end|sampled) .*: as expected$", output, re.MULTILINE)
    if not verdict:
        raise Failed(f"{world.name} has neither a counterexample nor a finished search")
    if verdict[2] == "sampled":
        count = "one schedule" if schedules == 1 else f"{schedules} schedules"
        return Cell("holds in a sample", f"{count}, {int(verdict[1]):,} states", world)
    return Cell("holds", f"all {int(verdict[1]):,} states", world)


def linearizable(programs: Programs) -> Blocks:
    """Searches only the last row again, and keeps the others with their caption."""
    full, short = linearizable_row(programs)
    blocks = {}
    for block, page, row in [("matrix", "docs/operate/losses.md", full), ("matrix-in-short", "README.md", short)]:
        text, caption = (ROOT / page).read_text().split(f"<!-- measured: {block} -->")[1].split("<sub>")[:2]
        kept = [line for line in text.strip().splitlines() if not line.startswith(f"| {LINEARIZABLE} |")]
        blocks[block] = "\n".join([*kept, f"| {' | '.join(row)} |", "", f"<sub>{caption.splitlines()[0]}"])
    return blocks


def linearizable_row(programs: Programs) -> tuple[list[str], list[str]]:
    """These worlds excuse no loss, and follow one schedule."""
    cells = []
    for fault in FAULTS:
        output = run(programs.tool, "prove", "--world", f"ordinary-{fault}").output
        states = int(re.findall(r"linearizable in a sample of (\d+) states", output)[0])
        cells.append(f"[no loss at all in a sample](../design/views.md#the-worlds): one schedule, {states:,} states")
    start = [LINEARIZABLE, "Slotproof"]
    return start + cells, start + ["no loss at all in a sample"] * len(cells)
