extension KraftClusterNode {
    /// Begins a change of the members of a group that is on this node. `state(of:)` reports its
    /// progress.
    @available(*, deprecated, message: "use cluster.changeMembers, and wait for its plan")
    public func changeMembers(
        of name: String, add: [MembershipChange.Addition] = [], remove: [NodeID] = [],
        timeout: Duration? = nil
    ) async throws(KraftError) -> ChangeID {
        try await beginChange(of: name, add: add, remove: remove, timeout: timeout)
    }

    /// Splits a group that is on this node at `key`, or at the median if `key` is nil.
    @available(*, deprecated, message: "use cluster.split, and wait for its plan")
    public func split(
        _ name: String, at key: String? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> KeyMove {
        try await beginSplit(name, at: key, timeout: timeout)
    }
}
