"""Nodes that are down, cut off, or not in the cluster yet."""

from kraft_cluster import expect
from site_under_test import flag_in, situation


@situation()
def routine_checks(site):
    site.found()
    for anchor in [
        "runbook", "requests-fail", "the-load-is-uneven", "prometheus-misses-nodes",
        "the-folder-grows", "a-node-runs-out-of-file-descriptors", "a-migration-fails",
        "leaders-keep-changing",
    ]:
        site.follow_runbook(anchor, {"PID": site.running[3].pid})


@situation("node_down", "too_few_copies")
def a_node_is_gone_and_fewer_copies_do(site):
    site.found()
    site.kill(3)
    site.follow(site.remedy("node_down"), "member leave")
    site.follow(site.remedy("too_few_copies"), "group replication", N=2)
    site.warnings = ["two_voters"]


@situation("node_down", "too_few_copies")
def a_node_is_gone_and_another_joins(site):
    site.found()
    site.kill(3)
    site.follow_runbook(site.remedy("node_down"))
    flag_in(site.remedy("too_few_copies"), "--join")
    site.start(4, join=1)


@situation("too_few_copies")
def a_cluster_of_two(site):
    site.founders = [1, 2]
    site.start(1, 2)
    site.follow_runbook(site.remedy("too_few_copies"))
    site.warnings = ["two_voters"]
    site.fill()


@situation("two_voters")
def a_group_has_two_voters(site):
    site.found()
    for follow in [lambda text: site.follow(text, "group replication"), site.follow_runbook]:
        site.shell("kraft-node group replication kv-0 --copies 2")
        follow(site.remedy("two_voters"))
        site.wait_until_healthy()


@situation("two_datacenters")
def there_are_two_datacenters(site):
    for node, datacenter in [(1, "a"), (2, "a"), (3, "b")]:
        site.start(node, flags=["--datacenter", datacenter])
    site.remedy("two_datacenters")
    site.start(4, join=1, flags=["--datacenter", "c"])
    site.fill()


@situation("no_quorum", "no_directory")
def a_majority_is_down(site):
    site.found()
    site.kill(2, 3)
    site.follow_runbook(site.remedy("no_quorum"))
    site.remedy("no_directory")
    expect("member leave" not in site.remedy("node_down"), "nobody can leave without a quorum")
    flag_in(site.complaint("kraft-node recover --directory"), "--lost")
    site.start(2, 3)


@situation("link_down")
def a_node_has_a_wrong_address(site):
    site.found()
    peers = f"1={site.address(1, 'peer')},2={site.address(2, 'peer')},3={site.address(3, 'unused')}"
    site.restart(1, flags=["--peers", peers])
    site.follow_runbook(site.remedy("link_down"))
    site.restart(1)


@situation("not_founded", "Engine+Beginning.swift", "InitCommand.swift")
def a_cluster_waits_for_init(site):
    site.flags += ["--founding", "on-init"]
    site.start(1)
    remedy = site.remedy("not_founded")
    refusal = site.request(1, "GET", "/readyz").text
    logged = site.logged(1, "waits for its cluster")
    site.follow(site.follow(remedy, "init"), "status")
    site.start(2, 3)
    site.fill()
    site.follow(refusal, "init")
    site.follow(logged, "init")


@situation("not_joined")
def a_node_joins_at_a_wrong_address(site):
    site.found()
    site.start(4, join=9)
    flag_in(site.remedy("not_joined", 4), "--join")
    site.restart(4, join=1)


@situation("not_joined")
def a_node_joins_with_a_wrong_cluster_id(site):
    site.found()
    site.start(4, join=1, flags=["--cluster-id", "other"])
    site.remedy("not_joined", 4)
    site.restart(4, join=1)


@situation()
def a_later_node_is_given_peers(site):
    site.found()
    site.start(4)
    flag_in(site.logged(4, "doesn't list this node"), "--join")
    site.restart(4, join=1)


@situation("founding_conflict", "outvoted")
def a_node_is_founded_differently(site):
    site.start(1, 2)
    site.initialize(1)
    site.wait_until_ready()
    site.write("order")
    site.start(3, flags=["--groups", "2"])
    site.remedy("founding_conflict")
    remedy = site.remedy("outvoted", 3)
    site.kill(3)
    site.follow_runbook(remedy)


@situation("clock")
def a_clock_is_ahead(site):
    site.found()
    site.restart(3, FAULT_CLOCK_S="60")
    site.remedy("clock")
    site.restart(3)
