#!/usr/bin/python3 -B
"""Runs the pods of Examples/Deployment/statefulset.yaml as hosts in network namespaces.

    Tests/Checks/Deployment/hosts.py BIN_FOLDER_OR_EXECUTABLE

The hosts listen on all addresses, with TLS and tokens, and know each other only by names. The names
resolve late, then slowly, then to other addresses. A fourth host joins, the cluster is backed up,
the fourth is drained, and no write is lost. Then another cluster is founded on IPv6 alone.
Nothing outside the test's own namespaces is changed.
"""

import os
import shutil
import sys
import time
from functools import partial
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../scripts"))

import manifest
from isolation import isolate
from kraft_cluster import SCRIPT_SECONDS, Failure, Processes, expect, request, run, wait_until
from name_server import NameServer
from pods import (
    BRIDGE,
    BRIDGE_IPV6,
    PROBE,
    Pod,
    add_ipv6,
    find_executable,
    make_image,
    prepare,
    service_name,
)

# No host has it. It comes first in the service's answer, and also when that is sorted.
DEAD_ADDRESS = "10.77.0.100"
SLOW_SECONDS = 6


class Scenario:
    def __init__(self, processes):
        self.stateful_set = manifest.stateful_set()
        self.processes = processes
        self.service = service_name(self.stateful_set)
        self.name_server = NameServer(BRIDGE)
        self.pods = []
        self.written = {}

    def add_pod(self):
        number = self.stateful_set["spec"]["ordinals"]["start"] + len(self.pods)
        self.pods.append(Pod(self.stateful_set, number, self.processes, os.environ["PATH"]))
        self.pods[-1].start()

    def publish_names(self):
        names = {f"{pod.name}.{self.service}": [pod.address] for pod in self.pods}
        names[self.service] = [DEAD_ADDRESS] + [pod.address for pod in self.pods]
        self.name_server.names = names

    def command(self, *arguments):
        url = f"{self.service}:{self.pods[0].ports['http']}"
        credentials = {"KRAFT_TLS_CA": "certs/ca.pem", "KRAFT_TOKEN": self.pods[0].token}
        return run("kraft-node", *arguments, "--url", url, env=os.environ | credentials)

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

    def expect_all_writes(self, name, ask):
        for key, value in self.written.items():
            answer = ask("GET", f"/v1/kv/{key}")[:2]
            expect(answer == (200, value.encode()), f"{name} has {key}, not {answer}")

    def names_resolve_late(self):
        expect("replicas" not in self.stateful_set["spec"], "applying the file deletes no pods")
        strategy = self.stateful_set["spec"].get("updateStrategy", {})
        expect(strategy.get("type") == "OnDelete", "applying the file restarts no pods")
        create_secret()
        for _ in range(3):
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
        self.expect_all_writes("the restored node", partial(request, default))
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
            self.expect_all_writes(pod.name, pod.request)
            pod.expect_to_refuse_strangers()

    def a_drained_pod_is_not_ready(self):
        first, second, third = self.pods

        def command(*words):
            return first.execute(f"kraft-node {' '.join(words)} --timeout 2m")

        # The drain can't end while another node is in maintenance.
        command("member", "maintenance", str(second.number), "on", "--wait")
        plan = command("member", "drain", str(third.number)).strip()
        wait_until(f"{third.name} isn't ready",
                   lambda: "is leaving" in third.request("GET", "/readyz").text)
        self.write([third])
        command("plan", "cancel", plan)
        self.wait_until_whole()

    def found_on_ipv6(self):
        self.stop(self.pods)
        if ipv6 := add_ipv6():
            self.name_server = NameServer(BRIDGE_IPV6)
        else:
            print("hosts: this system has no IPv6, so the pods keep IPv4")
        for pod in self.pods:
            shutil.rmtree(pod.volume)
            pod.move(100 + pod.number, ipv6)
        self.publish_names()
        for pod in self.pods:
            pod.start()
        first, last = self.pods[0], self.pods[-1]
        first.execute(manifest.documented("kraft-node init"))
        wait_until("all pass their probes", lambda: all(
            pod.passes("livenessProbe") and pod.passes("readinessProbe") for pod in self.pods
        ))
        first.execute("kraft-node kv put greeting hello --timeout 1m")
        value = first.execute(
            f"kraft-node kv get greeting --timeout 1m --url {last.name}.$DOMAIN:8001"
        )
        expect(value.strip() == "hello", f"{last.name} has the value, not {value}")
        last.expect_to_refuse_strangers()


def create_secret():
    """Runs the README's commands, with a shell function in the place of kubectl."""
    commands = manifest.procedure("kubectl create secret")
    run("sh", "-ec", f'kubectl() {{ printf "%s\\n" "$@" >arguments; }}\n{commands}')
    words = Path("arguments").read_text().splitlines()
    folder = Path("secrets", words[3])
    folder.mkdir(parents=True)
    for word in words[4:]:
        flag, key, source = word.split("=", 2)
        expect(flag == "--from-file", f"{key} isn't in kubectl's arguments, which others can see")
        shutil.copy(source, folder / key)


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: Tests/Checks/Deployment/hosts.py BIN_FOLDER_OR_EXECUTABLE")
    executable = find_executable(sys.argv[1])
    folder = isolate("hosts", SCRIPT_SECONDS, PROBE)
    prepare(folder)
    os.environ["PATH"] = make_image("bin", executable)
    with Processes(folder) as processes:
        play(Scenario(processes))


def play(scenario):
    for step in [
        scenario.names_resolve_late, scenario.init_through_the_service,
        scenario.reconnect_with_a_slow_name_server, scenario.all_addresses_change,
        scenario.a_fourth_joins, scenario.the_fourth_moves, scenario.back_up_and_restore,
        scenario.drain_the_fourth, scenario.a_drained_pod_is_not_ready,
        scenario.found_on_ipv6,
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
        f"TLS, join, backup, drain, IPv6; {len(scenario.written)} writes, 0 lost"
    )


main()
