"""Starts a server on loopback, and talks to it."""

import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from common import ROOT, Failed, Server

LIMIT_SECONDS = 120


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    end = time.monotonic() + LIMIT_SECONDS
    while not condition():
        if time.monotonic() > end:
            raise Failed(f"waited in vain until {what}")
        time.sleep(0.005)


def folder() -> "tempfile.TemporaryDirectory[str]":
    """Returns a temporary directory beside the build, because /tmp may be in memory."""
    (ROOT / "target").mkdir(exist_ok=True)
    return tempfile.TemporaryDirectory(prefix="measure-", dir=ROOT / "target")


class Node:
    """A running server, with one connection to it."""

    def __init__(self, pid: int, port: int, connection: socket.socket) -> None:
        self.pid, self.port, self.address = pid, port, f"127.0.0.1:{port}"
        self.stream = connection.makefile("rwb")

    def ask(self, request: str) -> str:
        """Sends a command whose reply is no array. Returns the reply as text, also an error."""
        self.stream.write(f"{request}\r\n".encode())
        self.stream.flush()
        line = self.stream.readline().decode().rstrip()
        if not line:
            raise Failed(f"{self.address} has closed the connection")
        if line.startswith("$") and line != "$-1":
            return self.stream.read(int(line[1:]) + 2).decode(errors="replace").rstrip()
        return line[1:]

    def wait_for(self, request: str, text: str) -> None:
        wait_for(f"{request} at {self.address} has {text}", lambda: text in self.ask(request))

    def nanoseconds(self) -> int:
        """Returns the processor time of all its threads."""
        return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{self.pid}/task").glob("*/schedstat"))


@contextmanager
def started(server: Server, *options: str, core: int | None = None) -> Iterator[Node]:
    """Starts a server without data files, and kills it at the end."""
    with ExitStack() as stack:
        with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
            port, bus_port = one.getsockname()[1], other.getsockname()[1]
        command = [
            *([] if core is None else ["taskset", "-c", str(core)]),
            *server.command,
            *["--bind", "127.0.0.1", "--port", str(port), "--cluster-port", str(bus_port)],
            *["--save", "", "--appendonly", "no", "--repl-diskless-sync-delay", "0", *options],
        ]
        child = subprocess.Popen(command, cwd=stack.enter_context(folder()), stdout=subprocess.DEVNULL)
        stack.callback(child.wait)
        stack.callback(child.kill)
        connection = stack.enter_context(socket.socket())
        wait_for(f"{server.title} listens", lambda: connection.connect_ex(("127.0.0.1", port)) == 0)
        connection.settimeout(LIMIT_SECONDS)
        yield Node(child.pid, port, connection)
