"""Programs whose state machines have mistakes. The nodes run faulty-node."""

import json
import time
from pathlib import Path

from kraft_cluster import expect, wait_until
from site_under_test import situation


def found(site, mistake=""):
    """Node 3 gets the mistake, and node 1 leads."""
    site.program = str(Path(site.client).with_name("faulty-node"))
    site.start(1, 2)
    site.start(3, MISTAKE=mistake)
    site.fill()
    site.shell("kraft-node group transfer kv-0 --to 1 --timeout 1m")


def poison(site):
    wait_until("the poison is written", lambda: site.write("poison"))


@situation("halted")
def a_program_crashes(site):
    found(site, "crashes")
    poison(site)
    site.processes.wait(site.name(3))
    site.restart(3, MISTAKE="crashes")
    site.remedy("halted")
    site.kill(3)
    (site.folder / "3/traps").unlink()
    site.start(3)


@situation("halted", "Halt.swift")
def a_program_replays_differently(site):
    found(site)
    poison(site)
    site.wait_until_healthy()
    # A replica notes its results twice a second, and nothing shows when it has.
    time.sleep(5)
    site.kill(1, 2, 3)
    site.start(1, 2, 3, MISTAKE="differs")
    for node in (1, 2, 3):
        site.remedy("halted", node)
    for node in (1, 2):
        line = site.logged(node, "accept-replay")
        site.follow(line, "group accept-replay", f"--url {site.url(node)}", NAME="kv-0")
    index = site.logged(3, "accept-replay").partition("--index ")[2].partition("'")[0]
    site.follow_runbook("a-replay-differs", {"--index 1042": f"--index {index}"})


@situation("diverged")
def a_program_applies_differently(site):
    found(site, "differs")
    poison(site)
    site.shell(f"kraft-node group snapshot kv-0 --url {site.url(3)}")
    remedy = site.remedy("diverged", meanwhile=lambda: site.write("load"))
    site.restart(3)
    site.follow_runbook(remedy)


@situation("worker_stuck")
def a_program_hangs(site):
    found(site, "hangs")
    poison(site)
    site.follow_runbook(site.remedy("worker_stuck"))
    site.restart(3)


@situation("divided")
def a_program_renames_its_machine(site):
    found(site)
    site.restart(3, MISTAKE="renamed")
    site.remedy("divided", meanwhile=lambda: site.write("load"))
    for node in (2, 1):
        site.restart(node, MISTAKE="renamed")


@situation("stopped")
def a_program_leaves_its_group_closed(site):
    found(site)
    site.restart(3, MISTAKE="unopened")
    site.remedy("stopped", 3)
    site.restart(3)


@situation("disk_failed")
def a_program_outlives_its_disk(site):
    found(site)
    site.disk("fail-sync 1", 3)
    site.remedy("disk_failed", 3, lambda: site.write("load"))
    site.disk("", 3)
    site.restart(3)


def miss_deletion(site):
    """Returns the dead node that has the deleted keyspace, and the refusal to open it again."""

    def succeeds(node, method, path):
        return site.request(node, method, path).status == 200

    def holders():
        answer = site.request(1, "GET", "/v1/groups/drafts.1/explain")
        replicas = json.loads(answer.body)["replicas"] if answer.status == 200 else []
        return [each["node"] for each in replicas]

    def refusal():
        answer = site.request(other, "PUT", "/drafts")
        expect(answer.status != 200, "the name stays blocked")
        return "have missed" in answer.text and answer.text

    site.program = str(Path(site.client).with_name("faulty-node"))
    site.founders = [1, 2, 3, 4]
    site.start(*site.founders, MISTAKE="forces")
    site.fill()
    for node in site.founders:
        wait_until("the keyspace opens", lambda node=node: succeeds(node, "PUT", "/drafts"))
    wait_until("a draft is written", lambda: succeeds(1, "PUT", "/drafts/old"))
    (holder,) = wait_until("the group has a replica", holders)
    site.kill(holder)
    other = min(site.running)
    site.variables["KRAFT_URL"] = site.address(other)
    wait_until("the deletion is forced", lambda: succeeds(other, "DELETE", "/drafts"))
    return holder, wait_until("the refusal names the cause", refusal)


def expect_empty_keyspace(site):
    def answer():
        answers = [site.request(node, "PUT", "/drafts") for node in site.running]
        answers.append(site.request(min(site.running), "GET", "/drafts/old"))
        return all(each.status == 200 for each in answers) and answers[-1].text

    expect(wait_until("the keyspace opens again", answer) == "false", "the keyspace is empty")


@situation("LocalDeletions.swift")
def a_node_misses_a_deletion_and_returns(site):
    holder, _ = miss_deletion(site)
    site.start(holder, MISTAKE="forces")
    expect_empty_keyspace(site)


@situation("LocalDeletions.swift")
def a_node_misses_a_deletion_and_is_lost(site):
    holder, refusal = miss_deletion(site)
    # Placement leaves the program's own group alone, and `leave` would wait for it.
    site.shell(f"kraft-node member remove {holder} --group kv-0")
    site.follow(refusal, "member leave", ID=holder)
    expect_empty_keyspace(site)
