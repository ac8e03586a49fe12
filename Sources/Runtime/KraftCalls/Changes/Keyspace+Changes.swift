extension Keyspace where Schema: RecordStateMachine {
    /// Follows the records whose keys begin with a prefix. See `ChangeFeed` for what is promised.
    ///
    /// - Parameter prefix: Empty for all records.
    /// - Parameter cursor: Where to begin: after an earlier batch, `.now`, or nil for the present
    ///   state.
    /// - Parameter timeout: How long some keys may be out of reach before the feed throws.
    public func changes(
        prefix: String = "", after cursor: ChangeCursor? = nil, timeout: Duration = .seconds(30)
    ) -> ChangeFeed<Schema.RecordValue> {
        changes(in: .prefix(prefix), after: cursor, timeout: timeout)
    }

    /// Like `changes(prefix:after:timeout:)`, for one key or a range of keys.
    public func changes(
        in keys: KeySelection, after cursor: ChangeCursor? = nil, timeout: Duration = .seconds(30)
    ) -> ChangeFeed<Schema.RecordValue> {
        changes(of: Schema.RecordValue.self, in: keys, after: cursor, timeout: timeout)
    }
}

extension Keyspace where Schema: DiskStateMachine {
    /// Follows the keys whose rows change in a keyspace of `SQLiteMachine`s. A `put` says that the key
    /// has rows, which a query then reads, and a `delete` that it has none. See `ChangeFeed` for what
    /// is promised.
    ///
    /// - Parameter keys: The keys to follow.
    /// - Parameter cursor: Where to begin: after an earlier batch, `.now`, or nil for the present
    ///   keys.
    /// - Parameter timeout: How long some keys may be out of reach before the feed throws.
    public func changedKeys(
        in keys: KeySelection = .prefix(""), after cursor: ChangeCursor? = nil,
        timeout: Duration = .seconds(30)
    ) -> ChangeFeed<Void> {
        ChangeFeed(onLoop, keys, after: cursor, timeout: timeout) { _ in () }
    }
}
