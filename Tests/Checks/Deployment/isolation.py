"""What the deployment tests share: namespaces of their own."""

import os
import shutil
import subprocess
import sys
import tempfile

from kraft_cluster import run, skip

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


def isolate(name, seconds, probe):
    """Runs this script again with its own network, mounts and processes.

    Returns an empty folder there, and never returns outside. The script is the first process of
    its namespace, so all that it has started ends with it. Skips the test if the shell command
    `probe` fails in such namespaces.
    """
    if os.getpid() == 1 and "DEPLOYMENT_TEST_FOLDER" in os.environ:
        os.environ["PATH"] = SYSTEM_PATH
        sys.stdout.reconfigure(line_buffering=True)
        run("ip", "link", "set", "lo", "up")
        return os.environ["DEPLOYMENT_TEST_FOLDER"]
    if sys.platform != "linux":
        skip("it needs Linux")
    for tool in ["unshare", "nsenter", "ip"]:
        if not shutil.which(tool, path=SYSTEM_PATH):
            skip(f"{tool} is missing")
    unshare = ["unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
    if os.getuid() != 0:
        unshare.append("--map-root-user")
    with tempfile.TemporaryDirectory(prefix="kraft-deployment-") as folder:
        environment = {"PATH": SYSTEM_PATH, "DEPLOYMENT_TEST_FOLDER": folder}
        tried = subprocess.run(
            [*unshare, "sh", "-ec", probe], env=environment, capture_output=True, text=True,
            check=False,
        )
        if tried.returncode != 0:
            skip("namespaces aren't allowed here: " + " ".join(tried.stderr.split()))
        environment["PATH"] += ":" + os.environ.get("PATH", "")
        environment["SWIFT"] = shutil.which("swift") or ""
        command = [*unshare, sys.executable, "-B", *sys.argv]
        try:
            status = subprocess.call(command, env=environment, timeout=seconds)
        except subprocess.TimeoutExpired:
            print(f"summary: {name}: FAILED, not done after {seconds} s")
            status = 1
    sys.exit(status)
