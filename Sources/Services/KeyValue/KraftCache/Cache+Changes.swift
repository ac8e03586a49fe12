import KraftMultiRaft

extension Cache {
    /// Follows the keys that begin with a prefix. Expiry and eviction show as deletions. See
    /// `ChangeFeed` for what is promised.
    ///
    /// - Parameter prefix: Empty for all keys.
    /// - Parameter type: The type of all these keys' values. The feed throws `badRequest` at a value
    ///   of another type.
    /// - Parameter cursor: Where to begin: after an earlier batch, `.now`, or nil for the present
    ///   state.
    /// - Parameter timeout: How long some keys may be out of reach before the feed throws.
    public func changes<Value: CacheValue>(
        prefix: String = "", as type: Value.Type = Value.self, after cursor: ChangeCursor? = nil,
        timeout: Duration = .seconds(30)
    ) -> ChangeFeed<Value> {
        changes(in: .prefix(prefix), as: type, after: cursor, timeout: timeout)
    }

    /// Like `changes(prefix:as:after:timeout:)`, for one key or a range of keys.
    public func changes<Value: CacheValue>(
        in keys: KeySelection, as type: Value.Type = Value.self, after cursor: ChangeCursor? = nil,
        timeout: Duration = .seconds(30)
    ) -> ChangeFeed<Value> {
        ChangeFeed(keyspace, keys, after: cursor, timeout: timeout) {
            Value(cacheBytes: [UInt8]($0))
        }
    }
}
