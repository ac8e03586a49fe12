#!/usr/bin/python3 -B
"""Uses the admin page of three real nodes in a headless Chromium.

    Tests/Checks/AdminPage/page.py BIN_FOLDER           the test
    Tests/Checks/AdminPage/page.py BIN_FOLDER --cost    an open page's cost with 8 and 10,000 groups

After a failure, the nodes' logs are printed, and a screenshot stays in a folder that is named.
"""

import argparse
import contextlib
import json
import os
import secrets
import shutil
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../scripts"))

from browser import Browser
from kraft_cluster import SLOW_ELECTIONS, Cluster, Failure, Processes, expect, skip, wait_until

NODES = [1, 2, 3]
MARKUP = "<img src=x onerror=alert(1)><b>&amp;\"'</script>"
# A part of the page shows its first rows only.
QUEUES = 12
MOST_PERCENT_OF_A_CORE = 2


class AdminCluster(Cluster):
    """Three nodes in three zones, with an admin token."""

    def __init__(self, processes, executable, flags):
        self.token = secrets.token_hex(32)
        file = processes.folder / "admin-token"
        file.touch(0o600)
        file.write_text(self.token)
        super().__init__(processes, executable,
                         ["--datacenter", "zone-{node}", "--admin-token-file", str(file), *flags])
        self.headers = {"Authorization": f"Bearer {self.token}"}

    def ask(self, method, path, body=None):
        """Returns the JSON of node 1's answer."""
        answer = self.request(1, method, path, body and json.dumps(body))
        expect(answer.status // 100 == 2, f"{method} {path} succeeds, unlike {answer[:2]}")
        return json.loads(answer.body)

    def cpu_seconds(self):
        """How much each node has used so far."""
        seconds = []
        for node in NODES:
            with open(f"/proc/{self.running[node].pid}/stat") as file:
                user, system = file.read().rpartition(")")[2].split()[11:13]
            seconds.append((int(user) + int(system)) / os.sysconf("SC_CLK_TCK"))
        return seconds


def sign_in(page, token):
    page.wait_for("#sign-in", "Sign in")
    page.fill("#token", token)
    page.press("Enter")


def act(page, button, verb, outcome):
    page.click("main button", button)
    page.click("dialog button", verb)
    page.wait_for("#notice", outcome)
    page.click("#notice button")


def wait_for_verdict(page, status):
    page.wait_for("#verdict .sentence", status)


def asks_for_a_token(page, cluster):
    page.open(cluster.url(1))
    sign_in(page, "wrong")
    page.wait_for("#sign-in", "unknown, revoked or expired")
    expect(not page.text("main"), "nothing is shown without a token")


def tells_a_reader_what_is_forbidden(page, cluster):
    sign_in(page, cluster.ask("POST", "/v1/tokens", {"name": "ada", "role": "read"})["token"])
    page.click("main button", "Rebalance")
    page.click("dialog button", "Rebalance")
    page.wait_for("dialog", "It takes a token with the role admin")
    page.press("Escape")
    page.click("header button", "Sign out")
    expect(page.evaluate("sessionStorage.length") == 0, "signing out forgets the token")


def shows_a_healthy_cluster(page, cluster):
    sign_in(page, cluster.token)
    wait_for_verdict(page, "Healthy")
    page.wait_for("#nodes", "3 of 3 alive")
    page.wait_for("#nodes", "All links between living nodes are up")
    page.wait_for("#nodes", "writes stop at")
    page.wait_for("#groups", "kv-7")
    page.wait_for("#feeds", "Node 3")
    page.wait_for("#plans", "Create keyspace kraft")
    expect("has started" not in page.text("#events"), "routine events are folded away")
    services = ["queues", "collections", "locks"]
    expect(not any(name in url for name in services for _, url in page.requests),
           "the page leaves unused services alone, since asking would create their groups")


def add_keys(cluster):
    writes = [{"put": {"key": f"key-{index}", "value": "1"}} for index in range(200)]
    cluster.ask("POST", "/v1/txn?timeout_ms=60000", {"writes": writes})


def add_collection(cluster):
    cluster.ask("PUT", "/collections/a%26amp;'%23b?timeout=60",
                {"vectors": {"size": 4, "distance": "Dot"}})


def add_lock(cluster):
    cluster.ask("POST", "/v1/locks/nightly/acquire?timeout_ms=60000",
                {"owner": MARKUP, "ttl_ms": 600_000})


def add_queues(cluster):
    for index in range(QUEUES):
        cluster.ask("POST", f"/v1/queues/mail-{index}/enqueue?timeout_ms=60000",
                    {"payload": 1, "max_retries": 1})
    job = cluster.ask("POST", "/v1/queues/mail-0/lease", {"max_jobs": 1})["jobs"][0]
    cluster.ask("POST", "/v1/nack",
                {"job_id": job["id"], "lease_id": job["lease_id"], "reason": MARKUP})


def pauses_in_a_hidden_tab(page, cluster):
    def polls():
        page.evaluate("0")  # Reads Chromium's events.
        return sum("v1/overview" in url for _, url in page.requests)

    page.set_hidden(True)
    before = polls()
    # Meanwhile the cluster gets the data that later steps use.
    with ThreadPoolExecutor() as pool:
        jobs = [pool.submit(add, cluster)
                for add in [add_keys, add_collection, add_lock, add_queues]]
        time.sleep(3)
    for job in jobs:
        job.result()
    expect(polls() == before, "a hidden tab asks nothing")
    page.set_hidden(False)
    wait_until("it asks again", lambda: polls() > before)


def shows_markup_as_text(page, _):
    expect(page.text("#cluster") == MARKUP, "the cluster's id is shown as it is")
    page.fill("#search", MARKUP)
    page.press("Enter")
    page.wait_for("#group", f"owns the key {MARKUP}")
    page.wait_for("#collections", "a&amp;'#b")
    page.wait_for("#collections", "4 dimensions")
    page.wait_for("#locks", "nightly")
    page.wait_for("#locks", MARKUP)
    expect(page.evaluate("document.images.length") == 0, "markup makes no elements")
    page.press("Escape")


def works_by_keyboard_and_in_a_narrow_window(page, _):
    page.fill("#search", "kv-")
    page.evaluate("document.querySelector('.column').focus()")
    page.press("ArrowRight")
    page.press("Enter")
    page.wait_for("#group h3", "kv-1")
    page.wait_for("#group", "leader")
    page.resize(380, 800)
    wait_until("the page fits", lambda: page.evaluate("document.body.scrollWidth") <= 380)
    page.resize(1280, 900)


def carries_out_actions(page, cluster):
    act(page, "Transfer the leadership of kv-1", "Transfer", "leads kv-1")
    act(page, "Split kv-1", "Split", "splits kv-1")
    page.click("main button", "Reasons of mail-0")
    page.wait_for("#queues", MARKUP)
    act(page, "Redrive mail-0", "Redrive", "1 job went back")
    expect(not any("mail-11" in url for _, url in page.requests), "only shown queues are asked for")
    # Three nodes can't have five copies, so this plan waits.
    plan = cluster.ask("POST", "/v1/groups/kv-2/replication", {"copies": 5})["plan"]
    act(page, "Maintenance for node 2", "Begin maintenance", "is in maintenance")
    act(page, f"Cancel plan {plan} (replication)", "Cancel it", "is cancelled")
    act(page, "End maintenance for node 2", "End maintenance", "has ended")
    act(page, "Rebalance", "Rebalance", "rebalances")
    wait_for_verdict(page, "Healthy")


def follows_a_killed_node(page, cluster):
    page.fill("#search", "kv")
    cluster.kill(3)
    wait_for_verdict(page, "Degraded")
    page.wait_for("#verdict", "ode 3")
    page.wait_for("#verdict", "What to do")
    page.wait_for("#verdict .findings", "ode 3 is down")
    expect("ode 3" not in page.text("#verdict h1"), "the headline repeats no finding")
    # Longer names and versions take that much of a window of 1,280 px.
    page.resize(1150, 900)
    expect(page.evaluate("""{ const table = document.querySelector("#nodes .scroll");
        table.scrollWidth <= table.clientWidth }"""), "the nodes' buttons fit")
    expect(page.evaluate("document.activeElement.value") == "kv", "focus and search text stay")
    cluster.start(3)
    wait_for_verdict(page, "Healthy")
    page.resize(360, 740)
    page.wait_for("#events", "Node 3 is not heard any more")
    expect(page.evaluate("""{ const table = document.querySelector("#events .scroll");
        table.scrollWidth <= table.clientWidth }"""), "a phone shows the events' whole text")
    page.resize(1280, 900)
    page.click("#events button")
    causes, _, rest = page.text("#events").rpartition("Node 3 is not heard any more")
    expect("lead" in rest and "lead" not in causes, f"the cause comes first, unlike in {causes}")


def has_a_verdict_without_a_quorum(page, cluster):
    cluster.kill(2, 3)
    page.evaluate("document.body.hidden = true")
    page.call("Page.reload")
    wait_for_verdict(page, "Critical")
    page.wait_for("#nodes", "1 of 3 alive")
    page.wait_for("#groups", "kv-0")
    page.wait_for("#queues", "can't be read")
    expect(not page.text("#stale"), "the data is fresh")


def says_when_it_is_stale(page, cluster):
    cluster.kill(1)
    page.wait_for("#stale", "Stale")
    cluster.start(*NODES)
    wait_for_verdict(page, "Healthy")
    expect(not page.text("#stale"), "the data is fresh again")


def drains_a_node_after_a_confirmation(page, cluster):
    page.click("main button", "Drain node 3")
    page.click("dialog button", "Back")
    expect(not any("drain" in url for _, url in page.requests), "going back sends nothing")
    act(page, "Drain node 3", "Drain", "drains node 3")
    page.wait_for("#nodes", "2 of 2 alive")
    wait_until("node 3 has left", lambda: all(
        member["status"] == "left" for member in cluster.ask("GET", "/v1/cluster/members")
        if member["id"] == 3))


def shows_a_warning(page, cluster):
    cluster.ask("POST", "/v1/groups/kv-0/replication", {"copies": 2})
    page.wait_for("#verdict", "Warning: Group kv-0 has two voters")
    # The other groups lack a replica, so draw the verdict as it would be without them.
    expect(page.evaluate("""overview.data.verdict.status = "healthy"; drawVerdict();
        document.querySelector("#verdict .card").classList.contains("degraded")"""),
           "a warning isn't green")


def loads_nothing_from_elsewhere(page, cluster):
    own = cluster.url(1) + "/"
    foreign = [url for _, url in page.requests if not url.startswith((own, "data:"))]
    expect(not foreign, f"all requests go to the node, unlike {foreign}")


STEPS = [
    asks_for_a_token, tells_a_reader_what_is_forbidden, shows_a_healthy_cluster,
    pauses_in_a_hidden_tab, shows_markup_as_text, works_by_keyboard_and_in_a_narrow_window,
    carries_out_actions, follows_a_killed_node, has_a_verdict_without_a_quorum,
    says_when_it_is_stale, drains_a_node_after_a_confirmation, shows_a_warning,
    loads_nothing_from_elsewhere,
]


def test(executable, folder):
    started = time.monotonic()
    with Processes() as processes, Browser(folder) as page:
        flags = ["--cluster-id", MARKUP, *SLOW_ELECTIONS]
        cluster = AdminCluster(processes, executable, [*flags, "--log-segment-bytes", "8MiB"])
        cluster.start(*NODES)
        cluster.wait_until_ready()
        for step in STEPS:
            name = step.__name__.replace("_", " ")
            try:
                step(page, cluster)
                expect(not page.errors, f"the console has no errors, but it has {page.errors}")
            except Failure as failure:
                with contextlib.suppress(Failure, OSError):
                    page.screenshot(f"{folder}/page.png")
                raise Failure(f"the page {name}: {failure}") from None
            print(f"{time.monotonic() - started:5.1f} s  the page {name}", flush=True)
    return (f"{len(STEPS)} steps in Chromium, with a killed node, a lost quorum and 7 actions, "
            f"in {time.monotonic() - started:.0f} s")


def percent_of_a_core(page, cluster, seconds):
    before, started = cluster.cpu_seconds(), time.monotonic()
    while time.monotonic() < started + seconds:
        time.sleep(1)
        page.evaluate("0")  # Reads Chromium's events, which would fill the pipe.
    elapsed = time.monotonic() - started
    return [100 * (now - then) / elapsed for then, now in zip(before, cluster.cpu_seconds())]


def cost_with(groups, executable, folder, seconds):
    """Returns the most that an open page adds to a node, in percent of a core."""
    os.mkdir(folder)
    with Processes() as processes, Browser(folder) as page:
        cluster = AdminCluster(processes, executable, ["--groups", str(groups)])
        cluster.start(*NODES)
        cluster.wait_until_ready(seconds=180)
        page.open("about:blank")
        time.sleep(seconds / 2)  # The first elections and the balancing end.
        closed = percent_of_a_core(page, cluster, seconds)
        page.open(cluster.url(1))
        sign_in(page, cluster.token)
        page.wait_for("#groups", "kv-0")
        opened = percent_of_a_core(page, cluster, seconds)
        expect(not page.text("#stale"), "the page was live")
    for node, without, with_page in zip(NODES, closed, opened):
        print(f"{groups:6} groups, node {node}: {without:5.2f} % of a core without the page, "
              f"{with_page:5.2f} % with it open on node 1", flush=True)
    return max(with_page - without for without, with_page in zip(closed, opened))


def cost(executable, folder, seconds):
    costs = {groups: cost_with(groups, executable, f"{folder}/{groups}", seconds)
             for groups in [8, 10_000]}
    text = " and ".join(f"{value:.2f} % with {groups:,} groups" for groups, value in costs.items())
    expect(max(costs.values()) < MOST_PERCENT_OF_A_CORE,
           f"the page costs less than {MOST_PERCENT_OF_A_CORE} % of a core, but it costs {text}")
    return f"of a node's core it costs {text}"


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("bin_folder")
    parser.add_argument("--cost", action="store_true")
    parser.add_argument("--seconds", type=int, default=60, help="of each measurement of --cost")
    options = parser.parse_args()
    if not shutil.which("chromium"):
        skip("chromium is missing")

    def stop(*_):
        raise Failure("stopped by a signal")

    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)
    executable = os.path.join(options.bin_folder, "kraft-node")
    folder = tempfile.mkdtemp(prefix="kraft-page-")
    try:
        summary = (cost(executable, folder, options.seconds) if options.cost
                   else test(executable, folder))
    except (Failure, OSError) as failure:
        print(f"summary: admin page: FAILED: {failure} (see {folder})")
        return 1
    shutil.rmtree(folder, ignore_errors=True)
    print(f"summary: admin page: {summary}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
