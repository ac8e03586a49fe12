import KraftRouting

// These hide the deprecated functions of KraftMultiRaft, which hash whole keys.

extension Router {
    /// Like `hash(groups:slots:version:hashing:)`, with keys placed by their tags.
    public static func hash(
        groups: [GroupName], slots: Int? = nil, version: Epoch = .first
    ) throws(RoutingError) -> Router {
        try hash(groups: groups, slots: slots, version: version, hashing: .tags)
    }

    /// Like `consistentHash(groups:virtualNodes:version:hashing:)`, with keys placed by
    /// their tags.
    public static func consistentHash(
        groups: [RingGroup], virtualNodes: Int = 150, version: Epoch = .first
    ) throws(RoutingError) -> Router {
        try consistentHash(
            groups: groups, virtualNodes: virtualNodes, version: version, hashing: .tags)
    }
}
