import KraftEngine
import RaftCore

/// Decay: faults that damage a node's durable log or snapshots, as bit rot or a bad disk would.
/// `FaultInjector` and tests call these methods.
///
/// At most one node of a simulation is ever damaged, and only while all others are running and each
/// group can do without it. Every group must then recover after a while.
extension Simulation {
    /// Cuts a node's power and damages its log before it starts again. Returns whether that was
    /// done.
    ///
    /// `isSevere` damages all or much of a segment, so that it always has consequences.
    /// `evenIfNeeded` does it even if some group can't do without the node.
    @discardableResult
    public func decayLog(
        of id: NodeID, isSevere: Bool = false, evenIfNeeded: Bool = false
    ) -> Bool {
        let node = nodes[position(of: id)]
        guard evenIfNeeded || canSpare(node), node.pendingWrite == nil, node.disk.isSettled else {
            return false
        }
        var kinds = SimulatedDisk.Decay.allCases
        if isSevere { kinds.removeAll { $0 == .flippedBit || $0 == .zeroedSectors } }
        diskRandom.shuffle(&kinds)
        let isSuccessor = node.box?.engine.isSuccessor == true
        crash(id)
        guard violations.isEmpty, let kind = kinds.first(where: { node.disk.decay($0) }) else {
            return false
        }
        decayingNode = node.position
        if isSuccessor { node.mayHaveForgottenSuccession = true }
        pastCoverage.count(.logsDecayed)
        note("the log of node \(id) decays: \(kind)")
        trace(node, 48, 0)
        return true
    }

    /// Kills a node's process and damages one of its snapshots. Returns whether that was done.
    @discardableResult
    public func decaySnapshot(of id: NodeID) -> Bool {
        let node = nodes[position(of: id)]
        guard canSpare(node), let snapshot = diskRandom.element(node.disk.snapshots) else {
            return false
        }
        kill(id)
        guard node.disk.rot(snapshot.name, bit: Int(truncatingIfNeeded: diskRandom.next() >> 1))
        else { return false }
        decayingNode = node.position
        pastCoverage.count(.snapshotsRotten)
        note("a snapshot of node \(id) decays")
        trace(node, 49, 0)
        return true
    }

    /// Whether a group is healed: none of its replicas is damaged or waits to get its vote back.
    public func isHealed(_ group: String) -> Bool {
        let index = position(of: group)
        guard membership(of: index)?.returning.isEmpty ?? true else { return false }
        return nodes.allSatisfy { node in
            guard let box = node.box, let slot = box.engine.slot(of: groupNames[index]) else {
                return true
            }
            return !EngineView.sample(box.engine, slot).isDamaged && rolledBack != node.position
        }
    }

    /// Whether there is damage that may not be repaired yet.
    public var hasDecayed: Bool {
        guard let decayingNode else { return false }
        return !nodes[decayingNode].isUp || rolledBack != nil
            || !groupNames.allSatisfy { isHealed($0.string) }
    }

    /// Whether the cluster can survive the loss of this node's data: no other node was ever
    /// damaged, all nodes are running, no membership change is requested, and each group keeps a
    /// quorum.
    func canSpare(_ node: SimulatedNode<Machine>) -> Bool {
        guard decayingNode ?? node.position == node.position, nodes.count > 2, rolledBack == nil,
            nodes.allSatisfy({ $0.isUp && !$0.isPaused && !$0.isFenced }),
            !requests.contains(where: { $0.kind == .change && !$0.isEnded })
        else { return false }
        return nodes.allSatisfy { other in
            guard let box = other.box else { return false }
            return box.engine.slots.allSatisfy { slot in
                !box.engine.isChangeWanted(slot)
                    && box.engine.summary(at: slot).configurations.allSatisfy {
                        canSpare(node.id, $0.membership)
                    } && !isWitnessAhead(box.engine.summary(at: slot), without: node)
            }
        }
    }

    /// Whether this replica is a witness that knows of entries whose data no voter but the node has.
    private func isWitnessAhead(
        _ summary: Engine.GroupSummary, without node: SimulatedNode<Machine>
    )
        -> Bool
    {
        guard let membership = summary.configurations.last?.membership,
            let position = membership.position(of: summary.replica),
            membership.witnesses.contains(position), membership.position(of: node.id) != nil
        else { return false }
        return !nodes.contains { other in
            guard other !== node, membership.position(of: other.id).map(membership.canLead) == true,
                let box = other.box, let slot = box.engine.slot(of: summary.id)
            else { return false }
            return box.engine.summary(at: slot).lastIndex >= summary.lastIndex
        }
    }

    /// Whether each set of voters keeps a quorum without the node. Witnesses hold no data, so they
    /// must not be a majority of the remaining voters.
    private func canSpare(_ node: NodeID, _ membership: Membership) -> Bool {
        guard let position = membership.position(of: node) else { return true }
        let sets = [membership.voters, membership.outgoing, membership.goal?.voters ?? MemberSet()]
        return sets.allSatisfy { voters in
            guard !voters.isEmpty else { return true }
            var rest = voters
            rest.remove(position)
            return rest.count > voters.count / 2
                && rest.intersection(membership.witnesses).count < rest.count / 2 + 1
        }
    }

    /// Whether a fault explains why a running node marks a replica as damaged.
    ///
    /// A node whose decayed log no longer says that it had another folder hears that again from its
    /// peers. It can't tell which replicas are older than its folder, so it doubts them all.
    func explainsDamage(on node: SimulatedNode<Machine>, reason: String) -> Bool {
        if node.disk.snapshots.contains(where: \.isRotten) || rolledBack == node.position {
            return true
        }
        return node.mayHaveForgottenSuccession && node.box?.engine.isSuccessor == true
            && reason.hasSuffix("lost its data folder")
    }

    /// Called when a node has started on a damaged log. Checks that each replica either lost
    /// nothing or knows that it is damaged.
    func noteDecay(of node: SimulatedNode<Machine>) {
        guard let box = node.box else { return }
        node.disk.continueLog(at: box.engine.bootStart)
        if box.engine.isForgetful { pastCoverage.count(.decaysNoticed) }
        let summaries = box.engine.slots.map { box.engine.summary(at: $0) }
        let ids = oracles.ids
        report(
            oracles.durability.damage(node: node.position) { track in
                summaries.first { $0.id == ids[track] }.map {
                    (
                        $0.replica.id, $0.state == .damaged || rolledBack != nil, $0.lastIndex,
                        HardState(term: $0.term, vote: $0.vote)
                    )
                }
            })
    }
}
