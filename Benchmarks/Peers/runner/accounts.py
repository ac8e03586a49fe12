"""Deposits, transfers and closures on the README's state machine, beside PostgreSQL."""

import sys
from typing import Any

from .pgbench import STANDBYS
from .processes import MeasureError
from .program import ACCOUNTS, Calls
from .work import Settings

LOADS = [Calls(call, tasks) for call in ("deposit", "transfer", "closure") for tasks in (64, 1)]
NOTES = [
    f"{ACCOUNTS:,} accounts. A closure reads both accounts, and then makes the transfer.",
    "kraft: the README's state machine on three durable nodes, with the tasks inside them.",
    f"postgres: a primary and {STANDBYS} standbys, of which one must sync.",
    "Its tasks are connections of pgbench, whose CPU isn't counted.",
]


def measure(lines: list[Any], settings: Settings) -> list[str]:
    """Adds the results to the lines, and returns the failures.

    In each round, a system starts its servers once for all its loads. The systems take turns
    at going first.
    """
    failures: list[str] = []
    order = list(dict.fromkeys(line.system for line in lines if not line.missing))
    for number in range(settings.rounds):
        for system in order if number % 2 == 0 else reversed(order):
            own = [line for line in lines if line.system is system]
            print(f"round {number + 1} of {settings.rounds}: {system.name}, accounts",
                  file=sys.stderr, flush=True)
            try:
                results = system.measure([line.work for line in own], settings)
            except MeasureError as error:
                failures.append(f"{system.name}, accounts: {error}")
                results = [None] * len(own)
            for line, result in zip(own, results, strict=True):
                line.results.append(result)
                failures += [
                    f"{system.name}, accounts: check failed: {problem}"
                    for problem in (result.problems if result else [])]
    return failures
