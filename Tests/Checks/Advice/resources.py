"""Disks, memory, certificates and tokens."""

import itertools
import json
import os
import shutil

from kraft_cluster import expect, run, wait_until
from site_under_test import flag_in, situation

HANG = "delay-sync 600000"


def leader_and_followers(site):
    site.request(1, "POST", "/v1/cluster/policy", '{"balancing": false}')
    leader = wait_until(
        "a leader", lambda: json.loads(site.request(1, "GET", "/v1/groups/kv-0").body)["leader"]
    )
    return leader, [node for node in site.founders if node != leader]


@situation("disk_slow")
def a_disk_is_slow(site):
    site.found()
    site.disk("delay-sync 600", 3)
    site.follow_runbook(site.remedy("disk_slow", meanwhile=lambda: site.write("load")))
    site.disk("", 3)


@situation("disk_stalled", "lagging")
def a_disk_hangs(site):
    site.found()
    site.disk(HANG, 3)
    for code in ("disk_stalled", "lagging"):
        site.follow_runbook(site.remedy(code, meanwhile=lambda: site.write("load")))
    site.disk("", 3)


@situation("commit_held")
def the_disks_of_all_followers_hang(site):
    site.found()
    leader, followers = leader_and_followers(site)
    site.disk(HANG, *followers)
    site.follow_runbook(site.remedy("commit_held", leader, lambda: site.write("load", node=leader)))
    site.disk("", *followers)


@situation("electing", "no_leader")
def no_vote_reaches_a_disk(site):
    site.found()
    leader, followers = leader_and_followers(site)
    site.variables["KRAFT_URL"] = site.address(followers[0])
    site.disk(HANG, *followers)
    site.kill(leader)
    site.remedy("electing", followers[0])
    site.follow_runbook(site.remedy("no_leader", followers[0]))
    site.disk("", *followers)
    site.start(leader)


@situation("disk_low", "disk_full")
def a_disk_fills_up(site):
    disk = site.folder / "3"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", disk)
    try:
        site.found()
        with (disk / "ballast").open("wb") as ballast:
            # The space then belongs to no file in the data folder, and is freed with the handle.
            (disk / "ballast").unlink()
            free = shutil.disk_usage(disk).free
            os.posix_fallocate(ballast.fileno(), 0, free - (8 << 20))
            site.follow_runbook(site.remedy("disk_low"))
            site.remedy("disk_full", meanwhile=lambda: site.write("load", os.urandom(500_000)))
        site.wait_until_healthy()
        site.kill(3)
        shutil.copytree(disk, site.root / "moved")
    finally:
        run("umount", "--lazy", disk)
    (site.root / "moved").rename(disk)
    site.start(3)


@situation()
def a_node_exits_after_a_failed_sync(site):
    site.found()
    site.disk("fail-sync 1", 3)
    wait_until("node 3 exits", lambda: site.write("load") and site.running[3].poll())
    expect(site.running[3].poll() == 74, "the node exits with 74")
    site.disk("", 3)
    site.restart(3)


@situation("memory_full")
def the_memory_is_full(site):
    site.found()
    site.restart(3, flags=["--max-memory", "64MiB"])
    keys = itertools.count()
    remedy = site.remedy("memory_full", meanwhile=lambda: site.write(next(keys), "x" * 900_000))
    site.follow_runbook(remedy)
    site.restart(3, flags=["--max-memory", "1GiB"])


@situation("certificate")
def a_certificate_is_damaged(site):
    site.found(*site.secure())
    (site.root / "certs/node-3.pem").write_text("damaged")
    site.remedy("certificate")
    line = "kraft-node cert create --to certs --nodes 3"
    line += " " + flag_in(site.complaint(line), "--renew")
    site.shell(f"{line} {flag_in(site.complaint(line), '--hosts')} 127.0.0.1")


@situation("certificate_expiring")
def a_certificate_has_ten_days_left(site):
    site.found(*site.secure())
    line = "kraft-node cert create --to certs --nodes 3 --renew --hosts 127.0.0.1"
    site.shell(f"{line} --days 10")
    site.remedy("certificate_expiring")
    site.shell(line)


@situation("other_protection")
def one_node_takes_requests_without_tokens(site):
    site.found(*site.secure())
    site.restart(3, flags=["--auth-optional"])
    site.remedy("other_protection")
    site.restart(3)


@situation("tokens")
def the_admin_token_file_is_damaged(site):
    site.found(*site.secure())
    path = site.root / "certs/admin-token"
    token = path.read_text()
    path.write_text(token + "two words\n")
    site.remedy("tokens")
    path.write_text(token)
