#!/usr/bin/env python3
"""Upgrades three nodes from the system's SQLite to a later one, under writes that differ.

Usage: newer_sqlite.py PROGRAMS LIBRARIES

PROGRAMS is the folder with faulty-node, and LIBRARIES has the later libsqlite3.so.0. The steps are
those of docs/guides/on-disk.md. The group must serve throughout, health must name the versions, and
in the end all replicas must have the same rows, with each acknowledged write.
"""

import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from kraft_cluster import (
    Cluster,
    Failure,
    Processes,
    clean_environment,
    expect,
    request,
    wait_until,
)

NODES = (1, 2, 3)
# A write may meet an election or a node that stops. It is repeated on other nodes for this long.
OUTAGE_SECONDS = 30
WRITES_PER_STEP = 30


class Upgrade:
    def __init__(self, processes: Processes, programs: Path, libraries: Path) -> None:
        self.processes, self.libraries = processes, libraries
        self.cluster = Cluster(processes, programs / "faulty-node")
        self.addresses = [self.cluster.address(node) for node in NODES]
        self.written = 0
        self.longest_seconds = 0.0
        self.is_over = threading.Event()

    def start(self, node: int, is_upgraded: bool) -> None:
        environment = clean_environment() | {"MISTAKE": "rounds"}
        environment["LD_LIBRARY_PATH"] = str(self.libraries) if is_upgraded else ""
        self.cluster.start(node, env=environment)

    def text(self, node: int, path: str) -> str:
        """Empty unless the node answers with 200."""
        response = self.cluster.request(node, "GET", path)
        return response.text if response.status == 200 else ""

    def library(self, node: int) -> tuple[str, float]:
        """The node's version of SQLite, and how that rounds."""
        answer = json.loads(wait_until(f"node {node} serves", lambda: self.text(node, "/sqlite")))
        return answer["version"], answer["price"]

    def health(self, node: int) -> str:
        return self.cluster.request(node, "GET", "/v1/health").text

    def write(self) -> None:
        while not self.is_over.wait(0.05):
            begun, attempt = time.monotonic(), self.written
            path = f"/prices/{self.written}"
            while (answer := request(self.addresses[attempt % 3], "PUT", path)).status != 200:
                if time.monotonic() > begun + OUTAGE_SECONDS:
                    raise Failure(f"the group doesn't serve: {answer.text}")
                attempt += 1
                time.sleep(0.05)
            self.longest_seconds = max(self.longest_seconds, time.monotonic() - begun)
            self.written += 1

    def wait_for_writes(self) -> None:
        goal = self.written + WRITES_PER_STEP
        wait_until("writes go on", lambda: self.written >= goal)

    def upgrade(self, node: int) -> None:
        path = f"/v1/cluster/can-stop?node={node}"
        wait_until(
            f"node {node} can be stopped",
            lambda: json.loads(self.text(node, path) or "{}").get("can_stop"),
        )
        expect(self.processes.stop(self.cluster.name(node)) == 0, f"node {node} stops as planned")
        self.wait_for_writes()
        self.start(node, is_upgraded=True)
        print(f"node {node} has SQLite {self.library(node)[0]}", flush=True)
        self.wait_for_writes()

    def expect_health(self, node: int, *words: str) -> None:
        try:
            wait_until("health changes", lambda: all(word in self.health(node) for word in words))
        except Failure:
            raise Failure(f"the health of node {node} lacks {words}: {self.health(node)}") from None

    def roll_out(self) -> None:
        old, old_price = self.library(1)
        self.wait_for_writes()
        self.upgrade(1)
        new, new_price = self.library(1)
        expect(old_price != new_price, f"SQLite {old} and {new} round differently")
        for node in NODES:
            self.expect_health(node, "SQLite", f"{old} on nodes 2, 3", f"{new} on node 1")
        # The replica has differed, was replaced, and has differed again.
        self.expect_health(1, "postponed")
        expect(not self.text(1, "/replica"), "a replica that differs answers no local read")
        self.upgrade(2)
        for node in NODES:
            self.expect_health(node, "SQLite", f"{new} on nodes 1, 2", f"{old} on node 3")
        self.upgrade(3)

    def is_settled(self) -> bool:
        replicas = {self.text(node, "/replica") for node in NODES}
        return (
            len(replicas) == 1 and "" not in replicas
            and json.loads(replicas.pop())["rows"] == self.written
            and all(json.loads(self.health(node))["status"] == "healthy" for node in NODES)
        )

    def run(self) -> None:
        for node in NODES:
            self.start(node, is_upgraded=False)
        self.cluster.wait_until_ready()
        with ThreadPoolExecutor() as pool:
            writer = pool.submit(self.write)
            try:
                self.roll_out()
            finally:
                self.is_over.set()
                writer.result()
        wait_until("all nodes are healthy, and have the same rows", self.is_settled)
        print(f"{self.written} writes, of which the longest took {self.longest_seconds:.1f} s")


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        with Processes() as processes:
            Upgrade(processes, Path(sys.argv[1]), Path(sys.argv[2]).absolute()).run()
    except Failure as failure:
        sys.exit(f"failed: {failure}")


if __name__ == "__main__":
    main()
