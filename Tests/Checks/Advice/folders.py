"""Data folders that are lost, replaced or damaged. First nodes keep their flags, as pods do."""

import json
import shutil
import time

from kraft_cluster import expect, wait_until
from site_under_test import flag_in, situation


def found_pods(site, *flags):
    site.found(*flags)
    site.flags += ["--founding", "on-init"]


def lose_volume(site, node, **options):
    found_pods(site)
    site.move_aside(node)
    site.start(node, **options)


def recover(site, survivor, lost):
    """Returns what `recover` has printed."""
    site.variables["KRAFT_URL"] = site.address(survivor)
    site.move_aside(*lost)
    remedy = site.remedy("no_quorum", survivor)
    site.kill(survivor)
    site.follow_runbook("a-majority-is-lost", {"data/1": f"data/{survivor}"})
    flags = f"--data-dir data/{survivor} --all --lost {','.join(map(str, lost))}"
    printed = site.follow(remedy, "recover", flags)
    site.start(survivor, join=None if survivor in site.founders else 1)
    site.wait_until_ready()
    return printed


@situation("shut_out")
def the_true_folder_is_found(site):
    lose_volume(site, 3)
    site.remedy("shut_out", 3)
    true_folder = next(site.folder.glob("3.aside-*"))
    site.move_aside(3)
    true_folder.rename(site.folder / "3")
    site.start(3)


@situation("shut_out")
def an_emptied_pod_follows_explain(site):
    def common_remedy():
        own = site.remedy("shut_out", 3)
        return own == site.remedy("node_down") and own

    lose_volume(site, 3)
    remedy = wait_until("its peer says the same", common_remedy)
    # A running node would return as soon as it has left, and then lose a second folder.
    expect("stop the node, run" in remedy, f"the advice stops the node first: {remedy}")
    site.kill(3)
    site.follow(remedy, "member leave")
    site.move_aside(3)
    site.start(3)


@situation("NodeRefusal.swift")
def an_emptied_pod_follows_its_log(site):
    lose_volume(site, 3)
    site.follow(site.logged(3, "remedy="), "member leave")


@situation("PeerIdentity.swift")
def an_emptied_pod_follows_the_log_of_a_peer(site):
    lose_volume(site, 1)
    site.follow(site.logged(2, "has lost its data"), "member leave", f"--url {site.url(2)}")


@situation("KraftError+Received.swift")
def an_emptied_pod_follows_its_refusal(site):
    lose_volume(site, 3)
    site.follow(site.logged(3, "has lost its data folder, or has another one"), "member leave")


@situation("PeerIdentity.swift")
def an_emptied_node_joins(site):
    lose_volume(site, 3, join=1)
    site.follow(site.logged(3, "let it leave first"), "member leave")


@situation()
def a_folder_is_replaced(site):
    site.found()
    site.follow_runbook("replacing-a-data-folder")


@situation("has_left")
def a_pod_has_left(site):
    found_pods(site)
    site.shell("kraft-node member leave 3 --timeout 2m")
    site.remedy("has_left", 3)
    site.restart(3)
    flag_in(site.remedy("has_left", 3), "--peers")
    site.move_aside(3)
    site.start(3)


@situation("has_left")
def a_used_folder_of_a_founder_joins(site):
    site.found()
    site.shell("kraft-node member leave 3 --timeout 2m")
    site.remedy("has_left", 3)
    site.restart(3, join=1)
    flag_in(site.remedy("has_left", 3), "--join")
    site.move_aside(3)
    site.start(3, join=1)


@situation()
def a_founder_that_has_missed_its_removal_joins(site):
    """Only a node that doesn't know that it has left asks its seeds."""
    site.found()
    site.kill(3)
    site.shell("kraft-node member leave 3 --timeout 2m")
    # Members dial a removed node to tell it, but only for five seconds after their next start.
    for node in (1, 2):
        site.restart(node)
    time.sleep(6)
    site.start(3, join=1)
    flag_in(site.logged(3, "its folder has founded a cluster"), "--join")
    site.move_aside(3)
    site.start(3, join=1)


@situation("no_quorum", "RecoverCommand.swift")
def pods_return_after_recover(site):
    found_pods(site)
    printed = recover(site, 3, [1, 2])
    site.start(1, 2)
    site.wait_until_healthy()
    site.follow(printed, "reassign")


@situation("no_directory")
def the_directory_is_rebuilt_before_recover(site):
    site.found()
    site.kill(2, 3)
    rebuilding = site.remedy("no_directory")
    lost = flag_in(site.complaint("kraft-node recover --directory"), "--lost")
    site.follow_runbook(rebuilding, {"--lost 2,3": f"{lost} 2,3"})
    site.shell("kraft-node member leave 2")
    recover(site, 1, [2, 3])
    site.start(2, 3, join=1)


@situation("no_quorum")
def nodes_are_added_by_hand_after_recover(site):
    site.found("--placement", "manual")
    printed = recover(site, 1, [2, 3])
    flag_in(printed, "--join")
    for node in (2, 3):
        site.start(node, join=1)
        site.logged(node, "learned the cluster's routing")
        site.follow(printed, f"member add {node}")


@situation("no_quorum", "not_founded")
def only_a_later_pod_survives(site):
    def votes(group):
        answer = json.loads(site.request(4, "GET", f"/v1/groups/{group}/explain").body)
        return any(r["node"] == 4 and r["kind"] == "voter" for r in answer.get("replicas", []))

    found_pods(site)
    site.start(4, join=1)
    site.wait_until_ready()
    site.shell("kraft-node member leave 1 --timeout 2m --url " + site.url(2))
    wait_until("node 4 votes", lambda: votes("kv-0") and votes("kraft.directory"))
    recover(site, 4, [1, 2, 3])
    # The first pods would return unaided if the survivor dialled one of them as its seed.
    site.restart(4, join=9)
    site.wait_until_ready()
    site.start(1, 2, 3)
    site.follow_runbook(site.remedy("not_founded"))


def snapshot_file(site):
    """Has node 3 take a snapshot, and stops the node."""
    site.shell(f"kraft-node group snapshot kv-0 --timeout 1m --url {site.url(3)}")
    site.processes.stop(site.name(3))
    site.kill(3)
    return next((site.folder / "3/snapshots").glob("*.snap"))


@situation("damaged")
def a_snapshot_is_damaged(site):
    site.found()
    path = snapshot_file(site)
    path.write_bytes(path.read_bytes()[:-8])
    site.kill(2)
    site.start(3)
    remedy = site.remedy("damaged", 3)
    expect("damaged" in site.complaint("kraft-node wal verify data/3 >&2"), "verify finds it")
    site.start(2)
    site.wait_until_healthy()
    site.follow_runbook(remedy)


@situation("unrestored")
def a_snapshot_cannot_be_opened(site):
    site.found()
    path = snapshot_file(site)
    saved = path.rename(site.root / "saved")
    # A loop of links fails even for root.
    path.symlink_to(path)
    site.start(3)
    site.remedy("unrestored", 3)
    site.follow_runbook("a-replica-cant-serve")
    saved.rename(path)


def restore_volumes(site):
    """Restores snapshots that are several writes apart. Returns the flag that lists all nodes."""
    found_pods(site)
    for node in site.founders:
        site.kill(node)
        shutil.copytree(site.folder / str(node), site.root / f"snapshot-{node}")
        site.start(node)
        site.wait_until_healthy()
    site.move_aside(*site.founders)
    for node in site.founders:
        (site.root / f"snapshot-{node}").rename(site.folder / str(node))
    site.start(*site.founders)
    return "--url " + ",".join(map(site.url, site.founders))


@situation("restored_volumes")
def restored_volumes_follow_explain(site):
    nodes = restore_volumes(site)
    remedy = site.remedy("restored_volumes", 3)
    site.follow(remedy, "recover --snapshots", f"{nodes} {flag_in(remedy, '--dry-run')}")
    site.follow(remedy, "recover --snapshots", nodes)


@situation("restored_volumes")
def restored_volumes_follow_the_runbook(site):
    restore_volumes(site)
    site.follow_runbook(site.remedy("restored_volumes", 3))


@situation("shut_out", "frozen", "Engine+Volumes.swift")
def the_recovery_of_volumes_is_interrupted(site):
    nodes = restore_volumes(site)
    wait_until("node 1 knows of the other copy", lambda: "--snapshots" in site.remedy("shut_out"))
    # Node 1 can't store the plan, so the command ends after it has frozen the nodes.
    (site.folder / "1/recovery").mkdir()
    site.complaint(f"kraft-node recover --snapshots {nodes} --timeout 20s")
    (site.folder / "1/recovery").rmdir()
    site.follow(site.remedy("frozen", 3), "recover --snapshots", nodes)


@situation("VolumeService.swift")
def the_plan_for_volumes_is_damaged(site):
    nodes = restore_volumes(site)
    site.kill(1)
    (site.folder / "1/recovery").write_text("damaged")
    site.start(1)
    line = site.logged(1, "delete it")
    (site.folder / "1/recovery").unlink()
    site.restart(1)
    site.remedy("restored_volumes", 3)
    site.follow(line, "recover --snapshots", nodes)


@situation("VolumePlan.swift")
def a_group_was_recovered_on_two_volumes(site):
    site.found("--placement", "manual")
    site.warnings = ["two_voters"]
    site.kill(1, 2, 3)
    for node, lost in [(1, "2,3"), (2, "1,3")]:
        site.shell(f"kraft-node recover --data-dir data/{node} --all --lost {lost}")
        site.start(node)
        site.processes.first_line(site.name(node))
    line = f"kraft-node recover --snapshots --url {site.url(1)},{site.url(2)}"
    refusal = site.complaint(line)
    site.kill(2)
    site.follow(refusal, "recover --forget", "--data-dir data/2 --group kv-0")
    site.start(2)
    site.processes.first_line(site.name(2))
    site.shell(line)
