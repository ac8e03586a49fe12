"""Commands and starts that are refused, and name the flag that would help."""

from kraft_cluster import expect
from site_under_test import flag_in, situation


def begin_again(site, *flags):
    site.move_aside(1, 2, 3)
    site.start(1, 2, 3, flags=flags)
    site.wait_until_ready()


@situation()
def a_client_lacks_its_credentials(site):
    site.found(*site.secure())
    token, authority = site.variables.pop("KRAFT_TOKEN"), site.variables.pop("KRAFT_TLS_CA")
    line = "kraft-node kv get order"
    line += f" {flag_in(site.complaint(line), '--tls-ca')} {authority}"
    site.shell(f"{line} {flag_in(site.complaint(line), '--token')} {token}")


@situation("KraftConfiguration+Ports.swift")
def a_port_would_be_open(site):
    # The node gets a network of its own, in case it fails to refuse these addresses.
    line = (
        f"unshare --net --map-root-user {site.client} run --id 1 --data-dir open"
        " --listen 0.0.0.0:7001 --peers 1=10.0.0.1:7001 --http 0.0.0.0:8001"
    )
    site.follow(site.complaint(line), "cert create", "--to made --nodes 1")
    tls = {"--tls-cert": "node-1.pem", "--tls-key": "node-1-key.pem", "--tls-ca": "ca.pem"}
    for files in (tls, {"--admin-token-file": "admin-token"}):
        refusal = site.complaint(line)
        line += "".join(f" {flag_in(refusal, flag)} made/{name}" for flag, name in files.items())
    site.shell(f"sleep 20 | {line} --die-with-stdin | grep '^ready id=1'")
    site.found(*site.secure())


@situation("NodeEntry.swift")
def the_number_of_groups_is_edited(site):
    site.found()
    site.kill(3)
    site.start(3, flags=["--groups", "2"])
    refusal = site.logged(3, "began with --router")
    site.restart(3)
    site.follow(refusal, "group split", "kv-0 --wait --timeout 2m")


@situation()
def tokens_are_turned_off_and_on(site):
    site.found(*site.secure())
    site.flags, token_file = site.flags[:-2], site.flags[-1]
    site.kill(1, 2, 3)
    site.start(1)
    flag = flag_in(site.logged(1, "admin-token-file: missing"), "--auth-off")
    site.kill(1)
    site.start(1, 2, 3, flags=[flag])
    site.wait_until_healthy()
    flag = flag_in(site.complaint("kraft-node token list"), "--admin-token-file")
    site.kill(1, 2, 3)
    site.start(1, 2, 3, flags=[flag, token_file])
    site.wait_until_healthy()
    site.shell("kraft-node token list")


@situation()
def a_backup_leaves_the_tokens_out(site):
    site.found(*site.secure())
    site.shell("kraft-node token create reader --role read --timeout 1m")
    flag = flag_in(site.complaint("kraft-node backup --to first"), "--tokens")
    site.shell(f"kraft-node backup --to second {flag}")
    begin_again(site)
    site.shell(f"kraft-node restore --from second {flag}")


@situation()
def a_backup_meets_another_router(site):
    site.found()
    site.shell("kraft-node backup --to saved")
    begin_again(site, "--router", "range")
    flag = flag_in(site.complaint("kraft-node restore --from saved"), "--router")
    begin_again(site, flag, "hash")
    site.shell("kraft-node restore --from saved")


@situation()
def the_routing_file_is_missing(site):
    site.found()
    site.kill(3)
    (site.folder / "3/routing").unlink()
    site.start(3)
    flag_in(site.logged(3, "'routing' is missing"), "--join")
    site.restart(3, join=1)


@situation("RestoreBody.swift")
def one_group_is_restored_after_a_split(site):
    site.found("--router", "range")
    site.shell("kraft-node group split kv-0 --at p --wait --timeout 2m")
    site.shell("kraft-node backup --to saved")
    group = site.request(1, "GET", "/v1/groups/kv-0/backup").body
    begin_again(site)
    refusal = site.request(1, "POST", "/v1/groups/kv-0/restore", group).text
    site.follow(refusal, "restore", "--from saved")


@situation("MemberCommand.swift")
def an_unknown_node_is_removed(site):
    site.found()
    rows = site.follow(site.complaint("kraft-node member remove 9"), "member list").splitlines()
    expect([row.split()[0] for row in rows[1:]] == ["1", "2", "3"], f"it has the nodes: {rows}")


@situation("MemberRemoval.swift")
def remove_is_mistaken_for_leave(site):
    site.found()
    site.follow(site.complaint("kraft-node member remove 3"), "member leave")
    site.kill(3)
    site.start(4, join=1)


@situation("MemberRemoval.swift")
def a_node_is_removed_from_a_named_group(site):
    site.found()
    line = "kraft-node member remove 3 --timeout 2m"
    warning = site.complaint(f"{line} {flag_in(site.complaint(line), '--group')} kv-0")
    site.follow(warning.partition("still a member")[2], "member leave")
    site.kill(3)
    site.start(4, join=1)
    site.warnings = ["two_voters"]
