#!/usr/bin/python3 -B
"""Plays the life of Examples/Deployment/statefulset.yaml with real nodes, under checked load.

Kubernetes' own API server and controllers decide which pods there are.
The script founds a cluster and runs the phases, with the README's commands. No request at a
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
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../scripts"))

from checked_load import CheckedLoad
from control_plane import PROGRAMS, ControlPlane, kubectl
from isolation import isolate
from kraft_cluster import SCRIPT_SECONDS, Failure, Processes, expect, run, wait_until
from machines import Machines
from manifest import FOLDER, documented, procedure
from pods import PROBE, find_executable, make_image, prepare

PHASES = ["upgrade", "grow", "disks", "shrink", "evict", "restart", "restore", "upgrade_tls"]
FILE = FOLDER / "statefulset.yaml"
# How long a pod is watched that must not stop. That exceeds minReadySeconds and preStop's sleep.
WATCH_SECONDS = 15
SNAPSHOT_GAP_SECONDS = 3
# It stands for the default of five minutes.
REPLACE_AFTER_MS = 10_000
SHOWN_FAULTS = 20


class Life:
    def __init__(self, api, processes, images, options):
        self.api, self.options = api, options
        self.file, self.image = FILE, "current"
        self.faults = []
        self.checked_count = 0
        self.machines = Machines(api, processes, images, self.faults)
        self.pods = self.machines.pods
        self.load = CheckedLoad(self.machines.endpoints, self.faults)

    def write_file(self):
        """Puts the image into the file, as the README says."""
        text = re.sub(r"image: \S+", f"image: {self.image}", self.file.read_text())
        Path("statefulset.yaml").write_text(text)

    def apply(self):
        self.write_file()
        kubectl("apply", "--validate=strict", "-f", "statefulset.yaml")

    def uids(self):
        """Those of the pods that run and aren't being deleted."""
        return {
            it["metadata"]["uid"] for it in self.api.list("pods").values()
            if it["status"]["phase"] == "Running" and "deletionTimestamp" not in it["metadata"]
        }

    def scale(self, count):
        kubectl("scale", "statefulset", "kraft", "--replicas", str(count))
        self.wait_until_running(count)

    def wait_until_running(self, count):
        wait_until(f"{count} pods run", lambda: (
            len(self.api.list("pods")) == len(self.uids()) == len(self.machines.running()) == count
            and all(pod.passes("startupProbe") for pod in self.machines.running())
        ))

    def wait_until_available(self):
        count = kubectl("get", "statefulset", "kraft", "--output", "jsonpath={.spec.replicas}")
        self.wait_until_running(int(count))
        for condition in [["pods", "--all", "--for=condition=Ready"],
                          ["sts/kraft", f"--for=jsonpath={{.status.availableReplicas}}={count}"]]:
            kubectl("wait", *condition, "--timeout=1h")

    def take_down_first_pod(self):
        """Drains its machine, and has no other machine for it."""
        self.machines.unschedulable.add(1)
        wait_until("kraft-1 is evicted", lambda: self.api.evict("kraft-1") == 201)
        wait_until("kraft-1 has ended", lambda: self.pods[1].process.poll() is not None)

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
            return holders == {pod.number for pod in self.machines.running()}

        self.wait_until_available()
        wait_until("each pod is a member with replicas", is_settled)

    def roll_out(self, part="./roll-out"):
        before = self.uids()
        follow(part)
        expect(not self.uids() & before, "all pods are replaced")

    def wait_for_newest_format(self):
        wait_until("the cluster uses the newest format",
                   lambda: "not upgraded" not in self.execute("kraft-node status"))

    def found(self):
        if "upgrade" in self.options.phases:
            self.file, self.image = self.options.earlier_file, "earlier"
        else:
            follow("kubectl create secret")
        self.write_file()
        follow("--replicas 3")
        self.initialize()

    def initialize(self):
        with self.load.running(allows_outage=True):
            self.wait_until_running(3)
            follow("kraft-node init")
            self.wait_until_settled()

    def grow(self):
        with self.load.running():
            follow("--replicas 5")
            self.wait_until_settled()
            before = self.uids()
            self.apply()
            self.wait_until_available()
            expect(self.uids() == before, "applying the file again deletes no pods")

    def upgrade(self):
        """Begins with the earlier file, which has neither TLS nor tokens."""
        self.file, self.image = FILE, "current"
        self.load.is_plain = True
        with self.load.running():
            self.take_down_first_pod()
            before = self.uids()
            follow("kubectl create secret")
            follow("KRAFT_AUTH_OPTIONAL=1")
            self.apply()
            expect_roll_out_to_wait_for("kraft-1")
            expect(self.uids() == before, "no second pod stops while one is down")
            self.machines.unschedulable.clear()
            self.roll_out()
            self.wait_for_newest_format()
            follow("kraft-node token create")
        self.load.is_plain = False
        with self.load.running():
            self.roll_out("KRAFT_AUTH_OPTIONAL-")

    def disks(self):
        """Pods with even numbers wait to be readmitted. For the others, `leave` ends the wait."""
        default = json.loads(self.pods[1].request("GET", "/v1/cluster/policy").body)
        pods = self.machines.running()
        with self.load.running():
            for pod in pods:
                if waits := pod.number % 2 == 0:
                    self.set_policy({"replace_after_ms": REPLACE_AFTER_MS})
                claim = self.machines.claims[pod.number]
                follow_when_it_can_stop("pvc data-kraft-$N --wait=false", pod.number)
                self.wait_until_running(len(pods))
                expect(self.machines.claims[pod.number] != claim, f"{pod.name} has another disk")
                if not waits:
                    follow("kraft-node member leave", pod.number)
                follow("--for condition=Ready", pod.number)
                self.set_policy({"replace_after_ms": default["replace_after_ms"]})
            self.wait_until_settled()

    def shrink(self):
        if len(self.machines.running()) == 3:
            self.grow()
        with self.load.running():
            for number in [5, 4]:
                follow_when_it_can_stop("--for delete", number)
            self.wait_until_settled()

    def evict(self):
        """Tries the other ways to stop a second pod of three."""
        if len(self.machines.running()) > 3:
            self.shrink()
        with self.load.running():
            self.take_down_first_pod()
            expect(self.api.evict("kraft-3") == 429, "the budget refuses a second eviction")
            process = self.pods[3].process
            kubectl("delete", "pod", "kraft-3", "--wait=false")
            time.sleep(WATCH_SECONDS)
            expect(process.poll() is None, "a deleted pod stays while its groups need it")
            self.machines.unschedulable.clear()
            self.wait_until_settled()

            before = self.uids()
            kubectl("set", "image", "statefulset/kraft", "kraft=missing")
            expect_roll_out_to_wait_for("kraft-3")
            follow("./roll-out")
            expect(len(before - self.uids()) == 1, "a wrong image costs only one pod")

    def restart(self):
        count = len(self.machines.running())
        self.scale(0)
        with self.load.running(allows_outage=True):
            self.scale(count)
            self.wait_until_settled()

    def restore(self):
        pods = self.machines.running()
        kept_count = len(self.load.acknowledged)
        for pod in pods:
            # The clients pause, because this copy halts the node, unlike a real snapshot.
            take_snapshot(pod)
            with self.load.running():
                time.sleep(SNAPSHOT_GAP_SECONDS)
        self.load.read_all()
        self.scale(0)
        for pod in pods:
            shutil.rmtree(pod.volume)
            os.rename(f"{pod.volume}.snapshot", pod.volume)
        del self.load.acknowledged[kept_count:]
        with self.load.running(allows_outage=True):
            self.scale(len(pods))
            urls = ",".join(f"{pod.name}.$DOMAIN:8001" for pod in pods)
            print(self.pods[1].execute(f"URLS={urls}; {documented('kraft-node recover')}"), end="")
            self.wait_until_settled()

    def upgrade_tls(self):
        """Begins again with the earlier file and its patch for TLS and tokens."""
        kubectl("delete", "-f", "statefulset.yaml")
        kubectl("delete", "pvc", "--all")
        self.load.acknowledged.clear()
        self.file, self.image = self.options.earlier_file, "earlier"
        self.apply()
        self.wait_until_running(1)
        kubectl("patch", "statefulset", "kraft", "--patch-file", self.options.earlier_patch)
        kubectl("delete", "pod", "kraft-1")
        self.scale(3)
        self.initialize()
        self.file, self.image = FILE, "current"
        self.write_file()
        with self.load.running():
            self.roll_out()
            self.wait_for_newest_format()
        self.check()

    def check(self):
        self.load.read_all()
        self.checked_count += len(self.load.acknowledged)
        self.repeat("kraft-node explain")
        for pod in self.machines.running():
            pod.expect_to_refuse_strangers()


def follow(part, number=0):
    """Runs the README's block of commands that contains `part`, about the pod `number`."""
    commands = re.sub(r"N=\d+", "", procedure(part))
    if number == 1:
        commands = commands.replace("exec kraft-1", "exec kraft-2")
    run("sh", "-ec", f"N={number}\n{commands}", seconds=SCRIPT_SECONDS / 2)


def follow_when_it_can_stop(part, number):
    """Repeats a block that begins with `can-stop` while that refuses, as the README says."""

    def is_done():
        try:
            follow(part, number)
        except Failure as failure:
            if "can't be stopped now" not in str(failure):
                raise
            time.sleep(1)
            return False
        return True

    wait_until(f"node {number} can be stopped", is_done)


def expect_roll_out_to_wait_for(name):
    output = run("sh", "-c", f"! WAIT_SECONDS={WATCH_SECONDS} ./roll-out 2>&1")
    expect(output.endswith(f"{name} isn't ready\n"), f"roll-out waits for {name}, not: {output}")


def take_snapshot(pod):
    """Copies a volume as it is at one moment."""
    pod.process.send_signal(signal.SIGSTOP)
    try:
        os.waitid(os.P_PID, pod.process.pid, os.WSTOPPED)
        run("cp", "-a", pod.volume, f"{pod.volume}.snapshot")
    finally:
        pod.process.send_signal(signal.SIGCONT)


def play(life, phases):
    # The other phases need today's file, and `upgrade_tls` deletes the cluster that is checked.
    places = {"found": -2, "upgrade": -1, "upgrade_tls": 1}
    for phase in sorted(["found", *phases, "check"], key=lambda phase: places.get(phase, 0)):
        started, count = time.monotonic(), len(life.load.latencies_seconds)
        try:
            getattr(life, phase)()
            expect(not life.faults, f"no request or probe fails, but {len(life.faults)} did")
        except Failure as failure:
            print(*life.faults[:SHOWN_FAULTS], sep="\n")
            for pod in life.machines.running():
                print(f"{pod.name}: /readyz {pod.request('GET', '/readyz', seconds=5)[:2]}")
            print(f"summary: statefulset: FAILED at '{phase}': {failure}")
            return False
        latencies = life.load.latencies_seconds[count:]
        print(f"statefulset: {phase}: {time.monotonic() - started:.0f} s, "
              f"{len(latencies)} requests, the slowest took {max(latencies, default=0):.1f} s")
    print(f"summary: statefulset: Kubernetes {life.api.version}: found, {', '.join(phases)}: "
          f"{len(life.load.latencies_seconds)} requests, 0 failed; "
          f"{life.checked_count} writes, 0 lost")
    return True


def absolute(path):
    return Path(path).absolute()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("node", type=find_executable, help="kraft-node, or its folder")
    parser.add_argument("--phases", nargs="+", choices=PHASES, default=PHASES)
    parser.add_argument("--upgrade-from", type=find_executable, help="an earlier kraft-node")
    parser.add_argument("--earlier-file", type=absolute, help="its statefulset.yaml")
    parser.add_argument("--earlier-patch", type=absolute, help="its tls-patch.yaml")
    parser.add_argument("--kubernetes", type=os.path.abspath, help="the folder of its programs",
                        default=str(FOLDER / "../../.build/peers/kubernetes/bin"))
    parser.add_argument("--logs", type=os.path.abspath, help="a folder for the nodes' logs")
    options = parser.parse_args()
    earlier = [options.upgrade_from, options.earlier_file, options.earlier_patch]
    if {"upgrade", "upgrade_tls"} & set(options.phases) and not all(earlier):
        parser.error("an upgrade needs --upgrade-from, --earlier-file and --earlier-patch")
    for name in PROGRAMS:
        if not shutil.which(name, path=options.kubernetes):
            parser.error(f"{options.kubernetes} has no {name}: run scripts/setup-peers kubernetes")
    folder = isolate("statefulset", 2 * SCRIPT_SECONDS, PROBE)
    prepare(folder)
    os.symlink(FOLDER / "roll-out", "roll-out")
    images = {"current": make_image("bin", options.node)}
    if options.upgrade_from:
        images["earlier"] = make_image("earlier", options.upgrade_from)
    os.environ["PATH"] = images["current"]
    with Processes(folder) as processes:
        life = Life(ControlPlane(processes, options.kubernetes), processes, images, options)
        has_passed = play(life, options.phases)
        life.machines.stop()
        if options.logs:
            os.makedirs(options.logs, exist_ok=True)
            for log in processes.folder.glob("*.log"):
                shutil.copy(log, options.logs)
            print(f"statefulset: the nodes' logs are in {options.logs}")
    sys.exit(0 if has_passed else 1)


main()
