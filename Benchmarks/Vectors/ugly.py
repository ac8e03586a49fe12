"""The recall of ordinary queries when odd points are among the embeddings."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found"

from pathlib import Path
from typing import Any

import numpy
from data import Data
from shard import EXACT, USUAL, recall, shard, write

QUERIES = 300
FIXED_EFFORT = 64


def sets(points: Any, queries: Any) -> dict[str, tuple[Any, Any]]:
    dice = numpy.random.default_rng(1)

    def among(odd: Any) -> tuple[Any, Any]:
        return numpy.insert(points, dice.integers(len(points), size=len(odd)), odd, axis=0), queries

    def stretched(vectors: Any) -> Any:
        return vectors * 10 ** dice.uniform(-1, 1, (len(vectors), 1))

    copies = numpy.repeat(dice.choice(points, 15), 200, axis=0)
    # Each copy has noise of up to 60 % of its length.
    noise = dice.normal(size=copies.shape) * dice.uniform(0, 0.6, (len(copies), 1))
    return {
        "clean": (points, queries),
        "zeros": among(0 * points[:20]),
        "copies": among(copies),
        "near copies": among(copies + noise / points.shape[1] ** 0.5),
        "outliers": among(1_000 * dice.choice(points, 20)),
        "unequal lengths": (stretched(points), stretched(queries)),
        "sorted insertion": (points[numpy.argsort(points @ points[0])], queries)}


def measure(data: Data, bench: str, folder: Path) -> list[list[str]]:
    rows = []
    for distance in ("Cosine", "Dot", "Euclid", "Manhattan"):
        clean = 1.0
        for name, vectors in sets(data.points, data.queries[:QUERIES]).items():
            points, queries = (
                each / numpy.linalg.norm(each, axis=1, keepdims=True).clip(1e-30)
                if distance == "Cosine" else each for each in vectors)
            with shard(bench, write(folder, points, queries), data.size, distance) as (_, ask):
                exact, usual, fixed = (ask(each, QUERIES) for each in (EXACT, USUAL, FIXED_EFFORT))
            found = recall(usual, exact)
            clean = found if name == "clean" else clean
            what = (f"recall, {distance}, {name} ({QUERIES / usual['seconds']:,.0f}/s;"
                    f" {recall(fixed, exact):.3f} with effort {FIXED_EFFORT})")
            rows.append([what, f"{found:.3f}", f"{clean:.3f}", f"{found / clean:.3f}", "≥ 0.99"])
    return rows
