"""The largest calls of redis-py against three nodes: PORT PORT PORT."""

import sys

import redis
from redis_common import error

# By default, the client would send a call again that takes a few seconds.
one, two, three = (
    redis.Redis("127.0.0.1", int(port), socket_timeout=None) for port in sys.argv[1:]
)

# A pipeline is a MULTI.
pipeline = one.pipeline()
for number in range(5000):
    pipeline.set(f"page:{number}", number, ex=3600).incr("pages")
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

# Scripts that use many keys.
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
