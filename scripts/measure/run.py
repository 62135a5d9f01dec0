#!/usr/bin/env python3
"""Measures the figures of the manual with a release build, and writes them into its pages.

It needs Linux, and the peers of `eval "$(scripts/install-peers)"`. The commands and their output
go to the standard error. A time is not written if other programs have used the machine meanwhile.
"""

import argparse
import os
import re
import resource
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path

import checker
import clusters
import matrix
import serving
import suites
from common import ROOT, Blocks, Failed, Programs, Server, run

Subject = Callable[[Programs], Blocks]

TIMES: dict[str, Subject] = {
    "requests": serving.requests,
    "redis-benchmark": serving.redis_benchmark,
    "tls": serving.tls,
    "sweeps": serving.sweeps,
    "replica": serving.replica,
    "resident": serving.resident,
    "growth": serving.growth,
    "life-cycle": serving.life_cycle,
    "hand-over": serving.hand_over,
    "linearizable": serving.linearizable,
    "criterion": serving.criterion,
    "failover": clusters.failover,
    "plans": clusters.plans,
    "reshard": clusters.reshard,
    "rebalance": clusters.rebalance,
    "searches": checker.searches,
    "ordinary": checker.ordinary,
    "options": checker.options,
    "simulations": checker.simulations,
    "first-commands": suites.first_commands,
    "install": suites.install,
}
COUNTS: dict[str, Subject] = {
    "partial-order": checker.partial_order,
    "matrix": matrix.matrix,
    "matrix-linearizable": matrix.linearizable,
    "linearizable-faults": suites.linearizable_faults,
    "losses": clusters.losses,
    "batches": clusters.batches,
    "repairs": clusters.repairs,
    "replays": suites.replays,
    "hunted-replays": suites.hunted_replays,
    "redis-suite": suites.redis_suite,
    "redis-clusters": suites.redis_clusters,
    "mutants": suites.mutants,
}
# The share of all cores that other programs, and other guests of the host, may take.
MAX_DISTURBANCE = 0.05


def main() -> int:
    subjects = TIMES | COUNTS
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "subjects", nargs="*", help=f"the default is all. Times: {', '.join(TIMES)}. Counts: {', '.join(COUNTS)}"
    )
    parser.add_argument("--tool", type=Path, help="a release build of this checkout; the default is to build one")
    arguments = parser.parse_args()
    for name in set(arguments.subjects) - subjects.keys():
        parser.error(f"no subject {name!r}")
    try:
        programs = find_programs(arguments.tool)
        version = run(programs.tool, "--version").output.strip()
    except (Failed, OSError) as error:
        parser.error(str(error))
    failed = []
    for name in arguments.subjects or subjects:
        try:
            blocks = quietly(subjects[name], programs) if name in TIMES else subjects[name](programs)
            caption = f"Measured by `scripts/measure/run.py {name}` with {version}, on {machine()}."
            for block, text in blocks.items():
                print(write(block, f"{text}\n\n<sub>{caption}</sub>").relative_to(ROOT), block, flush=True)
        except (Failed, OSError) as error:
            failed.append(name)
            print(f"NOT MEASURED {name}: {error}", flush=True)
    return 1 if failed else 0


def find_programs(tool: Path | None) -> Programs:
    def peer(name: str, program: str | None, rules: str) -> Server:
        path = program and shutil.which(program)
        if not path:
            raise Failed(f'{name} is missing: run eval "$(scripts/install-peers)"')
        version = re.findall(r"v=(\S+)", run(path, "--version").output)
        return Server(" ".join([name, *version]), (os.path.abspath(path),), rules)

    redis = peer("Redis", os.environ.get("SLOTPROOF_REDIS8"), "redis_8")
    valkey = peer("Valkey", os.environ.get("SLOTPROOF_VALKEY"), "valkey_9_1")
    old_redis = peer("Redis", "redis-server", "redis_7_0")
    if not old_redis.title.startswith("Redis 7.0."):
        raise Failed(f"redis-server in the PATH must be Redis 7.0, and is {old_redis.title}")
    if not tool:
        run("cargo", "build", "--release", "-p", "slotproof")
        tool = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release/slotproof"
    return Programs(str(tool.resolve()), redis, valkey, old_redis)


def machine() -> str:
    model = re.findall(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)[:1]
    return " of ".join([f"{len(os.sched_getaffinity(0))} cores", *model])


def seconds_of_others() -> float:
    """Returns a sum that grows while other programs compute, or the host withholds a core.

    The time in the kernel is left out, because its threads also work for the measured programs.
    """
    user, nice, *_, stolen = map(int, Path("/proc/stat").read_text().split()[1:9])
    own = sum(resource.getrusage(who).ru_utime for who in [resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN])
    return (user + nice + stolen) / os.sysconf("SC_CLK_TCK") - own


def quietly(subject: Subject, programs: Programs) -> Blocks:
    begun, before = time.monotonic(), seconds_of_others()
    blocks = subject(programs)
    share = (seconds_of_others() - before) / (time.monotonic() - begun) / (os.cpu_count() or 1)
    print(*blocks.values(), f"others took {share:.1%} of the machine", sep="\n\n", file=sys.stderr)
    if share > MAX_DISTURBANCE:
        raise Failed(f"other programs took {share:.0%} of the machine")
    return blocks


def write(block: str, text: str) -> Path:
    """Replaces the text after the marker of a block. Returns the page that has it."""
    marker, end = f"<!-- measured: {block} -->", "<!-- end -->"
    for page in [ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("proofs/results/*.md")]:
        before, found, rest = page.read_text().partition(marker)
        if found and end in rest:
            page.write_text(f"{before}{marker}\n\n{text}\n\n{rest[rest.index(end) :]}")
            return page
    raise Failed(f"no page has {marker}")


if __name__ == "__main__":
    sys.exit(main())
