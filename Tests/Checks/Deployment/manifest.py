"""Reads what Examples/Deployment ships: the StatefulSet and the README's commands."""

from pathlib import Path

from kraft_cluster import expect, skip

try:
    import yaml
except ImportError:
    skip("python3-yaml is missing")

FOLDER = Path(__file__).resolve().parents[3] / "Examples/Deployment"


def stateful_set():
    items = yaml.safe_load_all((FOLDER / "statefulset.yaml").read_text())
    return next(item for item in items if item["kind"] == "StatefulSet")


def procedure(part):
    """The README's first block of commands that contains `part`."""
    blocks = (FOLDER / "README.md").read_text().split("\n\n")
    found = [block for block in blocks if block.startswith("    ") and part in block]
    expect(found, f"the README has commands with `{part}`")
    return found[0]


def documented(start):
    """The README's first command that begins with `start`, without its `kubectl exec`."""
    lines = (FOLDER / "README.md").read_text().replace("\\\n", "").splitlines()
    commands = [line.split(" -- ")[-1].strip(" &") for line in lines if line.startswith("    ")]
    found = [command for command in commands if command.startswith(start)]
    expect(found, f"the README has the command `{start}`")
    return found[0]
