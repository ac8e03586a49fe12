#!/usr/bin/python3 -B
"""Plays the life of Examples/Deployment/statefulset.yaml with real nodes, under checked load.

It founds a cluster and then runs the phases, with the commands of the README. No request at a
ready pod may fail. No acknowledged write may be lost, except that the restore may lose those
since its first snapshot. Nothing outside the test's own namespaces is changed.
"""

import argparse
import json
import os
import re
import shutil
import signal
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../scripts"))

from checked_load import CheckedLoad
from controller import Controller
from isolation import isolate
from kraft_cluster import SCRIPT_SECONDS, Failure, Processes, expect, run, wait_until
from manifest import documented
from pods import PROBE, find_executable, make_image, prepare

PHASES = ["grow", "upgrade", "disks", "shrink", "restore"]
SNAPSHOT_GAP_SECONDS = 3
# It stands for the default of five minutes.
REPLACE_AFTER_MS = 10_000
SHOWN_FAULTS = 20
# Releases before 0.6.0 refuse a request that waits at a replica while that replica is moved away.
RELEASED_FAULT = "the group is stopped on this node"


class Life:
    def __init__(self, processes, first_image, image):
        self.first_image, self.image = first_image, image
        self.faults = []
        self.controller = Controller(processes, self.faults)
        self.pods = self.controller.pods
        self.load = CheckedLoad(self.controller.endpoints, self.faults)

    def execute(self, start, number=0):
        """Runs a command of the README about the pod `number`, in another pod."""
        return self.pods[2 if number == 1 else 1].execute(f"N={number}; {documented(start)}")

    def repeat(self, start, number=0):
        """The same for a command that the README says to repeat until it succeeds."""
        failures = []

        def succeeds():
            try:
                self.execute(start, number)
            except Failure as failure:
                failures.append(failure)
                time.sleep(1)
                return False
            return True

        try:
            wait_until(start, succeeds)
        except Failure:
            raise failures[-1] from None

    def set_policy(self, policy):
        answer = self.pods[1].request("POST", "/v1/cluster/policy", json.dumps(policy))
        expect(answer.status == 200, f"the policy is set, not {answer[:2]}")

    def wait_until_settled(self):
        def is_settled():
            members = self.pods[1].members().values()
            holders = {it["id"] for it in members if it["status"] == "alive" and it["replicas"]}
            return holders == self.controller.kubelets.keys()

        self.controller.wait_until_available()
        wait_until("each pod is a member with replicas", is_settled)

    def found(self):
        self.controller.apply(self.first_image)
        self.controller.scale(3)
        with self.load.running(allows_outage=True):
            wait_until("the pods run", lambda: all(
                pod.passes("startupProbe") for pod in self.controller.existing()
            ))
            self.execute("kraft-node init")
            self.wait_until_settled()

    def grow(self):
        with self.load.running():
            self.controller.scale(5)
            self.wait_until_settled()
            self.controller.apply(self.controller.image)
            expect(len(self.controller.existing()) == 5, "applying the file again deletes no pods")

    def upgrade(self):
        with self.load.running():
            self.controller.apply(self.image)
            wait_until("the cluster uses the newest format",
                       lambda: "not upgraded" not in self.execute("kraft-node status"))

    def disks(self):
        """Pods with even numbers wait to be readmitted. For the others, `leave` ends the wait."""
        default = json.loads(self.pods[1].request("GET", "/v1/cluster/policy").body)
        with self.load.running():
            for pod in self.controller.existing():
                if waits := pod.number % 2 == 0:
                    self.set_policy({"replace_after_ms": REPLACE_AFTER_MS})
                self.repeat("kraft-node member can-stop", pod.number)
                self.controller.delete(pod.number)
                shutil.rmtree(pod.volume)
                self.controller.create(pod.number)
                if not waits:
                    wait_until(f"{pod.name} runs", lambda pod=pod: pod.passes("startupProbe"))
                    self.execute("kraft-node member leave", pod.number)
                self.controller.wait_until_available(pod.number)
                self.set_policy({"replace_after_ms": default["replace_after_ms"]})
            self.wait_until_settled()

    def shrink(self):
        if self.controller.replicas == 3:
            self.grow()
        with self.load.running():
            for number in [5, 4]:
                self.repeat("kraft-node member can-stop", number)
                self.controller.scale(number - 1)
                self.execute("kraft-node member leave", number)
                shutil.rmtree(self.pods[number].volume)
            self.wait_until_settled()

    def restore(self):
        pods = self.controller.existing()
        kept_count = len(self.load.acknowledged)
        for pod in pods:
            # The clients pause, because this copy halts the node, unlike a real snapshot.
            take_snapshot(pod)
            with self.load.running():
                time.sleep(SNAPSHOT_GAP_SECONDS)
        self.load.read_all()
        self.controller.scale(0)
        for pod in pods:
            shutil.rmtree(pod.volume)
            os.rename(f"{pod.volume}.snapshot", pod.volume)
        del self.load.acknowledged[kept_count:]
        with self.load.running(allows_outage=True):
            self.controller.scale(len(pods))
            wait_until("the pods run", lambda: all(pod.passes("startupProbe") for pod in pods))
            urls = ",".join(f"{pod.name}.$DOMAIN:8001" for pod in pods)
            print(self.pods[1].execute(f"URLS={urls}; {documented('kraft-node recover')}"), end="")
            self.wait_until_settled()

    def excuse_released_faults(self):
        for fault in [fault for fault in self.faults if RELEASED_FAULT in fault]:
            print(f"statefulset: a known fault of the earlier release: {fault}")
            self.faults.remove(fault)

    def check(self):
        self.load.read_all()
        self.repeat("kraft-node explain")


def take_snapshot(pod):
    """Copies a volume as it is at one moment."""
    pod.process.send_signal(signal.SIGSTOP)
    try:
        os.waitid(os.P_PID, pod.process.pid, os.WSTOPPED)
        run("cp", "-a", pod.volume, f"{pod.volume}.snapshot")
    finally:
        pod.process.send_signal(signal.SIGCONT)


def has_released_fault(executable):
    version = re.search(r"(\d+)\.(\d+)\.\d+", run(executable, "--version"))
    return not version or (int(version[1]), int(version[2])) < (0, 6)


def play(life, phases, is_first_faulty):
    for phase in ["found", *phases, "check"]:
        started, count = time.monotonic(), len(life.load.latencies_seconds)
        try:
            getattr(life, phase)()
            if is_first_faulty and life.controller.image == life.first_image:
                life.excuse_released_faults()
            expect(not life.faults, f"no request or probe fails, but {len(life.faults)} did")
        except Failure as failure:
            print(*life.faults[:SHOWN_FAULTS], sep="\n")
            for pod in life.controller.existing():
                print(f"{pod.name}: /readyz {pod.request('GET', '/readyz', seconds=5)[:2]}")
            print(f"summary: statefulset: FAILED at '{phase}': {failure}")
            return False
        latencies = life.load.latencies_seconds[count:]
        print(f"statefulset: {phase}: {time.monotonic() - started:.0f} s, "
              f"{len(latencies)} requests, the slowest took {max(latencies):.1f} s")
    print(f"summary: statefulset: found, {', '.join(phases)}: "
          f"{len(life.load.latencies_seconds)} requests, 0 failed at this version; "
          f"{len(life.load.acknowledged)} writes, 0 lost")
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("node", type=find_executable, help="kraft-node, or its folder")
    parser.add_argument("--phases", nargs="+", choices=PHASES, default=PHASES)
    parser.add_argument("--upgrade-from", type=find_executable, help="an earlier kraft-node")
    parser.add_argument("--logs", type=os.path.abspath, help="a folder for the nodes' logs")
    options = parser.parse_args()
    first = options.upgrade_from if "upgrade" in options.phases else options.node
    if not first:
        parser.error("the phase 'upgrade' needs --upgrade-from")
    folder = isolate("statefulset", SCRIPT_SECONDS, PROBE)
    prepare(folder)
    with Processes(folder) as processes:
        life = Life(processes, make_image("first", first), make_image("bin", options.node))
        has_passed = play(life, options.phases, has_released_fault(first))
        life.controller.stop_probes()
        if options.logs:
            os.makedirs(options.logs, exist_ok=True)
            for log in processes.folder.glob("*.log"):
                shutil.copy(log, options.logs)
            print(f"statefulset: the nodes' logs are in {options.logs}")
    sys.exit(0 if has_passed else 1)


main()
