"""Locks and counting scripts through all nodes, until the file STOP exists: STOP PORT…

Whoever starts this kills nodes meanwhile.
"""

import os
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

stop, *ports = sys.argv[1:]
ADD = """
local count = tonumber(redis.call('get', KEYS[1]) or 0) + 1
redis.call('set', KEYS[1], count)
redis.call('set', KEYS[2], count)
return count
"""
RELEASE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])"
holding = threading.Lock()
was_held = threading.Event()


def connect(port):
    # A retry would hide whether an outcome was known.
    return redis.Redis("127.0.0.1", int(port), retry=Retry(NoBackoff(), 0))


def persist(call):
    """Through whichever node answers."""
    deadline = time.monotonic() + 60
    while True:
        for port in ports:
            try:
                return call(connect(port))
            except redis.RedisError:
                assert time.monotonic() < deadline
                time.sleep(0.05)


def count(port):
    client, counts, unknown = connect(port), [], 0
    while not os.path.exists(stop) or not counts:
        try:
            counts.append(client.eval(ADD, 2, "count", "copy"))
        except redis.RedisError as error:
            isLost = isinstance(error, (redis.ConnectionError, redis.TimeoutError))
            unknown += "UNKNOWNOUTCOME" in str(error) or isLost and "refused" not in str(error)
            time.sleep(0.05)
    return counts, unknown


def hold(port):
    client, turns = connect(port), 0
    while not os.path.exists(stop):
        token = uuid.uuid4().hex
        try:
            if not client.set("lock", token, nx=True, ex=3600):
                time.sleep(0.003)
                continue
            assert holding.acquire(blocking=False), "the lock has two holders"
            time.sleep(0.003)
            holding.release()
            turns += 1
            was_held.set()
        except redis.RedisError:
            # It may still take effect.
            time.sleep(2.5)
        persist(lambda other, token=token: other.eval(RELEASE, 1, "lock", token))
    return turns


with ThreadPoolExecutor(4 * len(ports)) as pool:
    counters = [pool.submit(count, port) for port in ports * 2]
    holders = [pool.submit(hold, port) for port in ports * 2]
    was_held.wait()
    print("working", flush=True)
    results = [counter.result() for counter in counters]
    turns = sum(holder.result() for holder in holders)
acknowledged = [number for counts, _ in results for number in counts]
unknown = sum(unknown for _, unknown in results)
final, copy = map(int, persist(lambda client: client.mget("count", "copy")))
assert len(set(acknowledged)) == len(acknowledged), "a count was lost"
assert max(acknowledged) <= final == copy <= len(acknowledged) + unknown, (final, copy, unknown)
assert turns > 0 and all(counts for counts, _ in results)
print(f"summary: under kills, {turns} turns with one holder of a lock; {len(acknowledged)} counts "
      f"acknowledged, {unknown} unknown, {final} stored")
