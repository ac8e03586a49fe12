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
