"""TLS and tokens for our nodes."""

import os
import subprocess

from .processes import MeasureError


class Security:
    """The nodes use TLS among themselves, and the load has a token. The HTTP port, which only tells
    who leads, also takes plain connections."""

    def __init__(self, executable: str, encrypts_clients: bool) -> None:
        self.executable = executable
        self.encrypts_clients = encrypts_clients
        self.folder = ""
        self.admin_token = ""

    def create(self, folder: str, nodes: int) -> None:
        self.folder = folder
        numbers = ",".join(str(number + 1) for number in range(nodes))
        self._command("cert", "create", "--to", folder, "--nodes", numbers)
        with open(self._path("admin-token"), encoding="ascii") as file:
            self.admin_token = file.read().strip()

    def node_flags(self, number: int) -> list[str]:
        return [
            "--tls-cert", self._path(f"node-{number}.pem"),
            "--tls-key", self._path(f"node-{number}-key.pem"), "--tls-ca", self._path("ca.pem"),
            "--tls-optional", "http" if self.encrypts_clients else "http,redis",
            "--admin-token-file", self._path("admin-token"),
        ]

    def client_flags(self, http_port: int) -> list[str]:
        """Makes a token, and returns what redis-benchmark needs to be let in."""
        token = self._command(
            "token", "create", "load", "--role", "write", "--token", self.admin_token,
            "--url", f"http://127.0.0.1:{http_port}", "--timeout", "30000")
        tls = ["--tls", "--cacert", self._path("ca.pem")] if self.encrypts_clients else []
        return ["-a", token, *tls]

    def _path(self, name: str) -> str:
        return os.path.join(self.folder, name)

    def _command(self, *arguments: str) -> str:
        done = subprocess.run(
            [self.executable, *arguments], capture_output=True, text=True, timeout=60, check=False)
        if done.returncode != 0:
            raise MeasureError(done.stderr.strip())
        return done.stdout.strip()
