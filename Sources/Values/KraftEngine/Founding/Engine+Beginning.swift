import RaftCore

/// When a node with an unused data folder may take part in beginning a cluster.
package enum FoundingRule: Sendable {
    /// For engines that are driven alone, by tests and benchmarks.
    case atOnce
    case whenAllHaveMet
    case onInitialization
}

/// Keeps nodes that have lost their data folders from beginning a second, empty cluster.
///
/// A new node and a node that has lost its disk look the same, and only a node that remembers the
/// earlier folder can tell them apart. So a program may create groups on an unused folder, but they
/// elect no leader until the cluster has begun. The engine notices by itself that a peer has begun.
/// Otherwise its driver decides, and calls `begin`.
extension Engine {
    /// How long a node with an unused folder listens before it begins a cluster by itself.
    package static let listeningTime: Nanoseconds = .milliseconds(600)

    /// Only a leader writes entries, so they prove that the cluster has begun.
    mutating func restoreBeginning() {
        switch configuration.foundingRule {
        case .atOnce: break
        case .whenAllHaveMet: awaitsBeginning = !hasEntries
        // Under this rule, a node creates no group before the cluster has begun.
        case .onInitialization: awaitsBeginning = !hasEntries && !hasRemovedGroups
        }
        if isClusterOfOne { links.joining.checkSeeds() }
    }

    /// Lets the groups elect leaders.
    package mutating func begin(now: Instant) {
        guard awaitsBeginning else { return }
        awaitsBeginning = false
        guard groups.liveCount > 0 else { return }
        for slot in slots { groups[slot].resumeElections(now: now) }
        touchAll()
        for index in links.peers.indices { links.peers[index].liveness.beatSoon(now: now) }
        updateNodeDeadline()
    }

    /// The groups that this node's heartbeats report. A peer takes any as proof that the cluster has
    /// begun.
    var reportedGroupCount: Int { awaitsBeginning ? 0 : groups.liveCount }

    /// Whether this node has or had working groups, or is connected to a node that has some.
    package var hasBegun: Bool {
        !awaitsBeginning && (groups.liveCount > 0 || hasRemovedGroups)
            || links.peers.indices.contains {
                links.peers[$0].isReady && links.peers[$0].report.groups > 0
            }
    }

    /// Whether this folder has met all the nodes that could remember an earlier one.
    package var hasMetFounders: Bool { !isWaitingForAdmission && missingFounders.isEmpty }

    /// Why no group can serve yet, with the nodes that are missing. Nil if the cluster has begun, or
    /// begins as soon as the program opens a group.
    package var foundingDelay: String? {
        guard awaitsBeginning else { return nil }
        if let ownRefusal { return ownRefusal.reason(on: configuration.node) }
        if isWaitingForAdmission { return "this node waits for its cluster to let it in" }
        let missing: [NodeID] = missingFounders
        let isAutomatic: Bool = configuration.foundingRule == .whenAllHaveMet
        if isAutomatic, missing.isEmpty { return nil }
        return "this node waits for its cluster"
            + (missing.isEmpty ? "" : ", and hasn't met \(names(missing))")
            + (isAutomatic ? ". Start all first nodes" : ". It is set to begin none by itself")
            + ". Only if the cluster has never had data, found it with 'kraft-node init' or "
            + "initializeCluster"
    }

    private var isWaitingForAdmission: Bool {
        !configuration.seeds.isEmpty && !configuration.onlyFinds && !links.hasMetPeer
    }

    /// The first nodes that this folder has never met. A node that was founded differently counts
    /// as met if it has no data, so that the others can outvote it.
    private var missingFounders: [NodeID] {
        let founders: [NodeID] =
            founding.isKnown ? founding.members : configuration.peers.map(\.node)
        let isLater: Bool = founding.isKnown && !founders.contains(configuration.node)
        return founders.filter { node in
            node != configuration.node && links.roster.identity(of: node).bootCount == 0
                && !bootstrapMismatch.nodes.contains {
                    $0.node == node && $0.dataPresence == .nothing
                } && (!isLater || links.roster.isMember(node))
        }
    }

    /// Whether this folder has replaced another in a cluster with more nodes than its founders. It must
    /// not create the cluster's first groups: they may live on those nodes, and if all founders
    /// were emptied, they would begin the groups a second time.
    package var hasReturnedToGrownCluster: Bool {
        links.roster.isSuccessor && !links.roster.isShutOut
            && links.peers.indices.contains {
                !links.roster[$0].hasLeft && !founding.members.contains(links.roster[$0].node)
            }
    }

    // MARK: A cluster of one with seeds

    /// Whether this node needs no other to serve. Nothing else would show that its seeds are wrong.
    var isClusterOfOne: Bool { links.members.isEmpty && (founding.isKnown || hasEntries) }

    /// Whether this node is a cluster of one, and has yet to try some of its seeds.
    package var isCheckingSeeds: Bool { links.joining.isChecking && foreignCluster == nil }

    /// Why this node serves nothing, if it is a cluster of one and its seeds belong to another
    /// cluster. Its operator expects it to serve the data of that cluster.
    package var foreignCluster: String? {
        guard let refusal = links.joining.foreignRefusal, links.members.isEmpty else { return nil }
        return "join: reaches another cluster than the one that this data folder has begun "
            + "(\(refusal.prefix { $0 != ";" })). To join it, move the folder aside. To serve the folder, start without --join"
    }
}

extension Group {
    fileprivate mutating func resumeElections(now: Instant) { raft.redrawOverdueElection(now: now) }
}
