import KraftKeyValueService
import KraftMultiRaft

/// The step of `kraft-node run` that opens the Raft groups of the key-value store. The other
/// services open their own groups.
extension NodeRunner {
    /// The number of groups opened at the same time, so that new ones share log writes.
    private static let openingLimit = 64

    /// Opens the groups in the data folder. On a founder, one of the cluster's first nodes, it also
    /// creates the initial groups that are still missing. A group that was removed, or that this
    /// node was removed from, isn't opened.
    func openGroups(
        _ manager: KraftMultiRaft, _ entry: NodeEntry
    ) async throws(KraftError) {
        let services = NodeRunner.services(nil)
        var names = await manager.status().groups.map(\.name).filter {
            KeyValueService.owns($0, beside: services)
        }
        let voters = entry.record.voters(flags: settings.peers)
        let held = Set(names)
        let firstVoters: [GroupName: [NodeID]] = manager.firstVoters(
            of: entry.record.routing?.groups ?? [], among: voters)
        if !voters.isEmpty, let routing = entry.record.routing,
            try await manager.mayCreateFirstGroups()
        {
            names += await manager.creatable(
                among: routing.groups.filter {
                    !held.contains($0) && firstVoters[$0]?.contains(manager.node) == true
                })
        }
        do {
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for (position, name) in names.enumerated() {
                    if position >= NodeRunner.openingLimit { try await tasks.next() }
                    tasks.addTask {
                        // Open an existing group without voters. The cluster may delete it
                        // meanwhile, and with voters this call would create it again.
                        let voters: [NodeID] = held.contains(name) ? [] : firstVoters[name] ?? []
                        try await open(name, voters: voters, manager, isNew: entry.isNew)
                    }
                }
                try await tasks.waitForAll()
            }
            manager.electFirstLeaders(of: names.filter { !held.contains($0) })
            if !voters.isEmpty { try await manager.checkFoundingCopies(settings.copies) }
        } catch let error as KraftError {
            throw error
        } catch {
            throw KraftError(.configuration, "groups: \(error)")
        }
    }

    private func open(
        _ name: GroupName, voters: [NodeID], _ manager: KraftMultiRaft, isNew: Bool
    ) async throws(KraftError) {
        do throws(KraftError) {
            _ = try await manager.openGroup(name.string, voters: voters) {
                KeyValueService.makeStore()
            }
        } catch {
            // This node was removed from the group, now or before, or some of the group's first
            // voters are no longer known. If this node should have the group, its leader will
            // invite it. Without voters, there was only a group to open, and it has gone meanwhile.
            let mayBeGone = !isNew || voters.isEmpty
            guard error.code == .conflict || (error.code == .badRequest && mayBeGone) else {
                throw error
            }
            logger.notice(
                "the group isn't opened here",
                metadata: ["group": "\(name)", "reason": "\(error.message)"])
        }
    }
}
