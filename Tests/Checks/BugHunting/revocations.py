#!/usr/bin/env python3
"""Makes and revokes tokens under load, on five nodes of which each pair is down once.

Usage: revocations.py KRAFT_NODE

Fails if a write succeeds that was sent over 10 s after its token's revocation was answered, or if
a valid token gets 401. Each pair misses a revocation, and is asked with that token as it starts.
"""

import contextlib
import http.client
import itertools
import json
import math
import random
import secrets
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))

from kraft_cluster import Cluster, Failure, Processes, expect, request, wait_until

NODES = (1, 2, 3, 4, 5)
PAIRS = list(itertools.combinations(NODES, 2))
# A refusal takes 0.3 s, so the load comes from the writers that try no revoked tokens.
WRITERS = list(itertools.product(NODES, (False, False, True, True, True)))
# The guide on security states this time.
STATED_SECONDS = 10
REQUEST_SECONDS = 5
# Only writes that must be refused go to this key, so it also shows those that got no answer.
LATE_KEY = "/v1/kv/late"


@dataclass
class Token:
    id: str
    text: str
    # When its revocation was first sent, and when one was answered.
    valid_until: float = math.inf
    revoked_at: float = math.inf


class Run:
    def __init__(self, cluster, admin):
        self.cluster, self.admin = cluster, admin
        self.up = list(NODES)
        self.is_over = threading.Event()
        self.lock = threading.Lock()
        # By node and kind of answer.
        self.counts = Counter()
        self.faults = Counter()
        self.longest_delay = 0.0
        self.lasting = self.create()
        self.made, self.revoked, self.missed = [self.create()], [], []

    def ask(self, node, token, method, path, body=None):
        """Sends one request on a connection of its own, and judges a 401."""
        headers = {"Authorization": f"Bearer {token.text}"}
        address = self.cluster.address(node)
        answer = request(address, method, path, body, headers, seconds=REQUEST_SECONDS)
        self.check_refusal(node, token, answer.status)
        return answer

    def check_refusal(self, node, token, status):
        if status == 401 and time.monotonic() < token.valid_until:
            with self.lock:
                self.faults[f"node {node} answered 401 to a valid token"] += 1

    def manage(self, method, path, body, statuses):
        """Asks random nodes until one answers with one of `statuses`."""

        def attempt():
            node = random.choice(self.up)
            answer = self.ask(node, self.admin, method, f"{path}?timeout_ms=2000", body)
            return (node, answer) if answer.status in statuses else None

        return wait_until(f"{method} {path} with the nodes {self.up}", attempt, seconds=30)

    def create(self):
        """Makes a token, and uses it at once on another node."""
        node, answer = self.manage("POST", "/v1/tokens", '{"name":"load","role":"write"}', [201])
        made = json.loads(answer.body)
        token = Token(made["id"], made["token"])
        other = random.choice([each for each in self.up if each != node])
        self.ask(other, token, "PUT", "/v1/kv/first?timeout_ms=1000", "v")
        return token

    def revoke(self, token):
        token.valid_until = time.monotonic()
        # An attempt without an answer may have revoked it.
        self.manage("DELETE", f"/v1/tokens/{token.id}", None, [200, 404])
        token.revoked_at = time.monotonic()
        self.revoked.append(token)

    def replace_tokens(self):
        while not self.is_over.wait(0.5):
            self.made.append(self.create())
            self.revoke(self.made[-2])

    def write(self, node, tries_revoked):
        """Writes on a connection that stays open."""
        connection = http.client.HTTPConnection(self.cluster.address(node), timeout=REQUEST_SECONDS)
        with contextlib.closing(connection):
            while not self.is_over.wait(0.01):
                revoked = [*self.revoked[-1:], *self.missed[-4:]] if tries_revoked else []
                token = random.choice([self.lasting, self.made[-1], *revoked])
                sent = time.monotonic()
                is_late = sent - token.revoked_at > STATED_SECONDS
                key = LATE_KEY if is_late else f"/v1/kv/{random.randrange(100)}"
                headers = {"Authorization": f"Bearer {token.text}"}
                try:
                    connection.request("PUT", f"{key}?timeout_ms=1000", "v", headers)
                    answer = connection.getresponse()
                    answer.read()
                except (OSError, http.client.HTTPException):
                    connection.close()
                    continue
                self.check_refusal(node, token, answer.status)
                with self.lock:
                    self.counts[node, answer.status, is_late] += 1
                    if answer.status == 200:
                        self.longest_delay = max(self.longest_delay, sent - token.revoked_at)
                    if answer.status == 200 and is_late:
                        self.faults[f"node {node} took a write with a revoked token"] += 1

    def wait_for_answers(self, status, is_late):
        """Waits until each node that is up has answered one more write in this way."""
        before = {node: self.counts[node, status, is_late] for node in self.up}
        wait_until(
            f"the nodes {self.up} answer {status} to a {'revoked' if is_late else 'valid'} token",
            lambda: all(self.counts[node, status, is_late] > before[node] for node in before),
            seconds=30,
        )

    def take_down(self, pair, token):
        """Revokes a token while two nodes are down, and starts them after the stated time."""
        cluster = self.cluster
        killed, stopped = random.sample(pair, 2)
        print(f"kill -9 of node {killed}, SIGTERM to node {stopped}", flush=True)
        self.up = [node for node in NODES if node not in pair]
        cluster.kill(killed)
        expect(cluster.processes.stop(cluster.name(stopped)) == 0, f"node {stopped} exits with 0")
        self.revoke(token)
        self.missed.append(token)
        self.wait_for_answers(200, is_late=False)
        time.sleep(max(0, token.revoked_at + STATED_SECONDS - time.monotonic()))
        self.wait_for_answers(401, is_late=True)
        cluster.start(*pair)
        self.up = list(NODES)
        self.wait_for_answers(401, is_late=True)

    def run(self):
        tokens = [self.create() for _ in PAIRS]
        with ThreadPoolExecutor(len(WRITERS) + 1) as pool:
            try:
                jobs = [pool.submit(self.write, *writer) for writer in WRITERS]
                jobs.append(pool.submit(self.replace_tokens))
                self.wait_for_answers(200, is_late=False)
                for pair, token in zip(PAIRS, tokens, strict=True):
                    self.take_down(pair, token)
                    if any(job.done() for job in jobs):
                        break
                self.wait_for_answers(200, is_late=False)
            finally:
                self.is_over.set()
                self.report()
        for job in jobs:
            job.result()
        expect(not self.faults, "no revoked token writes, and no valid token gets 401")
        _, late = self.manage("GET", LATE_KEY, None, [200, 404])
        expect(late.status == 404, "no write with a revoked token has taken effect")

    def report(self):
        with self.lock:
            statuses = Counter()
            for (_, status, _), count in self.counts.items():
                statuses[status] += count
            for fault, count in self.faults.items():
                print(f"revocations: {fault}, {count} times", file=sys.stderr)
        print(
            f"summary: {len(self.revoked)} revocations; writes by status: "
            f"{dict(sorted(statuses.items()))}; the longest delay from a revocation's answer to "
            f"the sending of a write that succeeded: {self.longest_delay:.2f} s"
        )


def main(program):
    with Processes() as processes:
        admin, file = Token("admin", secrets.token_hex(32)), processes.folder / "admin-token"
        file.write_text(admin.text)
        flags = ["--groups", "2", "--admin-token-file", str(file)]
        cluster = Cluster(processes, program, flags, founders=NODES)
        cluster.start(*NODES)
        cluster.wait_until_ready()
        run = Run(cluster, admin)

        def has_five_voters():
            answer = run.ask(1, admin, "GET", "/v1/groups/kraft.1")
            replicas = json.loads(answer.body)["replicas"] if answer.status == 200 else []
            return sum(replica["kind"] == "voter" for replica in replicas) == len(NODES)

        wait_until("the tokens' group has five voters", has_five_voters, seconds=60)
        run.run()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        main(sys.argv[1])
    except Failure as failure:
        sys.exit(f"revocations: {failure}")
