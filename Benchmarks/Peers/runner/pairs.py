"""A load: one connection whose pipeline alternates `SET` and `GET`."""

import time
from dataclasses import dataclass
from statistics import median, quantiles

from .cache import Client, Command
from .servers import Servers
from .work import Result, Settings

PAIRS = 100


@dataclass(frozen=True)
class Pairs:
    """A `GET` of the key that was just set needs no read. Any other goes into the log."""

    is_same_key: bool
    target: float = 0

    @property
    def words(self) -> str:
        return f"SET, GET of {'its' if self.is_same_key else 'another'} key, -P {2 * PAIRS}"


class Pipeline:
    def missing(self) -> None:
        return None

    def warm_up(self, servers: Servers, work: Pairs, settings: Settings) -> None:
        self._measure(servers, work, settings.warmup)

    def run(self, servers: Servers, work: Pairs, settings: Settings, _: None) -> tuple[int, Result]:
        return self._measure(servers, work, settings.seconds)

    def _measure(self, servers: Servers, work: Pairs, seconds: float) -> tuple[int, Result]:
        client, start = Client(servers.redis[0]), time.monotonic()
        times: list[float] = []
        problems: set[str] = set()
        while len(times) < 2 or time.monotonic() < start + seconds:
            value, begun = b"%d" % len(times), time.monotonic()
            commands: list[Command] = []
            for number in range(PAIRS):
                read = b"%s:%d" % (b"key" if work.is_same_key else b"other", number)
                commands += [(b"SET", b"key:%d" % number, value), (b"GET", read)]
            if client.ask(commands) != [b"OK", value if work.is_same_key else None] * PAIRS:
                problems.add("a GET has a wrong answer")
            times.append((time.monotonic() - begun) * 1e6)
        client.socket.close()
        servers.acknowledged_keys = PAIRS
        count = 2 * PAIRS * len(times)
        p99 = quantiles(times, n=100, method="inclusive")[-1]
        rate = count / (time.monotonic() - start)
        return count, Result(rate, 0, median(times), p99, sorted(problems))
