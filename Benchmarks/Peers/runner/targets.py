"""The table of targets: ratios between lines of the other tables, and what idle groups cost."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median

from . import table
from .idle import EVEN_SHARE, MANY, Idle
from .pairs import Pairs
from .requests import Requests, Transactions
from .servers import GROUPS
from .work import Line, Work

# A line's system and load.
Name = tuple[str, object]
SPREAD_PUTS = Transactions(1, is_put=True)
LEASE_GETS = Requests("GET", 1, target=0.9, remark=", 1 group, leases")
SPREAD_LEASE_GETS = Requests("GET", 1, target=0.75, groups=GROUPS, remark=", leases")


@dataclass(frozen=True)
class Ratio:
    words: str
    ours: Name
    theirs: Name
    # Of a `Result`. More is better of a rate, less of CPU time.
    figure: str
    target: float


def ratios(payload: int) -> list[Ratio]:
    def beside(words: str, peer: str, work: object, rate: float, cpu: float = 0) -> list[Ratio]:
        return [
            Ratio(f"{words}: {name}", ("kraft", work), (peer, work), figure, target)
            for name, figure, target in (("rate", "per_second", rate), ("CPU", "cpu_us", cpu))
            if target
        ]

    replicated, by_redis = "redis, 2 replicas", "by a Redis with two replicas"
    return [
        *beside("one write in flight, by libraft", "libraft, one by one", Work(1, 1, payload),
                1.05, 1.2),
        *beside("64 in flight, by libraft with gathered calls", "libraft, gathered",
                Work(1, 64, payload), 1.75, 0.7),
        Ratio("a transaction in one group, by a PUT: CPU", ("kraft", Transactions(1)),
              ("kraft", SPREAD_PUTS), "cpu_us", 2),
        *beside("transactions over two groups, by etcd", "etcd", Transactions(2), 3),
        *beside(f"SET, {by_redis}", replicated, Requests("SET", 1), 0.8),
        *beside(f"SET with -P 16, {by_redis}", replicated, Requests("SET", 16), 1.2),
        *beside("GET, by one Redis", "redis, appendfsync always", LEASE_GETS, 0.9),
        *beside(f"GET, {GROUPS} groups, by one Redis", "redis, appendfsync always",
                SPREAD_LEASE_GETS, 0.75),
        Ratio("a pipeline of SET and GET of other keys, by one with the same key: rate",
              ("kraft", Pairs(is_same_key=False)), ("kraft", Pairs(is_same_key=True)),
              "per_second", 0.5),
    ]


def name(line: Line) -> Name:
    return getattr(line.system, "name", ""), line.work


def only_needed(lines: list[Line], payload: int) -> list[Line]:
    needed = {each for ratio in ratios(payload) for each in (ratio.ours, ratio.theirs)}
    return [line for line in lines if name(line) in needed]


def _row(words: str, values: Sequence[float], target: float, is_least: bool) -> list[str]:
    bound = f"{'≥' if is_least else '≤'} {target:g}"
    if not values:
        return [words, bound, "-", ""]
    is_met = median(values) >= target if is_least else median(values) <= target
    return [words, bound, table.spread(values), "met" if is_met else "NOT met"]


def text(lines: list[Line], payload: int, idle: list[Idle]) -> str:
    """Empty if nothing was measured that has a target."""
    found, rows = {name(line): line for line in lines}, []
    for ratio in ratios(payload):
        if ratio.ours in found and ratio.theirs in found:
            values = table.ratios(found[ratio.ours], found[ratio.theirs], ratio.figure)
            rows.append(_row(ratio.words, values, ratio.target, ratio.figure == "per_second"))
    if idle:
        rows += [
            _row(f"an idle node with {MANY:,} groups, by one with {GROUPS}: CPU",
                 [each.cpu_ratio for each in idle], 1.5, is_least=False),
            _row("its memory for each group, KiB", [each.bytes_per_group / 1024 for each in idle],
                 2, is_least=False),
            _row(f"until their leaders are within {EVEN_SHARE * 100:g} % of even, s",
                 [each.even_seconds for each in idle], 20, is_least=False),
        ]
    return str(table.aligned(["figure", "target", "measured", ""], rows)) if rows else ""
