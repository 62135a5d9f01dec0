"""Measures whole clusters: failovers, plans, and moves with and without faults."""

import re
from contextlib import ExitStack
from statistics import median
from typing import Any

from common import Blocks, Programs, Server, number, run, spread, table
from launch import started

FIGURES = {
    "messages": "messages of a node in a second",
    "time_to_fail": "time to FAIL, ms",
    "first_write": "time to the first write, ms",
}
STALL = "source-replica-stalled"


def failover(programs: Programs) -> Blocks:
    def samples(server: Server, nodes: int) -> list[dict[str, Any]]:
        """Returns the samples of each figure: first the simulated, then the real ones."""
        size = ["--nodes", nodes, "--real", 7, "--runs", 7, "--node-timeout", 2000, "--rules", server.rules]
        program = [] if server == programs.own else ["--real-server", server.command[0]]
        network = ["--zones", 1, "--delay", 0.05, "--fsync", 0]
        # The rules of the peers can violate a property, which is no fault of the measurement.
        studies = run(programs.tool, "simulate", "--json", *size, *network, *program, statuses=(0, 1)).json["studies"]
        return [{it["name"]: it["samples"] for study in studies for it in study[kind]} for kind in ["figures", "real"]]

    def rows(columns: list[dict[str, Any]]) -> list[list[str]]:
        return [[title, *(spread(column[name]) for column in columns)] for name, title in FIGURES.items()]

    small = [samples(server, 6) for server in programs.current]
    sizes = ["", "6 simulated", "6 real", "60 simulated", "60 real"]
    return {
        "failover": table(["", *(it.title for it in programs.current)], rows([real for _, real in small])),
        "simulated-and-real": table(sizes, rows(small[0] + samples(programs.own, 60))),
    }


def plans(programs: Programs) -> Blocks:
    def seconds(server: Server, masters: int) -> list[str]:
        with ExitStack() as stack:
            options = ["--cluster-enabled", "yes", "--appendonly", "yes"]
            nodes = [stack.enter_context(started(server, *options)) for _ in range(2 * masters)]
            run(programs.tool, "cluster", "create", *(it.address for it in nodes), "--replicas", 1, "--yes")
            for replica in nodes[masters:]:
                replica.wait_for("INFO replication", "master_link_status:up")
            source, target = nodes[0].address, nodes[1].address
            audit = run(programs.tool, "audit", source, statuses=(0, 1))
            move = ["--from", source, "--to", target, "--slots", 100]
            plan = run(programs.tool, "plan", "reshard", source, *move, statuses=(0, 1))
        return [number(audit.seconds), number(plan.seconds)]

    rows = [[it.title, masters, *seconds(it, masters)] for it in programs.current for masters in [3, 16]]
    return {"plans": table(["server", "masters", "`audit`, s", "`plan reshard`, s"], rows)}


def movers(programs: Programs, server: Server, *options: object) -> dict[str, dict[str, str]]:
    """Returns the cells that `torture movers` prints, by fault and column."""
    printed = run(programs.tool, "torture", "movers", "--server", server.command[0], *options).output
    heading, *rows = [line.split(" | ") for line in re.findall(r"^\| (.*) \|$", printed, re.MULTILINE)]
    return {row[0]: dict(zip(heading, row)) for row in rows}


def peers(programs: Programs) -> list[Server]:
    return [programs.valkey, programs.redis, programs.old_redis]


def moves(programs: Programs, *task: object) -> str:
    servers = [programs.valkey, programs.redis]
    sizes = ["--rounds", 1, *task, "--against", ",".join(it.command[0] for it in servers)]
    measured = run(programs.tool, "bench", "--reshard", "--json", *sizes).json["rows"]

    def cells(row: dict[str, Any], part: str) -> list[str]:
        tool, program = row["tool"][part], row["program"][part]
        return [f"{number(tool)} / {number(program)}", f"{program / tool:.2f}"]

    tasks = len(measured) // len(servers)
    rows = [
        [servers[at // tasks].title, f"{row['slots']:,} of {row['keys_in_slot']:,}", *cells(row, "command"), *cells(row, "moving")]
        for at, row in enumerate(measured)
    ]
    heading = ["server", "slots of keys", "whole command, s", "times as fast", "while keys move, s", "times as fast"]
    trip = median(row["round_trip_ms"] for row in measured)
    return f"{table(heading, rows)}\n\nThe round trips took {trip:.2f} ms."


def reshard(programs: Programs) -> Blocks:
    return {"reshard": moves(programs, "--slots", 200)}


def rebalance(programs: Programs) -> Blocks:
    return {"rebalance": moves(programs, "--mixed")}


def batches(programs: Programs) -> Blocks:
    faults = f"source-killed,target-killed,source-restarted,target-restarted,{STALL},target-replica-stalled"
    rounds = ["--mover", "tool", "--rounds", 96, "--clusters", 8, "--keys", 12_000, "--faults", faults]
    fixed, growing = (
        movers(programs, programs.valkey, *rounds, "--tool-args", f"--accept-crashes{more}")
        for more in [" --pipeline 10", ""]
    )
    columns = ["rounds", "confirmed keys lost", "deleted keys back", "unconfirmed changes lost"]
    rows = [[fault, *(f"{growing[fault][it]} / {fixed[fault][it]}" for it in columns)] for fault in fixed]
    return {"batches": table(["fault", *columns], rows)}


def losses(programs: Programs) -> Blocks:
    # As in `batches`, there are enough keys for the default batches to reach their full size.
    servers, size = peers(programs), ["--clusters", 16, "--keys", 12_000]
    moved = [movers(programs, it, "--rounds", 64, *size) for it in servers]
    # The control gets as many rounds as one fault has got.
    control = ["--rounds", moved[0][STALL]["rounds"].split(" / ")[0], *size, "--mover", "none"]
    unmoved = [movers(programs, it, *control, "--faults", STALL) for it in servers]
    confirmed = [
        [fault, *(it[fault][column] for it in moved for column in ["confirmed keys lost", "deleted keys back"])]
        for fault in moved[0]
    ]
    column = "unconfirmed changes lost"
    faults = [fault for fault in moved[0] if any(it[fault][column] != "0 / 0" for it in moved)]
    unconfirmed = [[fault, *(it[fault][column] for it in moved)] for fault in faults]
    unconfirmed.append([f"{STALL}, without any move", *(it[STALL][column] for it in unmoved)])
    return {
        "confirmed": table(["fault", *(cell for it in servers for cell in [f"{it.title}: lost", "back"])], confirmed),
        "unconfirmed": table([column, *(it.title for it in servers)], unconfirmed),
    }


def repairs(programs: Programs) -> Blocks:
    """The races of a repair need more rounds than one fault gets in `losses`."""
    fault, rows = "mover-killed", []
    columns = ["confirmed keys lost", "deleted keys back", "unconfirmed changes lost", "repair failed", "not struck"]
    for server in peers(programs):
        cells = movers(programs, server, "--rounds", 300, "--clusters", 16, "--faults", fault)[fault]
        rows.append([server.title, *(cells[column] for column in columns)])
    return {"repairs": table(["server", *columns], rows)}
