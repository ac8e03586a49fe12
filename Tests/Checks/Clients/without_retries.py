"""Clients of HTTP, Redis, SQS and Qdrant that never repeat a request after an error answer.

Usage: without_retries.py HTTP_BALANCER REDIS_BALANCER HTTP,HTTP,… REDIS,REDIS,…

They run until standard input ends. Like most SDKs, they do repeat a request whose connection was
lost. So a request that a node executes without an answer takes effect twice, and a count shows it.
Leases and locks last longer than the run, so one that was granted to nobody shows too.
"""

import http.client
import itertools
import json
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import botocore.exceptions
import redis
import sqs_common
from qdrant_client import QdrantClient, models
from qdrant_client.http.exceptions import ResponseHandlingException, UnexpectedResponse
from redis.backoff import NoBackoff
from redis.retry import Retry

HOUR_MS = 3_600_000
WAIT_SECONDS = 3
PAUSE_SECONDS = 0.02
REPEAT_LIMIT = 200
ERROR_ANSWERS = (
    redis.ResponseError, redis.BusyLoadingError, botocore.exceptions.ClientError,
    UnexpectedResponse,
)
LOST_CONNECTIONS = (
    ConnectionError, http.client.HTTPException, redis.ConnectionError, ResponseHandlingException,
    botocore.exceptions.ConnectionError, botocore.exceptions.ConnectionClosedError,
)

done = threading.Event()


class ErrorAnswer(Exception):
    """A node has answered with an error."""


def answer_of(call, *arguments, **named):
    """Repeats a call while its connection is lost."""
    for _ in range(REPEAT_LIMIT):
        try:
            return call(*arguments, **named)
        except ERROR_ANSWERS as error:
            raise ErrorAnswer(" ".join(str(error).split())) from None
        except LOST_CONNECTIONS:
            time.sleep(PAUSE_SECONDS)
    raise ErrorAnswer("no node answers")


class HTTP:
    """Keeps a connection while it lasts, and then takes the next node that is ready."""

    def __init__(self, addresses):
        self.addresses, self.link = itertools.cycle(addresses), None

    def exchange(self, method, path, body, headers):
        try:
            if not (self.link and self.link.sock):
                self.link = http.client.HTTPConnection(next(self.addresses), timeout=60)
                self.link.request("GET", "/readyz")
                (probe := self.link.getresponse()).read()
                if probe.status != 200 or probe.will_close:
                    raise ConnectionRefusedError
            self.link.request(method, path, body and json.dumps(body), headers or {})
            answer = self.link.getresponse()
            return answer.status, answer.read().decode()
        except LOST_CONNECTIONS:
            self.link.close()
            raise

    def ask(self, method, path, body=None, headers=None, usual=None):
        """Returns None for the status `usual`, which is no error for this request."""
        status, text = answer_of(self.exchange, method, path, body, headers)
        if status >= 300 and status != usual:
            raise ErrorAnswer(f"{method} {path.partition('?')[0]}: {status} {text}")
        return json.loads(text) if status < 300 else None


class Redis:
    """The same for Redis. Through a load balancer, the client doesn't check a node itself."""

    def __init__(self, addresses):
        self.addresses, self.client = itertools.cycle(addresses), None
        self.pings = len(addresses) > 1

    def increment(self, keys):
        try:
            if not self.client:
                host, port = next(self.addresses).split(":")
                self.client = redis.Redis(
                    host, int(port), retry=Retry(NoBackoff(), 0), socket_timeout=60)
                try:
                    _ = self.pings and self.client.ping()
                except redis.BusyLoadingError:
                    raise ConnectionRefusedError from None
            pipeline = self.client.pipeline(transaction=len(keys) > 1)
            for key in keys:
                pipeline.incr(key)
            return pipeline.execute()[0]
        except LOST_CONNECTIONS:
            self.client = None
            raise


def rounds():
    """Counts from 1 until the run ends."""
    return itertools.takewhile(lambda _: not done.wait(PAUSE_SECONDS), itertools.count(1))


def check(found, wanted, what):
    if found != wanted:
        raise ErrorAnswer(f"{what}: {found} instead of {wanted}")


def check_deliveries(send, receive):
    """Sends numbers while a worker waits for them. Each must arrive exactly once."""

    def produce():
        count = 0
        for count in rounds():
            send(str(count))
            # The worker must often be waiting when a node stops.
            done.wait(0.3 if count % 5 == 0 else 0)
        return count

    received = Counter()
    with ThreadPoolExecutor(1) as pool:
        producer = pool.submit(produce)
        while True:
            was_done = producer.done()
            received.update(batch := receive())
            if was_done and not batch:
                break
    sent = Counter(map(str, range(1, producer.result() + 1)))
    check((received - sent, sent - received), ({}, {}), "surplus and missing deliveries")
    return sent.total()


class Clients:
    """Each method is one client, and returns how many rounds it has done."""

    def __init__(self, http_balancer, redis_balancer, http_nodes, redis_nodes):
        self.url, self.redis_balancer = f"http://{http_balancer}", redis_balancer
        self.nodes, self.redis_nodes = http_nodes.split(","), redis_nodes.split(",")
        # Making a client isn't thread-safe, but using one is.
        self.sqs = sqs_common.client(self.url)

    def http_keys(self):
        node = HTTP(self.nodes)
        writes = {"writes": [{"increment": {"key": key, "by": 1}} for key in "abcd"]}
        for count in rounds():
            node.ask("POST", "/v1/kv/a/increment")
            node.ask("POST", "/v1/txn", writes)
            check(node.ask("GET", "/v1/kv/a"), 2 * count, "the counter")
        return count

    def http_sessions(self):
        node = HTTP(self.nodes)
        session = node.ask("POST", "/v1/sessions")["session"]
        for count in rounds():
            headers = {"Kraft-Session": session, "Kraft-Sequence": str(count)}
            node.ask("POST", "/v1/kv/visits/increment", headers=headers)
            check(node.ask("GET", "/v1/kv/visits"), count, "the counter")
        return count

    def http_changes(self):
        writer, reader = HTTP(self.nodes), HTTP(self.nodes)
        request = {"prefix": "feed:"}
        request["cursor"] = reader.ask("POST", "/v1/changes", request)["cursor"]

        def receive():
            batch = reader.ask("POST", "/v1/changes", {**request, "wait_ms": 1000 * WAIT_SECONDS})
            request["cursor"] = batch["cursor"]
            return [event["key"].removeprefix("feed:") for event in batch["events"]]

        return check_deliveries(
            lambda number: writer.ask("POST", f"/v1/kv/feed:{number}/increment"), receive)

    def http_queue(self):
        producer, worker = HTTP(self.nodes), HTTP(self.nodes)

        def receive():
            lease = {"max_jobs": 9, "visibility_ms": HOUR_MS, "wait_ms": 1000 * WAIT_SECONDS}
            jobs = worker.ask("POST", "/v1/queues/jobs/lease", lease)["jobs"]
            for job in jobs:
                worker.ask("POST", "/v1/ack", {"job_id": job["id"], "lease_id": job["lease_id"]})
            return [job["payload"] for job in jobs]

        return check_deliveries(
            lambda number: producer.ask("POST", "/v1/queues/jobs/enqueue", {"payload": number}),
            receive)

    def http_locks(self):
        def contend(name):
            node, grants = HTTP(self.nodes), 0
            for count in rounds():
                claim = {"owner": f"{name}{count}", "ttl_ms": HOUR_MS, "wait_ms": 1000}
                if grant := node.ask("POST", "/v1/locks/turn/acquire", claim, usual=409):
                    grants += 1
                    done.wait(0.2)
                    node.ask("POST", "/v1/locks/turn/release", grant)
            return grants

        with ThreadPoolExecutor(3) as pool:
            grants = sum(pool.map(contend, "abc"))
        check(HTTP(self.nodes).ask("GET", "/v1/locks/turn", usual=404), None, "the last holder")
        return grants

    def http_watching(self):
        node = HTTP(self.nodes)
        for count in rounds():
            node.ask("GET", "/v1/locks/free?wait_ms=300", usual=404)
            version = node.ask("GET", "/v1/locks?prefix=free")["version"]
            node.ask("GET", f"/v1/locks?prefix=free&version={version}&wait_ms=300")
            for path in ["/v1/cluster/info", "/v1/groups?scope=cluster", "/v1/groups/kv-0"]:
                node.ask("GET", path)
        return count

    def redis_counters(self, name="direct", addresses=None):
        node = Redis(addresses or self.redis_nodes)
        for count in rounds():
            keys = [f"{name}:{number}" for number in range(1 + count % 3)]
            check(answer_of(node.increment, keys), count, "the counter")
        return count

    def redis_through_haproxy(self):
        return self.redis_counters("balanced", [self.redis_balancer])

    def sqs_long_polls(self, name="asking", default=0):
        attributes = {"VisibilityTimeout": "3600", "ReceiveMessageWaitTimeSeconds": str(default)}
        url = answer_of(self.sqs.create_queue, QueueName=name, Attributes=attributes)["QueueUrl"]
        wait = {} if default else {"WaitTimeSeconds": WAIT_SECONDS}

        def receive():
            messages = answer_of(
                self.sqs.receive_message, QueueUrl=url, MaxNumberOfMessages=10, **wait
            ).get("Messages", [])
            for message in messages:
                handle = message["ReceiptHandle"]
                answer_of(self.sqs.delete_message, QueueUrl=url, ReceiptHandle=handle)
            return [message["Body"] for message in messages]

        return check_deliveries(
            lambda number: answer_of(self.sqs.send_message, QueueUrl=url, MessageBody=number),
            receive)

    def sqs_default_wait(self):
        return self.sqs_long_polls("default", WAIT_SECONDS)

    def qdrant(self):
        client = QdrantClient(url=self.url, timeout=60, check_compatibility=False, trust_env=False)
        vectors = models.VectorParams(size=2, distance=models.Distance.EUCLID)
        answer_of(client.create_collection, "points", vectors)
        for count in rounds():
            answer_of(client.upsert, "points", [models.PointStruct(id=count, vector=[count, 0])])
            answer_of(client.query_points, "points", [count, 0], limit=1)
            check(answer_of(client.count, "points").count, count, "the points")
        return count


def main():
    clients = Clients(*sys.argv[1:])
    names = [name for name in vars(Clients) if not name.startswith("_")]
    with ThreadPoolExecutor(len(names)) as pool:
        results = {name: pool.submit(getattr(clients, name)) for name in names}
        print("the clients run", flush=True)
        sys.stdin.read()
        done.set()
    for name, result in results.items():
        error = result.exception()
        print(f"{name}: FAILED: {error!r}" if error else f"{name}: {result.result()} rounds")
    return any(result.exception() or not result.result() for result in results.values())


sys.exit(main())
