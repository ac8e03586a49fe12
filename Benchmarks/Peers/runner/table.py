"""The table, in Markdown that reads as plain text too."""

from statistics import median

WRITES = [
    "load", "system", "1,000 writes/s", "CPU µs a write", "p50 ms", "p99 ms", "ours: writes",
    "ours: CPU",
]
REQUESTS = [
    "load", "system", "1,000 requests/s", "CPU µs each", "p50 ms", "p99 ms", "ours: requests",
    "target",
]


def spread(values, unit=1):
    """The median of `values` times `unit`, and between which of them it lies."""
    if not values:
        return "-"
    figures = (min(values), median(values), max(values))
    least, middle, most = (brief(figure * unit) for figure in figures)
    return f"{middle} ({least}–{most})"


def brief(value):
    """Three digits that count."""
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.{1 if value >= 10 else 2 if value >= 1 else 3}f}"


def ratios(ours, theirs, name):
    """What the rounds say: only what was measured close together is compared."""
    return [
        getattr(our, name) / getattr(their, name)
        for our, their in zip(ours.results, theirs.results)
        if our and their and getattr(their, name) > 0
    ]


def ratio(ours, theirs, name):
    """Their median, or None."""
    pairs = ratios(ours, theirs, name)
    return median(pairs) if pairs else None


def times(ratio):
    return "-" if ratio is None else f"{brief(ratio)} ×"


def table(lines, what="write"):
    """Of writes, or what else is counted: theirs have our figures divided by theirs beside them."""
    heads = [head.replace("write", what) for head in WRITES]
    return _table(lines, heads, lambda our, line: [
        times(ratio(our, line, name)) for name in ("per_second", "cpu_us")])


def figures(lines):
    """Without ratios and targets, as ../README.md shows them."""
    heads = ["load", "system", "1,000 a second", "CPU µs each", "p50 ms", "p99 ms"]
    return _table(lines, heads, lambda our, line: [])


def requests_table(lines):
    """Of requests: how many more ours answers, and how many it should."""
    def judge(our, line):
        found, target = ratio(our, line, "per_second"), line.target or line.work.target
        if not target:
            return [times(found), ""]
        verdict = "" if found is None else ", met" if found >= target else ", NOT met"
        return [times(found), f"≥ {target:g} ×{verdict}"]

    return _table(lines, REQUESTS, judge)


def _table(lines, heads, compare):
    ours = {line.work: line for line in lines if line.system.name == "kraft"}
    rows = []
    for line in lines:
        row = [line.work.words, line.system.name]
        if line.missing:
            rows.append(row + [f"not measured: {line.missing}"] + [""] * 5)
            continue
        row += [
            spread(line.values("per_second"), 1e-3),
            spread(line.values("cpu_us")),
            spread(line.values("p50_us"), 1e-3),
            spread(line.values("p99_us"), 1e-3),
        ]
        our = ours.get(line.work)
        if our is None or our is line:
            row += ["", ""]
        else:
            row += compare(our, line)
        rows.append(row)
    return aligned(heads, rows)


def aligned(heads, rows):
    # A remark in place of figures takes as much room as it needs, not its column.
    regular = [row for row in rows if not row[2].startswith("not measured")]
    widths = [
        max([len(head)] + [len(row[place]) for row in (rows if place < 2 else regular)])
        for place, head in enumerate(heads)
    ]

    def show(cells):
        words = [
            cell.ljust(width) if place < 2 else cell.rjust(width)
            for place, (cell, width) in enumerate(zip(cells, widths))
        ]
        return "| " + " | ".join(words) + " |"

    marks = [
        "-" * width if place < 2 else "-" * (width - 1) + ":" for place, width in enumerate(widths)
    ]
    return "\n".join([show(heads), show(marks)] + [show(row) for row in rows])
