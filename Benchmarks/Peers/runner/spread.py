"""Writes over many groups and with larger values, which `kraft-bench spread` measures."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

from dataclasses import dataclass

from . import table
from .kraft import Kraft
from .work import Settings

FEW_GROUPS, MANY_GROUPS = "deposits, 8 groups", "deposits, 1,024 groups"
# For each load: how its rows in the report begin, and its column there.
LOADS: dict[str, tuple[str, str]] = {
    FEW_GROUPS: ("1,024 groups", "first"),
    MANY_GROUPS: ("1,024 groups", "second"),
    "values of 1 KB, 8 groups": ("values of 1,000 bytes", "second"),
}


@dataclass
class Spread:
    # For each load, one figure of each round.
    per_second: dict[str, list[float]]
    cpu_us: dict[str, list[float]]
    problems: list[str]

    def text(self) -> str:
        rows = [
            [load, table.spread(self.per_second[load], 1e-3), table.spread(self.cpu_us[load])]
            for load in LOADS]
        return str(table.aligned(["load", "1,000 a second", "CPU µs each"], rows))


def measure(bench: Kraft, settings: Settings) -> Spread:
    report = bench.run(
        ["spread", "--runs", str(settings.rounds)], settings, len(LOADS) * settings.rounds)
    rows = {row["name"]: row for row in report["rows"]}

    def figures(name: str) -> dict[str, list[float]]:
        return {load: rows[f"{row}: {name}"][column] for load, (row, column) in LOADS.items()}

    return Spread(
        figures("writes a second"), figures("CPU of a write"), report["check"]["problems"])
