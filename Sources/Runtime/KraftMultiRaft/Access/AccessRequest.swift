/// What a token allows. Each role includes those before it.
public enum AccessRole: String, CaseIterable, Comparable, Codable, Sendable {
    /// Reads data, and looks at the cluster.
    case read
    /// Changes data.
    case write
    /// Changes the cluster, takes backups and manages tokens.
    case admin

    public static func < (a: AccessRole, b: AccessRole) -> Bool {
        a == .read && b != .read || a == .write && b == .admin
    }
}

/// One thing that a client wants to do. A port describes each request in these terms, and the
/// `AccessGate` checks them against the client's token.
public struct AccessRequest: Hashable, Sendable {
    /// What a request reads or changes: keys, or names of things such as queues.
    public enum Keys: Hashable, Sendable {
        /// No user's data, such as a node's health.
        case none
        /// Exactly this key or name.
        case one([UInt8])
        /// From `start` (inclusive) to `end` (exclusive). Nil means no upper bound.
        case range(start: [UInt8], end: [UInt8]?)
        /// Any key. Tokens that are limited to prefixes are refused.
        case all

        /// Returns the single key that consists of the string's UTF-8 bytes.
        public static func one(_ key: String) -> Keys { .one(Array(key.utf8)) }

        package init(_ interval: KeyInterval) {
            self =
                interval.isOneKey
                ? .one(interval.start) : .range(start: interval.start, end: interval.end)
        }

        /// Whether all these keys begin with `prefix`.
        func lie(within prefix: [UInt8]) -> Bool {
            switch self {
            case .none: return true
            case .one(let key): return key.starts(with: prefix)
            case .all: return prefix.isEmpty
            case .range(let start, let end):
                guard start.starts(with: prefix) else { return false }
                // `limit` is the first key after all keys with the prefix. A prefix of only 0xFF
                // bytes has no such key.
                guard let last = prefix.lastIndex(where: { $0 < .max }) else { return true }
                let limit = prefix[..<last] + [prefix[last] + 1]
                return end.map { !limit.lexicographicallyPrecedes($0) } ?? false
            }
        }
    }

    /// The role that the request needs.
    public var role: AccessRole
    /// The keys that the request uses.
    public var keys: Keys
    /// Nil if the request isn't about one keyspace.
    public var keyspace: String?

    /// Describes a request by the role that it needs and the keys that it uses.
    public init(_ role: AccessRole, _ keys: Keys, in keyspace: String? = nil) {
        (self.role, self.keys, self.keyspace) = (role, keys, keyspace)
    }

    /// The key-value store keeps Redis' databases 1 to 15 under keys that begin with this.
    static let databasePrefix: [UInt8] = Array("kraft.db".utf8)

    /// Whether a token with this prefix may use the keys. A prefix such as `k` isn't meant for
    /// other databases, so only one that spells out their prefix covers them.
    func isCovered(by prefix: [UInt8]) -> Bool {
        guard keys.lie(within: prefix) else { return false }
        let reserved: [UInt8] = AccessRequest.databasePrefix
        guard (1..<reserved.count).contains(prefix.count), reserved.starts(with: prefix),
            keyspace == GroupName.defaultKeyspace.string
        else { return true }
        switch keys {
        case .none: return true
        case .all: return false
        case .one(let key): return !key.starts(with: reserved)
        case .range(let start, let end):
            return KeyInterval(start: start, end: end).intersection(KeyInterval(prefix: reserved))
                .isEmpty
        }
    }
}
