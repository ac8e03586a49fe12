"""Starts clusters of kraft-node on loopback, for tests, examples and benchmarks.

    with Processes() as processes:
        cluster = Cluster(processes, "kraft-node", ["--groups", "4"])
        cluster.start(1, 2, 3)
        cluster.wait_until_ready()
        cluster.request(2, "PUT", "/v1/kv/greeting", "hello")

Any number of scripts can do this at once, also on a busy machine.
"""

import contextlib
import http.client
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple, NoReturn, Self, TypeVar

# Only a failing run waits this long, so the limit can allow for a very busy machine.
TIMEOUT_SECONDS = 180
# The same for a whole script.
SCRIPT_SECONDS = 1200
# With these flags, a node that waits for a core doesn't count as dead.
SLOW_ELECTIONS = ("--election-timeout-ms", "2000")
POLL_SECONDS = 0.1
LOG_LINES = 20
HOST = "127.0.0.1"

Result = TypeVar("Result")


class Failure(Exception):
    """A process didn't do what was expected."""


def expect(condition: object, what: str) -> None:
    if not condition:
        raise Failure(f"expected that {what}")


def skip(reason: str) -> NoReturn:
    """Ends a step of `make test-all` that can't run here."""
    print(f"skipped: {reason}")
    sys.exit(77)


def wait_until(
    what: str, condition: Callable[[], Result | None], seconds: float = TIMEOUT_SECONDS,
    poll_seconds: float = POLL_SECONDS,
) -> Result:
    """Returns the first result of `condition` that is true."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"timed out after {seconds:.0f} s: {what}")
        time.sleep(poll_seconds)
    return result


def clean_environment() -> dict[str, str]:
    """The environment without the variables that would configure a node."""
    return {name: text for name, text in os.environ.items() if not name.startswith("KRAFT_")}


def run(*command: str | Path, seconds: float = TIMEOUT_SECONDS, **options: Any) -> str:
    """Returns the standard output of a command that must succeed. `options` are subprocess's."""
    line = " ".join(map(str, command))
    options = {"env": clean_environment(), "input": ""} | options
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=seconds, check=False, **options
        )
    except subprocess.TimeoutExpired:
        raise Failure(f"`{line}` wasn't done after {seconds:.0f} s") from None
    if done.returncode != 0:
        output = (done.stdout + done.stderr).strip()
        raise Failure(f"`{line}` ended with {done.returncode}: {output}")
    return str(done.stdout)


class Response(NamedTuple):
    """Without an answer, the status is 0 and the body says why. Header names are in lower case."""

    status: int
    body: bytes
    headers: dict[str, str]

    @property
    def text(self) -> str:
        return self.body.decode(errors="replace")


def request(
    address: str, method: str, path: str, body: str | bytes | None = None,
    headers: Mapping[str, str] | None = None, *, seconds: float = TIMEOUT_SECONDS,
    tls: ssl.SSLContext | None = None,
) -> Response:
    """Sends one request to HOST:PORT. A Transfer-Encoding header makes the body chunked."""
    connection = (
        http.client.HTTPSConnection(address, timeout=seconds, context=tls) if tls
        else http.client.HTTPConnection(address, timeout=seconds)
    )
    data, headers = body.encode() if isinstance(body, str) else body, headers or {}
    with contextlib.closing(connection):
        try:
            is_chunked = "Transfer-Encoding" in headers
            connection.request(method, path, data, headers, encode_chunked=is_chunked)
            answer = connection.getresponse()
            received = {name.lower(): text for name, text in answer.getheaders()}
            return Response(answer.status, answer.read(), received)
        except (OSError, http.client.HTTPException) as error:
            return Response(0, str(error).encode(), {})


class Processes:
    """Named processes with their ports and a temporary folder, which is made in `parent`.

    The end of the `with` block kills the processes and frees the rest, also after SIGTERM.
    If an error ends the block, the last lines of each log are printed first.
    """

    def __init__(self, parent: str | Path | None = None) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="kraft-", dir=parent)).absolute()
        # The latest process of each name. It may have ended.
        self.started: dict[str, subprocess.Popen[bytes]] = {}
        self._ports: dict[str, int] = {}
        self._cleanup = contextlib.ExitStack()
        self._cleanup.callback(shutil.rmtree, self.folder, ignore_errors=True)

    def __enter__(self) -> Self:
        is_main = threading.current_thread() is threading.main_thread()
        if is_main and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
            signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        with self._cleanup:
            self.kill(*self.started)
            for name in self.started if error else []:
                if log := self.log(name):
                    print(f"── {name}\n{log}", file=sys.stderr, flush=True)

    def port(self, name: str) -> int:
        """The loopback port of this name. It stays reserved while its server is down.

        Linux gives a bound port to no outgoing connection and to no bind to port 0. A server
        with SO_REUSEADDR can still listen on it. Other systems refuse that server too.
        """
        if name not in self._ports:
            holder = self._cleanup.enter_context(socket.socket())
            holder.bind((HOST, 0))
            # Set only now, so that the bind above can't share a port with another holder.
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self._ports.setdefault(name, holder.getsockname()[1])
            if sys.platform != "linux":
                holder.close()
        return self._ports[name]

    def address(self, name: str) -> str:
        return f"{HOST}:{self.port(name)}"

    def start(
        self, name: str, command: Iterable[str | Path], **options: Any
    ) -> subprocess.Popen[bytes]:
        """Starts a process. `options`, such as `env`, `cwd` and `user`, are those of Popen.

        Its standard input is a pipe that closes when this script ends, however that happens.
        """
        if name in self.running():
            raise Failure(f"{name} is already running")
        output, log = self.folder / f"{name}.out", self.folder / f"{name}.log"
        with output.open("wb") as out, log.open("ab") as errors:
            streams = {"stdin": subprocess.PIPE, "stdout": out, "stderr": errors}
            options = {"env": clean_environment(), **streams, **options}
            process = self.started[name] = subprocess.Popen(list(command), **options)
        self._cleanup.callback(_close_pipes, process)
        return process

    def running(self) -> list[str]:
        return [name for name, process in self.started.items() if process.poll() is None]

    def expect_running(self, name: str) -> None:
        if (status := self.started[name].poll()) is not None:
            raise Failure(f"{name} has ended with {status}: {self.log(name, lines=3)}")

    def first_line(self, name: str) -> str:
        """Waits for the first line of standard output, which for a node is `ready id=…`."""

        def line() -> str:
            text, newline, _ = (self.folder / f"{name}.out").read_text("utf-8").partition("\n")
            if not newline:
                self.expect_running(name)
            return newline and text + newline

        return wait_until(f"{name} prints a line", line)

    def log(self, name: str, lines: int = LOG_LINES) -> str:
        """The last lines of standard error, from all processes that had this name."""
        text = (self.folder / f"{name}.log").read_text("utf-8", errors="replace")
        return "\n".join(text.splitlines()[-lines:])

    def wait(self, name: str) -> int:
        """Waits until the process ends, and returns its exit status."""
        try:
            return self.started[name].wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            raise Failure(f"timed out after {TIMEOUT_SECONDS} s: {name} ends") from None

    def stop(self, name: str) -> int:
        """Sends SIGTERM, and returns the exit status."""
        self.started[name].terminate()
        return self.wait(name)

    def kill(self, *names: str) -> None:
        for name in names:
            self.started[name].kill()
        for name in names:
            self.wait(name)


def _close_pipes(process: subprocess.Popen[bytes]) -> None:
    for pipe in filter(None, [process.stdin, process.stdout]):
        with contextlib.suppress(BrokenPipeError):
            pipe.close()


class Cluster:
    """Nodes of one cluster. A node keeps its ports and its data folder when it restarts.

    Each node gets `flags`, with its id in place of `{node}`. Its data is in `folder`/ID.
    Clusters that share `processes` need different names. Requests use `headers` and `tls`.
    """

    def __init__(
        self, processes: Processes, program: str | Path, flags: Iterable[str] = (), *,
        founders: Iterable[int] = (1, 2, 3), name: str = "node", folder: Path | None = None,
    ) -> None:
        self.processes, self.program, self.flags = processes, str(program), list(flags)
        self.founders, self._name = list(founders), name
        self.folder = folder or processes.folder / name
        self.folder.mkdir(exist_ok=True)
        self.headers: dict[str, str] = {}
        self.tls: ssl.SSLContext | None = None
        # The nodes that were started and not killed since.
        self.running: dict[int, subprocess.Popen[bytes]] = {}

    def name(self, node: int) -> str:
        """The node's name in `processes`."""
        return f"{self._name}-{node}"

    def port(self, node: int, service: str = "http") -> int:
        return self.processes.port(f"{self.name(node)} {service}")

    def address(self, node: int, service: str = "http") -> str:
        return f"{HOST}:{self.port(node, service)}"

    def url(self, node: int) -> str:
        return f"{'https' if self.tls else 'http'}://{self.address(node)}"

    def command(self, node: int, join: int | None = None) -> list[str]:
        """The command line of a founder, or of a node that joins through the node `join`."""
        peers = ",".join(f"{peer}={self.address(peer, 'peer')}" for peer in self.founders)
        return [
            self.program, "run", "--id", str(node), "--data-dir", str(self.folder / str(node)),
            "--listen", self.address(node, "peer"), "--http", self.address(node),
            *(["--peers", peers] if join is None else ["--join", self.address(join, "peer")]),
            *(flag.replace("{node}", str(node)) for flag in self.flags),
        ]

    def start(
        self, *nodes: int, join: int | None = None, flags: Iterable[str] = (), **options: Any
    ) -> None:
        """Starts nodes and doesn't wait for them. `options` are those of `Processes.start`."""
        more = [*flags, "--die-with-stdin"]
        for node in nodes:
            command = self.command(node, join) + more
            self.running[node] = self.processes.start(self.name(node), command, **options)

    def initialize(self, node: int) -> None:
        """Founds the cluster at this node, which would otherwise wait for all founders."""
        path = "/v1/cluster/init"
        wait_until("init succeeds", lambda: self.request(node, "POST", path).status == 200)

    def wait_until_ready(self, *nodes: int, seconds: float = TIMEOUT_SECONDS) -> None:
        """Waits for /readyz of these nodes, or of all that are running."""

        def is_ready() -> bool:
            for node in self.running:
                self.processes.expect_running(self.name(node))
            while waiting and self.request(waiting[0], "GET", "/readyz").status == 200:
                waiting.pop(0)
            return not waiting

        waiting = list(nodes or self.running)
        wait_until(f"{', '.join(map(self.name, waiting))} ready", is_ready, seconds)

    def kill(self, *nodes: int) -> None:
        self.processes.kill(*map(self.name, nodes))
        for node in nodes:
            del self.running[node]

    def request(
        self, node: int, method: str, path: str, body: str | bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        """Sends one request. Fails at once if the node's process has ended."""
        self.processes.expect_running(self.name(node))
        headers = {**self.headers, **(headers or {})}
        return request(self.address(node), method, path, body, headers, tls=self.tls)
