"""Checks that each documented series moves under a load that should move it.

A series that the guides name must be in `LOADS`, `CONSTANT` or `ELSEWHERE`. Names are written
without `kraft_`. `prometheus.py` runs this on its cluster.
"""

import contextlib
import itertools
import json
import re
import signal
import socket
from pathlib import Path

from kraft_cluster import HOST, Failure, expect, request, wait_until

ROOT = Path(__file__).resolve().parents[3]
FLAGS = ["--tls-optional", "http,peer", "--auth-optional", "--max-memory", "2GiB"]
FLAGS += ["--change-history-bytes", "1MiB"]
LARGE_VALUE = "x" * 1_000_000

# Each key is a method of `Loads`, which is repeated until these series have moved.
LOADS = {
    "use_keys": """
        requests_total request_duration_seconds forwarded_requests_total keys state_bytes led_keys
        led_bytes imbalance_ratio uneven_shard_bytes
        sent_bytes_total received_bytes_total frames_sent_total
        frames_received_total log_sync_duration_seconds log_writes_total log_written_bytes_total
        entries_appended_total process_cpu_seconds_total kv_hits_total kv_misses_total
        group_last_index group_commit_index group_applied_index group_commit_latency_seconds
        group_apply_latency_seconds group_commands_total group_applied_bytes_total group_sessions
        group_replicated_bytes_total peer_forwarded_requests_total
    """,
    "take_snapshots": "snapshots snapshot_bytes snapshots_total",
    "use_a_queue": """
        groups queue_ready_jobs queue_delayed_jobs queue_inflight_jobs queue_dead_jobs
        queue_oldest_seconds queue_size_bytes queue_idempotency_bytes queue_enqueued_total
        queue_acked_total queue_operation_duration_seconds
    """,
    "wait_for_a_lock": "locks_held lock_waiters",
    "wait_for_changes": "feed_waiting_polls",
    "fall_behind_a_feed": "feed_history_bytes feed_written_bytes_total feed_resets_total",
    "use_vectors": """
        vector_points vector_unindexed_points vector_recall vector_collection_points
        vector_collection_unindexed_points vector_searches_total vector_shard_queries_total
        vector_fan_out_seconds_total vector_merge_seconds_total
    """,
    "connect_wrongly": """
        auth_failures_total unauthenticated_requests_total plain_connections_total
        plain_connections_open tls_handshake_failures_total bad_frames_total process_open_files
    """,
    "start_a_node_of_another_cluster": "handshakes_refused_total",
    "begin_maintenance": """
        maintenance peer_maintenance groups_led leader_changes_total group_role group_term
        group_elections_total
    """,
    "write_past_a_paused_node": """
        peer_alive replication_lag_seconds group_lag_entries groups_incomplete
        log_size_bytes log_segments disk_free_bytes process_resident_memory_bytes
        memory_resident_bytes memory_data_bytes peer_connected cluster_status findings
    """,
    "restart_it_behind_a_snapshot": """
        group_first_index
        snapshots_installed_total snapshot_sent_bytes_total snapshot_received_bytes_total
    """,
    "forward_to_paused_nodes": "forwarded_errors_total",
    "lose_the_quorum": "proposals_refused_total groups_troubled group_has_leader",
}
# No load moves these. They must be above zero.
CONSTANT = """
    build_info disk_size_bytes process_max_files process_start_time_seconds memory_limit_bytes
    memory_data_limit_bytes certificate_expiry_timestamp_seconds feed_history_limit_bytes
    nodes directory_leader
"""
# These need a fault that this cluster doesn't get, such as a bad disk. The file must name each
# series, or the counter behind it that `COUNTERS` gives.
ELSEWHERE = {
    "KraftServerTests/ViewTests.swift": """
        fenced disk_full disk_slow disk_stalled founding_conflict group_halted group_diverged
        group_unrestored group_divided peer_clock_offset_seconds peer_queued_bytes
        clock_ahead_seconds
    """,
    "KraftNodeTests/Processes/MemoryProcessTests.swift": "kv_evictions_total memory_full",
    "KraftKeyValueServiceTests/BackPressureTests.swift": "log_lines_dropped_total",
    "KraftEngineTests/ComparisonTests.swift": "divergences_total",
    "KraftTestKitTests/Scenarios/ReplayScenarios.swift": "checks_unproven_total",
    "KraftEngineTests/HaltTests.swift": "groups_halted_total",
}
COUNTERS = {
    "log_lines_dropped_total": ".droppedCount", "divergences_total": ".divergences",
    "groups_halted_total": ".groupsHalted", "checks_unproven_total": ".checksUnproven",
}


def documented():
    text = "".join(page.read_text() for page in (ROOT / "docs/guides").glob("*.md"))
    names = set(re.findall(r"`kraft_(\w*[a-z])`", text))
    for prefix, endings in re.findall(r"`kraft_(\w+_)` \+ ([^.]+)", text):
        names |= {prefix + ending for ending in re.findall(r"`(\w+)`", endings)}
    return names


class Loads:
    """Starts a stopped cluster again, and leaves it stopped."""

    def __init__(self, cluster):
        self.cluster, self.paused, self.numbers = cluster, set(), itertools.count()
        self.sockets = contextlib.ExitStack()
        self.round = 0

    def ask(self, method, path, body=None, node=1):
        """A request may fail on a busy machine. The next round repeats it."""
        text = json.dumps(body) if isinstance(body, dict) else body
        return self.cluster.request(node, method, path, text)

    def pause(self, node):
        self.cluster.running[node].send_signal(signal.SIGSTOP)
        self.paused.add(node)

    def use_keys(self):
        self.ask("POST", "/v1/sessions")
        for number in itertools.islice(self.numbers, 8):
            for method, body in [("GET", None), ("PUT", "a"), ("PUT", "b"), ("GET", None)]:
                self.ask(method, f"/v1/kv/load-{number}", body)

    def use_a_queue(self):
        for more in [{}, {}, {}, {"delay_ms": 600_000}, {"idempotency_key": "once"}]:
            self.ask("POST", "/v1/queues/q/enqueue", {"payload": 1, "max_retries": 0, **more})
        leased = self.ask("POST", "/v1/queues/q/lease", {"max_jobs": 3})
        jobs = json.loads(leased.text)["jobs"] if leased.status == 200 else []
        for job, path in zip(jobs, ["/v1/ack", "/v1/nack"], strict=False):
            self.ask("POST", path, {"job_id": job["id"], "lease_id": job["lease_id"]})

    def begin(self, path, body):
        """Sends a request that waits until the load ends."""
        text = json.dumps(body)
        head = f"POST {path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {len(text)}\r\n\r\n"
        connection = socket.create_connection((HOST, self.cluster.port(1, "http")))
        self.sockets.enter_context(connection).sendall((head + text).encode())

    def wait_for_a_lock(self):
        self.begin("/v1/locks/a/acquire",
                   {"owner": f"owner-{self.round}", "ttl_ms": 60_000, "wait_ms": 60_000})

    def idle_cursor(self):
        """The fields of a request for the changes of one key from now on."""
        answer = self.ask("POST", "/v1/changes", {"key": "large", "from": "now"})
        cursor = json.loads(answer.text)["cursor"] if answer.status == 200 else "now"
        return {"key": "large", "cursor": cursor}

    def wait_for_changes(self):
        self.begin("/v1/changes", {**self.idle_cursor(), "wait_ms": 60_000})

    def fall_behind_a_feed(self):
        fields = self.idle_cursor()
        for _ in range(3):
            self.ask("PUT", "/v1/kv/large", LARGE_VALUE)
        self.ask("POST", "/v1/changes", fields)

    def use_vectors(self):
        self.ask("PUT", "/collections/c", {"vectors": {"size": 2, "distance": "Euclid"}})
        self.ask("POST", "/collections/c/points/query", {"query": [0, 1]})
        points = [{"id": n, "vector": [n % 7, n]} for n in itertools.islice(self.numbers, 500)]
        self.ask("PUT", "/collections/c/points", {"points": points})

    def connect_wrongly(self):
        self.cluster.request(1, "GET", "/v1/kv/a", headers={"Authorization": "Bearer wrong"})
        request(self.cluster.address(1), "GET", "/v1/kv/a")
        broken_tls = b"\x16\x03\x01\x00\x04\0\0\0\0"
        for service, data in [("http", b"GET /"), ("http", broken_tls), ("peer", b"noise" * 20)]:
            connection = socket.create_connection((HOST, self.cluster.port(1, service)))
            self.sockets.enter_context(connection).sendall(data)

    def start_a_node_of_another_cluster(self):
        if self.round == 0:
            processes = self.cluster.processes
            processes.start("outsider", [
                self.cluster.program, "run", "--id", "1", "--cluster-id", "other",
                "--data-dir", "outsider", "--http", processes.address("outsider http"),
                "--listen", (own := processes.address("outsider")), "--die-with-stdin",
                "--peers", f"1={own},2={self.cluster.address(2, 'peer')}",
            ])

    def begin_maintenance(self):
        # Node 3 must lead something to give up.
        if self.round == 0:
            self.cluster.processes.kill("outsider")
            self.cluster.run("member", "rebalance", "--wait")
        self.ask("POST", "/v1/cluster/maintenance", {"node_id": 3, "enabled": True})

    def write_past_a_paused_node(self):
        self.pause(3)
        for number in range(4):
            self.ask("PUT", f"/v1/kv/large-{number}", LARGE_VALUE)

    def take_snapshots(self):
        """Writes a large value first. Returns its group and index, or None if that has failed."""
        answer = self.ask("PUT", "/v1/kv/large", LARGE_VALUE)
        if answer.status != 200:
            return None
        written = json.loads(answer.text)
        for node in [1, 2]:
            self.ask("POST", f"/v1/groups/{written['group']}/snapshot", node=node)
        return written["group"], written["index"]

    def restart_it_behind_a_snapshot(self):
        def is_compacted():
            self.take_snapshots()
            values, labels = self.scrape() or {}, f'{{group="{group}"}}'
            return all(values.get((n, "group_first_index", labels), 0) > missed for n in [1, 2])

        if self.round == 0:
            self.cluster.kill(self.paused.pop())
            group, missed = wait_until("a write that node 3 misses", self.take_snapshots)
            wait_until("no log has that write", is_compacted)
            self.cluster.start(3, flags=FLAGS)
            self.cluster.wait_until_ready()

    def forward_to_paused_nodes(self):
        self.lose_the_quorum()
        while self.paused:
            self.cluster.running[self.paused.pop()].send_signal(signal.SIGCONT)
        self.cluster.wait_until_ready()

    def lose_the_quorum(self):
        self.pause(1)
        self.pause(2)
        self.ask("PUT", f"/v1/kv/load-{next(self.numbers)}?timeout_ms=200", "a", node=3)

    def scrape(self):
        """The values by node, name and labels. A histogram's value is its sum."""
        values = {}
        for node in self.cluster.running.keys() - self.paused:
            answer = self.ask("GET", "/metrics", node=node)
            if answer.status != 200:
                return None
            lines = re.findall(r"(?m)^kraft_(\w+?)(?:_sum)?(\{.*\})? (\S+)$", answer.text)
            values |= {(node, name, labels): float(value) for name, labels, value in lines}
        return values

    def check(self, load, still):
        before = wait_until("all nodes are scraped", self.scrape)
        self.round = 0

        def have_moved():
            getattr(self, load)()
            self.round += 1
            for key, value in (self.scrape() or {}).items():
                if value != before.get(key, 0):
                    still.discard(key[1])
            return not still

        try:
            wait_until(f"{load} moves its series", have_moved)
        except Failure as failure:
            raise Failure(f"{failure}, but not {sorted(still)}") from None

    def run(self):
        known = set(" ".join([*LOADS.values(), CONSTANT, *ELSEWHERE.values()]).split())
        expect(known == documented(), f"guides and checks share {sorted(known ^ documented())}")
        for file, names in ELSEWHERE.items():
            text = (ROOT / "Tests" / file).read_text()
            for name in names.split():
                expect(COUNTERS.get(name, f'"kraft_{name}') in text, f"{file} checks {name}")
        self.cluster.start(*self.cluster.founders, flags=FLAGS)
        self.cluster.wait_until_ready()
        values = wait_until("all nodes are scraped", self.scrape)
        zero = set(CONSTANT.split()) - {key[1] for key, value in values.items() if value > 0}
        expect(not zero, f"{sorted(zero)} are above zero")
        for load, names in LOADS.items():
            with self.sockets:
                self.check(load, set(names.split()))
        self.cluster.kill(*self.cluster.running)
