"""Servers that are loaded over their ports: three of our nodes, and redis-server."""

import json
import os
import shutil
import socket
import subprocess

from kraft_cluster import Cluster, request

from .processes import cpu_seconds, wait_until

NODES = 3
GROUPS = 8
# Reads ask nobody while the leader's lease lasts.
LEASE_MS = 1000


class Servers:
    """What runs for one measurement. `redis` and `http` are the ports to load, if there are any."""

    def __init__(self, processes, redis=(), http=(), cluster=None, replicas=()):
        self.processes = processes
        self.cluster = cluster
        self.redis = list(redis)
        self.http = list(http)
        self.client_flags = []
        self.headers = {}
        # The ports of Redis' replicas.
        self.replicas = list(replicas)
        # The keys that loads have created, and those of requests that got no answer.
        self.acknowledged_keys = 0
        self.unanswered_keys = 0

    def cpu_seconds(self):
        return sum(cpu_seconds(process) for process in self.processes)


class KraftNodes:
    """Three durable replicas of each group. The leaders are where the elections put them. The node
    that leads a single group is the one to ask, as Redis is."""

    def __init__(self, name, executable, flags=("--redis", "127.0.0.1:0"), groups=GROUPS,
                 security=None, has_leases=True):
        self.name = name
        self.executable = executable
        self.flags = [*flags, "--lease-ms", str(LEASE_MS)] if has_leases else flags
        self.groups = groups
        self.security = security

    def missing(self):
        return None

    def start(self, place, settings):
        if self.security:
            self.security.create(str(place.folder), NODES)
        cluster = Cluster(place, self.executable, [
            *self.flags, "--cluster-id", "peers", "--groups", str(self.groups),
            "--log-level", "warning"])
        for number in cluster.founders:
            cluster.start(number, flags=self.security.node_flags(number) if self.security else [])
        told = [ready_line(cluster, number) for number in cluster.founders]
        servers = Servers(
            list(cluster.running.values()), [port["redis"] for port in told if "redis" in port],
            [port["http"] for port in told], cluster)
        servers.headers = {"api-key": self.security.admin_token} if self.security else {}
        wait_until(
            "a leader of each group", settings.limit, lambda: len(self._leaders(servers)) == NODES)
        if self.groups == 1:
            place = self._leaders(servers)[0][0] - 1
            for ports in (servers.redis, servers.http):
                ports[:] = ports[place:] + ports[:place]
        if self.security:
            servers.client_flags = self.security.client_flags(servers.http[0])
        return servers

    def _leaders(self, servers):
        """The leaders of all groups, from each node that knows them."""
        told = [leaders(port, servers.headers) for port in servers.http]
        return [each for each in told if len(each) == self.groups and all(each)]


def ready_line(cluster, number):
    """The ports that a node tells of when it is ready."""
    words = cluster.processes.first_line(cluster.name(number)).split()
    told = dict(word.split("=", 1) for word in words[1:])
    return {name: int(address.rsplit(":", 1)[1])
            for name, address in told.items() if name in ("http", "redis")}


def leaders(port, headers):
    """The nodes that lead the groups, as far as the node with this port knows."""
    answer = request(f"127.0.0.1:{port}", "GET", "/v1/groups", headers=headers, seconds=5)
    return [group["leader"] for group in json.loads(answer.body)] if answer.status == 200 else []


class Redis:
    """A redis-server that has each write on its disk before it answers. Its replicas sync each
    write too, but it doesn't wait for them."""

    def __init__(self, replicas=0):
        self.name = f"redis, {replicas} replicas" if replicas else "redis, appendfsync always"
        self.replicas = replicas
        self.executable = shutil.which("redis-server")

    def missing(self):
        return None if self.executable else "redis-server isn't installed"

    def start(self, place, settings):
        ports, processes = place.ports(1 + self.replicas), []
        for number, port in enumerate(ports):
            folder = os.path.join(place.folder, str(number))
            os.mkdir(folder)
            processes.append(place.start(f"redis {number}", [
                self.executable, "--port", str(port), "--bind", "127.0.0.1", "--dir", folder,
                "--save", "", "--appendonly", "yes", "--appendfsync", "always",
                "--repl-diskless-sync-delay", "0",
                *(["--replicaof", "127.0.0.1", str(ports[0])] if number else []),
            ], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL))
        wait_until("redis-server", settings.limit, lambda: _replicas(ports[0]) == self.replicas)
        return Servers(processes, redis=ports[:1], replicas=ports[1:])


def _replicas(port):
    """How many are in step with a redis-server; None while it doesn't answer."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
            connection.sendall(b"INFO replication\r\nQUIT\r\n")
            return connection.makefile("rb").read().count(b"state=online")
    except OSError:
        return None
