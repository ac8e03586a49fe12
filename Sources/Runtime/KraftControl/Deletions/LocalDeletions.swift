import KraftDirectory
import Synchronization

/// What a node keeps in memory about the deletions of keyspaces.
final class LocalDeletions: Sendable {
    private typealias Losses = [GroupName: ContinuousClock.Instant]

    /// At least this many lost keyspaces are remembered, and at most twice as many.
    private static let lossLimit: Int = 4_096
    /// A later `discardKeyspace` is no answer to the same deletion, and means the present keyspace.
    private static let lossTimeLimit: Duration = .seconds(60)

    private let sealing = Mutex<Set<GroupName>>([])
    private let losses = Mutex<(recent: Losses, earlier: Losses)>(([:], [:]))

    /// Records that a deletion has closed a keyspace here, or has taken one of its replicas.
    func noteLoss(of keyspace: GroupName) {
        losses.withLock { losses in
            if losses.recent.count >= LocalDeletions.lossLimit { losses = ([:], losses.recent) }
            losses.recent[keyspace] = Environment.now
        }
    }

    /// Whether that has happened within the last minute.
    func hasLost(_ keyspace: GroupName) -> Bool {
        losses.withLock { $0.recent[keyspace] ?? $0.earlier[keyspace] }
            .map { Environment.now < $0 + LocalDeletions.lossTimeLimit } ?? false
    }

    /// Returns false if this node is sealing the keyspace already.
    fileprivate func beginSealing(_ keyspace: GroupName) -> Bool {
        sealing.withLock { $0.insert(keyspace).inserted }
    }

    fileprivate func endSealing(_ keyspace: GroupName) {
        sealing.withLock { _ = $0.remove(keyspace) }
    }
}

/// Each node's part in a deletion: it seals and closes the keyspace, and holds back its openings.
extension KraftClusterNode {
    /// Executes `NodeAgent.Effect.seal`. A later round repeats it if it fails.
    func seal(for deletion: Deletion, below limit: Epoch) async throws(KraftError) {
        let name: GroupName = deletion.keyspace
        guard let keyspace = try await loopKeyspace(named: name),
            host.control.deletions.beginSealing(name)
        else { return }
        defer { host.control.deletions.endSealing(name) }
        try await keyspace.seal(below: limit, deadline: Environment.now + extended(.seconds(2)))
        _ =
            try await cluster.attempt(
                .deletion(Coded(.noteSeal(of: deletion))), .directory,
                Environment.now + extended(.seconds(2))) as ClusterPlan.Begun
        agent.hurry()
    }

    /// Nil unless the keyspace is open on this node.
    func loopKeyspace(named name: GroupName) async throws(KraftError) -> LoopKeyspace? {
        let adapters: NodeAdapters = try await host.startedAdapters(for: nil)
        return keyspaces.host(named: name.string).map {
            LoopKeyspace($0.table, adapters.all[$0.adapterIndex].calls.caller)
        }
    }

    /// Closes a keyspace for good. Its calls fail with `notFound`, and the node takes no more of its replicas.
    func closeDeleted(_ name: GroupName) async {
        if keyspaces.host(named: name.string) != nil { host.control.deletions.noteLoss(of: name) }
        await forgetKeyspace(name)
        if name.string == LockTable.keyspace { lockKeyspace.close() }
    }

    /// Closes a deleted keyspace, and releases all that the node keeps under its name, apart from replicas.
    func forgetKeyspace(_ name: GroupName) async {
        // In this order, an opening that runs meanwhile finds its table closed or loses its placement.
        keyspaces.remove(named: name.string)
        agent.state.withLock { $0.placed[name] = nil }
        let hadNote: Bool = host.control.soleVoters.forget(name)
        await host.store(nil, of: name)
        await host.setArguments(nil, of: name)
        let registry: Keyspaces = keyspaces
        _ = await host.adapters?.run { adapter in
            // The provider may belong to a later opening, which registers its keyspace first.
            if registry.host(named: name.string)?.adapterIndex != adapter.host.adapterIndex {
                adapter.host.machines.remove(for: name.string + ".")
            }
        }
        if hadNote { await retractSoleVoter(note: name) }
    }

    /// Repeats an opening until no deletion has met it, and waits for the end of each that has.
    ///
    /// - Parameter open: Opens the keyspace with this table. Returns nil if a deletion has closed it.
    func afterDeletions(
        of given: KeyspaceTable, _ open: (KeyspaceTable) async throws(KraftError) -> LoopKeyspace?
    ) async throws(KraftError) -> LoopKeyspace {
        let name: GroupName = try GroupName(checking: given.name)
        var table: KeyspaceTable = given
        var deadline: ContinuousClock.Instant?
        while true {
            if table.isClosed, let routing = table.division {
                table = try table.beginning(with: routing)
            }
            var opened: LoopKeyspace?
            let listed: Epoch? = agent.table.keyspace(name)?.version
            do throws(KraftError) { opened = try await open(table) } catch {
                if let listed, await wasInheritedAndIsGone(name, listedAt: listed) { continue }
                // The arguments needn't fit the keyspace that is being deleted.
                guard agent.table.deletion(of: name) != nil else { throw error }
            }
            let deletion: Deletion? = agent.table.deletion(of: name)
            if deletion == nil, let opened, !opened.table.isClosed { return opened }
            // The agent may have closed the keyspace just before this attempt has entered it.
            if opened != nil, deletion?.stage ?? .sealing != .sealing { await closeDeleted(name) }
            let end: ContinuousClock.Instant = deadline ?? cluster.deadline(nil)
            deadline = end
            let round: Int = agent.hurry()
            let isOver: Bool = try await agent.wait(until: end) {
                $0.rounds.ended >= round && $0.learned.deletion(of: name) == nil
            }
            guard isOver else { throw await unfinishedDeletion(of: name) }
        }
    }

    /// Whether a rebuilt directory has just removed a keyspace whose deletion its old table had missed.
    private func wasInheritedAndIsGone(_ name: GroupName, listedAt version: Epoch) async -> Bool {
        guard agent.table.isInherited(version) else { return false }
        await agent.catchUp(until: cluster.deadline(nil))
        return agent.table.keyspace(name).map { !agent.table.isInherited($0.version) } ?? true
    }

    private func unfinishedDeletion(of name: GroupName) async -> KraftError {
        let deadline: ContinuousClock.Instant = Environment.now + extended(.seconds(1))
        let holdouts: [NodeID] =
            (try? await cluster.attempt(.holdouts(name.string), .directory, deadline)) ?? []
        guard holdouts.isEmpty else {
            let nodes: String = holdouts.map(\.description).joined(separator: ", ")
            return KraftError(
                .unavailable,
                "the name \(name) can't be used again yet: the nodes \(nodes) have missed its forced "
                    + "deletion, and may still acknowledge writes. Start them. If one is lost for good, "
                    + "call cluster.leave for it, or run 'kraft-node member leave ID --timeout 10m'"
            )
        }
        var reason: String = "the keyspace \(name) is still being deleted"
        if let id = agent.table.deletion(of: name)?.plan {
            let plan: ClusterPlan = cluster.plan(.init(.directory(id)))
            let step: String? = try? await plan.status(timeout: deadline.timeLeft).waitsFor
            reason += ", as plan \(id)" + (step.map { ", which waits for \($0)" } ?? "")
        }
        return KraftError(.unavailable, reason + ". Try again")
    }
}
