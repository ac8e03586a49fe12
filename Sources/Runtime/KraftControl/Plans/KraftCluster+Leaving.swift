import KraftDirectory

/// Removes nodes from the cluster, with or without automatic placement.
///
/// A node must leave all its groups before it leaves the roster, the list of nodes that connect to
/// each other. With automatic placement, the directory (the Raft group that places replicas) does
/// both in a plan. Otherwise this node asks every live node to remove the leaving node from its
/// groups.
extension KraftCluster {
    /// Removes a node from its groups and then from the cluster, and returns when the node has
    /// left.
    ///
    /// With automatic placement, this call waits for `drain`. Otherwise the node's replicas aren't
    /// replaced, and its groups get smaller.
    ///
    /// - Returns: The groups that placement leaves with too few replicas. Without placement, those that
    ///   have fewer than three voters left.
    /// - Throws: `conflict` if a group would be left without its data. After `outcomeUnknown`,
    ///   repeat the call to continue.
    @discardableResult
    public func leave(_ node: NodeID, timeout: Duration? = nil) async throws(KraftError) -> [String]
    {
        let deadline = deadline(timeout)
        // A node that has left gets no answers from the others, so it answers without the
        // directory.
        if await kraft.status(withGroups: false).hasLeft {
            guard node == kraft.node else { throw .hasLeft }
            return []
        }
        guard await hasDirectory() else {
            let groups: [(name: String, count: Int)] = try await quickSurvey().voters(
                ofGroupsWith: node)
            try await leaveWithoutDirectory(node, deadline)
            return groups.filter { $0.count <= 3 && GroupName($0.name)?.isInternal == false }
                .map(\.name)
        }
        let plan = try await drain(node, timeout: timeout)
        // Poll this node's copy of the directory's table, so that the wait doesn't depend on the
        // directory's leader.
        let hasLeft: Bool = try await KraftCluster.backoff.poll(
            until: deadline - KraftCluster.pause
        ) { () async throws(KraftError) -> Bool in
            let table = kraft.agent.table
            var mode: NodeMode?
            if case .directory(let id) = plan.id.form, table.version.rawValue >= id.rawValue {
                mode = table.node(node)?.mode
            }
            if node == kraft.node, await kraft.status(withGroups: false).hasLeft { mode = .left }
            if mode == .active || mode == .maintenance {
                throw KraftError(.conflict, "node \(node) stays, because plan \(plan.id) has ended")
            }
            return mode == .left
        }
        if hasLeft { return plan.warnings }
        throw KraftError(
            .outcomeUnknown,
            "node \(node) is still leaving, as plan \(plan.id); repeat the request to wait for it")
    }

    /// Removes a node from a cluster without a directory. Each live node removes it from the groups
    /// that it holds. The progress is stored in the groups themselves, so a retry continues where
    /// this call stopped.
    private func leaveWithoutDirectory(
        _ node: NodeID, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        let peers = await kraft.peers()
        if node != kraft.node {
            guard let peer = peers.first(where: { $0.node == node }) else { throw .noMember(node) }
            if peer.hasLeft { return }
        }
        // Ask the leaving node first, because it knows all its groups.
        let living = await [kraft.node] + kraft.livingPeers()
        var seen = Set<String>()
        for other in living.filter({ $0 == node }) + living.filter({ $0 != node }) {
            do throws(KraftError) {
                seen.formUnion(try await attempt(.depart(node), .node(other), deadline) as [String])
            } catch {
                // An error that is about no group means that the node has become unreachable.
                guard error.group == nil, other != kraft.node, error.code != .overloaded else {
                    throw error.afterPartialEffect
                }
            }
        }
        if let missing = keyOwners.first(where: { !seen.contains($0.string) }) {
            throw KraftError(
                .unavailable,
                "node \(node) may be a member of \(missing), which no living node has",
                group: missing
            ).afterPartialEffect
        }
        // The other nodes must learn that this one leaves. Afterwards they ignore it.
        guard node != kraft.node || peers.isEmpty || peers.contains(where: \.isConnected) else {
            throw KraftError(.unavailable, "no other node is connected that could be told")
                .afterPartialEffect
        }
        try await expel(node)
    }

    /// The groups that have keys of this node's keyspaces.
    private var keyOwners: [GroupName] {
        kraft.keyspaces.tables.flatMap(\.router.parts).filter { !$0.part.isEmpty }.map(\.group)
    }

    private func quickSurvey() async throws(KraftError) -> ReplicaSurvey {
        ReplicaSurvey(try await bulletins(.all).map(\.condition), table: await table())
    }

    /// Throws `conflict` if removing a member from the roster would cost a group a vote or its majority.
    func checkExpulsion(of node: NodeID) async throws(KraftError) {
        let isMember: Bool =
            node == kraft.node
            ? await kraft.inspect { !$0.hasLeft } ?? false
            : await kraft.peers().contains { $0.node == node && !$0.hasLeft }
        guard isMember else { return }
        // A node that has just stopped still counts as alive, and its groups have to elect leaders.
        let end = Environment.now + kraft.configuration.electionTimeout * 3
        try await Backoff(from: .milliseconds(50), upTo: .milliseconds(500)).retry(until: end) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            let reason: String? = try await quickSurvey().reasonAgainst(
                expelling: node, keyOwners: keyOwners.map(\.string))
            guard let reason else { return .done(()) }
            return .retry(
                after: KraftError(
                    .conflict,
                    "\(reason). Call cluster.leave, which takes the node out of its groups first. "
                        + "If its data is lost for good, pass force: true"))
        }
    }

    /// Removes a node from the roster, unless somebody else has done that.
    func expel(_ node: NodeID) async throws(KraftError) {
        do throws(KraftError) { try await kraft.leave(node, force: true) } catch {
            guard error.code == .notFound else { throw error }
        }
    }
}

extension ReplicaCalls {
    /// The limit of groups that a node leaves at the same time.
    private static let departureLimit = 8

    /// Removes a node from all groups here, and returns their names.
    ///
    /// Throws `conflict`, before anything is done, if a group would be left without a voter that
    /// has its data. If time runs out, throws `outcomeUnknown` if some removal has begun, otherwise
    /// `unavailable`.
    func depart(_ node: NodeID) async throws(KraftError) -> [String] {
        let groups = await kraft.status().groups
        let held = groups.filter { !$0.isWithout(node) }
        if let last = held.first(where: { $0.holds(node) && $0.heirs(of: node).isEmpty }) {
            throw KraftError(
                .conflict, "without node \(node) the group would have no voter with its data",
                group: last.name)
        }
        let left = await held.map(\.name).mapAtOnce(limit: ReplicaCalls.departureLimit) {
            await remove(node, from: $0)
        }.compactMap { $0 }
        guard let first = left.first else { return groups.map(\.name.string) }
        throw KraftError(
            left.contains { $0.code == .outcomeUnknown } ? .outcomeUnknown : .unavailable,
            "node \(node) is still a member of \(left.count) group\(left.count == 1 ? "" : "s") (\(first.group?.string ?? ""): "
                + "\(first.message)); repeat the request to continue", group: first.group)
    }

    /// Removes a node from one group. Returns nil on success, or the reason why the node is still a
    /// member at the deadline.
    private func remove(_ node: NodeID, from name: GroupName) async -> KraftError? {
        var (hasBegun, blockingReason) = (false, "its removal isn't committed yet")
        var removal: EntryPosition?
        let isOut: Bool = await Backoff(every: .milliseconds(30)).poll(until: deadline) {
            do throws(KraftError) {
                let group = try await kraft.status(of: name.string)
                if group.isWithout(node) { return true }
                if group.holds(node), removal == nil || group.change != removal {
                    // Transfer leadership first, so that no request has to wait for an election.
                    if group.change == nil, group.leader == node,
                        let heir = group.heirs(of: node).first
                    {
                        try? await kraft.transferLeadership(
                            of: name.string, to: heir, timeout: min(deadline.timeLeft, .seconds(2)))
                    }
                    // If another change is in progress, the group decides whether this removal
                    // replaces it.
                    removal = try await kraft.beginChange(
                        of: name.string, remove: [node], timeout: deadline.timeLeft
                    ).position
                    (hasBegun, blockingReason) = (true, "its removal isn't committed yet")
                }
            } catch {
                // A replica is deleted when its removal is committed.
                if error.code == .notFound { return true }
                (hasBegun, blockingReason) = (
                    hasBegun || error.code == .outcomeUnknown, error.message
                )
            }
            return false
        }
        return isOut
            ? nil
            : KraftError(hasBegun ? .outcomeUnknown : .unavailable, blockingReason, group: name)
    }
}

extension GroupStatus {
    fileprivate func holds(_ node: NodeID) -> Bool { replicas.contains { $0.node == node } }

    /// Whether the node has left the group for good, even if the leader changes.
    func isWithout(_ node: NodeID) -> Bool { !holds(node) && isMembershipCommitted }

    /// The voters that could lead instead, those known to be following first.
    func heirs(of node: NodeID) -> [NodeID] {
        let others = replicas.filter { $0.kind == .voter && $0.node != node }
        let following = others.filter { $0.replicaState == .replicate }
        return (following + others.filter { $0.replicaState != .replicate }).map(\.node)
    }
}

extension KraftError {
    /// A node that has left the cluster has outdated information about the others.
    package static var hasLeft: KraftError {
        KraftError(.unavailable, "this node has left the cluster; ask another one")
    }
}
