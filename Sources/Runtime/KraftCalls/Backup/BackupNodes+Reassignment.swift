/// Repairs key ownership after the recovery of a lost quorum, which can leave keys with no owner or
/// with two. `kraft-node` asks for the changes, and then sends each to its group's leader. The
/// rules are in `Reassignment`; this extension only talks to the nodes.
extension BackupNodes {
    /// Asks all leaders which keys their groups own, and returns the changes that give each key one
    /// owner. Throws `unavailable` unless all nodes answer and all their groups have leaders,
    /// because a group that says nothing may own any key.
    package func reassignment(
        timeout: Duration
    ) async throws(KraftError) -> [(change: Reassignment.Change, leader: NodeID)] {
        let nodes = await all()
        let names = try await groupNames(on: nodes, timeout: timeout)
        let led = try await groups(
            .look(withDigests: false), of: nodes, only: names.sorted(), timeout: timeout)
        // The keys of a group that was split off meanwhile would seem to have no owner.
        guard try await groupNames(on: nodes, timeout: timeout) == names else {
            throw KraftError(.unavailable, "groups are being split or merged: try again later")
        }
        let leaders = Dictionary(uniqueKeysWithValues: led.map { ($0.mark.name, $0.leader) })
        return try Reassignment(led.map(\.mark)).changes.map { ($0, leaders[$0.group] ?? .none) }
    }

    private func groupNames(on nodes: [NodeID], timeout: Duration) async throws(KraftError) -> Set<
        String
    > {
        var names: Set<String> = []
        for node in nodes {
            names.formUnion(try [String](encoded: try await ask(node, .list, timeout: timeout)))
        }
        return names
    }

    /// Asks a group's leader to make one of those changes.
    package func execute(
        _ change: Reassignment.Change, on leader: NodeID, timeout: Duration
    ) async throws(KraftError) {
        try await ask(leader, .reassign(change: change.encoded), timeout: timeout)
    }
}
