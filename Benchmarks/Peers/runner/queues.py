"""Task queues: the whole cycle of a job beside RabbitMQ, and what a backlog costs."""

# The modules that it builds on have no annotations.
# mypy: allow-untyped-calls

import http.client
import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from statistics import median
from typing import Any

from . import table
from .processes import MeasureError, Place, Speaker
from .rabbitmq import RabbitMQ
from .servers import KraftNodes, Servers
from .work import Result, Settings

JOB_BYTES = 256
FEW, MANY = 1_000, 1_000_000
IDLE_QUEUES = 10_000
FOR_AN_HOUR = {"visibility_ms": 3_600_000}
NOTES = [
    (f"Three durable nodes, one queue, jobs of {JOB_BYTES} B; its leader is asked. A job counts"
     " when it is acked. CPU: that of all servers."),
    ("One at a time: the latencies are from the enqueue to a waiting worker, and a pause follows"
     " each job."),
]


@dataclass(frozen=True)
class Jobs:
    """So many producers, and as many workers."""

    threads: int
    batch: int
    # Whether a tenth of the jobs fail all their three tries. Only the others count.
    fails: bool = False

    @property
    def words(self) -> str:
        if self.fails:
            return f"{self.threads} × batches of {self.batch}, a tenth fail"
        return "one at a time" if self.batch == 1 else f"{self.threads} × batches of {self.batch}"


class Client:
    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)

    def ask(self, path: str, body: object = None, action: str = "") -> Any:
        self.connection.request(
            "GET" if body is None else "POST", f"{path}?timeout_ms=30000",
            None if body is None else json.dumps(body).encode(),
            {"X-Amz-Target": f"AmazonSQS.{action}"} if action else {})
        answer = self.connection.getresponse()
        if answer.status != 200:
            raise MeasureError(f"{path} {action}: {answer.read()[:200]!r}")
        return json.load(answer)

    def enqueue(self, queue: str, count: int) -> None:
        for done in range(0, count, FEW):
            jobs = [{"payload": "x" * (JOB_BYTES - 2)}] * min(FEW, count - done)
            self.ask(f"/v1/queues/{queue}/enqueue", {"jobs": jobs})


def _leader_port(servers: Servers, queue: str) -> int:
    """Makes the queue. Its group is the one that then has the longest log."""
    client = Client(servers.http[0])
    for _ in range(10):
        client.enqueue(queue, 1)
    client.ask(f"/v1/queues/{queue}/purge", {})
    groups = [group for group in client.ask("/v1/groups") if "queues" in group["name"]]
    port: int = servers.http[max(groups, key=lambda group: group["commit_index"])["leader"] - 1]
    return port


class Cycle:
    """Servers and queue/load.c, as a system of the table."""

    def __init__(self, servers: KraftNodes | RabbitMQ, program: str) -> None:
        self.servers = servers
        self.name = servers.name
        self.program = program

    def missing(self) -> str | None:
        is_built = os.access(self.program, os.X_OK)
        return self.servers.missing() or (None if is_built else "our client wasn't built")

    def measure(self, work: Jobs, settings: Settings) -> Result:
        with Place(settings.data_dir) as place:
            servers = self.servers.start(place, settings)
            is_ours = isinstance(self.servers, KraftNodes)
            port = _leader_port(servers, "jobs") if is_ours else servers.http[0]
            broker = "failing" if work.fails else "kraft" if is_ours else "amqp"
            load = Speaker(place, "queue-load", [
                self.program, broker, str(port), str(work.threads), str(work.batch)])
            load.answer(settings.limit)
            load.say("load")
            marks = []
            for seconds in (settings.warmup, settings.seconds):
                time.sleep(seconds)
                load.say("mark")
                marks.append((load.answer(settings.limit), servers.cpu_seconds()))
            load.say("stop")
            last = load.answer(settings.limit)
        (before, cpu_before), (after, cpu_after) = marks
        count = (after["acked"] - before["acked"]) * (0.9 if work.fails else 1)
        is_whole = count > 0 and last["acked"] == last["enqueued"]
        return Result(
            per_second=count * 1e9 / (after["clock_ns"] - before["clock_ns"]),
            cpu_us=(cpu_after - cpu_before) * 1e6 / max(1, count), p50_us=after["p50_us"],
            p99_us=after["p99_us"],
            problems=[] if is_whole else [f"{last['acked']} of {last['enqueued']} jobs are acked"])


def _resident_bytes(servers: Servers) -> float:
    """Of a node, when no snapshot is under way."""
    time.sleep(5)
    sizes = []
    for process in servers.processes:
        with open(f"/proc/{process.pid}/statm", encoding="ascii") as file:
            sizes.append(int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE"))
    return median(sizes)


def _idle_percent(servers: Servers) -> float:
    time.sleep(10)
    before: float = servers.cpu_seconds()
    time.sleep(10)
    after: float = servers.cpu_seconds()
    return (after - before) * 10


def _fill_fifo(port: int, queue: str, count: int) -> None:
    """Puts so many messages behind one that is in flight, and 300 others behind these."""
    def send(client: Client, first: int, groups: list[str]) -> None:
        client.ask("/", {"QueueUrl": queue, "Entries": [
            {"Id": str(place), "MessageBody": "x" * JOB_BYTES, "MessageGroupId": group,
             "MessageDeduplicationId": f"{group}-{first + place}"}
            for place, group in enumerate(groups)]}, "SendMessageBatch")

    def send_share(share: int) -> None:
        own = Client(port)
        for first in range(10 * share, count, 10 * 32):
            send(own, first, ["blocked"] * 10)

    client = Client(port)
    client.ask("/", {"QueueName": queue, "Attributes": {"FifoQueue": "true"}}, "CreateQueue")
    with ThreadPoolExecutor(32) as pool:
        list(pool.map(send_share, range(32)))
    client = Client(port)
    client.ask(f"/v1/queues/{queue}/lease", FOR_AN_HOUR)
    for first in range(0, 300, 10):
        send(client, first, [str(first + place) for place in range(10)])


def _lease_ratio(servers: Servers, many: str, few: str) -> float:
    """Of the medians of 300 leases, in turn, through each node alike."""
    clients = [Client(port) for port in servers.http]
    times: dict[str, list[float]] = {many: [], few: []}
    for number in range(300):
        for queue, taken in times.items():
            start = time.perf_counter()
            jobs = clients[number % 3].ask(f"/v1/queues/{queue}/lease", FOR_AN_HOUR)
            taken.append(time.perf_counter() - start)
            if not jobs["jobs"]:
                raise MeasureError(f"{queue} gives no job")
    return median(times[many]) / median(times[few])


def backlog_lines(nodes: KraftNodes, settings: Settings) -> list[str]:
    """What many queues and many jobs cost our nodes. Measured once."""
    with Place(settings.data_dir) as place:
        servers = nodes.start(place, settings)
        port = servers.http[0]
        Client(port).enqueue("few", FEW)
        idle = [_idle_percent(servers)]
        client = Client(port)
        for number in range(IDLE_QUEUES):
            client.enqueue(f"idle-{number}", 1)
        idle.append(_idle_percent(servers))
        sizes = []
        for count in (MANY // 4, MANY - MANY // 4):
            Client(port).enqueue("many", count)
            sizes.append(_resident_bytes(servers))
        plain = _lease_ratio(servers, "many", "few")
        _fill_fifo(port, "few.fifo", FEW)
        _fill_fifo(port, "many.fifo", MANY)
        fifo = _lease_ratio(servers, "many.fifo", "few.fifo")
    overhead = (sizes[1] - sizes[0]) / (MANY - MANY // 4) - JOB_BYTES
    return [
        (f"a lease with {MANY:,} jobs waiting, by one with {FEW:,}: {table.times(plain)};"
         f" behind a blocked FIFO group: {table.times(fifo)}"),
        (f"a node's resident memory for each further waiting job, beside its payload:"
         f" {overhead:.0f} B"),
        (f"CPU of three idle nodes: {idle[0]:.2f} % of a core with one queue, {idle[1]:.2f} % with"
         f" {IDLE_QUEUES:,}"),
    ]
