"""Measures the model checker and the simulator."""

from statistics import median

from common import ROOT, Blocks, Done, Failed, Programs, megabytes, number, run, table

# One large world of each of four families.
LARGE = [
    "migration-crash-2-slots-client",
    "gossip-contend",
    "hardened-there-and-back-deaths",
    "handover-any-two-short-faults",
]
REDUCED = [
    "gossip-contend",
    "two-operators-fight",
    "migration-resume",
    "migration-two-operators",
    "migration-power-2-slots",
]
PROCESSES = 4


def check(programs: Programs, world: str, *options: object) -> Done:
    return run(programs.tool, "check", "--json", "--quiet", world, *options)


def ordinary(programs: Programs) -> Blocks:
    rows = []
    for world in sorted((ROOT / "proofs/ordinary").glob("*.toml")):
        done = check(programs, str(world))
        if done.json["evidence"] != "explored" or not done.json["as_sets"]:
            raise Failed(f"{world.name} was not explored to the end as sets")
        memory = megabytes(done.json["rss_bytes"])
        rows.append([f"`{world.stem}`", f"{done.json['states']:,}", number(done.seconds), memory])
    return {"ordinary": table(["world", "states", "seconds", "memory"], rows)}


def searches(programs: Programs) -> Blocks:
    alone, divided = [], []
    for world in LARGE:
        one, several = (
            check(programs, world, "--threads", 1),
            check(programs, world, "--processes", PROCESSES, "--threads", 1),
        )
        states, memory, division = one.json["states"], one.json["rss_bytes"], several.json["division"]
        if several.json["states"] != states:
            raise Failed(f"{world}: {PROCESSES} processes have found another number of states")
        speed = [number(one.seconds), f"{round(states / one.seconds, -3):,.0f}"]
        alone.append([f"`{world}`", f"{states:,}", *speed, megabytes(memory), f"{memory / states:.0f}"])
        levels, largest = [work["levels"] for work in division["processes"]], max(division["rss_bytes"])
        cost = several.processor_seconds / one.processor_seconds
        by_levels = sum(map(max, zip(*levels))) * PROCESSES / states
        divided.append(
            [
                f"`{world}`",
                f"{megabytes(largest)}, {largest / memory * 100:.0f} %",
                f"{cost:.1f}",
                f"{max(map(sum, levels)) * PROCESSES / states:.2f}",
                f"{by_levels:.2f}",
                f"{sum(work['bytes_sent'] for work in division['processes']) / states:.0f}",
                f"{PROCESSES / by_levels / cost:.1f}",
            ]
        )
    shares = ["largest share", "by levels", "bytes for each state", "derived speed-up"]
    return {
        "searches": table(["world", "states", "seconds", "states a second", "memory", "bytes for each state"], alone),
        "processes": table(["world", "memory of the largest process", "processor time", *shares], divided),
    }


def options(programs: Programs) -> Blocks:
    choices = ["--threads 1", "--threads 2", "--threads 1 --max-memory 56M"]
    rounds = [[check(programs, "migration-resume", *it.split()) for it in choices] for _ in range(3)]
    rows = [
        [f"`{choice}`", number(median(it.seconds for it in runs)), megabytes(max(it.json["rss_bytes"] for it in runs))]
        for choice, runs in zip(choices, zip(*rounds))
    ]
    return {
        "options": table([f"`migration-resume`, {rounds[0][0].json['states']:,} states", "seconds", "memory"], rows)
    }


def partial_order(programs: Programs) -> Blocks:
    rows = []
    for world in REDUCED:
        states = check(programs, world).json["states"]
        passes = check(programs, world, "--partial-order").json["partial_order"]["passes"]
        rows.append([f"`{world}`", f"{states:,}", "; ".join(f"{it:,}" for it in passes), f"{states / passes[-1]:.1f}"])
    heading = ["world", "states", "in each pass of the reduced search", "the last pass has fewer, by a factor of"]
    return {"partial-order": table(heading, rows)}


def simulations(programs: Programs) -> Blocks:
    rows = []
    for nodes in [300, 1000]:
        done = run(programs.tool, "simulate", "--json", "--nodes", nodes, "--experiment", "failover", "--runs", 1)
        study = done.json["studies"][0]
        figures = {it["name"]: it["samples"] for it in study["figures"]}
        times = [number(figures[name][0]) for name in ["time_to_fail", "first_write"]]
        costs = [number(study["simulated_us"] / 1e6), number(done.processor_seconds), megabytes(done.peak_bytes)]
        rows.append([f"{nodes:,}", *times, *costs])
    heading = ["nodes", "FAIL, ms", "first write, ms", "simulated time, s", "processor time, s", "peak memory"]
    return {"simulations": table(heading, rows)}
