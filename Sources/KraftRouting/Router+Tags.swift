extension Router {
    /// Returns a router that hashes whole keys, also those with a `{tag}`. For data that was placed
    /// without regard to tags. Other keys keep their routes, and all groups their epochs.
    ///
    /// The result is a custom router, so its groups can't be split. A router that doesn't hash is
    /// returned as it is.
    public func ignoringTags() throws(RoutingError) -> Router {
        let position: @Sendable (UInt64) -> UInt64
        switch rule {
        case .hash(let slots): position = { slots.position(of: $0) }
        case .consistentHash: position = { $0 }
        case .range, .prefix, .custom: return self
        }
        let rule = Rule.custom { owners[Int(table.owner(ofWord: position(keyHash($0))))].group }
        return try Router(owners: owners, version: version, rule: rule, table: IntervalTable())
    }
}
