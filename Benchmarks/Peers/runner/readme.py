"""The README's table: which lines it needs, and its Markdown."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

from collections.abc import Mapping
from statistics import median
from typing import Any

from .accounts import LOADS
from .program import Program
from .requests import Requests, Transactions
from .spread import FEW_GROUPS, MANY_GROUPS, Spread
from .targets import name
from .work import Line, Work

ONE_BY_ONE, GATHERED = "libraft, one by one", "libraft, gathered"
ALONE, REPLICATED = "redis, appendfsync always", "redis, 2 replicas"
# The README's words for a peer, with its version and its rate.
PEERS = {
    ONE_BY_ONE: "libraft {libraft}: {rate}",
    GATHERED: "{rate} if its caller batches the writes",
    "postgres": "PostgreSQL {postgres}: {rate}",
    "etcd": "etcd {etcd} over gRPC: {rate}",
    ALONE: "Redis {redis}, syncing each write: {rate}",
    REPLICATED: "{rate} with two replicas, for which it doesn't wait",
}
READS = "linearizable reads, 768 tasks"
CALLS = {
    "deposit": "deposits",
    "transfer": "transfers over two groups",
    "closure": "closures that read both accounts and transfer",
}


def _rows(payload: int) -> list[tuple[str, object, list[str]]]:
    """The words, the load and the peers. Only ../README.md shows a row without words."""
    counter = f"a state machine that only counts: writes of {payload} B to one group"
    return [
        *((f"the state machine above: {CALLS[load.call]}, {load.tasks} tasks"
           if load.tasks > 1 else "the same, 1 task", load, ["postgres"]) for load in LOADS),
        (f"{counter}, 64 tasks", Work(1, 64, payload), [ONE_BY_ONE, GATHERED]),
        ("the same, 1 task", Work(1, 1, payload), [ONE_BY_ONE]),
        ("`kraft-node`: `PUT` from 64 HTTP clients", Requests("PUT", 1), ["etcd"]),
        ("`kraft-node`: transactions on two keys from 64 HTTP clients", Transactions(0), ["etcd"]),
        ("`kraft-node`: `SET` from 64 Redis clients", Requests("SET", 1), [ALONE, REPLICATED]),
        ("", Requests("SET", 16), [REPLICATED]),
        ("", Requests("GET", 1), [ALONE]),
    ]


def only_needed(lines: list[Line], payload: int) -> list[Line]:
    needed = {(system, work) for _, work, peers in _rows(payload) for system in ["kraft", *peers]}
    return [line for line in lines if name(line) in needed]


def _rate(rates: list[float]) -> str:
    return f"{float(f'{median(rates):.3g}'):,.0f}" if rates else "not measured"


def text(
    program: Program, spread: Spread, lines: list[Line], payload: int, versions: Mapping[str, str]
) -> str:
    rates = {name(line): _rate(line.values("per_second")) for line in lines}
    rows = [["load", "Kraft, per second", "others, per second"], ["---"] * 3]
    for words, figures in [
        (f"the state machine above: {FEW_GROUPS}, 768 tasks", spread.per_second[FEW_GROUPS]),
        ("the same, 1,024 groups", spread.per_second[MANY_GROUPS]),
        (f"the state machine above: {READS}", [run.per_second for run in program.results[READS]]),
    ]:
        rows.append([words, _rate(figures), ""])
    for words, work, peers in _rows(payload):
        if words:
            others = [PEERS[peer].format(rate=rates[peer, work], **versions) for peer in peers]
            rows.append([words, rates["kraft", work], "; ".join(others)])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def caption(machine: Mapping[str, Any], rounds: int) -> str:
    return (
        f"Three nodes with durable logs and default settings share {machine.get('cores')} cores"
        f" with their clients ({machine.get('cpu')}).\n"
        f"The figures are medians of {rounds} rounds, "
        "and `make bench-peers ONLY=readme` prints them.")
