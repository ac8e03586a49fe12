"""What ten times as many points cost."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found"

from pathlib import Path
from statistics import median
from typing import Any

import numpy
from data import QUERIES, Data
from library import rate_at
from shard import EXACT, USUAL, recall, shard, write

FEW, MANY = 20_000, 200_000
EFFORTS = [10, 16, 24, 32, 48, 64, 96, 128, 192, 256, 384]
RECALL = 0.95


def measure(data: Data, bench: str, folder: Path) -> list[list[str]]:
    dice = numpy.random.default_rng(1)

    def texts(count: int) -> Any:
        """Each is about two things, because WordNet has too few definitions."""
        sums = dice.choice(data.points, count)
        sums += dice.choice(data.points, count)
        return sums / numpy.linalg.norm(sums, axis=1, keepdims=True)

    figures = []
    for count in (MANY, FEW):
        files = write(folder, texts(count), texts(QUERIES))
        with shard(bench, files, data.size, "Cosine") as (built, ask):
            exact, usual = ask(EXACT, 300), ask(USUAL, QUERIES)
            rounds = [[ask(effort, QUERIES) for _ in range(3)] for effort in EFFORTS]
        curve = [(recall(each[0], exact), QUERIES / median(one["seconds"] for one in each))
                 for each in rounds]
        figures.append([
            built["seconds"], built["bytes"] / 1e6, 1e6 / max(1.0, rate_at(curve, RECALL)),
            recall(usual, exact), 1e6 * usual["seconds"] / QUERIES])
    names = [
        ("seconds of building", "≤ 15"), ("MB", "≤ 10"), (f"µs a query at recall {RECALL}", "≤ 3"),
        ("recall with the usual effort", ""), ("µs a query with it", "")]
    return [
        [f"{name}, {MANY:,} points by {FEW:,}", f"{many:.4g}", f"{few:.4g}",
         f"{many / few:.2f}", target]
        for (name, target), many, few in zip(names, *figures)]
