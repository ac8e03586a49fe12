import KraftDirectory
import KraftEngine
import KraftRouting
import RaftCore

/// Remembers when each of a node's problems began, because the engine knows only the current state.
/// The node's driver lets it sample the engine regularly, and asks it for the `NodeCondition`.
package struct ProblemWatch: Sendable {
    /// A group that is waiting, either for a follower to catch up or for a leader.
    private struct Wait: Hashable {
        var group: GroupID
        /// `.none` stands for the wait for a leader.
        var node: NodeID
    }

    /// When each wait was first seen, and the leader's last index at that time.
    private var waits: [Wait: (index: LogIndex, since: Instant)] = [:]  // ordered: looked up only
    private var disk = (condition: DiskCondition.sound, since: Instant.zero)

    private var due = Instant.zero

    /// Each multiple of this many groups adds a second to the pause after a check that finds
    /// nothing.
    private static let groupsPerSecond = 2_000

    /// How long an election, or the founding or deletion of a group, may take before it counts as a fault.
    static let gracePeriod: Nanoseconds = .seconds(10)

    package init() {}

    package func isDue(at now: Instant) -> Bool { due <= now || !waits.isEmpty }

    /// Samples the engine. Call it once a second if `isDue`, and before `lag` and `condition`.
    ///
    /// - Parameter slots: The groups to sample; nil for all.
    package mutating func look(
        at engine: borrowing Engine, only slots: [GroupSlot]? = nil, now: Instant
    ) {
        let earlier = waits
        var waits: [Wait: (index: LogIndex, since: Instant)] = [:]  // ordered: looked up only
        func note(_ group: GroupID, _ node: NodeID, _ match: LogIndex, _ last: LogIndex) {
            let wait = Wait(group: group, node: node)
            // A follower's wait starts over once the follower has the entries that it lacked when
            // the wait began. So a follower that keeps up under load doesn't seem to lag.
            let known = earlier[wait].flatMap { node.isNone || match < $0.index ? $0 : nil }
            waits[wait] = known ?? (last, now)
        }
        if let slots {
            let sampled: [GroupID] = slots.map { engine.id(of: $0) }
            waits = earlier.filter { !sampled.contains($0.key.group) }
            for slot in slots { engine.forEachWait(in: slot, note) }
        } else {
            due = now + .seconds(UInt64(engine.groupCount / ProblemWatch.groupsPerSecond))
            engine.forEachWait(note)
        }
        self.waits = waits
        if engine.diskCondition != disk.condition { disk = (engine.diskCondition, now) }
    }

    /// The longest time for which one of a node's replicas has lacked entries.
    package func lag(of node: NodeID, now: Instant) -> Nanoseconds {
        waits.lazy.filter { $0.key.node == node }.map { now - $0.value.since }.max() ?? .zero
    }

    /// Whether a group without a leader is expected to have one soon, or to be gone: most of its voters
    /// are heard, and it hasn't waited for long. Each group passes through this state when it is
    /// founded, and when its leader hands over.
    func isElecting(_ group: GroupStatus, heard: [NodeID], now: Instant) -> Bool {
        let since: Instant = waits[Wait(group: group.id, node: .none)]?.since ?? now
        let voters: [NodeID] = group.voters
        // A replica that has just been added doesn't know the members yet.
        return now - since < ProblemWatch.gracePeriod
            && (voters.isEmpty || 2 * voters.count(where: heard.contains) > voters.count)
            && !group.replicas.contains { $0.replicaState == .damaged }
    }

    /// Builds the node's report from the engine's status and the remembered times.
    ///
    /// - Parameter slots: The groups to describe.
    package func condition(
        of node: NodeID, _ engine: borrowing Engine, slots: [GroupSlot],
        failures: [DialFailure] = [], now: Instant
    ) -> NodeCondition {
        let refused = engine.differentlyFoundedNodes
        let copies: [NodeID] = engine.peersOnCopies
        let peers = engine.peerStatus(now: now).map {
            NodeCondition.Peer(
                $0, isFoundedDifferently: refused.contains($0.node),
                isOnCopy: copies.contains($0.node))
        }
        var condition = NodeCondition(node: node, peers: peers)
        let age = (now - disk.since).rawValue / 1_000_000
        let left = engine.diskSpace.map { " (\($0.summary))" } ?? ""
        switch disk.condition {
        case .sound where engine.diskSpace?.isLow == true:
            condition.problems.append(.init(.diskLow, "has a disk that is nearly full\(left)"))
        case .sound: break
        case .slow: condition.problems.append(.init(.diskSlow, "has a slow disk", age: age))
        case .full: condition.problems.append(.init(.diskFull, "has a full disk\(left)", age: age))
        case .stalled:
            condition.problems.append(.init(.diskStalled, "has a disk that hangs", age: age))
        case .failed:
            condition.problems.append(.init(.diskFailed, "has a disk that has failed", age: age))
        }
        let refusals = Refusals(of: node, engine, failures: failures, now: now)
        if refusals.own == .frozen {
            condition.problems.append(.init(.frozen, NodeRefusal.frozen.text))
        } else if let own = refusals.own {
            condition.problems.append(refusals.problem(.shutOut, own, of: node))
        }
        for (index, peer) in peers.enumerated() {
            condition.peers[index].refusal = refusals.peers[peer.node].map {
                refusals.problem(.nodeDown, $0, of: peer.node)
            }
        }
        if let versions = MixedSQLiteVersions(engine.sqliteVersions), versions.isInMinority(node) {
            condition.problems.append(
                .init(.sqliteVersions, "has another version of SQLite than others: \(versions)"))
        }
        if engine.hasLeft { condition.problems.append(.init(.hasLeft, "has left the cluster")) }
        if engine.foreignCluster != nil {
            condition.problems.append(
                .init(.outvoted, "has begun a cluster of its own, but is to join another"))
        }
        if let conflict = engine.foundingConflict {
            let text =
                "was founded with \(conflict.own), but node \(conflict.node) with \(conflict.other)"
            condition.problems.append(
                .init(conflict.isOutvoted ? .outvoted : .foundingConflict, text))
        }
        condition.groups.reserveCapacity(slots.count)
        for slot in slots { condition.groups.append(describe(engine.status(of: slot), now)) }
        condition.changes = slots.compactMap {
            NodeCondition.Change(
                of: engine.name(of: $0), engine.summary(at: $0).configurations.map(\.membership))
        }
        return condition
    }

    private func describe(_ group: GroupStatus, _ now: Instant) -> NodeCondition.Group {
        NodeCondition.Group(group) { node in
            waits[Wait(group: group.id, node: node)].map { (now - $0.since).rawValue / 1_000_000 }
        }
    }
}
