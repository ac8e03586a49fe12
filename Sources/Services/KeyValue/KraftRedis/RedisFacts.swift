import KraftBase
import KraftKeyValue

/// The Redis port's counts of commands, cache hits and cache misses.
package struct RedisCounts: Hashable, Sendable {
    package var commands = 0
    /// Keys whose values were read, and keys that had none.
    package var hits = 0
    package var misses = 0

    package init() {}

    mutating func note(isHit: Bool) { if isHit { hits += 1 } else { misses += 1 } }

    package static func += (all: inout RedisCounts, part: RedisCounts) {
        all.commands += part.commands
        all.hits += part.hits
        all.misses += part.misses
    }
}

/// The server's statistics and settings, and how `INFO` and `CONFIG GET` present them. This module
/// reads no clock and sees only one connection, so the port supplies these values when a command
/// needs them.
package struct RedisFacts {
    /// The time on the groups' clocks. `TIME` reports it, because keys expire by these clocks.
    package var time: GroupTime
    /// The time that clients and scripts see. Unlike `time`, it goes back with the wall clocks.
    package var wallTime: GroupTime
    /// A number that no other connection has had.
    package var connection: Int64
    package var connectionCount: Int
    /// What `INFO` reports about the cluster.
    package var information: [(name: String, value: String)]

    package var uptimeSeconds = 0
    package var connectionLimit = 0
    package var acceptedCount = 0
    package var refusedCount = 0
    package var counts = RedisCounts()
    package var evictedCount = 0
    package var receivedBytes = 0
    package var sentBytes = 0
    /// The node's memory. `limitBytes` applies to `dataBytes`, and is 0 if there is no limit.
    package var memory = (dataBytes: 0, residentBytes: 0, limitBytes: 0)
    package var evicts = false
    /// Whether clients should use another node.
    package var isLoading = false
    /// What the port knows about this connection. A closure, because it costs a system call.
    package var client: () -> RedisClient
    /// The node's other connections that this client may see.
    package var otherClients: () -> [RedisClient] = { [] }
    package var slowLog: RedisSlowLog = RedisSlowLog()

    package init(
        time: GroupTime, wallTime: GroupTime? = nil, connection: Int64, connectionCount: Int = 1,
        information: [(name: String, value: String)]
    ) {
        self.wallTime = wallTime ?? time
        (self.time, self.connection) = (time, connection)
        (self.connectionCount, self.information) = (connectionCount, information)
        client = { RedisClient(id: connection) }
    }

    private var policy: String { evicts ? "allkeys-lru" : "noeviction" }

    /// The text of `INFO`, with the sections that the command names, or with all. The section
    /// `Keyspace` is added elsewhere, because it needs the groups' key counts.
    func information(_ reader: borrowing RedisReader) -> String {
        let sections: KeyValuePairs<String, KeyValuePairs<String, any CustomStringConvertible>> = [
            "Server": [
                "redis_version": RedisSession.version, "redis_mode": "standalone",
                "uptime_in_seconds": uptimeSeconds, "uptime_in_days": uptimeSeconds / 86_400,
            ],
            "Clients": [
                "connected_clients": connectionCount, "maxclients": connectionLimit,
                "blocked_clients": 0,
            ],
            "Memory": [
                "used_memory": memory.dataBytes,
                "used_memory_human": RedisFacts.text(memory.dataBytes),
                "used_memory_rss": memory.residentBytes,
                "used_memory_rss_human": RedisFacts.text(memory.residentBytes),
                "maxmemory": memory.limitBytes,
                "maxmemory_human": RedisFacts.text(memory.limitBytes),
                "maxmemory_policy": policy,
            ],
            "Persistence": ["loading": isLoading ? 1 : 0],
            "Stats": [
                "total_connections_received": acceptedCount,
                "total_commands_processed": counts.commands,
                "total_net_input_bytes": receivedBytes, "total_net_output_bytes": sentBytes,
                "rejected_connections": refusedCount, "evicted_keys": evictedCount,
                "keyspace_hits": counts.hits, "keyspace_misses": counts.misses,
            ],
            "Replication": ["role": "master", "connected_slaves": 0],
            "Cluster": ["cluster_enabled": 0],
        ]
        let all =
            sections.map { ($0.key, $0.value.map { (name: $0.key, value: $0.value.description) }) }
            + [("Kraft", information)]
        return all.filter { reader.asksFor(section: $0.0.lowercased()) }.map { name, lines in
            "# \(name)\r\n" + lines.map { "\($0.name):\($0.value)\r\n" }.joined()
        }.joined(separator: "\r\n")
    }

    /// A size as Redis shows it, such as `1.50M`.
    private static func text(_ byteCount: Int) -> String {
        let units = [(30, "G"), (20, "M"), (10, "K")]
        guard let (shift, unit) = units.first(where: { byteCount >> $0.0 > 0 }) else {
            return "\(byteCount)B"
        }
        let hundredths = (byteCount >> (shift - 10)) * 100 / 1_024
        return "\(hundredths / 100).\(hundredths / 10 % 10)\(hundredths % 10)\(unit)"
    }

    /// Answers `CONFIG`.
    func configure(_ reader: borrowing RedisReader, _ out: inout RedisWriter) {
        guard reader.word(1) == "get" else {
            return out.error("ERR not_implemented CONFIG \(reader.word(1).uppercased())")
        }
        guard reader.count > 2 else {
            return out.error("ERR wrong number of arguments for 'config|get' command")
        }
        let settings: KeyValuePairs = [
            "appendfsync": "always", "appendonly": "yes", "cluster-enabled": "no",
            "databases": "16",
            "maxclients": "\(connectionLimit)", "maxmemory": "\(memory.limitBytes)",
            "maxmemory-policy": policy, "notify-keyspace-events": "",
            "proto-max-bulk-len": "\(RedisReader.argumentSizeLimitBytes)", "save": "",
            "timeout": "0",
        ]
        let patterns = (2..<min(reader.count, 1_000)).map { index in
            Array(reader.word(index).utf8).withUnsafeBytes { GlobPattern($0) }
        }
        var effort = 0
        let found = settings.filter { name, _ in
            Array(name.utf8).withUnsafeBytes { name in
                patterns.contains { $0.matches(name, effort: &effort) }
            }
        }
        out.map(found.count)
        for (name, value) in found {
            out.bulk(name)
            out.bulk(value)
        }
    }
}

extension RedisReader {
    /// Whether the command, which is `INFO`, asks for a section.
    func asksFor(section: String) -> Bool {
        count == 1
            || (1..<min(count, 100)).contains {
                [section, "all", "default", "everything"].contains(word($0))
            }
    }
}
