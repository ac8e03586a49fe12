"""Stands in for a kubelet, which would need a container runtime."""

import contextlib
import itertools
import shlex
import subprocess
import threading
import time
from pathlib import Path

from kraft_cluster import TIMEOUT_SECONDS, Failure, expect


def timestamp():
    return time.strftime("%FT%TZ", time.gmtime())


class Kubelet:
    """Runs one pod from its creation to its deletion. What would restart it goes to `faults`."""

    def __init__(self, api, pod, uid, faults):
        self.api, self.pod, self.uid, self.faults = api, pod, uid, faults
        self.is_deleted = False
        self.is_probing = True
        self.started_at = timestamp()
        variables = [f"{name}={value}" for name, value in pod.environment().items()]
        enter = shlex.join([*pod.enter, "env", "-i", *variables])
        Path(f"{pod.name}.exec").write_text(f'exec {enter} "$@"\n')
        pod.launch()
        self.report(is_ready=False)
        self.in_background(self.probe_start)

    def report(self, is_ready):
        condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": timestamp()}
        container = {"name": self.pod.container["name"], "ready": is_ready,
                     "state": {"running": {"startedAt": self.started_at}}}
        answer = self.api.request("PATCH", f"pods/{self.pod.name}/status", {
            "metadata": {"uid": self.uid},
            "status": {"phase": "Running", "podIP": self.pod.address, "conditions": [condition],
                       "containerStatuses": [container]},
        })
        expect(answer.status == 200, f"{self.pod.name} reports its status, not {answer[:2]}")

    def in_background(self, probe):
        def guarded():
            try:
                probe()
            except Failure as failure:
                if self.is_probing:
                    self.faults.append(str(failure))

        threading.Thread(target=guarded, daemon=True).start()

    def verdicts(self, kind):
        """Yields True when the probe passes, and False when it has failed often enough."""
        probe, failures = self.pod.container[kind], 0
        while self.is_probing:
            failures = 0 if self.pod.passes(kind) else failures + 1
            if failures == 0 or failures >= probe["failureThreshold"]:
                yield failures == 0
            time.sleep(probe["periodSeconds"])

    def probe_start(self):
        expect(next(self.verdicts("startupProbe"), False), f"{self.pod.name} starts")
        self.in_background(self.probe_readiness)
        expect(all(self.verdicts("livenessProbe")), f"{self.pod.name} passes its liveness probe")

    def probe_readiness(self):
        for is_ready, _ in itertools.groupby(self.verdicts("readinessProbe")):
            self.report(is_ready)

    def delete(self, grace_seconds):
        """Begins to stop the pod, unless it has begun already."""
        if not self.is_deleted:
            self.is_deleted = True
            threading.Thread(target=self.stop, args=[grace_seconds], daemon=True).start()

    def stop(self, grace_seconds):
        pod = self.pod
        deadline = time.monotonic() + grace_seconds
        hook = pod.container["lifecycle"]["preStop"]["exec"]["command"]
        try:
            # No procedure may have to wait until the hook gives up.
            pod.execute(shlex.join(hook), seconds=min(grace_seconds, TIMEOUT_SECONDS))
        except Failure as failure:
            self.faults.append(f"the preStop hook of {pod.name}: {failure}")
        self.is_probing = False
        pod.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            pod.process.wait(deadline - time.monotonic())
        pod.process.kill()
        if status := pod.process.wait():
            self.faults.append(f"{pod.name} has ended with {status}")
        pod.disconnect()
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}}
        self.api.request("DELETE", f"pods/{pod.name}", options)
