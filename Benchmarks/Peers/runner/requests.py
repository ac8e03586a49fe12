"""Requests over a port: redis-benchmark and wrk, and what they are given to do."""

import csv
import io
import json
import os
import re
import shutil
import subprocess
from dataclasses import dataclass

import kraft_cluster

from . import stored
from .processes import MeasureError, Place
from .work import Result

CLIENTS = 64
VALUE_BYTES = 128
# Reads draw from so many keys. Each write creates a new one, so that stored.py can count them.
KEYS = 10_000
# wrk sends nothing for so long before it ends, so that its last requests get their answers.
DRAIN_SECONDS = 0.2


@dataclass(frozen=True)
class Requests:
    """A load. What it asks of ours is `target` times the peer's rate, if there is a peer."""

    kind: str
    pipeline: int
    target: float = 0
    groups: int = 1
    remark: str = ""
    in_flight: int = CLIENTS
    payload: int = VALUE_BYTES

    @property
    def words(self):
        pipeline = f", -P {self.pipeline}" if self.pipeline > 1 else ""
        groups = f", {self.groups} groups" if self.groups > 1 else ""
        return f"{self.kind}, {CLIENTS} clients{pipeline}{groups}{self.remark}"


@dataclass(frozen=True)
class Transactions:
    """Each creates two keys if neither exists yet. In ours, they are in so many groups, or with 0
    wherever the default router puts them."""

    groups: int
    in_flight: int = CLIENTS
    payload: int = VALUE_BYTES
    # For comparison: a PUT that creates one such key.
    is_put: bool = False

    @property
    def words(self):
        if self.is_put:
            return f"PUT of 1 key, {self.in_flight} clients"
        if not self.groups:
            return f"transaction on 2 keys, {self.in_flight} clients"
        groups = "1 group" if self.groups == 1 else f"{self.groups} groups"
        return f"2 keys in {groups}, {self.in_flight} clients"


class Loaded:
    """Servers and the program that loads them, as a system of the table."""

    def __init__(self, servers, load):
        self.servers = servers
        self.name = servers.name
        self.load = load

    def missing(self):
        return self.servers.missing() or self.load.missing()

    def measure(self, work, settings):
        with Place(settings.data_dir) as place:
            servers = self.servers.start(place, settings)
            count = self.load.warm_up(servers, work, settings)
            cpu = servers.cpu_seconds()
            answered, result = self.load.run(servers, work, settings, count)
            result.cpu_us = (servers.cpu_seconds() - cpu) * 1e6 / max(1, answered)
            result.problems += stored.problems(servers, settings.limit)
            return result


def _run(command, settings):
    try:
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=settings.seconds + settings.limit)
    except subprocess.TimeoutExpired:
        raise MeasureError(f"{os.path.basename(command[0])} takes too long") from None
    if done.returncode != 0:
        words = " ".join((done.stdout + done.stderr).split())
        raise MeasureError(f"{os.path.basename(command[0])}: {words[-300:]}")
    return done.stdout


class RedisBenchmark:
    """It takes a number of requests, not a time, so the warm-up has to tell the rate."""

    def __init__(self):
        self.executable = shutil.which("redis-benchmark")

    def missing(self):
        return None if self.executable else "redis-benchmark (redis-tools) isn't installed"

    def warm_up(self, servers, work, settings):
        if work.kind == "GET":
            self._fill(servers)
        count = 1_000 * work.pipeline
        for seconds in (settings.warmup, settings.seconds):
            rate = self._measure(servers, work.kind, work.pipeline, count, settings).per_second
            count = max(500, int(rate * seconds / work.pipeline)) * work.pipeline
        return count

    def _fill(self, servers):
        pairs = [f"key:{number:012} {'v' * VALUE_BYTES}" for number in range(KEYS)]
        commands = [f"MSET {' '.join(pairs[at:at + 500])}\n" for at in range(0, KEYS, 500)]
        kraft_cluster.run(
            "redis-cli", "-p", str(servers.redis[0]), *servers.client_flags,
            input="".join(commands))
        servers.acknowledged_keys += KEYS

    def run(self, servers, work, settings, count):
        return count, self._measure(servers, work.kind, work.pipeline, count, settings)

    def _measure(self, servers, kind, pipeline, count, settings):
        command = ["-r", str(KEYS), "-t", "get"]
        if kind == "SET":
            # Two random numbers make a key unique. Runs may share a seed, so each has its prefix.
            key = f"{servers.acknowledged_keys}:__rand_int__:__rand_int__"
            command = ["-r", str(2**31 - 1), "SET", key, "v" * VALUE_BYTES]
            servers.acknowledged_keys += count
        output = _run([
            self.executable, "-p", str(servers.redis[0]), "-c", str(CLIENTS), "-P", str(pipeline),
            "-n", str(count), "-e", "--csv", *servers.client_flags, *command,
        ], settings)
        # Warnings may come before the table.
        table = output[output.find('"test"'):]
        rows = list(csv.DictReader(io.StringIO(table)))
        if not rows:
            raise MeasureError(f"redis-benchmark: {output[-300:].strip()}")
        problems = re.findall(r"Error from server: (.*)", output)
        return Result(
            per_second=float(rows[0]["rps"]), cpu_us=0,
            p50_us=float(rows[0]["p50_latency_ms"]) * 1e3,
            p99_us=float(rows[0]["p99_latency_ms"]) * 1e3, problems=problems[:3])


class Wrk:
    """HTTP: wrk with a script that tells it what to ask for."""

    script = os.path.join(os.path.dirname(os.path.dirname(__file__)), "http", "load.lua")

    def __init__(self):
        self.executable = shutil.which("wrk")

    def missing(self):
        return None if self.executable else "wrk isn't installed"

    def warm_up(self, servers, work, settings):
        if settings.warmup:
            self._measure(servers, work, max(1, round(settings.warmup)), settings)

    def run(self, servers, work, settings, _):
        told = self._measure(servers, work, max(1, round(settings.seconds)), settings)
        problems = [f"{told['errors']} requests failed"] if told["errors"] else []
        return told["requests"], Result(
            per_second=told["requests"] * 1e6 / told["us"], cpu_us=0, p50_us=told["p50_us"],
            p99_us=told["p99_us"], problems=problems)

    def _measure(self, servers, work, seconds, settings):
        kind, keys = ["create", "1"], 1
        if isinstance(work, Transactions) and not work.is_put:
            kind, keys = ["txn", str(work.groups)], 2
        output = _run([
            self.executable, "--threads", "1", "--connections", str(CLIENTS),
            "--duration", f"{seconds}s", "--script", self.script,
            f"http://127.0.0.1:{servers.http[0]}", "--",
            *kind, str(VALUE_BYTES), str(seconds - DRAIN_SECONDS),
        ], settings)
        told = json.loads(output[output.rindex("\n{"):])
        servers.acknowledged_keys += keys * told["acknowledged"]
        servers.unanswered_keys += keys * (told["sent"] - told["acknowledged"])
        return told
