/// The operator's decision about a replay that differs.
extension KraftClusterNode {
    /// Lets this node's replica go on with the result that this program gets from the group's log,
    /// although another result was acknowledged. Returns when the decision is durable.
    ///
    /// The acknowledged result is lost here once the group takes a snapshot. Replicas that still have
    /// that result differ from this one.
    ///
    /// - Parameter name: The group, which is `halted` here with `Halt.isReplayDifferent`.
    /// - Parameter index: The `Halt.index`. It keeps a forgotten call from accepting a later difference.
    /// - Throws: `conflict` unless the replay differs at exactly this index.
    public func acceptReplay(of name: String, at index: LogIndex) async throws(KraftError) {
        let name = try GroupName(checking: name)
        let (adapter, timeout) = (try await adapter(of: name), configuration.requestTimeout)
        try await adapter.request(about: name) { token throws(KraftError) in
            try adapter.submit(token, to: name, timeout: timeout) {
                engine, request throws(KraftError) in
                try engine.acceptReplay(of: request.slot, at: index, token: token, now: request.now)
            }
        }
    }
}
