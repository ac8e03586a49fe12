/// Changes the members of a group, and the nodes of the cluster.
///
/// These are two levels. `join` and `leave` change the roster, the list of nodes that connect to
/// each other. `KraftCluster.changeMembers` changes the Raft configuration of one group, and can add
/// only nodes of the roster. Each adapter (an event loop with its own log and connections) has its
/// own roster.
extension KraftClusterNode {
    /// Begins a change of a group's members, with any number of additions and removals. Any node
    /// that has the group accepts it. New voters are learners until they have caught up; then the
    /// group passes through a joint configuration (dissertation sections 4.2.1 and 4.3). The change
    /// continues by itself, even if the leader changes. `state(of:)` reports its progress.
    ///
    /// - Returns: The id with which to follow or cancel the change.
    /// - Throws: `conflict` while another change is in progress, or if no majority of the resulting
    ///   voters is alive and current; `badRequest` if the change doesn't fit the members or names a
    ///   node outside the cluster; `unavailable` if there is no leader; `outcomeUnknown` if the
    ///   leader was lost meanwhile.
    package func beginChange(
        of name: String, add: [MembershipChange.Addition] = [], remove: [NodeID] = [],
        timeout: Duration? = nil
    ) async throws(KraftError) -> ChangeID {
        let name = try GroupName(checking: name)
        return try await adapter(of: name).change(
            MembershipChange(add: add, remove: remove), of: name,
            timeout: timeout ?? configuration.requestTimeout)
    }

    /// Cancels a membership change while its new members are catching up. Returns when the members
    /// are as they were, and the change's state is `abandoned`. Call this on the node that leads
    /// the group.
    ///
    /// - Throws: `conflict` if another node leads, or if the change is past that step;
    ///   `outcomeUnknown` if the group has no majority that could commit the cancellation, or the
    ///   leader was lost meanwhile.
    public func cancel(
        _ change: ChangeID, timeout: Duration? = nil
    ) async throws(KraftError) {
        let deadline = Environment.now + (timeout ?? configuration.requestTimeout)
        try await adapter(of: change.group).change(change.group) {
            engine, slot, now throws(KraftError) in
            guard engine.giveUp(change.position, in: slot, now: now) else {
                throw KraftError(
                    .conflict, "only a change whose new members are catching up can be cancelled",
                    group: change.group)
            }
        }
        // Wait for the outcome: a new leader that lacks the cancellation continues the change.
        let doubt = KraftError(
            .outcomeUnknown, "the change may go on with another leader", group: change.group)
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            let state: ChangeState
            do throws(KraftError) { state = try await self.state(of: change) } catch { throw doubt }
            switch state {
            case .running: return .retry(after: doubt)
            case .abandoned: return .done(())
            case .done, .lost, .forgotten:
                throw KraftError(
                    .conflict, "the change has gone on with another leader", group: change.group)
            }
        }
    }

    /// The state of a membership change, as far as this node knows. The state stays known here if
    /// this node saw the change end before the node was removed from the group.
    ///
    /// - Throws: `notFound` if the group isn't here; ask one of its members then.
    public func state(of change: ChangeID) async throws(KraftError) -> ChangeState {
        try await status(of: change).state
    }

    /// Like `state(of:)`, with the step that the change has reached.
    public func status(of change: ChangeID) async throws(KraftError) -> ChangeStatus {
        let adapters: NodeAdapters = try await host.startedAdapters(for: change.group)
        guard let known = await adapters.inspect({ $0.status(of: change) }) else {
            throw .notRunning(change.group)
        }
        guard let status = known.lazy.compactMap({ $0 }).first else {
            throw .noSuchGroup(change.group)
        }
        return status
    }

    /// The changes that were begun through this node (the last 1,024 since it started), and the
    /// current or latest change of each group here.
    public func changes() async -> [ChangeStatus] {
        await host.adapters?.run { $0.changes }?.flatMap { $0 } ?? []
    }

    /// Changes how fast this node sends the data of replicas that move to another node
    /// (`EngineConfiguration.Snapshots.migrationBytesPerSecond`).
    ///
    /// - Throws: `configuration` if the rate is below half of `chunkSizeBytes`.
    public func limitMigrations(bytesPerSecond: Int) async throws(KraftError) {
        for adapter in try await host.startedAdapters(for: nil).all {
            try await adapter.change { engine, _ throws(KraftError) in
                try engine.limitMigrations(bytesPerSecond: bytesPerSecond)
            }
        }
    }

    /// Adds a node to the cluster: all nodes will connect to it. Does nothing if the node is
    /// already a member. A node that left may come back with an empty folder.
    ///
    /// - Parameter node: The id of the joining node.
    /// - Parameter address: Where its peer port can be reached.
    /// - Parameter adapters: The addresses of its dedicated adapters, by name.
    /// - Throws: `conflict` if the id belongs to another node; `badRequest` for an adapter that
    ///   this node doesn't have.
    public func join(
        _ node: NodeID, address: String, adapters: [String: String] = [:]
    ) async throws(KraftError) {
        var targets = [(try await adapter(named: nil), address)]
        for (name, address) in adapters.sorted(by: { $0.key < $1.key }) {
            targets.append((try await adapter(named: name), address))
        }
        for (adapter, address) in targets {
            try await adapter.changeRoster { engine, token, now throws(KraftError) in
                try engine.join(node, address: address, token: token, now: now)
            }
        }
    }

    /// Readmits a member that has lost its data, on the shared adapter. The member returns with the
    /// data folder that the other nodes have refused so far (`PeerStatus.unknownPeer`), and the
    /// groups replace its replicas. The old folder is refused from now on, even if it turns up
    /// again. Throws `conflict` if the member is connected.
    package func readmit(_ node: NodeID, _ unknownPeer: UnknownPeer) async throws(KraftError) {
        try await adapter(named: nil).changeRoster { engine, token, now throws(KraftError) in
            try engine.readmit(
                node, address: unknownPeer.address, store: unknownPeer.store, token: token, now: now
            )
        }
    }

    /// Removes a node from the cluster, on all adapters: no node talks to it any more. Its replicas stay
    /// members of their groups. `KraftCluster.leave` takes a node out of its groups first.
    ///
    /// - Throws: `notFound` if the node isn't a member; `conflict` if it runs and is a voter of a group,
    ///   or if it is down and a group may not work without it.
    public func leave(_ node: NodeID) async throws(KraftError) {
        try await leave(node, force: false)
    }

    /// Like `leave(_:)`.
    ///
    /// - Parameter node: The id of the leaving node.
    /// - Parameter force: Removes the node even if groups lose their majority or their only copy.
    public func leave(_ node: NodeID, force: Bool) async throws(KraftError) {
        if !force { try await cluster.checkExpulsion(of: node) }
        var missing: KraftError?
        var count = 0
        for adapter in try await host.startedAdapters(for: nil).all {
            do throws(KraftError) {
                try await adapter.changeRoster { engine, token, now throws(KraftError) in
                    try engine.leave(node, token: token, now: now)
                }
                count += 1
            } catch {
                guard error.code == .notFound else { throw error }
                missing = error
            }
        }
        if count == 0, let missing { throw missing }
    }

    /// The other nodes as this one sees them, including those that left the cluster. Covers the
    /// connections of the shared adapter; `status()` has those of the others.
    public func peers() async -> [PeerStatus] {
        await host.adapters?.shared.run { $0.host.peers } ?? []
    }

    /// Changes the information that other nodes have about this one (`KraftConfiguration.info`).
    ///
    /// - Throws: `configuration` if `info` is longer than 256 bytes.
    @_documentation(visibility: internal)
    public func setInfo(_ info: String) async throws(KraftError) {
        try await adapter(named: nil).change { engine, _ throws(KraftError) in
            try engine.setInfo(info)
        }
    }

    /// Sets fields of the node's info, which is parsed as a list like `a=1;b=2`. Nil removes a
    /// field. Throws `configuration` if the result is longer than 256 bytes.
    package func amendInfo(_ parts: KeyValuePairs<String, String?>) async throws(KraftError) {
        try await adapter(named: nil).change { engine, _ throws(KraftError) in
            var all = engine.info.split(separator: ";").map(String.init)
            for (name, value) in parts {
                let index = all.firstIndex { $0.hasPrefix("\(name)=") }
                let new = value.map { ["\(name)=\($0)"] } ?? []
                all.replaceSubrange(index.map { $0..<$0 + 1 } ?? all.count..<all.count, with: new)
            }
            try engine.setInfo(all.joined(separator: ";"))
        }
    }
}
