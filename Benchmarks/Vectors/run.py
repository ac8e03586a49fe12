"""Measures vector search beside hnswlib, faiss and pgvector. README.md has the method."""

# The packages that it uses aren't installed where types are checked, or have no annotations.
# mypy: allow-untyped-calls, disable-error-code="import-not-found"

import argparse
from pathlib import Path

import data
import growth
import library
import servers
import sparse
import ugly
from matplotlib.figure import Figure

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--programs", type=Path, required=True, help="has kraft-bench and kraft-node")
parser.add_argument("--folder", type=Path, required=True, help="for the data and the plot")
parser.add_argument("--postgres", type=Path, required=True, help="has its programs")
parser.add_argument("--only", choices=["library", "servers", "ugly", "growth", "sparse"])
arguments = parser.parse_args()
arguments.folder.mkdir(parents=True, exist_ok=True)
programs = arguments.programs.resolve()
bench = str(programs / "kraft-bench")
figure = Figure(figsize=(10, 4), layout="constrained")
print("| data | figure | Kraft | peer | ratio | target |\n| --- | --- | --- | --- | --- | --- |")
for each, axes in zip(data.load(arguments.folder), figure.subplots(1, 2)):
    rows: list[list[str]] = []
    if arguments.only in (None, "library"):
        curves, rows = library.measure(each, bench)
        for (name, curve), marker in zip(curves.items(), "os^v<>DP"):
            axes.plot(*zip(*curve), marker=marker, label=name)
        axes.set(title=each.name, xlabel="recall@10", ylabel="queries a second", yscale="log")
        axes.legend()
        figure.savefig(arguments.folder / "recall.svg")
    if arguments.only in (None, "servers"):
        rows += servers.measure(each, str(programs / "kraft-node"), arguments.postgres.resolve())
    if each.name == "wordnet":
        if arguments.only in (None, "ugly"):
            rows += ugly.measure(each, bench, arguments.folder)
        if arguments.only in (None, "growth"):
            rows += growth.measure(each, bench, arguments.folder)
        if arguments.only in (None, "sparse"):
            rows += sparse.measure(bench, arguments.folder)
    for row in rows:
        print("|", " | ".join([each.name, *row]), "|", flush=True)
print(f"\nThe peers' versions are {library.versions()}.")
