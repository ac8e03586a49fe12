"""The README's own state machine, which `kraft-bench readme` measures and checks."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

from collections.abc import Sequence
from dataclasses import dataclass, replace

from . import table
from .kraft import Kraft
from .work import Result, Settings

# No run has more loads. This bounds the wait for it.
MOST_LOADS = 10
# As many as `kraft-bench spread` has, so that all rows of the README can be compared.
ACCOUNTS = 100_000


@dataclass(frozen=True)
class Calls:
    """A load: tasks that each await one call after another. `call` is a name of kraft-bench."""

    call: str
    tasks: int

    @property
    def words(self) -> str:
        return f"{self.call}s, {self.tasks} {'task' if self.tasks == 1 else 'tasks'}"


# The loads with fewer tasks are measured beside PostgreSQL.
TYPICAL_LOADS = [
    Calls("deposit", 768), Calls("batch", 12), Calls("read", 768), Calls("local-read", 768)]


@dataclass
class Program:
    # For each load, one result of each round.
    results: dict[str, list[Result]]
    problems: list[str]

    def text(self) -> str:
        units = {"per_second": 1e-3, "cpu_us": 1, "p50_us": 1e-3, "p99_us": 1e-3}
        rows = [
            [load] + [
                table.spread([getattr(result, figure) for result in results], unit)
                for figure, unit in units.items()]
            for load, results in self.results.items()]
        heads = ["load", "1,000 a second", "CPU µs each", "p50 ms", "p99 ms"]
        return str(table.aligned(heads, rows))


def measure(bench: Kraft, settings: Settings, loads: Sequence[Calls] = TYPICAL_LOADS) -> Program:
    report = bench.run(
        ["readme", "--runs", str(settings.rounds), "--warmup", str(settings.warmup),
         "--accounts", str(ACCOUNTS), "--loads", *(f"{load.call}:{load.tasks}" for load in loads)],
        settings, MOST_LOADS * settings.rounds)
    results = {
        row["load"]: [
            Result(run["writesPerSecond"], run["cpuMicrosecondsPerWrite"],
                   run["latencyMicroseconds"]["p50"], run["latencyMicroseconds"]["p99"])
            for run in row["runs"]]
        for row in report["rows"]}
    return Program(results, report["check"]["problems"])


class Accounts:
    """The state machine as a system of a table."""

    name = "kraft"

    def __init__(self, bench: Kraft) -> None:
        self.bench = bench

    def missing(self) -> None:
        return None

    def measure(self, loads: Sequence[Calls], settings: Settings) -> list[Result]:
        """One result for each load, all from the same nodes. The last has the check's problems."""
        found = measure(self.bench, replace(settings, rounds=1), loads)
        results = [rounds[0] for rounds in found.results.values()]
        results[-1].problems = found.problems
        return results
