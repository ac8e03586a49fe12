import KraftRouting

// The default hash routers for programs that import `Kraft`. They hash only a key's tag, as Redis
// Cluster does: `user/{17}/name` is placed by `17`, so keys with the same tag share a group.
//
// Only this module has a default. A program that imports the inner modules may have placed its keys
// either way, so the compiler makes it name its `hashing`.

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
