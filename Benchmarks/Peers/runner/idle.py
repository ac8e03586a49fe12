"""What idle groups cost a node, and how soon their leaders are spread evenly."""

# The modules beside this one have no annotations.
# mypy: allow-untyped-calls

import collections
import time
from dataclasses import dataclass

from .cache import resident_bytes
from .processes import Place, wait_until
from .servers import GROUPS, NODES, KraftNodes, Servers, leaders
from .work import Settings

MANY = 10_000
EVEN_SHARE = 0.05
SPREAD_LIMIT_SECONDS = 120
# With so many idle groups, a node looks at all of them every 41 s.
SETTLE_SECONDS, WATCH_SECONDS = 12, 41


@dataclass(frozen=True)
class Idle:
    """Of one round."""

    cpu_ratio: float
    bytes_per_group: float
    # From the start of the processes.
    even_seconds: float


def _is_even(servers: Servers) -> bool:
    # The answer is long, and making it slows the node down.
    time.sleep(1)
    led = collections.Counter(leaders(servers.http[0], {}))
    counts = [led[node] for node in range(1, NODES + 1)]
    return all(abs(count * NODES / MANY - 1) <= EVEN_SHARE for count in counts)


def _watch(servers: Servers) -> tuple[float, float]:
    """The CPU time of all nodes, and the mean of what one has resident meanwhile."""
    time.sleep(SETTLE_SECONDS)
    start, sizes = servers.cpu_seconds(), []
    for _ in range(WATCH_SECONDS):
        time.sleep(1)
        sizes += [resident_bytes([process]) for process in servers.processes]
    return servers.cpu_seconds() - start, sum(sizes) / len(sizes)


def measure(executable: str, settings: Settings) -> Idle:
    with Place(settings.data_dir) as place:
        few = _watch(KraftNodes("kraft", executable, flags=()).start(place, settings))
    with Place(settings.data_dir) as place:
        start = time.monotonic()
        servers = KraftNodes("kraft", executable, flags=(), groups=MANY).start(place, settings)
        wait_until("even leaders", SPREAD_LIMIT_SECONDS, lambda: _is_even(servers))
        seconds = time.monotonic() - start
        many = _watch(servers)
    return Idle(many[0] / few[0], (many[1] - few[1]) / (MANY - GROUPS), seconds)
