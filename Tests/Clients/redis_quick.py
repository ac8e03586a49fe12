"""redis-py with its default settings against three nodes: PORT PORT PORT."""

import socket
import sys
import time

import redis

ports = [int(port) for port in sys.argv[1:]]
one, two, three = (redis.Redis("127.0.0.1", port) for port in ports)


def error(call, *arguments):
    try:
        call(*arguments)
    except redis.RedisError as problem:
        return f"{type(problem).__name__}: {problem}"
    raise AssertionError(f"no error for {arguments}")


# Locks, through different nodes.
lock = one.lock("report", timeout=20, thread_local=False)
assert lock.acquire(blocking=False)
assert not two.lock("report", timeout=20).acquire(blocking=False)
assert lock.extend(100) and 100 < three.ttl("report") <= 120
assert lock.reacquire() and three.ttl("report") <= 20
lock.release()
with two.lock("report", timeout=20, blocking_timeout=5):
    lock.local.token = b"stolen"
    assert error(lock.release).startswith("LockNotOwnedError")

# A pipeline is a MULTI.
pipeline = one.pipeline()
for number in range(5000):
    pipeline.set(f"page:{number}", number, ex=600).incr("pages")
assert pipeline.execute()[-2:] == [True, 5000]
assert two.mget("page:0", "page:4999", "pages") == [b"0", b"4999", b"5000"]
assert three.info("keyspace")["db0"] == {"keys": 5001, "expires": 5000, "avg_ttl": 0}

most = {f"bulk:{number:011}": b"v" * 32 for number in range(65536)}
assert one.mset(most) and two.dbsize() == 65536 + 5001
assert "too_large" in error(one.mset, most | {"more": 1})
assert two.mget(list(most)) == list(most.values()) and three.exists(*most) == 65536
assert three.unlink(*most) == 65536
# Together these are longer than a command of a group, and than what a transaction reads.
large = {f"{{large}}{number}": bytes([number]) * 400_000 for number in range(50)}
assert one.mset(large) and two.get("{large}49") == large["{large}49"]
assert one.delete("pages", *large) == 51

# What tools ask when they connect.
assert one.client_id() in [int(client["id"]) for client in one.client_list()]
assert one.client_info()["addr"].startswith("127.0.0.1:")
assert one.role() == [b"master", 0, []] and one.wait(1, 0) == 0
assert one.acl_whoami() in ("default", b"default")
assert one.object("encoding", "page:0") in ("raw", b"raw")

# Scripts.
assert len({one.eval("return math.random(1e9)", 0) for _ in range(5)}) > 1
assert one.mset({f"listed:{number}": 1 for number in range(1500)})
assert two.eval("return #redis.call('keys', 'listed:*')", 0) == 1500
clear = """local cursor, count = '0', 0
repeat
  local page = redis.call('scan', cursor, 'match', ARGV[1])
  for _, key in ipairs(page[2]) do count = count + redis.call('del', key) end
  cursor = page[1]
until cursor == '0'
return count"""
assert three.eval(clear, 0, "listed:*") == 1500 and one.keys("listed:*") == []
add = two.register_script("redis.call('incr', KEYS[1]) return redis.call('incrby', KEYS[2], 2)")
assert [add(["x", "y"], client=each) for each in (one, two, three)] == [2, 4, 6]
pipeline = three.pipeline().set("y", 10)
add(["x", "y"], client=pipeline)
assert pipeline.rename("y", "z").get("z").execute() == [True, 12, True, b"12"]
assert "nothing took effect" in error(one.eval, "redis.call('del', 'z') while true do end", 0)
pipeline = one.pipeline().delete("z")
for _ in range(100):
    pipeline.eval("while true do end", 0)
assert "no time to finish" in error(pipeline.execute)
assert one.get("z") == b"12"

with one.pipeline() as watching:
    watching.watch("z")
    two.expire("z", 100)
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
start = time.monotonic()
*answered, rest = sent_before_read(16000)
assert set(answered) == {b""} and rest.startswith(b"-ERR overloaded the pipeline is too long"), rest
assert time.monotonic() - start < 60
