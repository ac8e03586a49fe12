#!/usr/bin/python3 -B
"""Runs the pods of Examples/Deployment/statefulset.yaml as hosts in network namespaces.

    Tests/Deployment/hosts.py BIN_FOLDER_OR_EXECUTABLE

The hosts listen on all addresses and know each other only by names. The names resolve late, then
slowly, then to other addresses. A fourth host joins, the cluster is backed up, the fourth is
drained, and no write is lost. Nothing outside the test's own namespaces is changed.
"""

import json
import os
import re
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../scripts"))

from isolation import SYSTEM_PATH, isolate
from kraft_cluster import SCRIPT_SECONDS, Failure, Processes, expect, request, run, skip, wait_until
from name_server import NameServer

try:
    import yaml
except ImportError:
    skip("python3-yaml is missing")

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..")
NAMESPACE = "shop"
BRIDGE = "10.77.0.1"
# No host has it. It comes first in the service's answer, and also when that is sorted.
DEAD_ADDRESS = "10.77.0.100"
SLOW_SECONDS = 6
PROBE = "ip link add name hub type bridge; ip link add name near type veth peer name far"


class Pod:
    """Does for one pod what Kubernetes would: an address, a volume, the command, the probes."""

    def __init__(self, stateful_set, number, processes):
        self.number, self.processes = number, processes
        self.name = f"{stateful_set['metadata']['name']}-{number}"
        self.container = stateful_set["spec"]["template"]["spec"]["containers"][0]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.volume = f"{processes.folder}/{self.name}"
        self.enter = ["nsenter", f"--net=/run/netns/{self.name}"]
        os.mkdir(self.volume)
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", "name", self.name, "up", "master", "hub", "type", "veth",
            "peer", "name", "eth0", "netns", self.name)
        for link in ["lo", "eth0"]:
            run(*self.enter, "ip", "link", "set", link, "up")
        self.move(100 + number)

    def move(self, last_byte):
        self.address = f"10.77.0.{last_byte}"
        run(*self.enter, "ip", "-4", "address", "flush", "dev", "eth0")
        run(*self.enter, "ip", "address", "add", f"{self.address}/24", "dev", "eth0")

    def start(self):
        fields = {"metadata.name": self.name, "metadata.namespace": NAMESPACE}
        environment = {"PATH": os.environ["PATH"]}

        def expand(text):
            text = re.sub(r"\$\((\w+)\)", lambda name: environment.get(name[1], name[0]), text)
            return text.replace(self.container["volumeMounts"][0]["mountPath"], self.volume)

        for variable in self.container["env"]:
            field = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            environment[variable["name"]] = fields[field] if field else expand(variable["value"])
        command = map(expand, self.container["command"] + self.container.get("args", []))
        self.processes.start(self.name, [*self.enter, *command], env=environment, cwd=self.volume)
        wait_until(f"{self.name} starts", lambda: self.passes("startupProbe"))

    def request(self, method, path, body=None, **options):
        return request(f"{self.address}:{self.ports['http']}", method, path, body, **options)

    def passes(self, kind):
        self.processes.expect_running(self.name)
        probe = self.container[kind]
        address = f"{self.address}:{self.ports[probe['httpGet']['port']]}"
        answer = request(address, "GET", probe["httpGet"]["path"], seconds=probe["timeoutSeconds"])
        return answer.status == 200

    def members(self):
        status, body, _ = self.request("GET", "/v1/cluster/members")
        return {member["id"]: member for member in json.loads(body)} if status == 200 else {}


class Scenario:
    def __init__(self, processes):
        with open(f"{ROOT}/Examples/Deployment/statefulset.yaml") as file:
            self.stateful_set = next(
                item for item in yaml.safe_load_all(file) if item["kind"] == "StatefulSet"
            )
        self.processes = processes
        self.service = f"{self.stateful_set['spec']['serviceName']}.{NAMESPACE}.svc.cluster.local"
        self.name_server = NameServer(BRIDGE)
        self.pods = []
        self.written = {}

    def add_pod(self):
        number = self.stateful_set["spec"]["ordinals"]["start"] + len(self.pods)
        self.pods.append(Pod(self.stateful_set, number, self.processes))
        self.pods[-1].start()

    def publish_names(self):
        names = {f"{pod.name}.{self.service}": [pod.address] for pod in self.pods}
        names[self.service] = [DEAD_ADDRESS] + [pod.address for pod in self.pods]
        self.name_server.names = names

    def command(self, *arguments):
        url = f"{self.service}:{self.pods[0].ports['http']}"
        return run("kraft-node", *arguments, "--url", url)

    def stop(self, pods):
        for pod in pods:
            self.processes.started[pod.name].terminate()
        for pod in pods:
            status = self.processes.wait(pod.name)
            expect(status == 0, f"{pod.name} ends with 0, not {status}")

    def wait_until_whole(self):
        def is_whole(pod):
            alive = {id for id, member in pod.members().items() if member["status"] == "alive"}
            return pod.passes("readinessProbe") and alive == {other.number for other in self.pods}

        wait_until("all are ready and hear each other", lambda: all(map(is_whole, self.pods)))

    def write(self, pods):
        for pod in pods * 10:
            key, value = f"key-{len(self.written)}", f"through {pod.name}"
            answer = pod.request("PUT", f"/v1/kv/{key}", value)
            expect(200 <= answer.status < 300, f"{pod.name} takes a write, not {answer[:2]}")
            self.written[key] = value

    def expect_all_writes(self, address):
        for key, value in self.written.items():
            answer = request(address, "GET", f"/v1/kv/{key}")[:2]
            expect(answer == (200, value.encode()), f"{address} has {key}, not {answer}")

    def names_resolve_late(self):
        for _ in range(self.stateful_set["spec"]["replicas"]):
            self.add_pod()
        first, missing = self.pods[0], f"{self.pods[1].name}.{self.service}"
        wait_until(f"/readyz has {missing}",
                   lambda: missing in first.request("GET", "/readyz").text)
        wait_until("the log says so too",
                   lambda: "can't be reached" in self.processes.log(first.name, lines=1000))
        for pod in self.pods:
            wait_until(f"{pod.name} is alive", lambda pod=pod: pod.passes("livenessProbe"))
            expect(not pod.passes("readinessProbe"), f"{pod.name} isn't ready before init")
        self.publish_names()

    def init_through_the_service(self):
        self.command("init")
        self.wait_until_whole()
        self.write(self.pods)

    def reconnect_with_a_slow_name_server(self):
        self.name_server.delay_seconds = SLOW_SECONDS
        first, restarted, last = self.pods
        self.stop([restarted])
        restarted.start()
        self.write([first, last])
        self.wait_until_whole()
        self.write(self.pods)
        expect(self.name_server.delayed_count > 0, "the slow name server was asked")
        self.name_server.delay_seconds = 0

    def all_addresses_change(self):
        self.stop(self.pods)
        for pod in self.pods:
            pod.move(200 + pod.number)
            pod.start()
        # The node with the highest id dials nobody.
        wait_until("the nodes have got stale addresses",
                   lambda: all(pod.address in self.name_server.clients for pod in self.pods[:-1]))
        self.publish_names()
        self.wait_until_whole()
        self.write(self.pods)

    def a_fourth_joins(self):
        self.add_pod()
        self.publish_names()
        self.wait_until_whole()
        first, fourth = self.pods[0], self.pods[-1]
        wait_until(f"{fourth.name} gets replicas",
                   lambda: first.members().get(fourth.number, {}).get("replicas"))
        self.write(self.pods)

    def the_fourth_moves(self):
        fourth = self.pods[-1]
        self.stop([fourth])
        fourth.move(200 + fourth.number)
        self.publish_names()
        fourth.start()
        self.wait_until_whole()
        self.write([fourth])

    def back_up_and_restore(self):
        self.command("backup", "--to", "backup")
        # Now each connection to the service may lead to another node.
        self.name_server.names[self.service].remove(DEAD_ADDRESS)
        for number in range(3):
            self.command("backup", "--to", f"backup-{number}", "--timeout", "60000")
        self.publish_names()
        self.processes.start("restored", ["kraft-node", "run"])
        default = "127.0.0.1:8001"
        wait_until("a node starts", lambda: request(default, "GET", "/readyz").status == 200)
        run("kraft-node", "restore", "--from", "backup")
        self.expect_all_writes(default)
        status = self.processes.stop("restored")
        expect(status == 0, f"the restored node ends with 0, not {status}")

    def drain_the_fourth(self):
        fourth = self.pods[-1]
        self.command("member", "drain", str(fourth.number), "--wait")
        self.stop([self.pods.pop()])
        self.publish_names()
        self.wait_until_whole()
        for pod in self.pods:
            expect(pod.members()[fourth.number]["status"] == "left", f"{fourth.name} has left")
            self.expect_all_writes(f"{pod.address}:{pod.ports['http']}")


def prepare(folder, executable):
    """Makes the network, and has all lookups go to the test's name server."""
    os.chdir(folder)
    os.mkdir("bin")
    os.symlink(executable, "bin/kraft-node")
    os.environ["PATH"] = f"{folder}/bin:{SYSTEM_PATH}"
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    files = {"resolv.conf": f"nameserver {BRIDGE}\n", "nsswitch.conf": "hosts: dns\n"}
    for name, text in files.items():
        target = os.path.realpath(f"/etc/{name}")
        # With systemd-resolved, it is a link into /run.
        if target.startswith("/run/"):
            os.makedirs(os.path.dirname(target), exist_ok=True)
            open(target, "w").close()
        with open(name, "w") as file:
            file.write(text)
        run("mount", "--no-mtab", "--bind", name, target)
    run("ip", "link", "add", "name", "hub", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{BRIDGE}/24", "dev", "hub")


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: Tests/Deployment/hosts.py BIN_FOLDER_OR_EXECUTABLE")
    executable = os.path.abspath(sys.argv[1])
    if os.path.isdir(executable):
        executable += "/kraft-node"
    if not os.access(executable, os.X_OK):
        sys.exit(f"hosts: {executable} is not an executable")
    folder = isolate("hosts", SCRIPT_SECONDS, PROBE)
    prepare(folder, executable)
    with Processes(folder) as processes:
        play(Scenario(processes))


def play(scenario):
    for step in [
        scenario.names_resolve_late, scenario.init_through_the_service,
        scenario.reconnect_with_a_slow_name_server, scenario.all_addresses_change,
        scenario.a_fourth_joins, scenario.the_fourth_moves, scenario.back_up_and_restore,
        scenario.drain_the_fourth,
    ]:
        name, started = step.__name__.replace("_", " "), time.monotonic()
        try:
            step()
        except Failure as failure:
            for pod in scenario.pods:
                print(f"{pod.name}: /readyz {pod.request('GET', '/readyz', seconds=5)[:2]}")
            print(f"summary: hosts: FAILED at '{name}': {failure}")
            sys.exit(1)
        print(f"hosts: {name}: {time.monotonic() - started:.1f} s")
    print(
        "summary: hosts: the StatefulSet's pods with late, slow and changing names: "
        f"join, backup, drain; {len(scenario.written)} writes, 0 lost"
    )


main()
