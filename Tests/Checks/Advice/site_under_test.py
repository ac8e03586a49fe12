"""A cluster on loopback, with what an operator can do to it."""

import json
import re
import shlex
import ssl
import subprocess
from pathlib import Path

from kraft_cluster import TIMEOUT_SECONDS, Cluster, clean_environment, expect, run, wait_until

ROOT = Path(__file__).resolve().parents[3]
# Each situation, and the advice that it must meet: codes of `explain`, and names of source files.
SITUATIONS = {}


def situation(*advice):
    def register(function):
        SITUATIONS[function] = set(advice)
        return function

    return register


def runbook():
    """The command lines of each section, by the section's anchor."""
    sections = {}
    for section in re.split(r"(?m)^#+ ", (ROOT / "docs/runbook.md").read_text()):
        heading, _, text = section.partition("\n")
        anchor = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        sections[anchor] = re.findall(r"(?m)^ {4,}(\S.*)", text)
    return sections


def flag_in(text, flag):
    """Returns `flag`, which the advice must name."""
    expect(flag in text, f"the advice names {flag}: {text}")
    return flag


class Site(Cluster):
    """Its folders and groups have the names that the runbook uses: `data/3` and `kv-0`."""

    def __init__(self, processes, programs, preload):
        flags = ["--groups", "1", "--log-segment-bytes", "8MiB"]
        super().__init__(processes, programs / "kraft-node", flags, name="data")
        self.root, self.client, self.preload = processes.folder, self.program, preload
        self.variables = clean_environment() | {"KRAFT_URL": self.address(1)}
        self.seen_codes, self.followed_lines = set(), set()
        # The warnings that must remain in the end, because following the advice brings them.
        self.warnings = []

    # Making situations

    def found(self, *flags):
        self.flags += flags
        self.start(*self.founders)
        self.fill()

    def fill(self):
        self.wait_until_ready()
        wait_until("the first write", lambda: self.write("order"))
        self.wait_until_healthy()

    def write(self, key, value="paid", node=None):
        path = f"/v1/kv/{key}?timeout_ms=2000"
        return self.request(node or min(self.running), "PUT", path, value).status == 200

    def start(self, *nodes, join=None, flags=(), **variables):
        for node in nodes:
            faults = {
                "LD_PRELOAD": str(self.preload), "FAULT_DIR": str(self.folder / str(node)),
                "FAULT_CONTROL": str(self.root / f"orders-{node}"), "FAULT_NO_AIO": "1",
            }
            environment = clean_environment() | faults | variables
            super().start(node, join=join, flags=flags, env=environment, cwd=self.root)

    def restart(self, node, **options):
        self.kill(node)
        self.start(node, **options)

    def move_aside(self, *nodes):
        self.kill(*(node for node in nodes if node in self.running))
        for node in nodes:
            count = len(list(self.folder.iterdir()))
            (self.folder / str(node)).rename(self.folder / f"{node}.aside-{count}")

    def disk(self, order, *nodes):
        """Gives an order of Tests/Checks/FaultInjection to the disks. "" mends them."""
        for node in nodes:
            (self.root / "order").write_text(order + "\n")
            (self.root / "order").rename(self.root / f"orders-{node}")

    def secure(self):
        """Returns the nodes' flags for TLS and tokens."""
        self.shell("kraft-node cert create --to certs --nodes 1,2,3")
        token = (self.root / "certs/admin-token").read_text().strip()
        self.headers = {"Authorization": f"Bearer {token}"}
        self.tls = ssl.create_default_context(cafile=self.root / "certs/ca.pem")
        self.variables |= {"KRAFT_TOKEN": token, "KRAFT_TLS_CA": "certs/ca.pem"}
        return [
            "--tls-cert", "certs/node-{node}.pem", "--tls-key", "certs/node-{node}-key.pem",
            "--tls-ca", "certs/ca.pem", "--admin-token-file", "certs/admin-token",
        ]

    # Reading advice

    def findings(self, node):
        answer = self.request(node, "GET", "/v1/cluster/explain")
        return json.loads(answer.body)["findings"] if answer.status == 200 else None

    def codes(self, node):
        findings = self.findings(node)
        return findings and [each["code"] for each in findings]

    def remedy(self, code, node=1, meanwhile=lambda: None):
        """Waits until the node's explanation has this code, and returns the remedy."""

        def found():
            meanwhile()
            return [each["remedy"] for each in self.findings(node) or [] if each["code"] == code]

        text = wait_until(f"node {node} explains {code}", found)[0]
        for anchor in re.findall(r"runbook\.md#([\w-]+)", text):
            expect(anchor in runbook(), f"the runbook has the section {anchor}")
        self.seen_codes.add(code)
        return text

    def logged(self, node, words):
        def lines():
            log = self.processes.log(self.name(node), lines=10_000)
            return [line for line in log.splitlines() if words in line]

        return wait_until(f"node {node} logs '{words}'", lines)[-1]

    def complaint(self, line):
        """The standard error of a command that may fail."""
        return subprocess.run(
            self.words(line), capture_output=True, text=True, check=False, cwd=self.root,
            env=self.variables, timeout=TIMEOUT_SECONDS,
        ).stderr

    # Following advice

    def words(self, line):
        return ["sh", "-c", re.sub("^kraft-node", shlex.quote(self.client), line)]

    def shell(self, line):
        return run(*self.words(line), cwd=self.root, env=self.variables)

    def follow(self, text, command, more="", **values):
        """Runs the command that `text` quotes, with `values` for its placeholders."""
        quoted = re.search(f"'(kraft-node {command}[^']*)'", text)
        expect(quoted, f"the advice quotes 'kraft-node {command}': {text}")
        words = [str(values.get(word, word)) for word in quoted[1].split()]
        return self.shell(" ".join([*words, more]))

    def follow_runbook(self, reference, values=None):
        """Runs the commands of the section that a remedy or an anchor names."""
        anchor = re.match(r"[\w-]+", reference.rpartition("#")[2])[0]
        for written in runbook()[anchor]:
            line = re.sub(
                r"10\.0\.0\.(\d):([78])001",
                lambda at: self.address(int(at[1]), "peer" if at[2] == "7" else "http"), written,
            )
            for example, value in (values or {}).items():
                line = line.replace(example, str(value))
            self.follow_line(line)
            self.followed_lines.add((anchor, written))

    def follow_line(self, line):
        if stop := re.match(r"# Stop node (\d)", line):
            self.kill(int(stop[1]))
        elif export := re.match(r"export (\w+)=(\S+)", line):
            self.variables[export[1]] = export[2]
        elif start := re.match(r"kraft-node run --id (\d)", line):
            node = int(start[1])
            usual = f"--listen {self.address(node, 'peer')} --http {self.address(node)}"
            words = [self.program, *line.replace("…", usual).split()[1:], "--die-with-stdin"]
            self.running[node] = self.processes.start(self.name(node), words, cwd=self.root)
        else:
            self.shell(line)

    def wait_until_healthy(self):
        """Each running node finds nothing wrong, has the first write, and takes another."""

        def is_healthy(node):
            return (
                self.write("probe", node=node) and self.codes(node) == self.warnings
                and self.request(node, "GET", "/readyz").status == 200
                and self.request(node, "GET", "/v1/kv/order").status == 200
            )

        expect(self.running, "a node runs")
        wait_until("all nodes are healthy", lambda: all(map(is_healthy, self.running)))
