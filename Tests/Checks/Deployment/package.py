#!/usr/bin/python3 -B
"""Installs the Debian package, uses it without a Swift toolchain, and purges it.

    Tests/Checks/Deployment/package.py PACKAGE

All happens in an overlay of the root file system, which ends with the test. It needs root.
systemd doesn't run there: the test starts the unit's command as the unit's user, without the
unit's restrictions.
"""

import configparser
import os
import pwd
import select
import shlex
import shutil
import socket
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../scripts"))

from isolation import SYSTEM_PATH, isolate
from kraft_cluster import TIMEOUT_SECONDS, Failure, Processes, expect, run, skip

UNIT = "/lib/systemd/system/kraft-node.service"
SETTINGS = "/etc/kraft/node.yaml"
PACKAGE = "/run/kraft-node.deb"
OVERLAY = """
    cd "$DEPLOYMENT_TEST_FOLDER"
    mount -t tmpfs tmpfs "$PWD"
    cd "$PWD"
    mkdir upper work root
    mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
"""


def enter_overlay(folder, package):
    run("sh", "-ec", OVERLAY)
    root = f"{folder}/root"
    run("mount", "--rbind", "/dev", f"{root}/dev")
    run("mount", "-t", "proc", "proc", f"{root}/proc")
    # The machine's own service manager, settings and data stay out of reach.
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", f"{root}/run")
    shutil.copy(package, root + PACKAGE)
    os.chroot(root)
    os.chdir("/")
    run("rm", "-rf", "/var/lib/kraft")
    run("dpkg", "--purge", "kraft-node")
    # The loader could find the toolchain's libraries without PATH.
    if swift := os.environ.pop("SWIFT"):
        libraries = os.path.join(os.path.dirname(os.path.realpath(swift)), "../lib/swift")
        if os.path.isdir(libraries):
            run("mount", "-t", "tmpfs", "tmpfs", libraries)
    while swift := shutil.which("swift"):
        os.remove(swift)


class Service:
    """Starts and stops the unit's command, and takes its notifications as systemd would."""

    def __init__(self, processes):
        self.processes = processes
        unit = configparser.ConfigParser(interpolation=None, strict=False)
        unit.read(UNIT)
        self.unit = unit["Service"]
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind("/run/notify")
        os.chmod("/run/notify", 0o666)

    def launch(self):
        self.processes.start(
            "service", shlex.split(self.unit["ExecStart"]), cwd=self.unit["WorkingDirectory"],
            user=self.unit["User"], group=self.unit["Group"], extra_groups=[],
            umask=int(self.unit["UMask"], 8),
            env={"PATH": SYSTEM_PATH, "NOTIFY_SOCKET": "/run/notify"},
        )

    def start(self):
        self.launch()
        self.expect_notification("READY=1")

    def stop(self):
        status = self.processes.stop("service")
        self.expect_notification("STOPPING=1")
        expect(status == 0, f"the service ends with 0, not {status}")

    def expect_notification(self, state):
        expect(select.select([self.socket], [], [], TIMEOUT_SECONDS)[0], f"the node sends {state}")
        lines = self.socket.recv(4096).decode().splitlines()
        expect(state in lines, f"the node sends {state}, not {lines}")


def check_three_commands(processes):
    os.mkdir("/run/home")
    shutil.chown("/run/home", "nobody")
    user = {"user": "nobody", "cwd": "/run/home", "env": {"PATH": SYSTEM_PATH}}
    processes.start("node", ["kraft-node", "run"], **user)
    expect(processes.first_line("node").startswith("ready "), "`kraft-node run` starts")
    run("kraft-node", "kv", "put", "greeting", "hello", **user)
    value = run("kraft-node", "kv", "get", "greeting", **user)
    expect(value.strip() == "hello", f"the read gives hello, not {value!r}")
    status = processes.stop("node")
    expect(status == 0, f"the node ends with 0, not {status}")


def check_service(service):
    service.start()
    run("kraft-node", "kv", "put", "kept", "yes")
    service.stop()

    with open(SETTINGS, "a") as file:
        file.write("no-such-setting: 1\n")
    run("dpkg", "--install", PACKAGE)
    service.launch()
    status = service.processes.wait("service")
    expect(status == 64, f"a wrong setting outlasts an upgrade and gives 64, not {status}")
    expect("64" in service.unit["RestartPreventExitStatus"].split(), "64 prevents a restart")

    run("dpkg", "--purge", "kraft-node")
    expect(not shutil.which("kraft-node"), "a purge removes the executable")
    expect(not os.path.exists(SETTINGS), "a purge removes the settings")
    run("dpkg", "--install", PACKAGE)
    service.start()
    expect(run("kraft-node", "kv", "get", "kept").strip() == "yes", "a purge keeps the data")
    service.stop()


def check_three_node_settings(service):
    """The lines that the settings offer for three nodes work, and start without a quorum."""
    run("sh", "-ec", """
        kraft-node cert create --to /run/certs --nodes 1,2,3
        cd /run/certs
        install -o kraft -m 400 -t /etc/kraft ca.pem admin-token node-1.pem node-1-key.pem""")
    with open(SETTINGS) as file:
        text = file.read()
    offered = text[text.index("# id: 1") : text.index("#\n# A later node")].replace("# ", "")
    with open(SETTINGS, "w") as file:
        file.write("data-dir: /var/lib/kraft/three\n" + offered)
    service.start()
    service.stop()


def main():
    if len(sys.argv) != 2 or not os.path.isfile(sys.argv[1]):
        sys.exit("usage: Tests/Checks/Deployment/package.py PACKAGE; `make package` builds one")
    if os.getuid() != 0:
        skip("it needs root")
    folder = isolate("package", 180, OVERLAY)
    try:
        enter_overlay(folder, sys.argv[1])
        run("dpkg", "--install", PACKAGE)
        owner = os.stat("/var/lib/kraft").st_uid
        expect(owner == pwd.getpwnam("kraft").pw_uid, "the user kraft owns /var/lib/kraft")
        verified = "not verified, because systemd-analyze is missing"
        if shutil.which("systemd-analyze"):
            output = run("sh", "-c", f"systemd-analyze verify {UNIT} 2>&1")
            expect("kraft-node" not in output, f"systemd-analyze accepts the unit: {output}")
            verified = "verified"
        with Processes("/run") as processes:
            check_three_commands(processes)
            service = Service(processes)
            check_service(service)
            check_three_node_settings(service)
    except Failure as failure:
        print(f"summary: package: FAILED, {failure}")
        sys.exit(1)
    print(
        "summary: package: a write and a read without Swift; the unit's command notifies; "
        f"a purge keeps the data; the unit is {verified}"
    )


main()
