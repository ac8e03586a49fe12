/// Keeps a new node that hears too few others from founding a keyspace that they may have already.
extension KraftClusterNode {
    /// Whether this node has never met a majority of its cluster, and those that it has met are enough to
    /// run groups with these voters. A cluster that an operator has initialized is known to be new.
    func couldFoundUnnoticed(with voters: [NodeID]) async -> Bool {
        guard voters.contains(node), !isInitializedByHand else { return false }
        let (met, areMajority) = await metNodes()
        return !areMajority && 2 * voters.count(where: met.contains) > voters.count
    }

    /// Why this node must not found an on-demand keyspace yet; nil if it may. Until it has met a majority,
    /// it can't know whether it has lost its data, or whether a directory creates the groups.
    func reasonToDelayFirstUse() async -> String? {
        if let delay = await foundingDelay { return delay }
        let (met, areMajority) = await metNodes()
        guard areMajority else { return "this node hasn't met a majority of the cluster" }
        guard configuration.hasSeeds, met == [node], await host.adapters?.hasBegun() != true else {
            return nil
        }
        return "this node hasn't reached its seeds"
    }

    /// The members that this node has met since its folder was new, including itself.
    private func metNodes() async -> (nodes: [NodeID], areMajority: Bool) {
        let members: [PeerStatus] = await peers().filter { !$0.hasLeft }
        let met: [NodeID] = members.filter { $0.bootCount > 0 || $0.isAlive }.map(\.node) + [node]
        return (met, 2 * met.count > members.count + 1)
    }

    /// Whether so few nodes answer that a majority could be creating a keyspace with another partition key.
    func couldMissRivals() async -> Bool {
        guard await !cluster.hasDirectory() else { return false }
        let heard: Int = await connectedPeers().count + 1
        return await 2 * heard <= peers().count { !$0.hasLeft } + 1
    }

    /// Whether enough nodes are heard for an on-demand keyspace's first use. Throws `conflict` if one of them has
    /// another partition key for it.
    func mayFoundOnDemand(_ table: KeyspaceTable) async throws(KraftError) -> Bool {
        if await holdsGroups(of: table) { return true }
        if table.partitionKey.isDeclared, await couldMissRivals() { return false }
        let reports: [KeyspaceReport] = await reports(
            on: try GroupName(checking: table.name), from: livingPeers())
        try table.checkRivals(among: reports)
        if let created = reports.lazy.compactMap(\.description).first {
            try table.check(created.partitionKey)
        }
        return true
    }

    /// Creates a keyspace's first groups in the background, once the cluster has begun and enough
    /// nodes have told what they know of them.
    ///
    /// - Parameter open: Opens a group with these first voters.
    func foundOnceHeard(
        _ table: KeyspaceTable, as opening: KeyspaceOpening,
        open: @escaping @Sendable (GroupName, [NodeID]) async -> KraftError?
    ) {
        logger.notice(
            "the keyspace is created when enough nodes are heard",
            metadata: ["keyspace": "\(table.name)"])
        Environment.spawn { [host] in
            await Backoff(from: .milliseconds(20), upTo: .milliseconds(100)).poll {
                guard let node = host.adapters, !table.isClosed else { return true }
                guard await node.hasBegun() else { return false }
                if host.isInitializedByHand, !table.partitionKey.isDeclared { return true }
                let members: [PeerStatus] = await host.peers().filter { !$0.hasLeft }
                return 2 * (members.count(where: \.isAlive) + 1) > members.count + 1
            }
            guard host.adapters != nil, !table.isClosed else { return }
            do throws(KraftError) {
                let origin: KeyspaceOrigin = try await host.origin(
                    of: table, voters: opening.requestedVoters, isOnDemand: false)
                let arguments: ArgumentHistory? = try await opening.checkArguments(against: origin)
                guard origin.table === table else {
                    throw KeyspaceTable.otherBorders(table.name, nil)
                }
                if let arguments { await opening.remember(arguments) }
                guard origin.source == .firstOpening else { return }
                if origin.voters.contains(host.node) {
                    let errors: [KraftError?] = await host.creatable(among: table.firstGroups)
                        .mapAtOnce { await open($0, origin.voters) }
                    for case let error? in errors { throw error }
                }
                await host.describe(table, voters: origin.voters)
            } catch {
                table.close(with: error)
                host.keyspaces.remove(named: table.name)
                host.logger.error(
                    "the keyspace is closed: open it again",
                    metadata: ["keyspace": "\(table.name)", "reason": "\(error.message)"])
            }
        }
    }
}
