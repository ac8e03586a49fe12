#!/usr/bin/env python3
"""Runs Redis clients that never retry, beside splits, merges and planned restarts.

Usage: redis_changes.py KRAFT_NODE [SECONDS [MEGABYTES]]

Thirteen clients mix pipelines, MULTI, scripts and flushes. MEGABYTES of other data make a merge
take several slices. Any error fails the run. So does a counter that differs from the number of
answered increments, because a stopping node must answer all that it executes.
"""

import contextlib
import itertools
import json
import random
import socket
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from kraft_cluster import HOST, Cluster, Failure, Processes, expect, run, wait_until

NODES = (1, 2, 3)
COUNTERS = [f"counter:{number}" for number in range(300)]
FLUSHED, COUNTED, STORED = range(3)
INCREMENT = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return #KEYS"
LIST = "return #redis.call('KEYS', 'counter:1*')"

Commands = list[list[str]]


def keys(count: int) -> list[str]:
    return random.sample(COUNTERS, count)


def pipeline() -> Commands:
    return [["INCR", key] for key in keys(random.choice([1, 3, 64]))]


def multi() -> Commands:
    return [["WATCH", "a", "b"], ["MULTI"], *(["INCR", key] for key in keys(4)), ["EXEC"]]


def script() -> Commands:
    return [["EVAL", INCREMENT, "3", *keys(3)]]


def cache() -> Commands:
    pairs = [word for key in keys(2) for word in (key, "1")]
    return random.choice([
        [["MSET", *pairs], ["MGET", *keys(2)], ["DEL", *keys(2)], ["EXISTS", *keys(8)]],
        [random.choice([["SET", key, "1", "EX", "9"], ["GET", key]]) for key in keys(32)],
        [["COPY", *keys(2), "REPLACE"]],
    ])


def listing() -> Commands:
    return [random.choice([
        ["DBSIZE"], ["KEYS", "none:*"], ["SCAN", "0"], ["RANDOMKEY"], ["EVAL", LIST, "0"],
    ])]


def flush() -> Commands:
    time.sleep(0.2)
    return [["FLUSHDB"]]


CLIENTS = [
    *[(COUNTED, pipeline)] * 3, *[(COUNTED, multi)] * 2, *[(COUNTED, script)] * 2,
    (FLUSHED, pipeline), *[(FLUSHED, cache)] * 2, (FLUSHED, listing), *[(FLUSHED, flush)] * 2,
]


class Connection:
    def __init__(self, port: int, errors: Counter[str]) -> None:
        with socket.create_connection((HOST, port), timeout=60) as link:
            self.stream = link.makefile("rwb")
        self.errors = errors

    def answers(self, commands: Commands) -> list[Any]:
        for words in commands:
            parts = "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
            self.stream.write(f"*{len(words)}\r\n{parts}".encode())
        self.stream.flush()
        return [self.answer(words[0]) for words in commands]

    def answer(self, command: str) -> Any:
        if not (line := self.stream.readline().decode().strip()):
            raise ConnectionResetError
        if line[0] == "-":
            self.errors[f"{command}: {line}"] += 1
        if line[0] == "*":
            return [self.answer(command) for _ in range(int(line[1:]))]
        if line[0] == "$":
            return None if line == "$-1" else self.stream.read(int(line[1:]) + 2)[:-2]
        return line[1:]


class Run:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.errors: Counter[str] = Counter()
        self.changes: Counter[str] = Counter()
        self.slowest = 0.0
        self.done = threading.Event()

    def connect(self, node: int, database: int) -> Connection:
        connection = Connection(self.cluster.port(node, "redis"), self.errors)
        connection.answers([["SELECT", str(database)]])
        return connection

    def start(self, *nodes: int) -> None:
        for node in nodes:
            self.cluster.start(node, flags=["--redis", self.cluster.address(node, "redis")])
        self.cluster.wait_until_ready()

    def work(self, database: int, draw: Callable[[], Commands]) -> Counter[str]:
        """Returns the answered increments."""
        increments: Counter[str] = Counter()
        while not self.done.wait(0.05):
            with contextlib.suppress(ConnectionError):
                connection = self.connect(random.choice(NODES), database)
                while not self.done.wait(0.005):
                    commands = draw()
                    began = time.monotonic()
                    connection.answers(commands)
                    self.slowest = max(self.slowest, time.monotonic() - began)
                    if database == COUNTED:
                        increments.update(itertools.chain.from_iterable(commands))
        return increments

    def change(self, *arguments: str) -> None:
        """Repeats a command that is refused because other keys are moving."""

        def is_done() -> bool:
            with contextlib.suppress(Failure):
                run(self.cluster.program, "group", *arguments, "--url", self.cluster.url(1))
                return True
            return False

        wait_until(" ".join(arguments), is_done)

    def change_cluster(self, number: int) -> None:
        group = f"kv-{number % 8}"

        def split() -> str:
            answer = self.cluster.request(1, "POST", f"/v1/groups/{group}/split", "{}")
            return str(json.loads(answer.body)["group"]) if answer.status == 202 else ""

        child = wait_until(f"{group} splits", split)
        time.sleep(1)
        self.change("merge", group, "--with", child, "--wait", "--timeout", "60000")
        node = NODES[number % len(NODES)]
        expect(self.cluster.processes.stop(self.cluster.name(node)) == 0, f"node {node} stops")
        self.start(node)
        self.changes.update(["splits", "merges", "restarts"])


def main(program: str, seconds: str = "300", megabytes: str = "0") -> int:
    with Processes() as processes, ThreadPoolExecutor(len(CLIENTS)) as pool:
        test = Run(Cluster(processes, program, ["--groups", "8"]))
        test.start(*NODES)
        loader = test.connect(1, STORED)
        for number in range(int(megabytes) * 10):
            loader.answers([["SET", f"stored:{number}", "x" * 100_000]])
        clients = [pool.submit(test.work, *client) for client in CLIENTS]
        end = time.monotonic() + float(seconds)
        try:
            while time.monotonic() < end:
                test.change_cluster(test.changes["splits"])
        finally:
            test.done.set()
        answered = sum((client.result() for client in clients), Counter[str]())
        values = test.connect(1, COUNTED).answers([["MGET", *COUNTERS]])[0]
    counts = [int(value or 0) for value in values]
    wrong = sum(count != answered[key] for key, count in zip(COUNTERS, counts, strict=True))
    for error, count in test.errors.most_common(20):
        print(f"{count:6} {error}")
    changes = ", ".join(f"{count} {name}" for name, count in test.changes.items())
    print(f"{sum(counts)} increments beside {changes}; the slowest took {test.slowest:.1f} s")
    print(f"{test.errors.total()} errors, {wrong} wrong counters")
    return 1 if test.errors or wrong else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if 2 <= len(sys.argv) <= 4 else __doc__)
