#!/usr/bin/env python3
"""Ages three real nodes: tenants come and go, and two of the nodes are replaced again and again.

Usage: ageing.py KRAFT_NODE [TENANTS [REPLACEMENTS]]

A tenant is a collection of vectors, which has a keyspace of its own. It is created, written and
deleted. A cluster's life has ten equal parts. The run fails if the last part takes over 1.3 times
the CPU of the second one, or if node 1, which stays, then needs that much more memory or time to
restart.

A machine's speed can drift during the run. So a second cluster lives only two parts, and the two
clusters take turns in their last parts and in their restarts.
"""

import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from kraft_cluster import Cluster, Failure, Processes, expect, run, wait_until

PARTS = 10
RATIO_LIMIT = 1.3
TENANTS_AT_ONCE = 50
RESTARTS = 21
# A restart takes about as long as the usual pause between two polls.
RESTART_POLL_SECONDS = 0.002
# The log reaches its budget in the first part. A restart reads all of it.
FLAGS = ["--groups", "2", "--log-segment-bytes", "8MiB", "--log-budget-bytes", "32MiB"]


class Round(NamedTuple):
    # That of all nodes.
    cpu_seconds: float
    # That of node 1, at the round's end.
    memory_mebibytes: float


class Life:
    def __init__(self, cluster, tenants_per_round):
        self.cluster, self.tenants_per_round = cluster, tenants_per_round
        self.next_node, self.next_tenant = 4, 0
        # That of the processes that have ended.
        self.past_cpu = 0.0
        cluster.start(1, 2, 3)
        cluster.wait_until_ready()

    def ask(self, node, method, path, body=None, also=()):
        def is_done():
            text = body and json.dumps(body)
            status = self.cluster.request(node, method, path, text).status
            expect(status in (0, 200, 429, 503, 504, *also), f"{method} {path} gets {status}")
            return status in (200, *also)

        wait_until(f"{method} {path} works", is_done, seconds=120)

    def live_as_tenant(self, number):
        nodes = sorted(self.cluster.running)
        node, path = nodes[number % len(nodes)], f"/collections/tenant-{number}"
        # An attempt whose answer was lost may have worked.
        self.ask(node, "PUT", path, {"vectors": {"size": 2, "distance": "Dot"}}, also=(409,))
        self.ask(node, "PUT", f"{path}/points?wait=true", {"points": [{"id": 1, "vector": [1, 2]}]})
        self.ask(node, "DELETE", path, also=(404,))

    def host_tenants(self, count):
        numbers = range(self.next_tenant, self.next_tenant + count)
        self.next_tenant += count
        with ThreadPoolExecutor(TENANTS_AT_ONCE) as pool:
            list(pool.map(self.live_as_tenant, numbers))

    def replace_node(self):
        cluster, old = self.cluster, sorted(self.cluster.running)[1]
        cluster.start(self.next_node, join=1)
        cluster.wait_until_ready(self.next_node)
        self.next_node += 1
        leave = ["member", "leave", str(old), "--url", cluster.url(1), "--timeout", "2m"]
        run(cluster.program, *leave, seconds=150)
        self.past_cpu += self.cpu_of(old)
        cluster.kill(old)
        run("rm", "-r", cluster.folder / str(old))

    def cpu_of(self, node):
        stat = Path(f"/proc/{self.cluster.running[node].pid}/stat").read_text()
        user, system = stat.rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def cpu(self):
        return self.past_cpu + sum(map(self.cpu_of, self.cluster.running))

    def memory(self):
        resident = Path(f"/proc/{self.cluster.running[1].pid}/statm").read_text().split()[1]
        return int(resident) * os.sysconf("SC_PAGE_SIZE") / 2**20

    def restart(self):
        """The seconds from the start of node 1 until it is ready."""

        def is_ready():
            return self.cluster.request(1, "GET", "/readyz").status == 200

        # A restart replays the entries since the last snapshots, so each begins at another point.
        self.host_tenants(TENANTS_AT_ONCE)
        self.cluster.processes.stop(self.cluster.name(1))
        start = time.monotonic()
        self.cluster.start(1)
        wait_until("node 1 is ready", is_ready, poll_seconds=RESTART_POLL_SECONDS)
        return time.monotonic() - start

    def live_round(self):
        """Hosts tenants, and replaces one node."""
        before = self.cpu()
        self.host_tenants(self.tenants_per_round)
        self.replace_node()
        return Round(self.cpu() - before, self.memory())

    def age(self, parts, rounds):
        for part in range(1, parts + 1):
            cpu = sum(self.live_round().cpu_seconds for _ in range(rounds))
            memory = self.memory()
            print(f"part {part}: {cpu:.1f} s of CPU, node 1 has {memory:.0f} MiB", flush=True)


def take_turns(measure, lives, count):
    """Returns the figures of each life."""
    turns = [[measure(life) for life in lives] for _ in range(count)]
    return list(zip(*turns, strict=True))


def main(program, tenants=20_000, replacements=100):
    rounds = replacements // PARTS
    with Processes() as processes:
        old = Life(Cluster(processes, program, FLAGS, name="old"), tenants // replacements)
        old.age(PARTS - 1, rounds)
        young = Life(Cluster(processes, program, FLAGS, name="young"), tenants // replacements)
        young.age(1, rounds)
        lives = (young, old)
        parts = take_turns(Life.live_round, lives, rounds)
        restarts = take_turns(Life.restart, lives, RESTARTS)
    costs = {
        "cpu_seconds": [sum(each.cpu_seconds for each in part) for part in parts],
        "memory_mebibytes": [median(each.memory_mebibytes for each in part) for part in parts],
        "restart_seconds": [median(seconds) for seconds in restarts],
    }
    for name, (early, late) in costs.items():
        print(f"{name}: {early:.3f} early, {late:.3f} late, ratio {late / early:.2f}")
    for name, (early, late) in costs.items():
        expect(late <= RATIO_LIMIT * early, f"{name} stays within the limit")


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    try:
        main(sys.argv[1], *map(int, sys.argv[2:]))
    except Failure as failure:
        sys.exit(f"ageing: {failure}")
