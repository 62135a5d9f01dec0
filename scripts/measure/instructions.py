#!/usr/bin/env python3
"""Counts the instructions that a node needs for a request, for one or more builds. It needs valgrind.

Each node owns all slots, has no replica and no files, and follows the ordinary rules. The count leaves the kernel
out, and hardly depends on the load of the machine.
"""

import argparse
import subprocess
from pathlib import Path

from common import Server
from launch import folder, started

KEYS = 1000
REQUESTS = 64_000
# A node takes the memory of valgrind for waste, and would defragment its data at random times.
OPTIONS = "--cluster-enabled yes --cluster-linearizable no --io-uring no --activedefrag no"
ROWS = [(command, depth) for depth in (1, 16) for command in ("GET", "SET")]


def count(program: Path, command: str, depth: int) -> int:
    """Returns the instructions for one request, if the node gets `depth` at a time."""
    with folder() as place:
        valgrind = ("valgrind", "-q", "--tool=callgrind", f"--callgrind-out-file={place}/counts")
        server = Server(program.name, (*valgrind, str(program)), "hardened")
        with started(server, *OPTIONS.split()) as node:
            node.ask("CLUSTER ADDSLOTSRANGE 0 16383")
            node.wait_for("CLUSTER INFO", "cluster_state:ok")
            for key in range(KEYS):
                node.ask(f"SET key:{key:06} value")
            expected = (b"$5\r\nvalue\r\n" if command == "GET" else b"+OK\r\n") * depth
            control(node.pid, "--zero")
            for first in range(0, REQUESTS, depth):
                node.stream.write(b"".join(request(command, it % KEYS) for it in range(first, first + depth)))
                node.stream.flush()
                if (reply := node.stream.read(len(expected))) != expected:
                    raise SystemExit(f"{command} got {reply!r}")
            control(node.pid, "--dump")
        return int(Path(place, "counts.1").read_text().rsplit("totals:", 1)[1]) // REQUESTS


def control(pid: int, option: str) -> None:
    subprocess.run(["callgrind_control", option, str(pid)], check=True, capture_output=True)


def request(command: str, key: int) -> bytes:
    words = [command, f"key:{key:06}", *(["value"] if command == "SET" else [])]
    return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", type=Path, help="release builds of slotproof-node")
    programs: list[Path] = [it.resolve() for it in parser.parse_args().programs]
    print("| request | pipeline |", " | ".join(it.name for it in programs), "|")
    print("|---" * (len(programs) + 2) + "|")
    for command, depth in ROWS:
        counts = [count(it, command, depth) for it in programs]
        cells = [f"{it:,} ({it / counts[0] - 1:+.1%})" for it in counts]
        print(f"| {command} | {depth} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
