"""The calls of the README's state machine in SQL, which pgbench sends to PostgreSQL."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

import signal
import time
from collections.abc import Sequence
from statistics import quantiles

from kraft_cluster import SCRIPT_SECONDS

from . import postgres
from .processes import MeasureError, Place, wait_until
from .program import ACCOUNTS, Calls
from .work import Result, Settings

STANDBYS = 2
# The first whose pgbench repeats a transaction after a serialization failure.
OLDEST_VERSION = 15
PICK = [f"\\set a random(1, {ACCOUNTS - 1})", "\\set b :a + 1"]
# One statement, so that it takes one round trip.
TRANSFER = (
    "UPDATE accounts SET balance = balance + CASE id WHEN :a THEN -1 ELSE 1 END"
    " WHERE id IN (:a, :b);")
# For each call: its statements, and a sum that each commit raises by one.
SCRIPTS: dict[str, tuple[list[str], str]] = {
    "deposit": (
        ["UPDATE accounts SET balance = balance + 1 WHERE id = :a RETURNING balance;"], "balance"),
    "transfer": ([TRANSFER], "balance * id"),
    "closure": ([
        "BEGIN ISOLATION LEVEL SERIALIZABLE;", "SELECT balance FROM accounts WHERE id = :a;",
        "SELECT balance FROM accounts WHERE id = :b;", TRANSFER, "COMMIT;"], "balance * id"),
}


class Pgbench:
    name = "postgres"

    def __init__(self, data_dir: str) -> None:
        self.programs = postgres.installed()
        self.data_dir = postgres.reachable_folder(data_dir)

    def missing(self) -> str | None:
        if not self.programs or not (self.programs / "pgbench").exists():
            return "postgresql isn't installed"
        if int(postgres.version(self.programs).partition(".")[0]) < OLDEST_VERSION:
            return f"PostgreSQL is older than version {OLDEST_VERSION}"
        if not self.data_dir:
            return f"pass a --data-dir that the user {postgres.SERVER_USER} may enter"
        return None

    def measure(self, loads: Sequence[Calls], settings: Settings) -> list[Result]:
        """One result for each load, all from the same servers."""
        assert self.programs
        with Place(self.data_dir) as place:
            servers = postgres.Postgres(place, self.programs, ["shared_buffers=512MB"], STANDBYS)
            servers.sql(
                "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint) WITH (fillfactor = 80);"
                f"INSERT INTO accounts SELECT id, 1 FROM generate_series(1, {ACCOUNTS}) id")
            servers.sql("VACUUM ANALYZE accounts")
            return [_measure(place, servers, load, settings) for load in loads]


def _measure(place: Place, servers: postgres.Postgres, load: Calls, settings: Settings) -> Result:
    statements, counter = SCRIPTS[load.call]
    total = f"SELECT sum({counter}) FROM accounts"
    before = int(servers.sql(total))
    result, commits = _run(place, servers, statements, load.tasks, settings)

    def is_stored() -> bool:
        return all(
            int(servers.sql(total, server=server)) == before + commits
            for server in range(1 + STANDBYS))

    try:
        wait_until(f"each server has the {commits} commits", settings.limit, is_stored)
    except MeasureError as error:
        result.problems.append(str(error))
    return result


def _run(
    place: Place, servers: postgres.Postgres, statements: list[str], clients: int,
    settings: Settings,
) -> tuple[Result, int]:
    """Also returns the number of all commits.

    The warm-up and the measurement share one pgbench, because a connection starts with cold caches.
    """
    script, prefix = place.folder / "script.sql", place.folder / "transactions"
    script.write_text("\n".join([*PICK, *statements, ""]), "ascii")
    process = place.start("pgbench", [
        *servers.client("pgbench"), "--no-vacuum", "--protocol=prepared", f"--client={clients}",
        f"--time={int(settings.warmup + settings.seconds) + SCRIPT_SECONDS}", "--max-tries=20",
        "--log", f"--log-prefix={prefix}", f"--file={script}",
    ], env=postgres.ENVIRONMENT)
    log = prefix.with_suffix(f".{process.pid}")

    def has_begun() -> bool:
        place.expect_running("pgbench")
        return log.exists() and log.stat().st_size > 0

    wait_until("pgbench's first transactions", settings.limit, has_begun)
    time.sleep(settings.warmup)
    cpu_at_start, start = servers.cpu_seconds(), time.time()
    time.sleep(settings.seconds)
    end, cpu_at_end = time.time(), servers.cpu_seconds()
    # This signal tells pgbench that its time is over. It then finishes the open transactions.
    process.send_signal(signal.SIGALRM)
    if place.wait("pgbench") != 0:
        raise MeasureError(f"pgbench: {place.log('pgbench', lines=3)}")

    # A line has the client, a number, the latency or "failed", the script, and the time of its end.
    commits = [
        (int(words[4]) + int(words[5]) / 1e6, int(words[2]))
        for words in map(str.split, log.read_text("ascii").splitlines()) if words[2].isdigit()]
    latencies = [latency for moment, latency in commits if start <= moment < end]
    if len(latencies) < 2:
        raise MeasureError(f"pgbench has committed {len(latencies)} transactions")
    cpu = sum(seconds - cpu_at_start.get(pid, 0) for pid, seconds in cpu_at_end.items())
    percentiles = quantiles(latencies, n=100, method="inclusive")
    return Result(
        per_second=len(latencies) / (end - start), cpu_us=cpu * 1e6 / len(latencies),
        p50_us=percentiles[49], p99_us=percentiles[98]), len(commits)
