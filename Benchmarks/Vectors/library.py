"""One shard on one thread, beside hnswlib and faiss."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found, import-untyped"

import time
from collections.abc import Callable
from functools import partial
from importlib.metadata import version
from statistics import median
from typing import Any

import faiss
import hnswlib
import numpy
from data import QUERIES, Data, K
from shard import shard

EFFORTS = [10, 12, 16, 20, 24, 32, 48, 64, 96, 128, 192, 256]
RECALLS = (0.95, 0.99)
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


def versions() -> str:
    return f"faiss {version('faiss-cpu')}, hnswlib {version('hnswlib')}"


def faiss_storages(data: Data, metric: int) -> dict[str, Any]:
    """The points in each of faiss' forms that suits them."""
    kinds = ["fp16", "8bit", "8bit_uniform"]
    if numpy.array_equal(data.points, data.points.clip(0, 255).astype("u1")):
        kinds.append("8bit_direct")
    storages = {"floats": faiss.IndexFlat(data.size, metric)} | {
        kind: faiss.IndexScalarQuantizer(
            data.size, getattr(faiss.ScalarQuantizer, f"QT_{kind}"), metric)
        for kind in kinds}
    for storage in storages.values():
        storage.train(data.points)
        storage.add(data.points)
    return storages


def measure_curves(data: Data, systems: dict[str, Callable[[int], Timed]]) -> dict[str, Curve]:
    """The systems take turns. Each goes on to higher efforts until it has reached all recalls."""
    curves: dict[str, Curve] = {name: [] for name in systems}
    for effort in EFFORTS:
        rounds = [{name: ask(effort) for name, ask in systems.items()} for _ in range(3)]
        for name in systems:
            seconds = median(each[name][0] for each in rounds)
            curves[name].append((data.recall(rounds[0][name][1]), QUERIES / seconds))
        systems = {name: ask for name, ask in systems.items() if curves[name][-1][0] < max(RECALLS)}
    return curves


def recall_row(curves: dict[str, Curve], recall: float) -> list[str]:
    rate, peer = max((rate_at(curves[name], recall), name) for name in curves if name != "Kraft")
    return row(f"queries/s at recall {recall}, beside {peer}", rate_at(curves["Kraft"], recall),
               rate, "≥ 1.5")


def measure(data: Data, bench: str) -> tuple[dict[str, Curve], list[list[str]]]:
    """Returns the curves, and rows of what, ours, theirs, the ratio and its target."""
    faiss.omp_set_num_threads(1)
    is_cosine = data.distance == "Cosine"
    metric = faiss.METRIC_INNER_PRODUCT if is_cosine else faiss.METRIC_L2
    small = hnswlib.Index("ip" if is_cosine else "l2", data.size)
    small.init_index(len(data.points), M=16, ef_construction=100)
    small.set_num_threads(1)
    their_build, _ = timed(lambda: small.add_items(data.points))
    storages = faiss_storages(data, metric)
    # One graph, built from the floats, serves all storages.
    floats = faiss.IndexFlat(data.size, metric)
    graph = faiss.IndexHNSW(floats, 16)
    graph.hnsw.efConstruction = 100
    graph.add(data.points)
    refined = faiss.IndexRefine(graph, floats)
    refined.k_factor = 1.5
    with shard(bench, data.files, data.size, data.distance) as (built, ask_shard):
        def ask_kraft(effort: int, count: int = QUERIES) -> Timed:
            answer = ask_shard(effort, count)
            return answer["seconds"], answer["ids"]

        def ask_hnswlib(effort: int) -> Timed:
            small.set_ef(effort)
            return timed(lambda: small.knn_query(data.queries, K)[0])

        def ask_faiss(index: Any, storage: Any, effort: int) -> Timed:
            graph.storage, graph.hnsw.efSearch = storage, effort
            return timed(lambda: index.search(data.queries, K)[1])

        def scan(storage: Any) -> Timed:
            return timed(lambda: [
                storage.search(query[None], K)[1][0] for query in data.queries[:EXACT_QUERIES]])

        curves = measure_curves(data, {
            "Kraft": ask_kraft, "hnswlib": ask_hnswlib,
            "faiss 8bit_uniform, reranked": partial(ask_faiss, refined, storages["8bit_uniform"]),
            **{f"faiss {kind}": partial(ask_faiss, graph, each) for kind, each in storages.items()},
        })
        scans = [
            {"Kraft": ask_kraft(0, EXACT_QUERIES)}
            | {f"faiss {kind}": scan(each) for kind, each in storages.items()}
            for _ in range(3)]
    exact = {
        name: EXACT_QUERIES / median(each[name][0] for each in scans)
        for name, (_, ids) in scans[0].items() if data.recall(ids) == 1}
    if "Kraft" not in exact:
        raise SystemExit("an exact search has missed a point")
    their_scan, scanner = max((rate, name) for name, rate in exact.items() if name != "Kraft")
    count = len(data.points)
    return curves, [
        *(recall_row(curves, recall) for recall in RECALLS),
        row(f"exact queries/s, beside {scanner}", exact["Kraft"], their_scan, "≥ 1"),
        row("points/s into the graph, beside hnswlib", count / built["seconds"],
            count / their_build, "≥ 0.8"),
        row("MB, beside the raw floats", built["bytes"] / 1e6, data.points.nbytes / 1e6, "≤ 1.5")]


def row(what: str, ours: float, theirs: float, target: str) -> list[str]:
    return [what, f"{ours:,.0f}", f"{theirs:,.0f}", f"{ours / theirs:.2f}", target]
