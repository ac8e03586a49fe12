"""The four kinds of load, and what each expects of the cluster afterwards."""

import itertools
import json
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kraft_cluster import Cluster, Failure, expect, request, wait_until

KEYSPACES = ("wallets", "ledger-sql")
# Each keyspace begins with two groups, whose border is "m".
NAMES = ("ada", "eve", "sam", "zoe")
HOLD_MILLISECONDS = (20, 500, 3_000, 15_000)
LIVING_TENANTS = 2

Account = dict[str, str]
Entry = dict[str, Any]


def account(keyspace: str, name: str = "ada") -> Account:
    return {"keyspace": keyspace, "name": name}


ACCOUNTS = [account(keyspace, name) for keyspace in KEYSPACES for name in NAMES]


class Loads:
    """Each step makes one attempt through one node, and returns whether it was acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.steps = {
            "closures": self.transfer, "holds": self.hold, "rows": self.insert,
            "tenants": self.change_tenants,
        }
        # The nodes that serve. They change only between two steps of the tenants, because a node
        # that opens a deleted tenant would create it again.
        self.nodes: list[int] = []
        self.tenants_lock = threading.Lock()
        self.tenants: dict[str, set[str]] = {}
        self.deleted: list[str] = []
        self.acknowledged: set[str] = set()
        # The attempts whose errors promise that they have no effect.
        self.refused: set[str] = set()
        self.open_holds: set[str] = set()
        # Holds that were open in one verification, and had expired in the next.
        self.carried_holds = 0
        self.last_error = ""
        self._numbers = itertools.count()

    def post(self, node: int, route: str, body: object) -> tuple[int, Any]:
        answer = request(self.cluster.address(node), "POST", f"/{route}", json.dumps(body))
        if answer.status == 0 and node in self.nodes:
            self.cluster.processes.expect_running(self.cluster.name(node))
        if answer.status != 200:
            self.last_error = f"node {node}, {route}: {answer.status} {answer.text}"
            return answer.status, None
        return 200, json.loads(answer.body)

    def call(self, node: int, route: str, body: object) -> Any:
        """Repeats a request until it succeeds."""
        what = f"node {node} answers {route} {body}"
        return wait_until(what, lambda: self.post(node, route, body)[1])

    def attempt(self, node: int, route: str, kind: str, **fields: object) -> str | None:
        """Returns the id of the write if it was acknowledged."""
        name = f"{kind}-{next(self._numbers)}"
        status, _ = self.post(node, route, {"id": name, **fields})
        if status == 200:
            self.acknowledged.add(name)
            return name
        if status not in (0, 504):
            self.refused.add(name)
        # A node that is stopping may refuse anything.
        is_expected = status in (0, 409, 429, 503, 504) or node not in self.nodes
        expect(is_expected, f"a write meets only an outage: {self.last_error}")
        return None

    def transfer(self, node: int) -> bool:
        sides = dict(zip(("from", "to"), random.sample(ACCOUNTS, 2), strict=True))
        amount = random.randint(1, 99)
        return bool(self.attempt(node, "transfer", "transfer", amount=amount, **sides))

    def hold(self, node: int) -> bool:
        owner, time_to_live = random.choice(NAMES), random.choice(HOLD_MILLISECONDS)
        return bool(self.attempt(
            node, "write", "hold", account=account("wallets", owner), milliseconds=time_to_live))

    def insert(self, node: int) -> bool:
        owner = account("ledger-sql", random.choice(NAMES))
        return bool(self.attempt(node, "write", "row", account=owner))

    def change_tenants(self, node: int) -> bool:
        """Opens a tenant, writes to all tenants, and deletes the second oldest."""
        with self.tenants_lock:
            if node not in self.nodes:
                return False
            number = len(self.tenants) + len(self.deleted)
            name = f"tenant-{number}{'-sql' * (number % 2)}"
            self.open(self.nodes, [name])
            self.tenants[name] = set()
            for tenant, written in self.tenants.items():
                written.add(wait_until(f"{tenant} takes a write", lambda tenant=tenant: (
                    self.attempt(node, "write", "note", account=account(tenant)))))
            if len(self.tenants) > LIVING_TENANTS:
                self.delete(node, list(self.tenants)[1])
            return True

    def delete(self, node: int, tenant: str) -> None:
        self.verify_tenant(node, tenant)
        wait_until(
            f"{tenant} is deleted", lambda: self.post(node, "delete", tenant)[0] in (200, 404))
        del self.tenants[tenant]
        self.deleted.append(tenant)

    def open(self, nodes: list[int], keyspaces: list[str]) -> None:
        with ThreadPoolExecutor(len(nodes) * len(keyspaces)) as pool:
            pairs = itertools.product(nodes, keyspaces)
            list(pool.map(lambda pair: self.call(pair[0], "open", pair[1]), pairs))

    def verify(self, node: int) -> None:
        """Compares all data with the answers so far. No step may be running."""
        self.verify_accounts(node)
        for tenant in self.tenants:
            self.verify_tenant(node, tenant)
        for tenant in self.deleted:
            status, _ = self.post(node, "write", {"id": "late", "account": account(tenant)})
            expect(status != 200, f"the deleted {tenant} takes no write on node {node}")

    def verify_accounts(self, node: int) -> None:
        statements = [self.call(node, "statement", owner) for owner in ACCOUNTS]
        for owner, statement in zip(ACCOUNTS, statements, strict=True):
            balance, total = statement["balance"], sum(e["amount"] for e in statement["entries"])
            expect(balance == total, f"{owner} has the balance {total}, not {balance}")
        entries = [entry for statement in statements for entry in statement["entries"]]
        self.verify_entries(entries, {n for n in self.acknowledged if not n.startswith("note")})
        holds = [entry for entry in entries if entry["id"].startswith("hold")]
        self.verify_holds(holds)
        total = sum(statement["balance"] for statement in statements) + len(self.open_holds)
        expect(total == 0, f"the total is 0, not {total}")

    def verify_entries(self, entries: list[Entry], acknowledged: set[str]) -> None:
        counts = Counter(entry["id"] for entry in entries)
        faults = {
            "acknowledged writes are missing": acknowledged - counts.keys(),
            "refused writes took effect": self.refused & counts.keys(),
            "writes took effect twice": {e["id"] for e in entries if e["times"] != 1},
            "transfers took effect in part":
                {n for n, count in counts.items() if n.startswith("transfer") and count != 2},
        }
        for fault, names in faults.items():
            if names:
                raise Failure(f"{len(names)} {fault}: {sorted(names)[:5]}")

    def verify_holds(self, holds: list[Entry]) -> None:
        # All nodes share this wall clock, and a group's time is within a second of it.
        latest = (time.time() + 1) * 1_000
        for hold in holds:
            if (expired := hold.get("expired")) is not None:
                expect(hold["due"] <= expired <= latest, f"{hold} hasn't expired early")
                expect(hold["amount"] == 0, f"{hold} has expired once")
        still_open = {hold["id"] for hold in holds if hold.get("expired") is None}
        self.carried_holds += len(self.open_holds - still_open)
        self.open_holds = still_open

    def verify_tenant(self, node: int, tenant: str) -> None:
        statement = self.call(node, "statement", account(tenant))
        self.verify_entries(statement["entries"], self.tenants[tenant])
