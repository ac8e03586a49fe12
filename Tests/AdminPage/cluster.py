"""Three processes of kraft-node on loopback, with an admin token."""

import contextlib
import http.client
import json
import os
import secrets
import socket
import subprocess

from browser import Failure, wait_until

NODES = [1, 2, 3]


def free_ports(count):
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0)))
                     for _ in range(count)]
        return [listener.getsockname()[1] for listener in listeners]


class Cluster:
    def __init__(self, executable, folder, flags):
        self._executable, self._folder, self._flags = executable, folder, flags
        ports = free_ports(2 * len(NODES))
        self._http = dict(zip(NODES, ports))
        self._peers = {node: f"127.0.0.1:{port}" for node, port in zip(NODES, ports[len(NODES):])}
        self._processes = {}
        self.token = secrets.token_hex(32)
        with open(f"{folder}/admin-token", "w") as file:
            os.fchmod(file.fileno(), 0o600)
            file.write(self.token)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill(*self._processes)

    def url(self, node):
        return f"http://127.0.0.1:{self._http[node]}/"

    def start(self, *nodes):
        peers = ",".join(f"{node}={address}" for node, address in self._peers.items())
        for node in nodes:
            with open(f"{self._folder}/node-{node}.log", "ab") as log:
                self._processes[node] = subprocess.Popen([
                    self._executable, "run", "--id", str(node), "--peers", peers,
                    "--data-dir", f"{self._folder}/data-{node}", "--listen", self._peers[node],
                    "--http", f"127.0.0.1:{self._http[node]}", "--datacenter", f"zone-{node}",
                    "--admin-token-file", f"{self._folder}/admin-token", *self._flags,
                ], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self, *nodes):
        for node in nodes:
            process = self._processes.pop(node)
            process.kill()
            process.wait()

    def wait_until_ready(self, seconds=30):
        for node in self._processes:
            wait_until(f"node {node} is ready",
                       lambda node=node: self._send(node, "GET", "/readyz")[0] == 200, seconds)

    def ask(self, method, path, body=None):
        """Returns the JSON of node 1's answer."""
        status, answer = self._send(1, method, path, body and json.dumps(body))
        if status // 100 != 2:
            raise Failure(f"{method} {path} got {status}: {answer}")
        return json.loads(answer)

    def _send(self, node, method, path, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self._http[node], timeout=15)
        try:
            connection.request(method, path, body, {"Authorization": f"Bearer {self.token}"})
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            return 0, error
        finally:
            connection.close()

    def cpu_seconds(self):
        """How much each node has used so far."""
        seconds = []
        for node in NODES:
            with open(f"/proc/{self._processes[node].pid}/stat") as file:
                user, system = file.read().rpartition(")")[2].split()[11:13]
            seconds.append((int(user) + int(system)) / os.sysconf("SC_CLK_TCK"))
        return seconds
