"""The longest turn of a node's loop during large changes, as the longest wait for a `PING`."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

import multiprocessing
import time
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection

from kraft_cluster import Cluster, run

from . import table
from .cache import KEYS, Client
from .processes import MeasureError, Place
from .work import Settings

BULK_KEYS = 65_536


def _ping(port: int, parent: Connection) -> None:
    """Runs in a process of its own, so that the load's client doesn't delay it."""
    client, longest = Client(port), 0.0
    parent.send(None)
    while not parent.poll(0.001):
        start = time.perf_counter()
        client.ask([(b"PING",)])
        longest = max(longest, time.perf_counter() - start)
    parent.send(longest * 1e3)


def _longest_wait(port: int, work: Callable[[], object]) -> float:
    ours, theirs = multiprocessing.Pipe()
    multiprocessing.Process(target=_ping, args=(port, theirs), daemon=True).start()
    theirs.close()
    ours.recv()
    work()
    time.sleep(0.5)
    ours.send(None)
    return float(ours.recv())


def _measure(executable: str, settings: Settings, groups: int) -> dict[str, float]:
    """On one node, because the loops of three would wait for the two cores."""
    with Place(settings.data_dir) as place:
        flags = ["--groups", str(groups), "--placement", "manual"]
        cluster = Cluster(place, executable, flags, founders=[1])
        cluster.start(1, flags=["--redis", cluster.address(1, "redis")])
        cluster.wait_until_ready()
        port = cluster.port(1, "redis")
        client = Client(port)
        keys = [b"key:%012d" % n for n in range(BULK_KEYS)]
        sets = [(b"SET", key, b"v" * 32) for key in keys]

        def write(first: int, count: int) -> None:
            pairs = ((b"key:%012d" % n, b"v" * 32) for n in range(first, first + count))
            client.ask([(b"MSET", *(word for pair in pairs for word in pair))])

        def call(name: bytes) -> None:
            if (count := client.number(name, *keys)) != BULK_KEYS:
                raise MeasureError(f"{name.decode()} has answered for {count} keys")

        def order(*words: str) -> None:
            run(executable, *words, "--url", cluster.url(1))

        for first in range(0, KEYS, 1_000):
            write(first, 1_000)
        wait = ["--wait", "--timeout", "60000"]
        changes: dict[str, Callable[[], object]] = {
            "a split": lambda: order("group", "split", "kv-0", "--name", "upper", *wait),
            "a merge": lambda: order("group", "merge", "kv-0", "--with", "upper", *wait),
            "a backup": lambda: order("backup", "--to", str(place.folder / "backup")),
        }
        bulk = f"of {BULK_KEYS:,} keys with --groups {groups}"
        works: dict[str, Callable[[], object]] = {
            **(changes if groups == 1 else {}),
            f"an MSET {bulk}": lambda: write(0, BULK_KEYS),
            f"an MGET {bulk}": lambda: call(b"MGET"),
            f"an EXISTS {bulk}": lambda: call(b"EXISTS"),
            f"an EXEC {bulk}": lambda: client.ask([(b"MULTI",), *sets, (b"EXEC",)]),
            f"a DEL {bulk}": lambda: call(b"DEL"),
        }
        waits = {name: _longest_wait(port, work) for name, work in works.items()}
        if (count := client.number(b"DBSIZE")) != KEYS - BULK_KEYS:
            raise MeasureError(f"{count} of {KEYS} keys are left")
        return waits


def lines(executable: str, settings: Settings) -> Iterator[str]:
    rounds = [
        _measure(executable, settings, 1) | _measure(executable, settings, 8)
        for _ in range(settings.rounds)
    ]
    for name in rounds[0]:
        waits = table.spread([each[name] for each in rounds])
        yield f"the longest turn during {name}, with {KEYS:,} keys: {waits} ms; target ≤ 20"
