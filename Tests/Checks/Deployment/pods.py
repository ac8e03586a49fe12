"""The StatefulSet's pods, as hosts in network namespaces on one bridge."""

import json
import os
import re
import ssl
import sys
from pathlib import Path

from isolation import SYSTEM_PATH
from kraft_cluster import expect, request, run, wait_until

NAMESPACE = "shop"
BRIDGE = "10.77.0.1"
BRIDGE_IPV6 = "fd77::1"
PROBE = "ip link add name hub type bridge; ip link add name near type veth peer name far"
# Like the kubelet, the tests' own requests accept any certificate.
ANY_CERTIFICATE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
ANY_CERTIFICATE.check_hostname, ANY_CERTIFICATE.verify_mode = False, ssl.CERT_NONE


class Pod:
    """Does for one pod what Kubernetes would: an address, volumes, the command, the probes.

    A Secret is the folder secrets/NAME, with a file for each key.
    """

    def __init__(self, stateful_set, number, processes, image):
        self.number, self.processes, self.image = number, processes, image
        self.name = f"{stateful_set['metadata']['name']}-{number}"
        self.use_spec(stateful_set["spec"]["template"]["spec"])
        # The admin token of the pod's last start. A pod without one has no TLS either.
        self.token = ""
        self.volume = f"{processes.folder}/{self.name}"
        self.enter = ["nsenter", f"--net=/run/netns/{self.name}"]
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", "name", self.name, "up", "master", "hub", "type", "veth",
            "peer", "name", "eth0", "netns", self.name)
        for link in ["lo", "eth0"]:
            run(*self.enter, "ip", "link", "set", link, "up")
        self.move(100 + number)

    def use_spec(self, spec):
        self.spec = spec
        self.container = self.spec["containers"][0]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}

    def move(self, last_byte, ipv6=False):
        self.address = f"fd77::{last_byte}" if ipv6 else f"10.77.0.{last_byte}"
        self.host = f"[{self.address}]" if ipv6 else self.address
        self.disconnect()
        address = [f"{self.address}/64", "nodad"] if ipv6 else [f"{self.address}/24"]
        run(*self.enter, "ip", "address", "add", *address, "dev", "eth0")

    def disconnect(self):
        run(*self.enter, "ip", "address", "flush", "dev", "eth0", "scope", "global")

    def expand(self, text, environment):
        text = re.sub(r"\$\((\w+)\)", lambda name: environment.get(name[1], name[0]), text)
        folders = {"data": self.volume} | {
            volume["name"]: os.path.abspath(f"secrets/{volume['secret']['secretName']}")
            for volume in self.spec.get("volumes", []) if "secret" in volume
        }
        for mount in self.container["volumeMounts"]:
            text = text.replace(mount["mountPath"], folders[mount["name"]])
        return text

    def environment(self):
        fields = {"metadata.name": self.name, "metadata.namespace": NAMESPACE}
        environment = {"PATH": self.image}
        for variable in self.container["env"]:
            match variable.get("valueFrom"):
                case {"fieldRef": {"fieldPath": field}}:
                    value = fields[field]
                case {"secretKeyRef": {"name": secret, "key": key}}:
                    value = Path("secrets", secret, key).read_text()
                case _:
                    value = self.expand(variable["value"], environment)
            environment[variable["name"]] = value
        return environment

    def launch(self):
        os.makedirs(self.volume, exist_ok=True)
        environment = self.environment()
        self.token = environment.get("KRAFT_TOKEN", "").strip()
        words = self.container["command"] + self.container.get("args", [])
        command = [*self.enter, *(self.expand(word, environment) for word in words)]
        self.process = self.processes.start(self.name, command, env=environment, cwd=self.volume)

    def start(self):
        self.launch()
        wait_until(f"{self.name} starts", lambda: self.passes("startupProbe"))

    def execute(self, line, **options):
        """Runs a shell command in the container, like `kubectl exec`."""
        command = [*self.enter, "sh", "-ec", line]
        return run(*command, env=self.environment(), cwd=self.volume, **options)

    @property
    def http_address(self):
        return f"{self.host}:{self.ports['http']}"

    def request(self, method, path, body=None, is_plain=False, **options):
        """Asks through the clients' service, with TLS and the token if the pod has them."""
        headers = {"Host": f"kraft.{NAMESPACE}.svc.cluster.local:{self.ports['http']}"}
        if self.token and not is_plain:
            headers["Authorization"] = f"Bearer {self.token}"
            options["tls"] = ANY_CERTIFICATE
        return request(self.http_address, method, path, body, headers, **options)

    def expect_to_refuse_strangers(self):
        status = request(self.http_address, "GET", "/v1/kv/a", tls=ANY_CERTIFICATE).status
        expect(status == 401, f"{self.name} answers 401 without a token, not {status}")
        status = self.request("GET", "/healthz", is_plain=True).status
        expect(status == 0, f"{self.name} doesn't answer without TLS, but it sent {status}")

    def passes(self, kind):
        self.processes.expect_running(self.name)
        probe = self.container[kind]
        get = probe["httpGet"]
        answer = request(
            f"{self.host}:{self.ports[get['port']]}", "GET", get["path"],
            seconds=probe["timeoutSeconds"],
            tls=ANY_CERTIFICATE if get.get("scheme") == "HTTPS" else None,
        )
        return answer.status == 200

    def members(self):
        status, body, _ = self.request("GET", "/v1/cluster/members")
        return {member["id"]: member for member in json.loads(body)} if status == 200 else {}


def service_name(stateful_set):
    return f"{stateful_set['spec']['serviceName']}.{NAMESPACE}.svc.cluster.local"


def find_executable(argument):
    executable = os.path.abspath(argument)
    if os.path.isdir(executable):
        executable += "/kraft-node"
    if not os.access(executable, os.X_OK):
        sys.exit(f"{executable} is not an executable")
    return executable


def make_image(name, executable):
    """Returns what stands for an image here: a PATH on which `executable` is kraft-node."""
    os.mkdir(name)
    os.symlink(executable, f"{name}/kraft-node")
    return f"{os.path.abspath(name)}:{SYSTEM_PATH}"


def prepare(folder):
    """Makes the network, and has all lookups go to the test's name server."""
    os.chdir(folder)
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


def add_ipv6():
    """Gives the bridge an IPv6 address, and sends lookups there. Returns False without IPv6."""
    switch = Path("/proc/sys/net/ipv6/conf/hub/disable_ipv6")
    if not switch.exists() or switch.read_text().strip() != "0":
        return False
    run("ip", "address", "add", f"{BRIDGE_IPV6}/64", "nodad", "dev", "hub")
    Path("resolv.conf").write_text(f"nameserver {BRIDGE_IPV6}\n")
    return True
