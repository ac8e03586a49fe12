/// The Redis commands that the server supports, with what it must know about each before it
/// executes it: the number of arguments, where the keys are, and whether it writes.
package enum RedisCommand: String, CaseIterable, Sendable {
    case auth, client, command, echo, hello, info, ping, quit, reset, select, time
    case acl, config, readonly, readwrite, role, slowlog, wait

    case append, decr, decrby, del, delifeq, exists, expire, expireat, expiretime, get, getdel
    case getex, getrange, getset, incr, incrby, incrbyfloat, mget, mset, msetnx, persist, pexpire
    case pexpireat, pexpiretime, psetex, pttl, set, setex, setnx, setrange, strlen, substr, touch
    case memory, object, ttl, type, unlink

    case copy, eval, evalsha, rename, renamenx, script

    case dbsize, flushall, flushdb, keys, randomkey, scan

    case discard, exec, multi, unwatch, watch

    /// The number of arguments, including the name. A negative number is a minimum.
    package var arity: Int {
        switch self {
        case .dbsize, .discard, .exec, .multi, .randomkey, .readonly, .readwrite, .reset, .time,
            .role, .unwatch:
            1
        case .decr, .echo, .expiretime, .get, .getdel, .incr, .keys, .persist, .pexpiretime, .pttl,
            .select, .strlen, .ttl, .type:
            2
        case .append, .decrby, .delifeq, .getset, .incrby, .incrbyfloat, .rename, .renamenx, .setnx,
            .wait:
            3
        case .getrange, .psetex, .setex, .setrange, .substr: 4
        case .command, .flushall, .flushdb, .hello, .info, .ping, .quit: -1
        case .auth, .client, .config, .del, .exists, .getex, .memory, .mget, .scan, .script, .touch,
            .unlink, .watch, .acl, .object, .slowlog:
            -2
        case .copy, .eval, .evalsha, .expire, .expireat, .mset, .msetnx, .pexpire, .pexpireat, .set:
            -3
        }
    }

    /// Whether the command accepts this number of arguments.
    package func accepts(_ count: Int) -> Bool { arity < 0 ? count >= -arity : count == arity }

    /// Whether it applies to all keys, or to all that match a pattern.
    package var isOnAllKeys: Bool {
        switch self {
        case .dbsize, .flushall, .flushdb, .keys, .randomkey, .scan: true
        default: false
        }
    }

    /// Whether all earlier commands must have ended, because this one changes how answers are
    /// given, or because its answer is long.
    package var waitsForOthers: Bool {
        switch self {
        case .command, .hello, .info, .quit, .readonly, .readwrite, .reset: true
        default: false
        }
    }

    /// Whether the command's writes depend on its reads: see `RedisComputation`.
    package var isComputed: Bool {
        switch self {
        case .copy, .eval, .evalsha, .rename, .renamenx, .script: true
        default: false
        }
    }

    /// Whether it may be used between `MULTI` and `EXEC`. The commands that may not either concern
    /// all keys, change how answers are given, or have long answers.
    var canBeQueued: Bool {
        switch self {
        case .hello, .readonly, .readwrite, .slowlog: false
        default: !isOnAllKeys
        }
    }

    /// The positions of the first key, the last one (negative: counted from the end), and the step
    /// between them. All 0 for commands without keys.
    package var keys: (first: Int, last: Int, step: Int) {
        switch self {
        case .auth, .client, .command, .echo, .hello, .info, .ping, .quit, .reset, .select, .time,
            .readonly, .readwrite, .dbsize, .flushall, .flushdb, .keys, .randomkey, .scan,
            .discard, .exec, .multi, .unwatch, .config, .eval, .evalsha, .script, .acl, .role,
            .slowlog,
            .wait:
            (0, 0, 0)
        case .copy, .rename, .renamenx: (1, 2, 1)
        case .memory, .object: (2, 2, 1)
        case .del, .exists, .mget, .touch, .unlink, .watch: (1, -1, 1)
        case .mset, .msetnx: (1, -1, 2)
        default: (1, 1, 1)
        }
    }

    /// How many keys the command has, given its number of arguments.
    func keyCount(among argumentCount: Int) -> Int {
        guard keys.first > 0 else { return 0 }
        let last = keys.last < 0 ? argumentCount + keys.last : keys.last
        return (last - keys.first) / keys.step + 1
    }

    /// Whether the command changes keys. False for scripts, whose writes are known only when they
    /// run.
    package var isWrite: Bool {
        switch self {
        case .append, .decr, .decrby, .del, .delifeq, .expire, .expireat, .flushall, .flushdb,
            .getdel, .getex, .getset, .incr, .incrby, .incrbyfloat, .mset, .msetnx, .persist,
            .pexpire, .pexpireat, .psetex, .set, .setex, .setnx, .setrange, .unlink, .copy, .rename,
            .renamenx:
            true
        default: false
        }
    }

    // MARK: Names

    /// Up to 16 lower-case letters as two numbers, so that a lookup by name creates no string.
    private struct Name: Hashable {
        var low: UInt64 = 0
        var high: UInt64 = 0

        init?(_ bytes: some Collection<UInt8>) {
            guard bytes.count <= 16 else { return nil }
            for (index, byte) in bytes.enumerated() {
                let isCapital = (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(byte)
                let letter = UInt64(isCapital ? byte | 0x20 : byte)
                if index < 8 {
                    low |= letter << (index * 8)
                } else {
                    high |= letter << (index * 8 - 64)
                }
            }
        }
    }

    // ordered: only looked up
    private static let named: [Name: RedisCommand] = Dictionary(
        uniqueKeysWithValues: allCases.compactMap { command in
            Name(command.rawValue.utf8).map { ($0, command) }
        })

    /// Whether this is the beginning of an HTTP request. Any web page can make a browser send one,
    /// and its body could contain commands.
    static func isHTTP(_ name: UnsafeRawBufferPointer) -> Bool {
        let word = String(decoding: name.prefix(8), as: UTF8.self).lowercased()
        return word == "post" || word == "host:"
    }

    /// Nil for unsupported commands.
    package init?(name: UnsafeRawBufferPointer) {
        guard let name = Name(name), let found = RedisCommand.named[name] else { return nil }
        self = found
    }

    /// Whether Redis has a command of this name that isn't implemented here yet.
    static func isPlanned(_ name: String) -> Bool { planned.contains(name) }

    // ordered: only looked up
    private static let planned = Set(
        """
        move dump restore sort lcs \
        getbit setbit bitcount bitop bitpos bitfield \
        eval_ro evalsha_ro fcall function subscribe psubscribe publish pubsub \
        unsubscribe punsubscribe cluster debug latency monitor save \
        bgsave lastsave bgrewriteaof shutdown replicaof slaveof failover module swapdb \
        lpush rpush lpop rpop llen lrange lindex lset lrem ltrim linsert blpop brpop rpoplpush \
        lmove blmove hset hget hmset hmget hdel hlen hgetall hkeys hvals hexists hincrby hsetnx \
        hscan sadd srem smembers sismember scard spop srandmember sinter sunion sdiff sscan zadd \
        zrem zscore zrank zrange zrangebyscore zrevrange zcard zcount zincrby zscan xadd xread \
        xrange xlen xgroup xreadgroup xack pfadd pfcount pfmerge geoadd geopos geodist geosearch
        """.split(separator: " ").map(String.init))
}
