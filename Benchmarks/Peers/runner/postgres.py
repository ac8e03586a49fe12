"""PostgreSQL on loopback: a primary, and standbys of which one must sync each commit."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

import contextlib
import os
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from kraft_cluster import HOST, TIMEOUT_SECONDS, run

from .processes import Place, cpu_seconds_of, wait_until

# Without the caller's variables, which could change the settings or name another server.
ENVIRONMENT = {"LC_ALL": "C", "PGUSER": "bench", "PGDATABASE": "postgres"}
# The server refuses to run as root.
SERVER_USER = "nobody" if os.getuid() == 0 else None


def installed() -> Path | None:
    """The folder with the programs of Debian's latest version, or else with those on the PATH."""
    found = sorted(
        Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: float(path.parts[-3]))
    initdb = found[-1] if found else shutil.which("initdb")
    return Path(initdb).resolve().parent if initdb else None


def version(programs: Path) -> str:
    return run(programs / "postgres", "--version").split()[2]


def reachable_folder(data_dir: str) -> str | None:
    """A folder on the file system of `data_dir` that the server's user may enter."""
    wanted = Path(data_dir).resolve()
    for folder in (wanted, Path("/var/tmp")):
        is_open = all(each.stat().st_mode & 0o001 for each in (folder, *folder.parents))
        if (is_open or not SERVER_USER) and folder.stat().st_dev == wanted.stat().st_dev:
            return str(folder)
    return None


class Postgres:
    """Starts the servers, which end with `place`. The primary is server 0."""

    def __init__(
        self, place: Place, programs: Path, settings: Sequence[str], standbys: int = 0
    ) -> None:
        self._place, self._programs = place, programs
        self._ports: list[int] = place.ports(1 + standbys)
        self._processes: list[subprocess.Popen[bytes]] = []
        self._folder = Path(place.make_folder("postgres"))
        if SERVER_USER:
            place.folder.chmod(0o711)
            shutil.chown(self._folder, SERVER_USER)
        self._as_server: dict[str, Any] = {"user": SERVER_USER, "cwd": "/", "env": ENVIRONMENT}
        run(programs / "initdb", "-U", ENVIRONMENT["PGUSER"], "-A", "trust", "--no-sync",
            self._folder / "0", **self._as_server)
        self._start(0, settings)
        # The templates are two thirds of the files, which some disks take seconds to delete.
        self.sql("UPDATE pg_database SET datistemplate = false")
        for template in ("template0", "template1"):
            self.sql(f"DROP DATABASE {template}")
        for server in range(1, 1 + standbys):
            run(*self.client("pg_basebackup"), "-D", self._folder / str(server),
                "--write-recovery-conf", "--checkpoint", "fast", "--no-sync", **self._as_server)
            # A standby syncs its copy when it starts. File by file, that takes seconds.
            self._start(server, [*settings, "recovery_init_sync_method=syncfs"])
        if standbys:
            self.sql("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'")
            self.sql("SELECT pg_reload_conf()")
        in_quorum = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'"
        wait_until(
            "PostgreSQL's standbys", TIMEOUT_SECONDS, lambda: int(self.sql(in_quorum)) == standbys)

    def client(self, name: str, server: int = 0) -> list[str]:
        """The start of a client's command line. The client needs `ENVIRONMENT`."""
        return [str(self._programs / name), "-h", HOST, "-p", str(self._ports[server])]

    def sql(
        self, text: str, rows: str = "", server: int = 0, seconds: float = TIMEOUT_SECONDS
    ) -> str:
        return run(
            *self.client("psql", server), "-XqAt", "-c", text, input=rows, seconds=seconds,
            env=ENVIRONMENT)

    def cpu_seconds(self) -> dict[int, float]:
        """By the id of each process of the servers, which have one for each connection."""
        seconds: dict[int, float] = {}
        for server in self._processes:
            children = Path(f"/proc/{server.pid}/task/{server.pid}/children").read_text("ascii")
            for pid in (server.pid, *map(int, children.split())):
                # The process may have ended meanwhile.
                with contextlib.suppress(OSError):
                    seconds[pid] = cpu_seconds_of(pid)
        return seconds

    def _start(self, server: int, settings: Sequence[str]) -> None:
        name = f"postgres {server}"
        # SIGQUIT frees the shared memory, and waits for neither clients nor a checkpoint.
        self._processes.append(self._place.start(name, [
            self._programs / "postgres", "-D", self._folder / str(server), "-h", HOST,
            "-p", str(self._ports[server]), "-k", "", *(f"--{each}" for each in settings),
        ], ends_on=signal.SIGQUIT, **self._as_server))

        def is_ready() -> bool:
            self._place.expect_running(name)
            return "ready to accept" in self._place.log(name)

        wait_until(name, TIMEOUT_SECONDS, is_ready)
