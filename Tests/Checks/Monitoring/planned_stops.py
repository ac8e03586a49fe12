#!/usr/bin/python3 -B
"""Runs clients of all protocols through nine planned restarts and a drain, and then kills a node.

    Tests/Checks/Monitoring/planned_stops.py KRAFT_NODE CLIENTS_PYTHON

No client may get an error answer, and nothing may be done twice. HAProxy has the configuration of
the Redis guide. Prometheus evaluates the shipped rules with their real times. Only the dead node
may fire one. At last the cluster loses its majority, and must send its Redis clients away.
"""

import os
import re
import shutil
import socket
import sys
import time
from pathlib import Path

from prometheus import ROOT, Prometheus

# isort: split
from kraft_cluster import HOST, Cluster, Failure, Processes, expect, run, wait_until

NODES = (1, 2, 3, 4)
RESTARTS = 9
DRAINED, DEAD = 4, 3
# Between two changes, so that clients come back to the node that has restarted.
PAUSE_SECONDS = 3
HTTP_BALANCER = """
listen http
    bind {address}
    option httpchk GET /readyz
"""


class RedisLink:
    def __init__(self, cluster, node):
        self.link = socket.create_connection((HOST, cluster.port(node, "redis")), timeout=60)

    def ask(self, command):
        """Returns "" once the connection is closed."""
        try:
            self.link.sendall(f"{command}\r\n".encode())
            return self.link.recv(1 << 16).decode()
        except ConnectionError:
            return ""


class Scenario:
    def __init__(self, processes, program):
        self.processes = processes
        self.cluster = Cluster(
            processes, program, ["--groups", "4", "--copies", "3"], founders=NODES)
        self.start(*NODES)
        self.prometheus = Prometheus(processes, self.cluster, longest_for=None)
        self.start_haproxy()
        wait_until("Prometheus is ready", lambda: self.prometheus.get("/-/ready").status == 200)
        wait_until("all nodes are scraped", lambda: self.prometheus.values("up") == [1] * 4)

    def start(self, *nodes):
        for node in nodes:
            self.cluster.start(node, flags=["--redis", self.cluster.address(node, "redis")])
        self.cluster.wait_until_ready()

    def addresses(self, service):
        return [self.cluster.address(node, service) for node in NODES]

    def start_haproxy(self):
        def servers(service):
            return "".join(f"    server {each} {each}\n" for each in self.addresses(service))

        guide = (ROOT / "docs/guides/redis.md").read_text()
        text = re.search(r"(?s)```haproxy\n(.*?)```", guide)[1]
        # These nodes have no tokens.
        text = re.sub(r".* AUTH.*\n.*\n", "", text)
        text = re.sub(r"bind .*", f"bind {self.processes.address('redis balancer')}", text)
        text = re.sub(r"(?m)^ +server .*\n", "", text) + servers("redis")
        text += HTTP_BALANCER.format(address=self.processes.address("http balancer"))
        Path("haproxy.cfg").write_text(text + servers("http"))
        program = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
        expect(program, "haproxy is installed")
        self.processes.start("haproxy", [program, "-db", "-f", "haproxy.cfg"])

    def member(self, *words):
        run(self.cluster.program, "member", *words, "--url", self.cluster.url(1))

    def can_stop(self, node):
        try:
            self.member("can-stop", str(node))
        except Failure:
            return False
        return True

    def change_cluster(self):
        for number in range(RESTARTS):
            node = NODES[number % len(NODES)]
            time.sleep(PAUSE_SECONDS)
            wait_until(f"node {node} can stop", lambda node=node: self.can_stop(node))
            expect(self.processes.stop(self.cluster.name(node)) == 0, f"node {node} stops")
            self.start(node)
        time.sleep(PAUSE_SECONDS)
        self.member("drain", str(DRAINED), "--wait", "--timeout", "150s")
        time.sleep(2 * PAUSE_SECONDS)

    def run_clients(self, python):
        clients = self.processes.start("clients", [
            python, "-B", ROOT / "Tests/Checks/Clients/without_retries.py",
            self.processes.address("http balancer"), self.processes.address("redis balancer"),
            ",".join(self.addresses("http")), ",".join(self.addresses("redis")),
        ])
        self.processes.first_line("clients")
        self.change_cluster()
        clients.stdin.close()
        status = self.processes.wait("clients")
        print(Path("clients.out").read_text(), end="", flush=True)
        expect(status == 0, "no client gets an error, and nothing is done twice")

    def past_alerts(self, state):
        query = {"query": f'last_over_time(ALERTS{{alertstate="{state}"}}[1h])'}
        series = self.prometheus.api("query", query)["result"]
        return sorted({each["metric"]["alertname"] for each in series})

    def check_alerts(self):
        print(f"pending for a while: {self.past_alerts('pending')}", flush=True)
        expect(not (fired := self.past_alerts("firing")), f"no alert has fired, not {fired}")
        self.cluster.kill(DEAD)
        self.prometheus.wait_for_alerts(["firing"], {f"KraftNodeUnreachable {DEAD}"})
        fired = self.past_alerts("firing")
        expect(fired == ["KraftNodeUnreachable"], f"only the dead node has fired, not {fired}")
        # The run is too short for most rules to fire, so none may be on its way.
        self.prometheus.wait_for_alerts(["pending"], {"KraftTooFewCopies"})

    def expect_loading(self, node):
        link = RedisLink(self.cluster, node)
        for command, wanted in [
            ("PING", "-LOADING"), ("INFO", "loading:1"), ("GET direct:0", "-LOADING"),
        ]:
            answer = link.ask(command)
            expect(wanted in answer, f"{command} gets {wanted} from node {node}, not {answer!r}")
        expect(link.ask("PING") == "", f"node {node} closes the connection")

    def lose_majority(self):
        idle, local = RedisLink(self.cluster, 1), RedisLink(self.cluster, 1)
        value = idle.ask("GET direct:0")
        expect(local.ask("READONLY") == "+OK\r\n", "READONLY works")
        self.cluster.kill(2)
        wait_until("node 1 closes its connections", lambda: idle.ask("ECHO hello") == "", 60)
        self.expect_loading(1)
        expect(local.ask("GET direct:0") == value, "local reads still work")
        self.cluster.kill(DRAINED)
        self.start(2)
        wait_until("node 1 serves again", lambda: local.ask("PING") == "+PONG\r\n", 60)


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    program, python = map(os.path.abspath, sys.argv[1:])
    began = time.monotonic()
    with Processes() as processes:
        os.chdir(processes.folder)
        scenario = Scenario(processes, program)
        scenario.run_clients(python)
        scenario.expect_loading(DRAINED)
        scenario.check_alerts()
        scenario.lose_majority()
    seconds = time.monotonic() - began
    print(f"{RESTARTS} restarts and a drain without an error; a dead node fires; {seconds:.0f} s")


main()
