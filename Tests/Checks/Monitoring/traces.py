"""Three nodes send spans to a receiver that decodes them with OpenTelemetry's own classes.

    traces.py BIN_FOLDER

It also checks the lists of slow requests, and that a collector that hangs holds nothing up.
"""

import json
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import redis
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "scripts"))
from kraft_cluster import HOST, Cluster, Processes, expect, run, wait_until

SECRET = "a-private-key"
received = []
is_taking = threading.Event()
is_talkative = threading.Event()
answered_mebibytes = []


class Collector(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if is_talkative.is_set():
            is_talkative.clear()
            self.answer_at_length()
            return
        if not is_taking.is_set():
            is_taking.wait()
            return
        if self.path == "/v1/traces" and self.headers["Content-Type"] == "application/x-protobuf":
            for batch in ExportTraceServiceRequest.FromString(body).resource_spans:
                node = attributes(batch.resource)["service.instance.id"]
                received.extend((node, span) for span in batch.scope_spans[0].spans)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def answer_at_length(self):
        self.send_response(200)
        self.send_header("Content-Length", str(128 << 20))
        self.end_headers()
        count = 0
        # The node's own timeout comes later. It then closes, and discards what still arrives.
        self.connection.settimeout(1)
        with suppress(OSError):
            while count < 128:
                self.wfile.write(bytes(1 << 20))
                count += 1
        answered_mebibytes.append(count)

    def log_message(self, *_):
        pass


def attributes(owner):
    return {
        pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in owner.attributes
    }


def parent(trace, flags="01"):
    return {"traceparent": f"00-{trace:032x}-{7:016x}-{flags}"}


def spans(trace):
    return [(node, span) for node, span in received if int.from_bytes(span.trace_id) == trace]


def check_spans(cluster):
    for node in (1, 2, 3):
        answer = cluster.request(node, "PUT", f"/v1/kv/{SECRET}", "value", parent(node))
        expect(answer.status == 200, f"a traced write succeeds: {answer}")
    for headers in (parent(4, "00"), parent(0), {"traceparent": "ü-" * 9}):
        answer = cluster.request(1, "GET", f"/v1/kv/{SECRET}", headers=headers)
        expect(answer.text == "value", f"any traceparent is harmless: {answer}")

    def is_whole(trace):
        found = [span for _, span in spans(trace)]
        ids = {int.from_bytes(span.span_id) for span in found} | {7}
        return all(int.from_bytes(span.parent_span_id) in ids for span in found) and any(
            "kraft.sync_ms" in attributes(span) for span in found
        )

    wait_until("each write has its sync", lambda: all(map(is_whole, (1, 2, 3))))
    expect(any(len(dict(spans(trace))) > 1 for trace in (1, 2, 3)), "a trace spans two nodes")
    request = next(span for _, span in spans(1) if span.name == "PUT /v1/kv/{}")
    expect(attributes(request)["http.response.status_code"] == 200, "the status is there")
    expect(0 < request.start_time_unix_nano < request.end_time_unix_nano, "a span takes time")
    wait_until("calls are sampled", lambda: any(not span.parent_span_id for _, span in received))
    expect(not spans(4), "a trace that isn't sampled has no spans")
    expect(SECRET not in str(received), "no span has a key")

    job = '{"payload": 1, "headers": {"n": "é"}}'
    answer = cluster.request(2, "POST", "/v1/queues/mail/enqueue?timeout_ms=30000", job, parent(5))
    expect(answer.status == 200, f"a job is enqueued: {answer}")
    leased = cluster.request(3, "POST", "/v1/queues/mail/lease", '{"wait_ms": 20000}').text
    expect(f"00-{5:032x}-" in leased and "é" in leased, f"the job has its trace: {leased}")
    cluster.request(1, "POST", "/v1/groups/kv-0/snapshot", headers=parent(6))
    log = cluster.processes.log
    wait_until("an audit line has it", lambda: f"trace_id={6:032x}" in log(cluster.name(1), 500))


def check_slow_requests(cluster):
    listed = json.loads(cluster.request(1, "GET", "/v1/cluster/slow").text)["requests"]
    expect({item["node"] for item in listed} == {1, 2, 3}, "all nodes are listed")
    expect(SECRET not in str(listed), "no entry has a key")
    for item in listed:
        free = ["waiting", "remote"] if item["operation"] == "read" else []
        total = sum(phase["ms"] for phase in item["phases"] if phase["name"] not in free)
        expect(abs(total - item["duration_ms"]) < 0.01, f"the phases add up: {item}")
    table = run(cluster.program, "slow", "--url", cluster.url(2))
    expect("PUT /v1/kv/{}" in table, f"the command lists a write: {table}")
    client = redis.Redis(HOST, cluster.port(1, "redis"))
    expect(client.slowlog_reset(), "the list is cleared")
    client.set(SECRET, 1)
    client.pipeline().set("a", 1).set("b", 1).execute()
    commands = [entry["command"] for entry in client.slowlog_get(-1)]
    expect(any(text.startswith(b"SET group=kv-0 ") for text in commands), f"SET is in {commands}")
    expect(any(text.startswith(b"EXEC ") for text in commands), f"EXEC is in {commands}")
    expect(client.slowlog_len() >= len(commands) and len(client.slowlog_get(1)) == 1, "counts fit")


def check_lock(cluster):
    path, body = f"/v1/locks/{SECRET}/acquire?timeout_ms=30000", '{"owner": "a", "ttl_ms": 60000}'
    answer = cluster.request(1, "POST", path, body, parent(10))
    expect(answer.status == 200, f"a lock is granted: {answer}")

    def has_proposal():
        locks = [span.span_id for _, span in spans(10) if span.name == "kraft.lock"]
        return any(span.parent_span_id in locks for _, span in spans(10))

    wait_until("the lock's span has its proposal", has_proposal)
    expect(SECRET not in str(spans(10)), "no span has the lock's name")


def main():
    server = ThreadingHTTPServer((HOST, 0), Collector)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    is_taking.set()
    flags = ["--groups", "1", "--slow-request-ms", "0", "--trace-share", "0.5"]
    flags += ["--otlp-endpoint", f"http://{HOST}:{server.server_port}"]
    with Processes() as processes:
        cluster = Cluster(processes, Path(sys.argv[1], "kraft-node"), flags)
        for node in (1, 2, 3):
            cluster.start(node, flags=["--redis", cluster.address(node, "redis")])
        cluster.wait_until_ready()
        check_spans(cluster)
        check_slow_requests(cluster)
        check_lock(cluster)
        is_talkative.set()
        cluster.request(1, "PUT", "/v1/kv/k", "1", parent(9))
        wait_until("the collector's long answer ends", lambda: answered_mebibytes)
        expect(answered_mebibytes[0] < 64, f"a long answer isn't read: {answered_mebibytes} MiB")
        is_taking.clear()

        def is_dropping():
            answer = cluster.request(1, "PUT", "/v1/kv/k", "1", parent(8))
            expect(answer.status == 200, f"writes go on while the collector hangs: {answer}")
            return "spans are dropped" in processes.log(cluster.name(1))

        wait_until("the node warns of the collector", is_dropping)
        expect(processes.stop(cluster.name(1)) == 0, "the node stops while the collector hangs")
        table = run(cluster.program, "slow", "--url", cluster.url(2))
        expect("node 1 hasn't answered" in table, f"a missing node is named: {table}")
    print(f"traces: OpenTelemetry's classes have read {len(received)} spans")


main()
