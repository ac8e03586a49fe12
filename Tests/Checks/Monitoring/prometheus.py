#!/usr/bin/python3 -B
"""Checks Examples/Monitoring with a real Prometheus and three real nodes, all on loopback.

    Tests/Checks/Monitoring/prometheus.py BIN_FOLDER

The nodes use TLS and tokens. Prometheus gets the shipped configuration and rules, with other ports
and shorter times. No alert may even be pending on the healthy cluster, the dashboard's queries
must have data, and a killed node and a lost quorum must fire their alerts. At last
`series.py` puts loads on the nodes, which must move each documented series.
"""

import json
import os
import re
import shutil
import signal
import ssl
import sys
import time
import urllib.parse
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
EXAMPLE = ROOT / "Examples/Monitoring"
sys.path.insert(0, str(ROOT / "scripts"))

from kraft_cluster import (
    SCRIPT_SECONDS,
    SLOW_ELECTIONS,
    Cluster,
    Failure,
    Processes,
    expect,
    request,
    run,
    skip,
    wait_until,
)
from series import Loads

try:
    import yaml
except ImportError:
    skip("python3-yaml is missing")

# It is also the timeout of a scrape.
INTERVAL = "1s"
LONGEST_FOR = "1s"
VARIABLES = {"$cluster": "example", "$instance": ".+", "$__rate_interval": "1m"}
QUIET_EVALUATIONS = 4


def shipped_rules():
    return yaml.safe_load((EXAMPLE / "alerts.yml").read_text())


def section_at(link):
    """Returns the text under the heading that a link names, or "" if there is no such heading."""
    page, anchor = link.split("#")
    for section in re.split(r"(?m)^#+ ", (ROOT / page).read_text()):
        heading, _, text = section.partition("\n")
        if re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") == anchor:
            return text
    return ""


def alerts_in(rules):
    return [rule for group in rules["groups"] for rule in group["rules"]]


def dashboard():
    """Returns the dashboard with values in place of Grafana's variables."""
    text = (EXAMPLE / "dashboard.json").read_text()
    for name, value in VARIABLES.items():
        text = text.replace(name, value)
    return json.loads(text)


def panel_queries():
    panels = dashboard()["panels"]
    return [target["expr"] for panel in panels for target in panel.get("targets", [])]


class SecuredCluster(Cluster):
    """Three nodes with TLS and tokens. Their certificates are in the folder `certs`."""

    def __init__(self, processes, executable, groups):
        super().__init__(processes, executable, [
            "--groups", str(groups), "--log-segment-bytes", "8MiB", *SLOW_ELECTIONS,
            "--tls-cert", "certs/node-{node}.pem", "--tls-key", "certs/node-{node}-key.pem",
            "--tls-ca", "certs/ca.pem", "--admin-token-file", "certs/admin-token",
        ], name=f"{groups}-groups")
        self.token = Path("certs/admin-token").read_text().strip()
        self.headers = {"Authorization": f"Bearer {self.token}"}
        self.tls = ssl.create_default_context(cafile="certs/ca.pem")
        self.start(*self.founders)
        self.wait_until_ready()

    def run(self, *arguments):
        return run(
            self.program, *arguments, "--url", self.url(1), "--timeout", "60s",
            "--tls-ca", "certs/ca.pem", "--token", self.token,
        )

    def work(self):
        for node in self.founders:
            for method, body in [("PUT", "value"), ("GET", None)]:
                answer = self.request(node, method, f"/v1/kv/key-{node}?timeout_ms=30000", body)
                expect(answer.status == 200, f"node {node} serves a {method}, not {answer[:2]}")

    def metrics(self, path):
        answer = self.request(1, "GET", path)
        expect(answer.status == 200, f"{path} answers 200, not {answer.status}")
        return answer.text

    def summary_series(self):
        self.work()
        # The first scrape may itself be the first request of its service.
        self.metrics("/metrics/summary")
        lines = self.metrics("/metrics/summary").splitlines()
        return {line.rsplit(" ", 1)[0] for line in lines if not line.startswith("#")}


class Prometheus:
    """Runs with the shipped files, which it changes for a secured cluster as their comments say."""

    def __init__(self, processes, cluster, longest_for=LONGEST_FOR):
        text = (EXAMPLE / "prometheus.yml").read_text()
        if cluster.tls:
            shutil.copy("certs/ca.pem", "ca.pem")
            token = cluster.run("token", "create", "prometheus", "--role", "read")
            Path("prometheus.token").write_text(token)
            text = re.sub(r"(?m)^( +)#(?! \S)", r"\1", text)
        settings = yaml.safe_load(text)
        settings["global"].update(scrape_interval=INTERVAL, evaluation_interval=INTERVAL)
        settings["scrape_configs"][0]["static_configs"][0]["targets"] = [
            cluster.address(node) for node in cluster.founders
        ]
        Path("prometheus.yml").write_text(yaml.safe_dump(settings))
        rules = shipped_rules()
        for rule in alerts_in(rules):
            if "for" in rule and longest_for:
                rule["for"] = longest_for
        Path("alerts.yml").write_text(yaml.safe_dump(rules))
        self.address = processes.address("prometheus")
        processes.start("prometheus", [
            "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb",
            f"--web.listen-address={self.address}",
        ])

    def get(self, path):
        return request(self.address, "GET", path)

    def api(self, path, parameters=None):
        status, body, _ = self.get(f"/api/v1/{path}?{urllib.parse.urlencode(parameters or {})}")
        expect(status == 200, f"Prometheus answers {path} {parameters}, not {status}: {body}")
        return json.loads(body)["data"]

    def values(self, query):
        series = self.api("query", {"query": query})["result"]
        return [float(each["value"][1]) for each in series if each["value"][1] != "NaN"]

    def wait_for_data(self, query):
        """After a scrape that has timed out, a node's series are missing until the next one."""
        wait_until(f"{query} has data", lambda: self.values(query))

    def alerts(self, *states):
        """Returns their names, with the peer if they have one."""
        alerts = self.api("alerts")["alerts"]
        for alert in alerts:
            summary = alert["annotations"]["summary"]
            expect("error expanding" not in summary, f"a summary is text, not {summary}")
        return {
            f"{alert['labels']['alertname']} {alert['labels'].get('peer', '')}".strip()
            for alert in alerts if alert["state"] in states
        }

    def wait_for_alerts(self, states, wanted):
        try:
            wait_until(f"the alerts are {sorted(wanted)}", lambda: self.alerts(*states) == wanted)
        except Failure as failure:
            raise Failure(f"{failure}, not {sorted(self.alerts(*states))}") from None


class Scenario:
    def __init__(self, processes, executable):
        self.processes, self.executable = processes, executable

    def the_rules_pass_their_tests(self):
        run("promtool", "check", "config", "prometheus.yml", cwd=EXAMPLE)
        run("promtool", "test", "rules", "alerts-test.yml", cwd=EXAMPLE)
        tests = (EXAMPLE / "alerts-test.yml").read_text()
        for rule in alerts_in(shipped_rules()):
            expect(f'alertname="{rule["alert"]}"' in tests, f"a test fires {rule['alert']}")

    def each_alert_links_to_its_own_section(self):
        for rule in alerts_in(shipped_rules()):
            link = rule["annotations"]["runbook_url"]
            expect(f"`{rule['alert']}`" in section_at(link), f"{link} is about {rule['alert']}")

    def the_links_in_messages_lead_to_sections(self):
        code = "".join(file.read_text() for file in (ROOT / "Sources").rglob("*.swift"))
        links = set(re.findall(r"docs/runbook\.md#[\w-]+", code))
        expect(links, "messages link to the runbook")
        for link in sorted(links):
            expect(section_at(link), f"{link} leads to a section")

    def each_finding_has_a_gauge_and_a_section(self):
        source = next((ROOT / "Sources").rglob("Explanation+Code.swift")).read_text()
        summary = self.cluster.metrics("/metrics/summary")
        gauges = re.findall(r'kraft_findings\{code="(\w+)"', summary)
        codes = dict(re.findall(r'let (\w+) = Code\(\s*rawValue: "(\w+)"', source))
        expect(sorted(gauges) == sorted(codes.values()), f"each code has one gauge, not {gauges}")
        for name, code in codes.items():
            link = re.search(rf'\.{name}\b[^]]*\]:\s+".*(docs/runbook.md#[\w-]+)"', source)
            expect(link and f"`{code}`" in section_at(link[1]), f"{code} links to its section")
            listed = section_at("docs/guides/monitoring.md#findings")
            expect(f"`{code}`" in listed, f"the guide lists {code}")

    def three_nodes_and_prometheus_start(self):
        run(self.executable, "cert", "create", "--to", "certs", "--nodes", "1,2,3",
            "--hosts", "127.0.0.1")
        self.cluster = SecuredCluster(self.processes, self.executable, groups=8)
        self.prometheus = Prometheus(self.processes, self.cluster)

    def prometheus_scrapes_three_nodes(self):
        wait_until("Prometheus is ready", lambda: self.prometheus.get("/-/ready").status == 200)
        wait_until("all nodes are scraped", lambda: self.prometheus.values("up") == [1, 1, 1])

    def promtool_accepts_both_views(self):
        self.series = self.cluster.summary_series()
        for path in ["/metrics", "/metrics/summary"]:
            run("promtool", "check", "metrics", input=self.cluster.metrics(path))

    def a_healthy_cluster_is_quiet(self):
        # Placement may still be spreading the first leaders.
        self.cluster.run("member", "rebalance", "--wait")
        self.prometheus.wait_for_alerts(["pending", "firing"], set())
        quiet = set()

        # A late scrape is a true reason for an alert. A wrong rule would never stay quiet.
        def stays_quiet():
            self.cluster.work()
            quiet.add(self.prometheus.api("rules")["groups"][0]["lastEvaluation"])
            if alerts := self.prometheus.alerts("pending", "firing"):
                print(f"prometheus: not quiet yet: {sorted(alerts)}")
                quiet.clear()
            return len(quiet) >= QUIET_EVALUATIONS

        wait_until(f"{QUIET_EVALUATIONS} evaluations in a row have no alert", stays_quiet)
        for rule in alerts_in(self.prometheus.api("rules")):
            expect(rule["health"] == "ok", f"{rule['name']} runs, not: {rule.get('lastError')}")

    def all_metrics_exist(self):
        known = set(self.prometheus.api("label/__name__/values"))
        queries = panel_queries() + [rule["expr"] for rule in alerts_in(shipped_rules())]
        missing = set(re.findall(r"\bkraft_\w+", " ".join(queries))) - known
        expect(not missing, f"the summary has {sorted(missing)}")
        # A misspelt label would silence a rule just as well.
        for selector in set(re.findall(r"\bkraft_\w+\{[^}]*\}", " ".join(queries))):
            self.prometheus.wait_for_data(selector)

    def the_dashboard_has_data(self):
        for query in panel_queries():
            self.prometheus.wait_for_data(query)
        for variable in dashboard()["templating"]["list"]:
            if variable["type"] == "query":
                series, label = re.fullmatch(
                    r"label_values\((.*), (\w+)\)", variable["query"]
                ).groups()
                values = self.prometheus.api(f"label/{label}/values", {"match[]": series})
                expect(values, f"the variable {variable['name']} has values")

    def a_killed_node_fires(self):
        self.cluster.kill(3)
        self.prometheus.wait_for_alerts(["firing"], {"KraftNodeUnreachable 3", "KraftTooFewCopies"})
        for query in ['kraft_findings{code="node_down"} == 1', "kraft_cluster_status == 1"]:
            self.prometheus.wait_for_data(query)

    def a_lost_quorum_fires(self):
        self.cluster.kill(2)
        self.prometheus.wait_for_alerts(
            ["firing"], {"KraftNoLeader", "KraftNodeUnreachable 2", "KraftNodeUnreachable 3"}
        )
        for code in ["no_quorum", "no_directory"]:
            self.prometheus.wait_for_data(f'kraft_findings{{code="{code}"}} > 0')
        self.prometheus.wait_for_data("kraft_cluster_status == 2")

    def a_dead_cluster_fires(self):
        self.cluster.kill(1)
        self.prometheus.wait_for_alerts(["firing"], {"KraftClusterDown"})
        self.processes.kill("prometheus")

    def each_documented_series_moves(self):
        Loads(self.cluster).run()

    def the_summary_does_not_grow_with_groups(self):
        large = SecuredCluster(self.processes, self.executable, groups=500)
        try:
            wait_until("it has the same series", lambda: large.summary_series() == self.series)
        except Failure as failure:
            raise Failure(f"{failure}: {sorted(large.summary_series() ^ self.series)}") from None

    def run(self):
        for step in [
            # Prometheus takes five seconds to find its targets. The next five steps fill them.
            self.three_nodes_and_prometheus_start, self.the_rules_pass_their_tests,
            self.each_alert_links_to_its_own_section,
            self.the_links_in_messages_lead_to_sections, self.promtool_accepts_both_views,
            self.each_finding_has_a_gauge_and_a_section, self.prometheus_scrapes_three_nodes,
            self.a_healthy_cluster_is_quiet, self.all_metrics_exist, self.the_dashboard_has_data,
            self.a_killed_node_fires, self.a_lost_quorum_fires, self.a_dead_cluster_fires,
            self.each_documented_series_moves, self.the_summary_does_not_grow_with_groups,
        ]:
            name, started = step.__name__.replace("_", " "), time.monotonic()
            try:
                step()
            except Failure as failure:
                print(f"summary: prometheus: FAILED at '{name}': {failure}")
                sys.exit(1)
            print(f"prometheus: {name}: {time.monotonic() - started:.1f} s", flush=True)
        print(
            f"summary: prometheus: {len(alerts_in(shipped_rules()))} alerts and "
            f"{len(panel_queries())} queries on three nodes; a killed node and a lost quorum fire; "
            f"{len(self.series)} series with 8 and with 500 groups"
        )


def stop(number, _frame):
    reason = f"not done after {SCRIPT_SECONDS} s" if number == signal.SIGALRM else "stopped"
    print(f"summary: prometheus: FAILED, {reason}")
    sys.exit(1)


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: Tests/Checks/Monitoring/prometheus.py BIN_FOLDER")
    executable = os.path.abspath(os.path.join(sys.argv[1], "kraft-node"))
    if not os.access(executable, os.X_OK):
        sys.exit(f"prometheus: {executable} is not an executable")
    for tool in ["prometheus", "promtool"]:
        if not shutil.which(tool):
            skip(f"{tool} is missing")
    for number in [signal.SIGALRM, signal.SIGINT, signal.SIGTERM]:
        signal.signal(number, stop)
    signal.alarm(SCRIPT_SECONDS)
    with Processes() as processes:
        os.chdir(processes.folder)
        Scenario(processes, executable).run()


if __name__ == "__main__":
    main()
