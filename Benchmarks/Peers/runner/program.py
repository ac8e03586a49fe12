"""The README's own state machine, which `kraft-bench readme` measures and checks."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

from dataclasses import dataclass

from . import table
from .kraft import Kraft
from .work import Result, Settings

# No run has more loads. This bounds the wait for it.
MOST_LOADS = 10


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


def measure(bench: Kraft, settings: Settings) -> Program:
    report = bench.run(
        ["readme", "--runs", str(settings.rounds), "--warmup", str(settings.warmup)],
        settings, MOST_LOADS * settings.rounds)
    results = {
        row["load"]: [
            Result(run["writesPerSecond"], run["cpuMicrosecondsPerWrite"],
                   run["latencyMicroseconds"]["p50"], run["latencyMicroseconds"]["p99"])
            for run in row["runs"]]
        for row in report["rows"]}
    return Program(results, report["check"]["problems"])
