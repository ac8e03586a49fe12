import KraftRouting

// Programs that import `KraftMultiRaft` instead of `Kraft` have stored keys where routers without tags
// look for them. The compiler prefers these functions to those of KraftRouting. It prefers those of
// `Kraft` to these, because they have one argument less.

extension Router {
    /// A router that divides the hashes of whole keys among the groups.
    @available(
        *, deprecated,
        message: "this hashes whole keys, not their tags: say so with `hashing: .wholeKeys`"
    )
    public static func hash(
        groups: [GroupName], slots: Int? = nil, version: Epoch = .first, _: Void = ()
    ) throws(RoutingError) -> Router {
        try hash(groups: groups, slots: slots, version: version, hashing: .wholeKeys)
    }

    /// A router that places the hashes of whole keys on a ring.
    @available(
        *, deprecated,
        message: "this hashes whole keys, not their tags: say so with `hashing: .wholeKeys`"
    )
    public static func consistentHash(
        groups: [RingGroup], virtualNodes: Int = 150, version: Epoch = .first, _: Void = ()
    ) throws(RoutingError) -> Router {
        try consistentHash(
            groups: groups, virtualNodes: virtualNodes, version: version, hashing: .wholeKeys)
    }
}

extension AccessGate {
    /// Another name for `unauthenticatedLimitBytes`.
    @available(*, deprecated, renamed: "unauthenticatedLimitBytes")
    public static var strangerLimitBytes: Int { unauthenticatedLimitBytes }

    /// Another name for `unauthenticatedLimitNanoseconds`.
    @available(*, deprecated, renamed: "unauthenticatedLimitNanoseconds")
    public static var strangerLimitNanoseconds: UInt64 { unauthenticatedLimitNanoseconds }
}
