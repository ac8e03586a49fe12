"""Draws Kraft's rates beside those of its peers, from what `run --json` has written."""

# Matplotlib isn't installed where types are checked.
# mypy: disable-error-code="import-not-found"

import argparse
import json
from pathlib import Path
from statistics import median

import matplotlib
from matplotlib.figure import Figure

OURS, THEIRS = "#c2410c", "#94a3b8"


def read(path: Path) -> dict[str, dict[str, float]]:
    """The median rates by load and system, of the loads that have a peer."""
    loads: dict[str, dict[str, float]] = {}
    for line in json.loads(path.read_text())["lines"]:
        rates = [result["per_second"] for result in line["results"] if result]
        if rates:
            loads.setdefault(line["load"], {})[line["system"]] = median(rates)
    return {load: rates for load, rates in loads.items() if "kraft" in rates and len(rates) > 1}


def draw(loads: dict[str, dict[str, float]]) -> Figure:
    counts = [len(rates) for rates in loads.values()]
    figure = Figure(figsize=(7.5, 0.22 * sum(counts) + 0.3 * len(loads)), layout="constrained")
    rows = figure.subplots(len(loads), height_ratios=counts, squeeze=False)[:, 0]
    for axes, (load, rates) in zip(rows, loads.items(), strict=True):
        colours = [OURS if system.startswith("kraft") else THEIRS for system in rates]
        bars = axes.barh(list(rates), list(rates.values()), color=colours)
        axes.bar_label(bars, [f"{rate:,.0f} a second" for rate in rates.values()], padding=4)
        axes.set_title(load, loc="left", fontweight="bold", pad=2)
        axes.set(xticks=[], xlim=(0, 1.25 * max(rates.values())))
        axes.invert_yaxis()
        axes.tick_params(length=0)
        axes.spines[:].set_visible(False)
    return figure


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("json", type=Path)
    parser.add_argument("svg", type=Path)
    arguments = parser.parse_args()
    loads = read(arguments.json)
    if not loads:
        parser.error(f"{arguments.json}: no load was measured beside a peer")
    style = {"svg.fonttype": "none", "svg.hashsalt": "kraft", "font.size": 9, "axes.titlesize": 9}
    with matplotlib.rc_context(style):
        draw(loads).savefig(
            arguments.svg, metadata=dict.fromkeys(["Creator", "Date", "Format", "Type"]))


if __name__ == "__main__":
    main()
