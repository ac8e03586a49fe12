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

    /// Reads one page of records, in the order of their keys. `scan(of:in:from:limit:timeout:)` has
    /// the promises and the parameters.
    public func scan(
        in keys: KeySelection = .prefix(""), from start: [UInt8]? = nil, limit: Int = 1_000,
        timeout: Duration? = nil
    ) async throws(KraftError) -> ScannedRecords<Schema.RecordValue> {
        try await scan(
            of: Schema.RecordValue.self, in: keys, from: start, limit: limit, timeout: timeout)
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
