#!/usr/bin/env python3
"""Rolls out a program under checked load, and goes back from half-way twice.

Usage: roll_out.py OLD_TREE NEW_TREE

The folder Program is linked with the release build of each tree, and once more with the new tree
and Declarations.swift. The steps are those of docs/upgrading.md.
"""

import json
import random
import re
import shutil
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from kraft_cluster import Cluster, Failure, Processes, expect, run, wait_until
from loads import KEYSPACES, Loads

NODES = (1, 2, 3)
DIRECTORY = "kraft.directory"
# How many steps of each load a node must have acknowledged for the roll-out to go on.
PROGRESS = {"closures": 8, "holds": 8, "rows": 8, "tenants": 1}
PAUSE_SECONDS = {"closures": 0.01, "holds": 0.03, "rows": 0.02, "tenants": 1.0}
# Longer than a node waits for groups that its program hasn't opened, before it marks its folder.
MARKING_SECONDS = 12
UNDECLARED = "declares no partition key"


class RollOut:
    def __init__(self, processes: Processes, old: Path, undeclared: Path, new: Path) -> None:
        self.processes, self.old, self.undeclared, self.new = processes, old, undeclared, new
        self.cluster = Cluster(processes, old)
        self.loads = Loads(self.cluster)
        self.programs: dict[int, Path] = {}
        self.done: Counter[tuple[str, int]] = Counter()
        self.workers: list[Future[None]] = []
        # The programs that have installed a snapshot which only the other program can have sent.
        self.receivers: set[Path] = set()

    def ask(self, node: int, path: str, body: object = None) -> Any:
        """Repeats a request to Kraft's own routes until it succeeds."""
        method, text = ("GET", None) if body is None else ("POST", json.dumps(body))

        def attempt() -> bytes | None:
            answer = self.cluster.request(node, method, path, text)
            if answer.status in (200, 202):
                return answer.body
            self.loads.last_error = f"node {node}, {path}: {answer.status} {answer.text}"
            return None

        return json.loads(wait_until(f"node {node} answers {path}", attempt))

    def groups(self, node: int) -> list[str]:
        return sorted(group["name"] for group in self.ask(node, "/v1/groups"))

    def format(self, node: int) -> int:
        return int(self.ask(node, "/v1/cluster/info")["format"])

    # Nodes

    def start(self, program: Path, *nodes: int) -> None:
        with self.loads.tenants_lock:
            self.cluster.program = str(program)
            self.cluster.start(*nodes)
            self.programs |= dict.fromkeys(nodes, program)
            self.loads.open(list(nodes), [*KEYSPACES, *self.loads.tenants])
            self.cluster.wait_until_ready(*nodes)
            self.loads.nodes = [*self.loads.nodes, *nodes]

    def stop(self, node: int, kills: bool = False) -> None:
        with self.loads.tenants_lock:
            path = f"/v1/cluster/can-stop?node={node}"
            wait_until(f"node {node} can be stopped", lambda: self.ask(node, path)["can_stop"])
            self.loads.nodes = [other for other in self.loads.nodes if other != node]
            if not kills:
                status = self.processes.stop(self.cluster.name(node))
                expect(status == 0, f"node {node} ends with 0, not {status}")
            self.cluster.kill(node)

    def replace(self, node: int, program: Path, kills: bool = False, lags: bool = False) -> None:
        """With `lags`, the node misses a tenant's deletion, and more entries than the logs keep."""
        if not kills:
            self.ask(node, f"/v1/groups/{DIRECTORY}/snapshot", {})
        self.stop(node, kills)
        if lags:
            self.wait_for_progress()
            for other in self.loads.nodes:
                for group in [DIRECTORY, *self.lasting_groups(other)]:
                    self.ask(other, f"/v1/groups/{group}/snapshot", {})
        self.start(program, node)
        if lags and list(self.programs.values()).count(program) == 1:
            metrics = self.cluster.request(node, "GET", "/metrics/summary").text
            if re.search(r"^kraft_snapshots_installed_total\S* [1-9]", metrics, re.MULTILINE):
                self.receivers.add(program)

    def lasting_groups(self, node: int) -> list[str]:
        return [group for group in self.groups(node) if group.startswith(KEYSPACES)]

    def lead(self, node: int) -> None:
        for group in [DIRECTORY, *self.lasting_groups(node)]:
            self.ask(node, f"/v1/groups/{group}/transfer", {"to": node})

    def split(self, node: int, keyspace: str, border: str) -> None:
        group = f"{keyspace}.{1 if border < 'm' else 2}"
        count = len(self.lasting_groups(node))
        # In format 8, an upgraded node doesn't look where the linked keys of a group are.
        key = {"at": border, "force": keyspace == "wallets" and self.programs[node] == self.new}
        wait_until(f"{group} is split at {border}", lambda: (
            len(self.lasting_groups(node)) > count
            or self.loads.post(node, f"v1/groups/{group}/split", key)[1]))

    # Load

    def work(self, kind: str, is_over: threading.Event) -> None:
        while not is_over.wait(PAUSE_SECONDS[kind]):
            nodes = self.loads.nodes
            node = min(random.sample(nodes, len(nodes)), key=lambda n: self.done[kind, n])
            node = node if kind == "tenants" else random.choice(nodes)
            self.done[kind, node] += self.loads.steps[kind](node)

    def wait_for_progress(self) -> None:
        """Waits until each load has gone on through a node of each running program."""
        before = self.done.copy()

        def has_progressed(kind: str, program: Path) -> bool:
            for worker in self.workers:
                if worker.done():
                    worker.result()
            nodes = [node for node in self.loads.nodes if self.programs[node] == program]
            steps = sum(self.done[kind, node] - before[kind, node] for node in nodes)
            return not nodes or steps >= PROGRESS[kind]

        for kind in PROGRESS:
            for program in (self.old, self.new):
                what = f"{kind} go on through {program.name}"
                wait_until(what, lambda kind=kind, program=program: has_progressed(kind, program))

    @contextmanager
    def phase(self, name: str) -> Iterator[None]:
        """Runs the block under load. Then each load must go on, and all data must be right."""
        is_over = threading.Event()
        try:
            with ThreadPoolExecutor(len(PROGRESS) + 1) as pool:
                kinds = [*PROGRESS, "closures"]
                self.workers = [pool.submit(self.work, kind, is_over) for kind in kinds]
                try:
                    yield
                    self.wait_for_progress()
                finally:
                    is_over.set()
                    for worker in self.workers:
                        worker.result()
            self.verify()
        except Failure as failure:
            raise Failure(f"{name}: {failure}; the last error: {self.loads.last_error}") from None
        print(f"roll-out: {name}: all data is right", flush=True)

    def verify(self) -> None:
        for node in NODES:
            self.loads.verify(node)
        living = {*KEYSPACES, *self.loads.tenants}
        for node in NODES:
            wait_until(
                f"node {node} has the groups of {sorted(living)}, and no others",
                lambda node=node: {name.split(".")[0] for name in self.groups(node)} == living)
        for group in self.groups(1):
            wait_until(f"the replicas of {group} catch up", lambda group=group: self.agree(group))
        for node in NODES:
            wait_until(f"node {node} is healthy", lambda node=node: self.is_healthy(node))
            log = self.processes.log(self.cluster.name(node), lines=sys.maxsize)
            errors = re.findall(r"^\S+ (?:error|critical) .*", log, re.MULTILINE)
            # A replica that differs is replaced, and then only the log tells.
            alarms = [line for line in errors if "lost their quorum" not in line]
            expect(not alarms, f"node {node} logs no error: {alarms[:3]}")

    def agree(self, group: str) -> bool:
        indexes, digests = zip(*(self.loads.call(n, "digest", group) for n in NODES), strict=True)
        if len(set(indexes)) > 1:
            return False
        expect(len(set(digests)) == 1, f"the replicas of {group} are equal: {digests}")
        return True

    def is_healthy(self, node: int) -> bool:
        health = self.ask(node, "/v1/health")
        self.loads.last_error = f"node {node}: {health['reasons']}"
        return bool(health["status"] == "healthy")

    # Steps

    def try_undeclared(self, *nodes: int) -> None:
        """Starts the program without the upgrade step, which is refused. Then the nodes go back."""
        def is_refused(node: int) -> bool:
            answer = self.cluster.request(node, "POST", "/open", json.dumps("wallets"))
            self.loads.last_error = f"node {node}, open: {answer.status} {answer.text}"
            return UNDECLARED in answer.text

        def expect_refusal(node: int) -> None:
            wait_until(f"node {node} refuses the undeclared program", lambda: is_refused(node))

        # A new tenant would wait for these nodes to open it.
        with self.loads.tenants_lock, ThreadPoolExecutor(len(nodes)) as pool:
            self.cluster.program = str(self.undeclared)
            self.cluster.start(*nodes)
            list(pool.map(expect_refusal, nodes))
            # Only if all nodes run the new version could one mark its folder.
            if nodes == NODES:
                time.sleep(MARKING_SECONDS)
            self.cluster.kill(*nodes)
        self.start(self.old, *nodes)

    def forget_the_upgrade_step(self) -> None:
        with self.phase("one node is refused without a partition key, and goes back"):
            self.stop(1)
            self.try_undeclared(1)
        self.cluster.kill(*NODES)
        self.loads.nodes = []
        self.try_undeclared(*NODES)
        with self.phase("all nodes are refused without a partition key, and go back"):
            pass

    def go_half_way_and_back(self, border: str, kills: bool) -> None:
        earlier = self.format(3)
        with self.phase("two nodes are upgraded"):
            self.replace(1, self.new, lags=not kills)
            self.replace(2, self.new)
            # In the second round, the old node splits the groups, and the others lead afterwards.
            leader = 3 if kills else 1
            self.lead(leader)
            for keyspace in KEYSPACES:
                self.split(leader, keyspace, border)
            self.wait_for_progress()
            self.lead(2)
            if not kills:
                self.replace(3, self.old, lags=True)
        formats = [self.format(node) for node in NODES]
        expect(formats == [earlier] * 3, f"the format stays {earlier}: {formats}")
        with self.phase(f"back after {'SIGKILL' if kills else 'SIGTERM'}"):
            self.replace(2, self.old, kills)
            self.lead(1)
            self.replace(1, self.old, kills)
            self.lead(1)

    def finish(self) -> None:
        with self.phase("all nodes are upgraded"):
            for node in NODES:
                self.replace(node, self.new)
            members = self.ask(3, "/v1/cluster/members")
            newest = max(member["format"] or 0 for member in members)
            wait_until(f"format {newest}", lambda: all(self.format(n) == newest for n in NODES))
        self.cluster.kill(*NODES)
        self.loads.nodes = []
        self.start(self.new, *NODES)
        with self.phase("all nodes are restarted"):
            pass

        def have_expired() -> bool:
            self.loads.verify_accounts(1)
            return not self.loads.open_holds

        carried = self.loads.carried_holds
        wait_until("all holds expire", have_expired)
        self.loads.carried_holds = carried
        self.verify()

    def expect_refusal(self) -> None:
        self.cluster.kill(*NODES)
        self.cluster.program = str(self.old)
        self.cluster.start(1)
        name = self.cluster.name(1)
        status, log = self.processes.wait(name), self.processes.log(name, lines=1)
        expect(status == 1 and "format" in log, f"the old program refuses the folder: {log}")

    def run(self) -> str:
        self.start(self.old, *NODES)
        # Placement would merge the groups, and move their leaders.
        self.ask(1, "/v1/cluster/policy", {"balancing": False, "dividing": False})
        earlier = self.format(1)
        with self.phase("before the roll-out"):
            pass
        self.forget_the_upgrade_step()
        self.go_half_way_and_back("c", kills=False)
        self.go_half_way_and_back("v", kills=True)
        self.finish()
        expect(len(self.receivers) == 2, "each program installs a snapshot of the other")
        expect(self.loads.carried_holds, "some holds expire in a later phase")
        if (later := self.format(1)) > earlier:
            self.expect_refusal()
        else:
            with self.phase("all nodes are back"):
                for node in NODES:
                    self.replace(node, self.old)
        counts = Counter(name.split("-")[0] for name in self.loads.acknowledged)
        return (
            f"format {earlier} to {later}, and twice back from half-way: {counts['transfer']} "
            f"closures, {counts['hold']} deadlines ({self.loads.carried_holds} across phases), "
            f"{counts['row']} rows, {len(self.loads.deleted)} deleted tenants"
        )


def link(tree: str, executable: Path, *further_files: Path) -> Path:
    sources = shutil.copytree(Path(__file__).with_name("Program"), f"{executable}-sources")
    for file in further_files:
        shutil.copy(file, sources)
    run(Path(tree, "scripts/release-program"), sources, Path(tree, ".build/release"), executable)
    return executable


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        with Processes() as processes:
            old = link(sys.argv[1], processes.folder / "old")
            undeclared = link(sys.argv[2], processes.folder / "undeclared")
            declarations = Path(__file__).with_name("Declarations.swift")
            new = link(sys.argv[2], processes.folder / "new", declarations)
            roll_out = RollOut(processes, old, undeclared, new)
            print(f"roll-out: {roll_out.run()}")
    except Failure as failure:
        sys.exit(f"failed: {failure}")


if __name__ == "__main__":
    main()
