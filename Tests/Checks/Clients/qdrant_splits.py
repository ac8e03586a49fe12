"""Splits a shard of a collection through a node's own interface."""

import time

import httpx

TIMEOUT_SECONDS = 60


class Split:
    """Orders a split of one of the collection's shards, and returns while it is under way."""

    def __init__(self, url, collection):
        self.http = httpx.Client(base_url=url, timeout=30, trust_env=False)
        keyspace = self.ask("GET", f"/collections/{collection}")["result"]["keyspace"]
        self.shard = min(
            group["name"] for group in self.ask("GET", "/v1/groups?scope=cluster")
            if group.get("keyspace") == keyspace)
        self.plan = self.ask("POST", f"/v1/groups/{self.shard}/split")["plan"]

    def ask(self, method, path):
        answer = self.http.request(method, path)
        assert answer.is_success, f"{method} {path}: {answer.status_code} {answer.text}"
        return answer.json()

    def wait(self):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (plan := self.ask("GET", f"/v1/plans/{self.plan}"))["state"] == "running":
            assert time.monotonic() < deadline, f"the split of {self.shard} doesn't end: {plan}"
            time.sleep(0.05)
        self.http.close()
        assert plan["state"] == "done", f"the split of {self.shard} has failed: {plan}"
