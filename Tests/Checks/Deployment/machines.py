"""What a cluster's machines do for Kubernetes: they run its pods, volumes, names and services."""

import base64
import shutil
import threading
import time
from pathlib import Path

import manifest
from kraft_cluster import Failure
from kubelet import Kubelet
from name_server import NameServer
from pods import BRIDGE, Pod, service_name

POLL_SECONDS = 0.5
# The service sends clients to a pod for this long after the pod has left its endpoints.
SERVICE_LAG_SECONDS = 1


class Machines:
    """Follows the API server, and decides nothing. Each pod gets an unused address.

    A pod stays pending if its number is in `unschedulable`, or its image isn't in `images`.
    """

    def __init__(self, api, processes, images, faults):
        self.api, self.processes, self.images, self.faults = api, processes, images, faults
        self.stateful_set = manifest.stateful_set()
        self.name_server = NameServer(BRIDGE)
        self.last_bytes = iter(range(2, 100))
        self.unschedulable = set()
        # By number: all pods that there have been, and the uids of their claims.
        self.pods = {}
        self.claims = {}
        # By the pod's uid.
        self.kubelets = {}
        # By address: the time until which the service sends clients there.
        self.served_until = {}
        self.done = threading.Event()
        self.thread = threading.Thread(target=self.follow, daemon=True)
        self.thread.start()

    def stop(self):
        self.done.set()
        self.thread.join()
        for kubelet in self.kubelets.values():
            kubelet.is_probing = False

    def running(self):
        pods = [it.pod for it in list(self.kubelets.values()) if it.is_probing]
        return sorted(pods, key=lambda pod: pod.number)

    def endpoints(self):
        """The pods to which the clients' service leads. Any thread may ask."""
        now = time.monotonic()
        return [it for it in list(self.pods.values()) if now < self.served_until.get(it.address, 0)]

    def follow(self):
        while not self.done.wait(POLL_SECONDS):
            try:
                self.follow_services()
                for item in self.api.list("pods").values():
                    metadata = item["metadata"]
                    if metadata["uid"] not in self.kubelets:
                        self.schedule(item)
                    elif "deletionTimestamp" in metadata:
                        grace_seconds = metadata["deletionGracePeriodSeconds"]
                        self.kubelets[metadata["uid"]].delete(grace_seconds)
            except Failure as failure:
                self.faults.append(str(failure))

    def follow_services(self):
        services = self.api.list("endpoints")

        def addresses(name):
            subsets = services.get(name, {}).get("subsets", [])
            return [address for subset in subsets for address in subset.get("addresses", [])]

        domain = service_name(self.stateful_set)
        peers = addresses(self.stateful_set["spec"]["serviceName"])
        names = {f"{peer['hostname']}.{domain}": [peer["ip"]] for peer in peers}
        self.name_server.names = names | {domain: [peer["ip"] for peer in peers]}
        end = time.monotonic() + SERVICE_LAG_SECONDS
        earlier = {address: min(until, end) for address, until in self.served_until.items()}
        self.served_until = earlier | {it["ip"]: float("inf") for it in addresses("kraft")}

    def schedule(self, item):
        name = item["metadata"]["name"]
        uid = item["metadata"]["uid"]
        number = int(name.rpartition("-")[2])
        image = self.images.get(item["spec"]["containers"][0]["image"])
        if not image or number in self.unschedulable:
            return
        claim = self.api.list("persistentvolumeclaims").get(f"data-{name}", {}).get("metadata")
        if not claim or "deletionTimestamp" in claim:
            return
        binding = {"metadata": {"name": name, "uid": uid}, "target": {"name": f"machine-{number}"}}
        # The pod may have been deleted meanwhile.
        if self.api.request("POST", f"pods/{name}/binding", binding).status != 201:
            return
        if number not in self.pods:
            self.pods[number] = Pod(self.stateful_set, number, self.processes, image)
        pod = self.pods[number]
        if self.claims.get(number, claim["uid"]) != claim["uid"]:
            shutil.rmtree(pod.volume)
        self.claims[number] = claim["uid"]
        self.write_secrets()
        pod.image = image
        pod.use_spec(item["spec"])
        pod.move(next(self.last_bytes))
        self.kubelets[uid] = Kubelet(self.api, pod, uid, self.faults)

    def write_secrets(self):
        for name, secret in self.api.list("secrets").items():
            folder = Path("secrets", name)
            if not folder.exists():
                folder.mkdir(parents=True)
                for key, value in secret["data"].items():
                    (folder / key).write_bytes(base64.b64decode(value))
