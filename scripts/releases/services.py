"""Stores queues, vectors, locks and tokens in a cluster, and says what a later version must answer.

The groups' clocks go on while the data is stored. So no answer depends on whether a job's lease
has run out, and one that depends on a delay is wanted only until the delay is nearly over. A lock
stays held, because a jump of the clock takes only an eighth of its lease.
"""

import json
import time
from collections.abc import Callable
from typing import Any, TypedDict

from kraft_cluster import expect, wait_until

YEAR_SECONDS = 365 * 86_400
# A request that timed out would be sent again, and some of these must not be.
TIMEOUT = "?timeout_ms=60000"
STATES = ["dead", "delayed", "done", "leased", "ready"]
POINTS_PER_WRITE = 20
# The first integer that a floating-point number can't hold.
LARGE = 2**53 + 1
HOLDER: dict[str, object] = {"owner": "ada", "ttl_ms": 86_400_000}


class Question(TypedDict):
    method: str
    path: str
    body: str
    headers: dict[str, str]
    status: int
    answer: object
    """What the answer's JSON must contain."""
    until: float
    """After this Unix time, the question isn't asked."""


def question(
    line: str, answer: object, body: object = None, *, headers: dict[str, str] | None = None,
    status: int = 200, years: int = 1_000,
) -> Question:
    method, path = line.split()
    return Question(
        method=method, path=path + TIMEOUT, body="" if body is None else json.dumps(body),
        headers=headers or {}, status=status, answer=answer,
        until=time.time() + years * YEAR_SECONDS,
    )


def contains(found: object, wanted: object) -> bool:
    """Whether two JSON values are equal, except that the objects in `found` may have more."""
    if isinstance(found, dict) and isinstance(wanted, dict):
        return all(name in found and contains(found[name], wanted[name]) for name in wanted)
    if isinstance(found, list) and isinstance(wanted, list):
        return len(found) == len(wanted) and all(map(contains, found, wanted))
    return found == wanted


def sqs(action: str) -> dict[str, str]:
    return {"X-Amz-Target": f"AmazonSQS.{action}", "Content-Type": "application/x-amz-json-1.0"}


class Services:
    """`send` takes a method, a path, a body and headers, and returns the JSON of a success."""

    def __init__(self, send: Callable[[str, str, str, dict[str, str]], Any]) -> None:
        self.send = send
        self.jobs: dict[str, list[dict[str, Any]]] = {state: [] for state in STATES}
        self.leases: list[dict[str, str]] = []
        self.points: list[dict[str, Any]] = []
        self.tokens: list[dict[str, str]] = []
        self.revoked: list[str] = []
        self.fencing_tokens: list[int] = []
        self.failed_arn = ""

    def ask(self, line: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
        method, path = line.split()
        text = "" if body is None else json.dumps(body)
        return self.send(method, path + TIMEOUT, text, headers or {})

    def write(self) -> None:
        """Adds a job in each state, dead letters, points, a lock, a token, and a revoked one."""
        number = len(self.tokens)
        self.write_jobs(number)
        self.write_dead_letters(number)
        self.write_points(number)
        self.write_sparse_points(number)
        self.write_fifo_messages(number)
        self.write_exact_ranges(number)
        self.fencing_tokens.append(self.ask(f"POST /v1/locks/{number}/acquire", HOLDER)["token"])
        self.ask(f"POST /v1/locks/{number}/renew", {"token": self.fencing_tokens[-1]})
        # The groups of a lock and of a queue share this transaction.
        fence = {"lock": str(number), "token": self.fencing_tokens[-1]}
        job = {"enqueue": {"queue": "fenced", "payload": number}}
        self.ask("POST /v1/txn", {"conditions": [fence], "writes": [job]})
        token = {"name": f"shop {number}", "role": "read", "prefixes": ["key-"]}
        lifetime = {"ttl_ms": 100 * YEAR_SECONDS * 1_000} if number else {}
        self.tokens.append(self.ask("POST /v1/tokens", token | lifetime))
        revoked = self.ask("POST /v1/tokens", {"name": "revoked", "role": "admin"})
        self.ask(f"DELETE /v1/tokens/{revoked['id']}")
        self.revoked.append(revoked["token"])

    def write_jobs(self, number: int) -> None:
        job = {"payload": {"to": number}, "headers": {"lang": "en"}, "priority": 9 - number}
        options = {"delayed": {"delay_ms": 10 * YEAR_SECONDS * 1_000}, "dead": {"max_retries": 1}}
        for queue in STATES:
            body = job | options.get(queue, {}) | {"idempotency_key": f"key {number}"}
            job_id = self.ask(f"POST /v1/queues/{queue}/enqueue", body)["job_id"]
            self.jobs[queue].append(job | {"id": job_id})

        def lease(queue: str) -> dict[str, str]:
            got = self.ask(f"POST /v1/queues/{queue}/lease", {"visibility_ms": 600_000})["jobs"][0]
            return {"job_id": got["id"], "lease_id": got["lease_id"]}

        self.leases.append(lease("leased"))
        self.ask("POST /v1/nack", lease("dead") | {"reason": "no such user"})
        self.ask("POST /v1/ack", lease("done"))
        self.ask("POST /v1/queues/done/rate_limit", {"capacity": 7, "refill_rate": 0.5})
        # It gets no messages, because those of SQS are kept for two weeks at most.
        attributes = {"FifoQueue": "true", "VisibilityTimeout": "77"}
        fifo = {"QueueName": "orders.fifo", "Attributes": attributes, "tags": {"team": "shop"}}
        self.ask("POST /", fifo, sqs("CreateQueue"))

    def write_dead_letters(self, number: int) -> None:
        """A job fails and moves to the dead-letter queue, is sent back, and fails again."""
        for queue in ["letters", "mail"]:
            self.ask(f"POST /v1/queues/{queue}/settings", {"idempotency_window_ms": 7_000 + number})
        asked = {"QueueUrl": "letters", "AttributeNames": ["QueueArn"]}
        target = self.ask("POST /", asked, sqs("GetQueueAttributes"))["Attributes"]["QueueArn"]
        policy = json.dumps({"deadLetterTargetArn": target, "maxReceiveCount": 1})
        attributes = {"QueueUrl": "mail", "Attributes": {"RedrivePolicy": policy}}
        self.ask("POST /", attributes, sqs("SetQueueAttributes"))
        self.ask("POST /v1/queues/mail/enqueue", {"payload": "letter"})

        def all_have_failed() -> bool:
            for job in self.ask("POST /v1/queues/mail/lease", {"visibility_ms": 600_000})["jobs"]:
                lease = {"job_id": job["id"], "lease_id": job["lease_id"]}
                self.ask("POST /v1/nack", lease | {"reason": "no stamp"})
            return bool(self.ask("GET /v1/queues/letters/stats")["ready"] == number + 1)

        wait_until("dead letters", all_have_failed)
        self.ask("POST /v1/queues/letters/redrive")
        wait_until("dead letters after a redrive", all_have_failed)

    def write_fifo_messages(self, number: int) -> None:
        """Uses the three rules of format 6. Of their effects, only the failed move task lasts."""

        def call(action: str, **fields: object) -> Any:
            return self.ask("POST /", {"QueueUrl": "failed.fifo"} | fields, sqs(action))

        def receive(*bodies: str) -> list[Any]:
            got = call("ReceiveMessage", MaxNumberOfMessages=len(bodies), VisibilityTimeout=600)
            messages: list[Any] = got.get("Messages", [])
            expect([each["Body"] for each in messages] == list(bodies), f"{got} has {bodies}")
            return messages

        if number == 0:
            self.create_fifo_queue("failed.fifo", {})
            asked = call("GetQueueAttributes", AttributeNames=["QueueArn"])
            self.failed_arn = asked["Attributes"]["QueueArn"]
            policy = json.dumps({"deadLetterTargetArn": self.failed_arn, "maxReceiveCount": 1})
            self.create_fifo_queue("source.fifo", {"RedrivePolicy": policy})
        call("SetQueueAttributes", Attributes={"DelaySeconds": "900"})
        for body in "abc":
            unique = f"{body}{number}"
            call("SendMessage", MessageBody=body, MessageGroupId="g", MessageDeduplicationId=unique)
        call("SetQueueAttributes", Attributes={"DelaySeconds": "0"})
        handle = receive("a", "b")[0]["ReceiptHandle"]
        call("ChangeMessageVisibility", ReceiptHandle=handle, VisibilityTimeout=0)
        receive("a")
        source = {"SourceArn": self.failed_arn}
        self.ask("POST /", source, sqs("StartMessageMoveTask"))

        def has_failed() -> bool:
            tasks = self.ask("POST /", source, sqs("ListMessageMoveTasks"))["Results"]
            return bool(tasks[0]["Status"] == "FAILED")

        wait_until("a failed move task", has_failed)
        # SQS keeps messages for two weeks at most.
        self.ask("POST /v1/queues/failed.fifo/purge")

    def create_fifo_queue(self, name: str, attributes: dict[str, str]) -> None:
        queue = {"QueueName": name, "Attributes": attributes | {"FifoQueue": "true"}}
        self.ask("POST /", queue, sqs("CreateQueue"))

    def write_exact_ranges(self, number: int) -> None:
        """Of three points, one is deleted by a large integer, and one by a negated date range."""
        if number == 0:
            self.ask("PUT /collections/exact", {"vectors": {"size": 1, "distance": "Dot"}})
        large = LARGE + 4 * number
        days = ["2024-2-9", "2024-2-9", "2023-2-9"]
        points = [
            {"id": 3 * number + n, "vector": [1], "payload": {"n": large - 1 + n, "day": days[n]}}
            for n in range(3)
        ]
        self.ask("PUT /collections/exact/points", {"points": points})
        for conditions in [
            {"must": [{"key": "n", "range": {"gte": large, "lte": large}}]},
            {"must_not": [{"key": "day", "range": {"gte": "2024-01-01T00:00:00Z"}}]},
        ]:
            self.ask("POST /collections/exact/points/delete", {"filter": conditions})

    def write_sparse_points(self, number: int) -> None:
        """Also changes the point's vector and the collection's settings, and adds an alias."""
        if number == 0:
            dense = {"meaning": {"size": 2, "distance": "Dot"}}
            self.ask("PUT /collections/mixed", {"vectors": dense, "sparse_vectors": {"words": {}}})
            index = {"field_name": "day", "field_schema": "datetime"}
            self.ask("PUT /collections/mixed/index", index)
        vectors = {"meaning": [0, 0], "words": {"indices": [7, 42], "values": [1, 2 - number]}}
        payload = {"day": f"2020-01-0{number + 1}T00:00:00Z"}
        point = {"id": number, "vector": vectors, "payload": payload}
        self.ask("PUT /collections/mixed/points", {"points": [point]})
        changed = {"id": number, "vector": {"meaning": [3, 4]}}
        self.ask("PUT /collections/mixed/points/vectors", {"points": [changed]})
        settings = {"hnsw_config": {"m": 8 + number}, "metadata": {"edition": number}}
        self.ask("PATCH /collections/mixed", settings)
        alias = {"alias_name": f"alias-{number}", "collection_name": "mixed"}
        self.ask("POST /collections/aliases", {"actions": [{"create_alias": alias}]})

    def write_points(self, number: int) -> None:
        if number == 0:
            vectors = {"size": 2, "distance": "Euclid"}
            self.ask("PUT /collections/grid", {"vectors": vectors, "shard_number": 2})
            index = {"field_name": "parity", "field_schema": "keyword"}
            self.ask("PUT /collections/grid/index", index)
        first = number * POINTS_PER_WRITE
        points = [
            {"id": n, "vector": [n, 0.5], "payload": {"parity": ["even", "odd"][n % 2]}}
            for n in range(first, first + POINTS_PER_WRITE)
        ]
        self.ask("PUT /collections/grid/points", {"points": points})
        self.ask("POST /collections/grid/points/delete", {"points": [first]})
        self.points += points[1:]

    def told(self, *, is_backup: bool) -> dict[str, list[Question]]:
        """Reads may be repeated. Writes are asked once, in their order, after all reads."""
        reads = self.queue_reads() + self.point_reads() + self.sparse_reads() + self.token_reads()
        reads += self.lock_reads(is_backup)
        return {"reads": reads, "writes": self.writes() + self.lock_writes(is_backup)}

    def queue_reads(self) -> list[Question]:
        count = len(self.leases)
        dead = [job | {"reason": "no such user"} for job in self.jobs["dead"]]
        fifo = {"QueueUrl": "orders.fifo"}
        others = ["failed.fifo", "fenced", "letters", "mail", "orders.fifo", "source.fifo"]
        letter = {"payload": "letter", "tries": 1}
        return [
            question("GET /v1/queues", {"queues": sorted([*STATES, *others])}),
            question("GET /v1/queues/letters/dead", {"jobs": [letter] * count}),
            question("GET /v1/queues/mail/settings", {"idempotency_window_ms": 7_000 + count - 1}),
            question("GET /v1/queues/ready/stats", {"ready": count, "delayed": 0, "dlq": 0}),
            question("GET /v1/queues/fenced/stats", {"ready": count}),
            question("GET /v1/queues/delayed/stats", {"ready": count}),
            question("GET /v1/queues/delayed/stats", {"delayed": count}, years=9),
            question("GET /v1/queues/dead/dead", {"jobs": dead}),
            question("GET /v1/queues/done/stats", {"ready": 0, "inflight": 0, "dlq": 0}),
            question("GET /v1/queues/done/rate_limit", {"capacity": 7, "refill_rate": 0.5}),
            question("POST /", {"Tags": {"team": "shop"}}, fifo, headers=sqs("ListQueueTags")),
            question(
                "POST /", {"Attributes": {"FifoQueue": "true", "VisibilityTimeout": "77"}},
                fifo | {"AttributeNames": ["All"]}, headers=sqs("GetQueueAttributes"),
            ),
            question(
                "POST /", {"Results": [{"Status": "FAILED"}] * count},
                {"SourceArn": self.failed_arn, "MaxResults": 10},
                headers=sqs("ListMessageMoveTasks"),
            ),
        ]

    def point_reads(self) -> list[Question]:
        described = {
            "config": {"params": {"vectors": {"size": 2, "distance": "Euclid"}}},
            "payload_schema": {"parity": {"data_type": "keyword"}},
        }
        odd = {"must": [{"key": "parity", "match": {"value": "odd"}}]}
        names = [{"name": "exact"}, {"name": "grid"}, {"name": "mixed"}]
        kept = [{"id": 3 * n, "payload": {"n": LARGE - 1 + 4 * n}} for n in range(len(self.tokens))]
        return [
            question("POST /collections/exact/points/scroll", {"result": {"points": kept}}, {}),
            question("GET /collections", {"result": {"collections": names}}),
            question("GET /collections/grid", {"result": described}),
            question(
                "POST /collections/grid/points/scroll", {"result": {"points": list(self.points)}},
                {"limit": 1_000, "with_vector": True, "with_payload": True},
            ),
            question(
                "POST /collections/grid/points/query",
                {"result": {"points": [{"id": 7, "score": 0.5}, {"id": 9, "score": 1.5}]}},
                {"query": [7.5, 0.5], "filter": odd, "limit": 2},
            ),
        ]

    def sparse_reads(self) -> list[Question]:
        numbers = range(len(self.tokens))
        described = {
            "config": {"hnsw_config": {"m": 8 + numbers[-1]}, "metadata": {"edition": numbers[-1]}},
            "payload_schema": {"day": {"data_type": "datetime"}},
        }
        hits = [{"id": n, "score": 2 - n, "vector": {"meaning": [3, 4]}} for n in numbers]
        return [
            *(question(f"GET /collections/alias-{n}", {"result": described}) for n in numbers),
            question(
                "POST /collections/mixed/points/query", {"result": {"points": hits}},
                {"using": "words", "query": {"indices": [42], "values": [1]}, "with_vector": True},
            ),
            question(
                "POST /collections/mixed/points/scroll",
                {"result": {"points": [{"id": n} for n in reversed(numbers)]}},
                {"order_by": {"key": "day", "direction": "desc"}},
            ),
        ]

    def lock_reads(self, is_backup: bool) -> list[Question]:
        held = [
            {"name": str(number), "owner": "ada", "token": token}
            for number, token in enumerate(self.fencing_tokens)
        ]
        return [question("GET /v1/locks", {"locks": [] if is_backup else held})]

    def lock_writes(self, is_backup: bool) -> list[Question]:
        """A lock keeps its holder through a restart, and is free after a restore."""
        questions: list[Question] = []
        for number, token in enumerate(self.fencing_tokens):
            path, rival = f"/v1/locks/{number}", HOLDER | {"owner": "bob"}
            fenced = {"conditions": [{"lock": str(number), "token": token}]}
            if not is_backup:
                questions += [
                    question(f"GET {path}", {"owner": "ada", "token": token}),
                    question(f"POST {path}/acquire", {}, rival, status=409),
                    question(f"POST {path}/release", {}, {"token": token}),
                ]
            questions += [
                question(f"POST {path}/acquire", {}, rival),
                question("POST /v1/txn", {}, fenced, status=409),
            ]
        return questions

    def token_reads(self) -> list[Question]:
        def use(token: str, line: str, status: int) -> Question:
            return question(line, None, headers={"Authorization": f"Bearer {token}"}, status=status)

        listed = [{"id": each["id"], "role": "read", "prefixes": ["key-"]} for each in self.tokens]
        statuses = {"GET /v1/kv/key-2": 200, "GET /v1/kv/large": 403, "PUT /v1/kv/key-2": 403}
        return [
            question("GET /v1/tokens", listed, years=99),
            *(use(each["token"], *pair) for each in self.tokens for pair in statuses.items()),
            *(use(token, "GET /v1/kv/key-2", 401) for token in self.revoked),
        ]

    def writes(self) -> list[Question]:
        """A late ack works as long as nobody else has got the job, but only with its lease."""
        lease, point = {"max_jobs": 10}, {"id": 1_000, "vector": [0, 0]}
        return [
            question("POST /v1/queues/ready/lease", {"jobs": list(self.jobs["ready"])}, lease),
            question("POST /v1/queues/dead/redrive", {"moved": len(self.leases)}),
            question("POST /v1/queues/letters/redrive", {"moved": len(self.leases)}),
            question("POST /v1/queues/dead/lease", {"jobs": list(self.jobs["dead"])}, lease),
            *(
                question("POST /v1/ack", {}, each | {"lease_id": "0000000000000001"}, status=409)
                for each in self.leases
            ),
            *(question("POST /v1/ack", {"success": True}, each) for each in self.leases),
            question("GET /v1/queues/leased/stats", {"ready": 0, "inflight": 0, "dlq": 0}),
            question("PUT /collections/grid/points", {"status": "ok"}, {"points": [point]}),
            question(
                "POST /collections/grid/points/count", {"result": {"count": len(self.points) + 1}},
                {},
            ),
        ]
