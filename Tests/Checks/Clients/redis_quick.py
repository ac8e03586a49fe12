"""redis-py with its default settings against three nodes: PORT PORT PORT."""

import socket
import sys
from concurrent.futures import ThreadPoolExecutor

import redis
from redis_common import error

ports = [int(port) for port in sys.argv[1:]]
one, two, three = (redis.Redis("127.0.0.1", port) for port in ports)

# Locks, through different nodes.
lock = one.lock("report", timeout=2000, thread_local=False)
assert lock.acquire(blocking=False)
assert not two.lock("report", timeout=2000).acquire(blocking=False)
assert lock.extend(10000) and 10000 < three.ttl("report") <= 12000
assert lock.reacquire() and three.ttl("report") <= 2000
lock.release()
with two.lock("report", timeout=2000, blocking_timeout=5):
    lock.local.token = b"stolen"
    assert error(lock.release).startswith("LockNotOwnedError")

# What tools ask when they connect.
assert one.client_id() in [int(client["id"]) for client in one.client_list()]
assert one.client_info()["addr"].startswith("127.0.0.1:")
FIELDS_OF_REDIS_7 = (
    "id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem multi-mem "
    "rbs rbp obl oll omem tot-mem events cmd user redir resp")
for client in [one.client_info(), *one.client_list()]:
    assert " ".join(client) == FIELDS_OF_REDIS_7, client
    assert client["laddr"] == f"127.0.0.1:{ports[0]}" and int(client["fd"]) > 2, client
assert one.client_info()["cmd"] == "client|info"
assert one.role() == [b"master", 0, []] and one.wait(1, 0) == 0
assert one.acl_whoami() in ("default", b"default")
assert one.set("page:0", 0) and one.object("encoding", "page:0") in ("raw", b"raw")

# Scripts.
assert len({one.eval("return math.random(1e9)", 0) for _ in range(5)}) > 1
add = two.register_script("redis.call('incr', KEYS[1]) return redis.call('incrby', KEYS[2], 2)")
assert [add(["x", "y"], client=each) for each in (one, two, three)] == [2, 4, 6]
pipeline = three.pipeline().set("y", 10)
add(["x", "y"], client=pipeline)
assert pipeline.rename("y", "z").get("z").execute() == [True, 12, True, b"12"]
# On a busy machine, the request's deadline can pass before the script's own limit.
for _ in range(20):
    ending = error(one.eval, "redis.call('del', 'z') while true do end", 0)
    if not ending.startswith("TimeoutError") and "no time to finish" not in ending:
        break
assert "nothing took effect" in ending, ending
pipeline = one.pipeline().delete("z")
for _ in range(100):
    pipeline.eval("while true do end", 0)
assert "no time to finish" in error(pipeline.execute)
assert one.get("z") == b"12"


def count_until_done(client):
    count = 0
    while not scripts.done():
        client.incr("hot")
        count += 1
    return count


# Plain writes neither starve a script, nor does the script overwrite them.
slow = "local n = redis.call('get', KEYS[1]) for _ = 1, 3e5 do end redis.call('set', KEYS[1], n+1)"
one.set("hot", 0)
with ThreadPoolExecutor(4) as pool:
    scripts = pool.submit(lambda: [each.eval(slow, 1, "hot") for each in (one, two, three) * 2])
    written = sum(pool.map(count_until_done, (one, two, three))) + len(scripts.result())
assert one.get("hot") == b"%d" % written

# Scripts that count keys see each other's writes.
seat = "if #redis.call('keys', 'seat:*') == 0 then return redis.call('incr', KEYS[1]) end"
with ThreadPoolExecutor(3) as pool:
    seats = list(pool.map(lambda n: (one, two, three)[n].eval(seat, 1, f"seat:{n}"), range(3)))
assert seats.count(1) == 1, seats

with one.pipeline() as watching:
    watching.watch("z")
    two.expire("z", 3600)
    watching.multi()
    assert error(watching.set("z", 0).execute).startswith("WatchError")

# Databases.
other = redis.Redis.from_url(f"redis://127.0.0.1:{ports[1]}/1")
assert other.get("z") is None and other.set("z", "other") and one.get("z") == b"12"
assert (other.keys(), other.dbsize(), other.randomkey()) == ([b"z"], 1, b"z")
assert one.flushdb() and one.keys() == [] and other.eval("return redis.call('get', 'z')", 0)

assert one.config_get("maxmemory-policy") == {"maxmemory-policy": "noeviction"}
assert one.command()["mset"]["step_count"] == 2
before = one.info("stats")
one.mget("a", "b")
assert one.info("stats")["keyspace_misses"] == before["keyspace_misses"] + 2


def sent_before_read(count):
    """The answers to so many commands of 10 KiB, which each return as much."""
    value = b"v" * 10240
    one.set("k", value)
    with socket.create_connection(("127.0.0.1", ports[0]), timeout=60) as line:
        for _ in range(count // 100):
            line.sendall(b"*2\r\n$4\r\nECHO\r\n$10240\r\n%s\r\n" % value * 100)
        line.shutdown(socket.SHUT_WR)
        return line.makefile("rb").read().split(b"$10240\r\n" + value + b"\r\n")


assert sent_before_read(4000) == [b""] * 4001
# A node that only stopped reading would run into the socket's timeout.
# The node takes 128 MiB, and the buffers of the sockets may take 40 MiB more.
*answered, rest = sent_before_read(22000)
assert set(answered) == {b""} and rest.startswith(b"-ERR overloaded the pipeline is too long"), rest
