#!/usr/bin/python3 -B
"""Checks server-sent events on real nodes: in Chromium behind nginx, and on a full port.

    Tests/Checks/Streams/streams.py KRAFT_NODE [--only proxy|full-port]
"""

import argparse
import contextlib
import json
import os
import resource
import shutil
import socket
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "scripts"), str(ROOT / "Tests/Checks/AdminPage")]

from browser import Browser
from kraft_cluster import (
    HOST,
    SLOW_ELECTIONS,
    Cluster,
    Failure,
    Processes,
    expect,
    request,
    wait_until,
)

GROUPS = 256
# Idle events of one key fill nginx's buffer only after minutes.
EVENT_SECONDS = 45
# With this limit, a port takes 128 connections.
OPEN_FILES = 512
IDLE_REQUESTS = 160
# All but `proxy_pass` only keeps nginx in one process and in its folder.
NGINX = """daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
    access_log off; client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp;
    uwsgi_temp_path temp; scgi_temp_path temp;
    server { listen %s; location / { proxy_pass %s; } }
}"""
FOLLOW = """window.feeds = ["key=flag", "prefix=f"].map((keys) => {
    const source = new EventSource(`/v1/changes?${keys}`);
    const feed = { source, seen: [], ends: 0, id: "" };
    source.onerror = (event) => { if (!event.data) feed.ends += 1; };
    source.onmessage = (event) => {
        feed.id = event.lastEventId;
        feed.seen.push(...JSON.parse(event.data).events.map((each) => each.value ?? each.type));
    };
    return feed;
}); 0"""


def start_nginx(processes, upstream):
    program = shutil.which("nginx", path=f"{ROOT}/.build/nginx/usr/sbin:{os.environ['PATH']}")
    expect(program, "there is an nginx: run `scripts/setup nginx`")
    address, file = processes.address("nginx"), processes.folder / "nginx.conf"
    file.write_text(NGINX % (address, upstream))
    processes.start("nginx", [program, "-e", "stderr", "-p", processes.folder, "-c", file])

    def answers():
        processes.expect_running("nginx")
        return request(address, "GET", "/healthz").status == 200

    wait_until("nginx answers", answers)
    return address


def wait_for_feeds(page, what, condition):
    def holds():
        expect(page.evaluate("feeds.every((feed) => feed.source.readyState != EventSource.CLOSED)"),
               f"no EventSource gives up before {what}")
        return page.evaluate(f"feeds.every((feed) => {condition})")

    wait_until(what, holds, EVENT_SECONDS)


def proxy(processes, program):
    cluster = Cluster(processes, program, ["--groups", str(GROUPS), *SLOW_ELECTIONS])
    cluster.start(1, 2, 3)
    cluster.wait_until_ready()
    address = start_nginx(processes, cluster.url(1))

    def change(value):
        wait_until("a write", lambda: cluster.request(1, "PUT", "/v1/kv/flag", value).status == 200)
        wait_for_feeds(page, f"the value {value!r} arrives", f"feed.seen.includes({value!r})")

    with Browser(str(processes.folder)) as page:
        page.open(f"http://{address}/healthz")
        wait_until("the page loads", lambda: page.evaluate("location.host") == address)
        page.evaluate(FOLLOW)
        wait_for_feeds(page, "the first event arrives", "feed.seen.includes('synced')")
        change("before")
        # An index takes one to ten bytes, so it adds at most twelve characters.
        length = page.evaluate("feeds[1].id.length")
        expect(GROUPS < length <= 8000 - 12 * GROUPS, f"an id of {length} has room for any index")
        cluster.kill(2, 3)
        page.evaluate("feeds.forEach((feed) => { feed.ends = 0; })")
        wait_for_feeds(page, "a stream and its successor end", "feed.ends >= 2")
        cluster.start(2, 3)
        change("after")
        for seen in page.evaluate("feeds.map((feed) => feed.seen)"):
            expect(seen.count("reset") == 1, f"the feed resumes without a reset: {seen}")
    return f"EventSource outlives an outage, with an id of {length} characters for {GROUPS} groups"


def full_port(processes, program):
    cluster = Cluster(processes, program, ["--groups", "1"], founders=[1])
    limits = (OPEN_FILES, OPEN_FILES)
    cluster.start(1, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, limits))
    cluster.wait_until_ready()
    claim = json.dumps({"owner": "holder", "ttl_ms": 600_000})
    grant = cluster.request(1, "POST", "/v1/locks/a/acquire?timeout_ms=60000", claim)
    expect(grant.status == 200, f"the lock is granted: {grant.text}")
    token = json.loads(grant.body)["token"]
    for path in ["/v1/changes?key=a", f"/v1/locks/a?token={token}&wait_ms=600000"]:
        head = f"GET {path} HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n"
        with contextlib.ExitStack() as links:
            for _ in range(IDLE_REQUESTS):
                link = links.enter_context(socket.create_connection((HOST, cluster.port(1))))
                link.sendall(head.encode())
            for call in [("GET", "/healthz"), ("POST", "/v1/locks/a/renew", grant.body)]:
                answer = request(cluster.address(1), *call, seconds=EVENT_SECONDS)
                expect(answer.status == 200, f"{call[1]} works beside {path}: {answer.text}")
    return "idle streams and long polls leave room for /healthz and renewals"


def main():
    checks = {"proxy": proxy, "full-port": full_port}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kraft_node")
    parser.add_argument("--only", choices=checks)
    options = parser.parse_args()
    for name in [options.only] if options.only else checks:
        try:
            with Processes() as processes:
                print(f"summary: {name}: {checks[name](processes, options.kraft_node)}")
        except (Failure, OSError) as failure:
            print(f"summary: {name}: FAILED: {failure}")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
