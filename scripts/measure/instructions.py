#!/usr/bin/env python3
"""Counts the instructions that a node needs for a request, for one or more builds. It needs valgrind.

Each node owns all slots, has no replica and no files, and follows the ordinary rules. The count leaves the kernel
out, and hardly depends on the load of the machine.
"""

import argparse
import os
import signal
from pathlib import Path

from common import Server
from launch import folder, started, wait_for

KEYS = 1000
# The start and the end of a node cost the same in both runs, so the difference has only requests.
SHORT_RUN, LONG_RUN = 8_000, 40_000
ROWS = [(command, depth) for depth in (1, 16) for command in ("GET", "SET")]


def count(program: Path, command: str, depth: int, requests: int) -> int:
    """Returns the instructions of a node that gets this number of requests, `depth` at a time."""
    with folder() as place:
        result = Path(place, "counts")
        valgrind = ("valgrind", "-q", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={result}")
        server = Server(program.name, (*valgrind, str(program)), "hardened")
        with started(server, "--cluster-enabled", "yes", "--io-uring", "no", "--cluster-linearizable", "no") as node:
            node.ask("CLUSTER ADDSLOTSRANGE 0 16383")
            node.wait_for("CLUSTER INFO", "cluster_state:ok")
            for key in range(KEYS):
                node.ask(f"SET key:{key:06} value")
            expected = (b"$5\r\nvalue\r\n" if command == "GET" else b"+OK\r\n") * depth
            for first in range(0, requests, depth):
                node.stream.write(b"".join(request(command, it % KEYS) for it in range(first, first + depth)))
                node.stream.flush()
                if (reply := node.stream.read(len(expected))) != expected:
                    raise SystemExit(f"{command} got {reply!r}")
            os.kill(node.pid, signal.SIGTERM)
            wait_for("valgrind has written", lambda: result.exists() and "summary:" in result.read_text())
        return int(result.read_text().rsplit("summary:", 1)[1])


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
        extra = [count(it, command, depth, LONG_RUN) - count(it, command, depth, SHORT_RUN) for it in programs]
        cells = [f"{it // (LONG_RUN - SHORT_RUN):,} ({it / extra[0] - 1:+.1%})" for it in extra]
        print(f"| {command} | {depth} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
