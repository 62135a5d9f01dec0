"""Measures how the server serves requests, stores data and moves it, beside Redis and Valkey."""

import os
import re
import shlex
from pathlib import Path
from statistics import median
from typing import Any

from common import (
    Blocks,
    Failed,
    Figures,
    Programs,
    Server,
    in_turns,
    number,
    run,
    table,
)
from launch import folder, started

PROCESSOR_TIME = ": processor time, server"


def bench(programs: Programs, *options: object, further: tuple[Path, ...] = ()) -> Any:
    against = ",".join([programs.redis.command[0], programs.valkey.command[0], *map(str, further)])
    return run(programs.tool, "bench", "--json", "--against", against, *options).json


def titles(programs: Programs) -> list[str]:
    return [server.title for server in programs.current]


def with_share(name: str, values: list[float]) -> list[str]:
    """Returns a row with the costs of the three servers, the share of the first, and further costs."""
    cells = [number(value) for value in values]
    return [name, *cells[:3], f"**{values[0] / min(values[1:3]):.2f}**", *cells[3:]]


def costs(report: Any) -> list[Any]:
    """Returns the rows of a report with the processor time of the servers, and then those with their memory."""
    times = [row for row in report["rows"] if row["name"].endswith(PROCESSOR_TIME)]
    for row in times:
        row["name"] = row["name"].removesuffix(PROCESSOR_TIME) + ", µs"
    sizes = [row | {"name": row["name"] + ", bytes"} for row in report["rows"] if row["unit"] == "bytes"]
    return times + sizes


def requests(programs: Programs) -> Blocks:
    with folder() as place:
        plain, tool = Path(place) / "no-uring", shlex.quote(programs.tool)
        plain.write_text(f'#!/bin/sh\n[ "$1" = --version ] && exec {tool} "$1"\nexec {tool} node "$@" --io-uring no\n')
        plain.chmod(0o755)
        rows = costs(bench(programs, "--requests", 500_000, further=(plain,)))
    heading = ["", *titles(programs), "share", "Slotproof, `io-uring no`"]

    def unevenness(has_pipeline: bool) -> str:
        rounds = [it for row in rows if ("pipeline" in row["name"]) == has_pipeline for it in row["rounds"]]
        return f"{max((max(it) - min(it)) / median(it) for it in rounds) * 100:.0f} %"

    return {
        "requests": table(heading, [with_share(row["name"], row["medians"]) for row in rows])
        + f"\n\nThe rounds of one server differ by up to {unevenness(True)} in the first six rows, "
        f"and by up to {unevenness(False)} in the others."
    }


def tls(programs: Programs) -> Blocks:
    with folder() as place:
        files = [f"{place}/node.crt", f"{place}/node.key"]
        key = ["-newkey", "rsa:2048", "-nodes", "-keyout", files[1]]
        run("openssl", "req", "-x509", *key, "-subj", "/CN=localhost", "-out", files[0])
        rows = costs(bench(programs, "--tls", *files, "--requests", 200_000, "--keys", 100_000))
    cells = [with_share(row["name"], row["medians"]) for row in rows if "pipeline" in row["name"]]
    return {"tls": table(["", *titles(programs), "share"], cells)}


def benchmark(port: int, *options: object) -> list[str]:
    """Returns the command of a redis-benchmark with 50 connections, on the last core."""
    pinned = ["taskset", "-c", str(max(os.sched_getaffinity(0)))]
    return [*pinned, "redis-benchmark", "-p", str(port), "--csv", "-c", "50", *map(str, options)]


def redis_benchmark(programs: Programs) -> Blocks:
    def load(port: int, test: str, pipeline: int, count: int) -> float:
        """Returns the requests of a second."""
        printed = run(*benchmark(port, "-r", 100_000, "-d", 16, "-t", test, "-P", pipeline, "-n", count)).output
        return float(printed.splitlines()[-1].split(",")[1].strip('"'))

    def in_memory(server: Server) -> Figures:
        figures = {}
        with started(server, "--cluster-enabled", "yes", core=min(os.sched_getaffinity(0))) as node:
            node.ask("CLUSTER ADDSLOTSRANGE 0 16383")
            node.wait_for("CLUSTER INFO", "cluster_state:ok")
            load(node.port, "set", 64, 1_000_000)
            for pipeline, count in [(1, 50_000), (16, 400_000), (64, 800_000)]:
                for test in ["set", "get"]:
                    before = node.nanoseconds()
                    load(node.port, test, pipeline, count)
                    figures[f"{test.upper()}, pipeline {pipeline}, µs"] = (node.nanoseconds() - before) / count / 1e3
        return figures

    def with_file(server: Server) -> Figures:
        figures = {}
        for fsync in ["everysec", "always"]:
            with started(server, "--appendonly", "yes", "--appendfsync", fsync) as node:
                for pipeline, count in [(1, 50_000), (16, 400_000)]:
                    figures[f"`{fsync}`, pipeline {pipeline}"] = load(node.port, "set", pipeline, count) / 1e3
        return figures

    times = in_turns(programs.current, 5, in_memory)
    rates = in_turns(programs.current, 3, with_file)
    return {
        "redis-benchmark": table(["", *titles(programs), "share"], [with_share(*row) for row in times.items()]),
        "append-only": table(["thousands of SET a second", *titles(programs)], plain_rows(rates)),
    }


def plain_rows(figures: dict[str, list[float]]) -> list[list[str]]:
    return [[name, *map(number, values)] for name, values in figures.items()]


def sweeps(programs: Programs) -> Blocks:
    def summary(what: str, rounds: int, unit: str, shown: int) -> str:
        rows = bench(programs, "--sweep", what, "--rounds", rounds)["rows"]
        weaker = [row["medians"][0] / max(row["medians"][1:]) for row in rows]
        better = [row["medians"][0] / min(row["medians"][1:]) for row in rows]
        worst = {at for it in (weaker, better) for at in sorted(range(len(rows)), key=lambda at: -it[at])[:shown]}
        cells = [[rows[at]["name"], *map(number, rows[at]["medians"])] for at in sorted(worst)]
        compared = [
            [name, f"{median(shares):.2f}", f"{max(shares):.2f}", sum(share > 1 for share in shares)]
            for name, shares in [("the weaker peer", weaker), ("the better peer", better)]
        ]
        heading = [f"{len(rows)} rows, beside", "median share", "worst share", "rows in which Slotproof takes more"]
        return f"{table(heading, compared)}\n\n{table([f'the worst rows, {unit}', *titles(programs)], cells)}"

    return {"memory": summary("memory", 1, "bytes for each key", 2), "commands": summary("commands", 3, "µs", 3)}


def by_name(report: Any) -> list[Any]:
    """Returns the rows of a sweep, sorted by their names and the numbers in them."""
    return sorted(report["rows"], key=lambda row: re.sub(r"\d+", lambda it: it[0].zfill(9), row["name"]))


def replica(programs: Programs) -> Blocks:
    rows = [with_share(row["name"], row["medians"]) for row in by_name(bench(programs, "--sweep", "replica"))]
    return {"replica": table(["µs", *titles(programs), "share"], rows)}


def resident(programs: Programs) -> Blocks:
    rows = by_name(bench(programs, "--sweep", "resident", "--rounds", 1))
    sizes = {row["name"]: [size / 2**20 for size in row["medians"]] for row in rows}
    return {"resident": table(["MB above the empty server", *titles(programs)], plain_rows(sizes))}


def growth(programs: Programs) -> Blocks:
    rows = by_name(bench(programs, "--sweep", "growth", "--rounds", 3))
    small, large = rows[::2], rows[1::2]
    cells = [
        [f"`{many['name'].rsplit(', ', 1)[0]}`", *(f"{number(a)} to {number(b)}" for a, b in times)]
        for few, many in zip(small, large)
        for times in [list(zip(few["medians"], many["medians"]))]
        if any(b > 5 * a for a, b in times)
    ]
    rest = f"The other {len(small) - len(cells)} requests take at most five times as long on each server."
    return {"growth": f"{table(['µs', *titles(programs)], cells)}\n\n{rest}"}


def life_cycle(programs: Programs) -> Blocks:
    rows = bench(programs, "--life-cycle", "--rounds", 3)["rows"]
    columns = {
        "seconds": ("s", 1),
        "served_per_second": ("writes a second", 1),
        "p99_ms": ("99th percentile, ms", 1),
        "longest_wait_ms": ("longest wait, ms", 1),
        "processor_seconds": ("processor, s", 1),
        "peak_bytes": ("peak, MB", 2**20),
    }

    def cells(row: Any) -> list[str]:
        return [" / ".join(number(it[field] / unit) for it in row["medians"]) for field, (_, unit) in columns.items()]

    def of_size(keys: int) -> str:
        heading = [f"{keys:,} keys", *(title for title, _ in columns.values())]
        return table(heading, [[row["stage"], *cells(row)] for row in rows if row["keys"] == keys])

    sizes = sorted({row["keys"] for row in rows}, reverse=True)
    move = next(row for row in rows if row["keys"] == sizes[0] and row["stage"] == "move")
    own, *peers = (it["seconds"] for it in move["medians"])
    spans = [[it["seconds"] for it in rounds] for rounds in move["rounds"]]
    summary = (
        f"With {sizes[0]:,} keys the move is {min(peers) / own:.2f} times as fast as that of the faster peer. "
        f"Its rounds took {' / '.join(f'{number(min(it))} to {number(max(it))}' for it in spans)} s."
    )
    parts = [f"A cell has **{' / '.join(titles(programs))}**.", *map(of_size, sizes), summary]
    return {"life-cycle": "\n\n".join(parts)}


def hand_over(programs: Programs) -> Blocks:
    servers = bench(programs, "--atomic", "--rounds", 3, "--keys", 300_000, "--slots", 1000)["contestants"]
    rows = []
    settings = [
        "without replicas or files",
        "append-only files",
        "default snapshots",
        "a small move out of a large shard",
        "one large key",
    ]
    for at, title in enumerate(settings):
        series = [it["settings"][at] for it in servers]
        rates = [[one["keys_per_second"] / 1e3 for one in it["rounds"]] for it in series]
        rows.append([f"**{title}:** thousands of keys a second", *(number(median(it)) for it in rates)])
        rows.append(["the slowest and the fastest round", *(f"{number(min(it))}, {number(max(it))}" for it in rates)])
        for field, name in [
            ("other_slots_wait_ms", "longest extra wait, other slots, ms"),
            ("moving_slots_wait_ms", "longest extra wait, moving slots, ms"),
            ("target_wait_ms", "longest extra wait at the target, ms"),
            ("source_memory_percent", "growth of the source, %"),
            ("target_memory_percent", "growth of the target, %"),
        ]:
            # The buffers of a job are larger than the keys of a small move.
            if field.endswith("_ms") or series[0]["setting"] != "small-move":
                rows.append([name, *(f"{it['median'][field]:.1f}" for it in series)])
    return {"hand-over": table(["", *titles(programs)], rows)}


def criterion(_: Programs) -> Blocks:
    run("cargo", "bench", "--no-run")
    done = run("cargo", "bench")
    found = re.findall(r"^ *(plain|tagged|mix) +(\w+): +(\S+) +(\S+) +\S+x +(\S+)", done.output, re.MULTILINE)
    rows = [
        [f"{title}{name}", *(number(float(line[at])) for line in found if line[0] == kind)]
        for kind, title in [("plain", ""), ("tagged", "half of the key is a hash tag: ")]
        for at, name in [(2, "Redis"), (3, "Slotproof"), (4, "Slotproof, with the route")]
    ]
    heading = ["length of the key, bytes", *(line[1] for line in found if line[0] == "plain")]
    mixes = table(
        ["mix", "Redis", "Slotproof", "times as fast", "Slotproof, with the route"],
        [
            [f"`{name}`", *map(number, [float(redis), float(own), float(redis) / float(own), float(routed)])]
            for kind, name, redis, own, routed in found
            if kind == "mix"
        ],
    )
    took = f"All of `cargo bench` takes {done.seconds:.0f} s after its build."
    return {
        "slot-lookup": f"{mixes}\n\n{table(heading, rows)}\n\n{took}"
    }


def linearizable(programs: Programs) -> Blocks:
    etcd = os.environ.get("SLOTPROOF_ETCD")
    if not etcd:
        raise Failed('etcd is missing: run eval "$(SLOTPROOF_LONG=1 scripts/install-peers)"')
    rows = bench(programs, "--linearizable", "--etcd", etcd)["rows"]
    names = {"slotproof": "Slotproof", "redis-server": "Redis", "valkey-server": "Valkey", "etcd": "etcd"}

    def cells(row: Any) -> list[str]:
        program, version = row["server"].split()
        server = names[program] if program == "slotproof" else f"{names[program]} {version}"
        figures = [row[name] for name in ["requests_per_second", "p50_ms", "p99_ms", "processor_us"]]
        return [row["command"], server, row["mode"], *map(number, figures)]

    heading = ["", "server", "mode", "requests a second", "median, ms", "99th percentile, ms", "processor time, µs"]
    return {"linearizable": table(heading, [cells(row) for row in rows])}
