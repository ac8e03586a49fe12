"""Checks that each server holds the writes that were acknowledged over a port.

Every measured write creates keys that no other write has, so a lost write changes their number.
"""

import json
import time

from kraft_cluster import request, run

from .servers import Servers


def problems(servers: Servers, limit_seconds: float) -> list[str]:
    """Waits a limited time for replicas to catch up, and returns what is still wrong."""
    deadline = time.monotonic() + limit_seconds
    while (found := _wrong_counts(servers) + _differences(servers)) and time.monotonic() < deadline:
        time.sleep(0.1)
    return found


def _wrong_counts(servers: Servers) -> list[str]:
    found = [] if servers.acknowledged_keys else ["no write was acknowledged"]
    for port in servers.redis + servers.replicas:
        # After READONLY, one of our nodes answers from its own replicas.
        commands = "READONLY\nDBSIZE\n" if servers.cluster else "DBSIZE\n"
        answers = run("redis-cli", "-p", str(port), *servers.client_flags, input=commands)
        count = answers.strip().rpartition("\n")[2]
        if not count.isdigit():
            found.append(f"the server on port {port} answers DBSIZE with {count!r}")
        elif not 0 <= int(count) - servers.acknowledged_keys <= servers.unanswered_keys:
            found.append(
                f"the server on port {port} has {count} keys, but {servers.acknowledged_keys} were"
                f" acknowledged and {servers.unanswered_keys} unanswered")
    return found


def _differences(servers: Servers) -> list[str]:
    """Compares the digests of our nodes, which cover all keys, values and versions."""
    nodes: list[dict[str, str | None]] = []
    for port in servers.http:
        answer = request(f"127.0.0.1:{port}", "GET", "/v1/groups", headers=servers.headers)
        if answer.status != 200:
            return [f"the node on port {port} answers /v1/groups with {answer.status}"]
        nodes.append({group["name"]: group["digest"] for group in json.loads(answer.body)})
    return [
        f"the replicas of {name} differ" for name in sorted(set().union(*nodes))
        if not all(node.get(name) and node[name] == nodes[0].get(name) for node in nodes)]
