"""A cluster of three RabbitMQ nodes that listen on loopback only."""

# The modules that it builds on have no annotations.
# mypy: allow-untyped-calls

import os
import secrets
import shutil
import subprocess

from .processes import MeasureError, Place, wait_until
from .servers import NODES, Servers
from .work import Settings

# The virtual machines take long to start on few cores.
START_SECONDS = 180


class RabbitMQ:
    """`folder` is a conda environment. The nodes are in the order of their ports in `http`."""

    name = "rabbitmq, quorum queue"

    def __init__(self, folder: str) -> None:
        self.path = os.pathsep.join([os.path.join(folder, "bin"), os.environ["PATH"]])
        self.executable = shutil.which("rabbitmq-server", path=os.path.join(folder, "bin")) or ""

    def missing(self) -> str | None:
        return None if self.executable else "rabbitmq-server isn't installed (needs micromamba)"

    def start(self, place: Place, settings: Settings) -> Servers:
        mapper, *ports = place.ports(1 + 2 * NODES)
        common = {
            "PATH": self.path, "HOME": str(place.folder), "LANG": "C.UTF-8",
            "ERL_EPMD_PORT": str(mapper), "ERL_EPMD_ADDRESS": "127.0.0.1",
            "RABBITMQ_ERLANG_COOKIE": secrets.token_hex(16),
        }
        place.start("epmd", ["env", "epmd"], env=common, stdin=subprocess.DEVNULL)
        processes = []
        for number in range(NODES):
            processes.append(
                self._start(place, number, ports[number], ports[NODES + number], common))
            # One after the other, so that each joins the first.
            wait_until("rabbitmq", START_SECONDS, lambda at=number: _has_started(place, at))
        return Servers(processes, http=ports[:NODES])

    def _start(
        self, place: Place, number: int, port: int, peer_port: int, common: dict[str, str]
    ) -> subprocess.Popen[bytes]:
        folder = place.make_folder(str(number))
        lines = [
            f"listeners.tcp.1 = 127.0.0.1:{port}", "distribution.listener.interface = 127.0.0.1",
            "cluster_formation.peer_discovery_backend = classic_config",
            *(f"cluster_formation.classic_config.nodes.{other + 1} = n{other}@localhost"
              for other in range(number + 1)),
        ]
        with open(os.path.join(folder, "rabbitmq.conf"), "w", encoding="ascii") as file:
            file.write("\n".join(lines) + "\n")
        own = {
            "NODENAME": f"n{number}@localhost", "DIST_PORT": str(peer_port),
            "CONFIG_FILE": os.path.join(folder, "rabbitmq.conf"), "MNESIA_BASE": folder,
            "LOG_BASE": folder, "ENABLED_PLUGINS_FILE": os.path.join(folder, "plugins"),
            # Then the script replaces itself with the virtual machine.
            "ALLOW_INPUT": "1", "SERVER_ADDITIONAL_ERL_ARGS": "-noinput",
        }
        environment = common | {f"RABBITMQ_{name}": value for name, value in own.items()}
        process: subprocess.Popen[bytes] = place.start(
            f"rabbitmq {number}", [self.executable], env=environment, stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL)
        return process


def _has_started(place: Place, number: int) -> bool:
    place.expect_running(f"rabbitmq {number}")
    try:
        path = os.path.join(place.folder, str(number), f"n{number}@localhost.log")
        with open(path, encoding="utf-8") as file:
            log = file.read()
    except OSError:
        return False
    if "Server startup complete" in log and number > 0 and "n0@localhost" not in log:
        raise MeasureError(f"rabbitmq {number} hasn't joined")
    return "Server startup complete" in log
