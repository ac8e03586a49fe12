"""Feeds and locks of kraft-node, beside etcd's watch and lock. Each client asks the leader."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

import asyncio
import json
import time
from collections.abc import Awaitable, Callable, Iterator
from statistics import median

from kraft_cluster import request

from . import etcd
from .coordination_clients import MARK, PREFIX, Client, EtcdClient, KraftClient
from .processes import Place, wait_until
from .servers import KraftNodes
from .work import Settings

READERS, WRITERS, CONTENDERS = 100, 64, 16
Connect = Callable[[], Awaitable[Client]]


class EventCount:
    """Counts the events in one stream of bytes."""

    def __init__(self) -> None:
        self.count, self.tail = 0, b""
        self.last_arrival = 0.0
        self.arrived = asyncio.Event()

    def add(self, part: bytes) -> None:
        data = self.tail + part
        if found := data.count(MARK):
            self.count, self.last_arrival = self.count + found, time.perf_counter()
            self.arrived.set()
        self.tail = data[1 - len(MARK):]


async def event_delays(connect: Connect, seconds: float) -> tuple[float, float]:
    """The median microseconds to a write's event: from its answer, and from its request."""
    reader, writer, events = await connect(), await connect(), EventCount()
    await reader.watch(events.add)
    delays, end = [], time.perf_counter() + seconds
    while (sent := time.perf_counter()) < end:
        events.arrived.clear()
        await writer.put(PREFIX + b"one")
        answered = time.perf_counter()
        await events.arrived.wait()
        delays.append((events.last_arrival - answered, events.last_arrival - sent))
        await asyncio.sleep(0.002)
    reader.close()
    return median(each[0] for each in delays) * 1e6, median(each[1] for each in delays) * 1e6


async def rate(loops: list[Callable[[], Awaitable[None]]], count: Callable[[], int],
               settings: Settings) -> float:
    """How fast `count` rises while each loop's body is repeated."""
    is_over = False

    async def repeat(body: Callable[[], Awaitable[None]]) -> None:
        while not is_over:
            await body()

    running = asyncio.gather(*(repeat(body) for body in loops))
    await asyncio.sleep(settings.warmup)
    before, start = count(), time.perf_counter()
    await asyncio.sleep(settings.seconds)
    result = (count() - before) / (time.perf_counter() - start)
    is_over = True
    await running
    return result


async def delivery_rate(connect: Connect, settings: Settings) -> float:
    counts = [EventCount() for _ in range(READERS)]
    readers = [await connect() for _ in counts]
    for reader, events in zip(readers, counts):
        await reader.watch(events.add)

    def writing(client: Client, number: int) -> Callable[[], Awaitable[None]]:
        return lambda: client.put(PREFIX + b"%d" % number)

    loops = [writing(await connect(), number) for number in range(WRITERS)]
    result = await rate(loops, lambda: sum(events.count for events in counts), settings)
    for reader in readers:
        reader.close()
    return result


async def hand_over_rate(connect: Connect, settings: Settings) -> float:
    grants: list[None] = []

    def contending(client: Client, number: int) -> Callable[[], Awaitable[None]]:
        return lambda: client.lock_and_unlock(number, lambda: grants.append(None))

    loops = [contending(await connect(), number) for number in range(CONTENDERS)]
    return await rate(loops, lambda: len(grants), settings)


async def measure(kind: type[KraftClient | EtcdClient], feed_port: int, lock_port: int,
                  settings: Settings) -> list[float]:
    # The loop holds only weak references to the clients' tasks.
    clients: list[Client] = []

    def connecting(port: int) -> Connect:
        async def connect() -> Client:
            clients.append(kind(*await asyncio.open_connection("127.0.0.1", port, limit=1 << 20)))
            return clients[-1]
        return connect

    async with asyncio.timeout(settings.limit + 3 * (settings.seconds + settings.warmup)):
        delays = await event_delays(connecting(feed_port), settings.seconds)
        hand_overs = await hand_over_rate(connecting(lock_port), settings)
        return [*delays, await delivery_rate(connecting(feed_port), settings), hand_overs]


def measure_kraft(executable: str, settings: Settings) -> list[float]:
    with Place(settings.data_dir) as place:
        ports = KraftNodes("kraft", executable, flags=(), groups=1).start(place, settings).http

        def lock_leader() -> int | None:
            request(f"127.0.0.1:{ports[0]}", "GET", "/v1/locks/one", seconds=10)
            for port in ports:
                group = request(f"127.0.0.1:{port}", "GET", "/v1/groups/kraft-locks.1", seconds=5)
                if group.status == 200 and json.loads(group.body)["role"] == "leader":
                    return int(port)
            return None

        lock_port = wait_until("a leader of the locks", settings.limit, lock_leader)
        return asyncio.run(measure(KraftClient, ports[0], lock_port, settings))


def measure_etcd(settings: Settings) -> list[float]:
    with Place(settings.data_dir) as place:
        port = etcd.Etcd("").start(place, settings)
        return asyncio.run(measure(EtcdClient, port, port, settings))


def lines(executable: str, settings: Settings) -> Iterator[str]:
    if not etcd.Etcd("").executable:
        yield "feeds and locks: etcd-server isn't installed"
        return
    rounds = [(measure_kraft(executable, settings), measure_etcd(settings))
              for _ in range(settings.rounds)]
    names = ["from a write's answer to its event, p50 in µs",
             "from a write's request to its event, p50 in µs",
             f"events a second, to {READERS} readers",
             f"hand-overs a second, among {CONTENDERS} clients"]
    for index, name in enumerate(names):
        ours, theirs = ([figures[side][index] for figures in rounds] for side in (0, 1))
        ratios = [a / b for a, b in zip(ours, theirs)]
        yield (f"{name}: kraft {median(ours):,.0f}, etcd {median(theirs):,.0f};"
               f" ratio {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")
