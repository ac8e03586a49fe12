"""The memory of a cache and its hit rate, beside Redis. Each is measured once."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

import itertools
import os
import random
import socket
import subprocess
import time
from collections.abc import Iterable, Iterator

from .processes import MeasureError, Place, wait_until
from .servers import KraftNodes, Redis, Servers, ready_line
from .work import Settings

KEYS = 1_000_000
SETTLE_SECONDS = 15
ZIPF_KEYS, ZIPF_EXPONENT, ZIPF_VALUE_BYTES = 300_000, 0.99, 1_000
ZIPF_BATCH, ZIPF_READS = 200, 600_000
# Leaves room for about a tenth of those keys. Redis then gets room for as many as stay.
ZIPF_MEMORY = "86MiB"

Command = tuple[bytes, ...]


class Client:
    """Sends commands in batches, and reads the answers. An array is returned as its length."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.answers = self.socket.makefile("rb")

    def ask(self, commands: Iterable[Command]) -> list[bytes | None]:
        encoded = [
            b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)
            for words in commands
        ]
        self.socket.sendall(b"".join(encoded))
        return [self._answer() for _ in encoded]

    def number(self, *words: bytes) -> int:
        return int(self.ask([words])[0] or 0)

    def _answer(self) -> bytes | None:
        line = self.answers.readline()
        if line[:1] in (b"-", b""):
            raise MeasureError(f"the answer is {line!r}")
        if line[:1] == b"*":
            for _ in range(int(line[1:])):
                self._answer()
        if line[:1] != b"$":
            return line[1:-2]
        return None if line[1:2] == b"-" else self.answers.read(int(line[1:]) + 2)[:-2]


def resident_bytes(processes: list["subprocess.Popen[bytes]"]) -> int:
    """Of the largest process."""
    sizes = []
    for process in processes:
        with open(f"/proc/{process.pid}/statm", encoding="ascii") as file:
            sizes.append(int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE"))
    return max(sizes)


def _fill(servers: Servers) -> tuple[int, int]:
    """Writes each key twice. Returns the most that was resident, and what is after a while."""
    client, peak = Client(servers.redis[0]), 0
    for start in [*range(0, KEYS, 1_000)] * 2:
        client.ask((b"SET", b"key:%012d" % n, b"v" * 32) for n in range(start, start + 1_000))
        peak = max(peak, resident_bytes(servers.processes))
    time.sleep(SETTLE_SECONDS)
    return peak, resident_bytes(servers.processes)


def _restart(servers: Servers, limit: float) -> tuple[float, int]:
    """Kills the first node and starts it again. Returns how long that took, and the most memory."""
    servers.cluster.kill(1)
    start = time.monotonic()
    servers.cluster.start(1)
    new = servers.processes[0] = servers.cluster.running[1]
    servers.redis[0] = ready_line(servers.cluster, 1)["redis"]
    client = Client(servers.redis[0])
    client.ask([(b"READONLY",)])

    def has_all() -> bool:
        with open(f"/proc/{new.pid}/status", encoding="ascii") as file:
            peaks.extend(int(line.split()[1]) << 10 for line in file if line.startswith("VmHWM"))
        info = client.ask([(b"INFO", b"memory")])[0] or b""
        return int(info.split(b"used_memory:")[1].split()[0]) > KEYS * 48

    peaks: list[int] = []
    wait_until("the restarted node's keys", limit, lambda: has_all() and _count(client) == KEYS)
    took = time.monotonic() - start
    time.sleep(3)
    has_all()
    return took, max(peaks)


def _count(client: Client) -> int:
    try:
        return client.number(b"DBSIZE")
    except MeasureError:
        return 0


def _hit_rate(servers: Servers) -> tuple[float, int]:
    """Reads, and writes what is missing. Returns the rate after a warm-up, and the keys kept."""
    dice = random.Random(1)
    weights = list(itertools.accumulate(n ** -ZIPF_EXPONENT for n in range(1, ZIPF_KEYS + 1)))
    clients = [Client(port) for port in servers.redis]
    hits, sizes = [], []
    for number in range(2 * ZIPF_READS // ZIPF_BATCH):
        client = clients[number % len(clients)]
        drawn = dice.choices(range(ZIPF_KEYS), cum_weights=weights, k=ZIPF_BATCH)
        keys = [b"key:%012d" % n for n in drawn]
        found = client.ask((b"GET", key) for key in keys)
        missing = [key for key, value in zip(keys, found, strict=True) if value is None]
        client.ask((b"SET", key, b"v" * ZIPF_VALUE_BYTES) for key in missing)
        if number >= ZIPF_READS // ZIPF_BATCH:
            hits.append(ZIPF_BATCH - len(missing))
            if number % 100 == 0:
                sizes.append(client.number(b"DBSIZE"))
    return sum(hits) / ZIPF_READS, sum(sizes) // len(sizes)


def lines(executable: str, settings: Settings) -> Iterator[str]:
    port = ("--redis", "127.0.0.1:0")
    with Place(settings.data_dir) as place:
        redis = _fill(Redis().start(place, settings))[1]
    with Place(settings.data_dir) as place:
        servers = KraftNodes("kraft", executable, port).start(place, settings)
        peak, ours = _fill(servers)
        took, restarted = _restart(servers, settings.limit)
        Client(servers.redis[1]).ask([(b"FLUSHALL",)])
        time.sleep(30)
        emptied = resident_bytes(servers.processes)
    yield f"resident bytes for each of {KEYS:,} keys: {ours / KEYS:.0f}; Redis {redis / KEYS:.0f}"
    yield (f"30 s after FLUSHALL: {emptied >> 20} MiB, {emptied / peak:.2f} of the peak of"
           f" {peak >> 20} MiB")
    yield (f"a restart: {took:.1f} s and at most {restarted >> 20} MiB, {restarted / ours:.2f} of"
           f" the {ours >> 20} MiB before")
    with Place(settings.data_dir) as place:
        flags = (*port, "--max-memory", ZIPF_MEMORY, "--when-full", "evict")
        rate, kept = _hit_rate(KraftNodes("kraft", executable, flags).start(place, settings))
    with Place(settings.data_dir) as place:
        servers = Redis().start(place, settings)
        client = Client(servers.redis[0])
        client.ask([(b"CONFIG", b"SET", b"appendonly", b"no")])
        client.ask((b"SET", b"old:%012d" % n, b"v" * ZIPF_VALUE_BYTES) for n in range(kept))
        client.ask([(b"PING",)])
        time.sleep(5)
        used = (client.ask([(b"INFO", b"memory")])[0] or b"").split(b"used_memory:")[1].split()[0]
        client.ask([
            (b"FLUSHALL",),
            (b"CONFIG", b"SET", b"maxmemory", used, b"maxmemory-policy", b"allkeys-lru")])
        their_rate, their_kept = _hit_rate(servers)
    yield (f"hit rate on {ZIPF_KEYS:,} keys: {rate:.3f} with {kept:,} kept; Redis {their_rate:.3f}"
           f" with {their_kept:,}: {rate / their_rate:.2f} ×")
