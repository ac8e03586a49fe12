"""One shard on one thread, beside hnswlib and faiss."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found, import-untyped"

import time
from collections.abc import Callable
from statistics import median
from typing import Any

import faiss
import hnswlib
import numpy
from data import QUERIES, Data, K
from shard import shard

EFFORTS = [10, 12, 16, 20, 24, 32, 48, 64, 96, 128, 192, 256]
EXACT_QUERIES = 50
# For each effort: the recall, and queries a second.
Curve = list[tuple[float, float]]
Timed = tuple[float, Any]


def timed(work: Callable[[], Any]) -> Timed:
    start = time.perf_counter()
    result = work()
    return time.perf_counter() - start, result


def rate_at(curve: Curve, recall: float) -> float:
    recalls, rates = zip(*sorted(curve))
    return float(numpy.interp(recall, recalls, rates, right=0))


def measure(data: Data, bench: str) -> tuple[dict[str, Curve], list[list[str]]]:
    """Returns the curves, and rows of what, ours, theirs, the ratio and its target."""
    faiss.omp_set_num_threads(1)
    is_cosine = data.distance == "Cosine"
    metric = faiss.METRIC_INNER_PRODUCT if is_cosine else faiss.METRIC_L2
    small = hnswlib.Index("ip" if is_cosine else "l2", data.size)
    small.init_index(len(data.points), M=16, ef_construction=100)
    small.set_num_threads(1)
    their_build, _ = timed(lambda: small.add_items(data.points))
    graph, flat = faiss.IndexHNSWFlat(data.size, 16, metric), faiss.IndexFlat(data.size, metric)
    graph.hnsw.efConstruction = 100
    for index in (graph, flat):
        index.add(data.points)
    with shard(bench, data.files, data.size, data.distance) as (built, ask_shard):
        def ask_kraft(effort: int, count: int = QUERIES) -> Timed:
            answer = ask_shard(effort, count)
            return answer["seconds"], answer["ids"]

        def ask_hnswlib(effort: int) -> Timed:
            small.set_ef(effort)
            return timed(lambda: small.knn_query(data.queries, K)[0])

        def ask_faiss(effort: int) -> Timed:
            graph.hnsw.efSearch = effort
            return timed(lambda: graph.search(data.queries, K)[1])

        systems: dict[str, Callable[[int], Timed]] = {
            "Kraft": ask_kraft, "hnswlib": ask_hnswlib, "faiss": ask_faiss}
        curves: dict[str, Curve] = {name: [] for name in systems}
        for effort in EFFORTS:
            rounds = [{name: ask(effort) for name, ask in systems.items()} for _ in range(3)]
            for name, curve in curves.items():
                seconds = median(each[name][0] for each in rounds)
                curve.append((data.recall(rounds[0][name][1]), QUERIES / seconds))
        exact = [
            (ask_kraft(0, EXACT_QUERIES), timed(lambda: [
                flat.search(query[None], K) for query in data.queries[:EXACT_QUERIES]]))
            for _ in range(3)]
    if data.recall(exact[0][0][1]) != 1:
        raise SystemExit("an exact search has missed a point")
    rows = [
        row(f"queries/s at recall {recall}", rate_at(curves["Kraft"], recall),
            max(rate_at(curves[name], recall) for name in ("hnswlib", "faiss")), "≥ 1.5")
        for recall in (0.95, 0.99)]
    our_scan, their_scan = (median(pair[side][0] for pair in exact) for side in (0, 1))
    count = len(data.points)
    return curves, [
        *rows, row("exact queries/s", EXACT_QUERIES / our_scan, EXACT_QUERIES / their_scan, "≥ 1"),
        row("points/s into the graph", count / built["seconds"], count / their_build, "≥ 0.8"),
        row("MB, beside the raw floats", built["bytes"] / 1e6, data.points.nbytes / 1e6, "≤ 1.5")]


def row(what: str, ours: float, theirs: float, target: str) -> list[str]:
    return [what, f"{ours:,.0f}", f"{theirs:,.0f}", f"{ours / theirs:.2f}", target]
