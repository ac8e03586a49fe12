import KraftRouting
import RaftCore

/// Detects replicas whose states have diverged, like TiKV's consistency check.
///
/// From time to time, a leader names an entry that it has just appended. Each replica calculates
/// the digest (a hash) of its state machine when it has applied exactly that entry, and sends it to
/// the leader. Nothing waits for this, and lost messages aren't repeated. A difference is reported
/// as `Notice.diverged`. `Comparisons` keeps the state.
extension Engine {
    /// Starts a comparison of the group's replicas at its newest entry, if one is due.
    mutating func compareReplicas(of slot: GroupSlot, now: Instant) {
        let index = groups[slot].raft.log.lastIndex
        guard index > groups[slot].raft.commitIndex, !groups[slot].isRestoring,
            !comparisons.isRecent(slot, groups[slot].serial, now: now)
        else { return }
        let membership = groups[slot].raft.membership
        let holders = membership.members.indices.filter { membership.kind(of: $0) != .witness }
            .map { membership.members[$0].node }
        guard holders.count > 1 else { return comparisons.postpone(now) }
        let last = comparisons.begin(
            Comparison(
                slot: slot, serial: groups[slot].serial, index: index, replicaCount: holders.count,
                begun: now))
        rare.comparisonsBegun += 1
        // The previous comparison never got enough answers, perhaps because nodes are down. Report
        // any difference that it found.
        if let last, last.isOpen, let divergence = last.divergence { report(divergence, slot) }
        var writer = ByteWriter()
        writer.write(MessageTag.compare.rawValue)
        writer.write(groups[slot].id.rawValue)
        writer.write(index.rawValue)
        writer.writeString(checks.machine(slot))
        for node in holders {
            if let peerIndex = peers.readyPosition(of: node) { send(writer, to: peerIndex) }
        }
    }

    /// Begins no comparison before this time, because the last one was expensive.
    package mutating func postponeComparisons(until end: Instant) { comparisons.rest(until: end) }

    /// The group's leader wants to know this replica's state at a future entry.
    mutating func onCompare(_ peerIndex: Int, _ wanted: NodeMessage.Compare) {
        guard let slot = groups.slot(of: wanted.group), groups[slot].isRunning,
            groups[slot].raft.leader == peers[peerIndex].node, !groups[slot].isWitness,
            !groups[slot].isDamaged, !groups[slot].isRestoring
        else { return }
        let machine = checks.machine(slot)
        // If the nodes run different types of state machine for the group, it stops serving here.
        guard machine.isEmpty || wanted.machine.isEmpty || machine == wanted.machine else {
            let other = "a \(wanted.machine.printable) on node \(peers[peerIndex].node)"
            return divide(
                slot, "conflict: its state machine is a \(machine) here, but \(other)",
                at: peerIndex)
        }
        guard groups[slot].appliedIndex < wanted.index else { return }
        comparisons.mark(slot, groups[slot].serial, at: wanted.index)
    }

    /// The driver has calculated the digest that `ApplyWork.isCompared` asked for.
    mutating func digested(_ id: GroupID, _ index: LogIndex, _ digest: UInt64) {
        guard !isFenced, let slot = groups.slot(of: id), !groups[slot].isStopped else { return }
        if groups[slot].raft.isLeader {
            return compare(slot, configuration.node, index, digest)
        }
        guard let peerIndex = peers.readyPosition(of: groups[slot].raft.leader) else { return }
        var out = FieldWriter(reserve(NodeMessage.Digest.size, to: peerIndex), .digest)
        out.put(id.rawValue)
        out.put(index.rawValue)
        out.put(digest)
    }

    mutating func onDigest(_ peerIndex: Int, _ told: NodeMessage.Digest) {
        guard let slot = groups.slot(of: told.group), groups[slot].raft.isLeader else { return }
        compare(slot, peers[peerIndex].node, told.index, told.digest)
    }

    private mutating func compare(
        _ slot: GroupSlot, _ node: NodeID, _ index: LogIndex, _ digest: UInt64
    ) {
        let serial = groups[slot].serial
        guard let known = comparisons.note(digest, of: node, slot, serial, at: index) else {
            return
        }
        if known.isComplete { rare.comparisonsDone += 1 }
        if let divergence = known.divergence {
            if !known.isOpen { report(divergence, slot) }
        } else if known.isComplete {
            groups[slot].forgetDivergence()
        }
    }

    private mutating func report(_ divergence: Divergence, _ slot: GroupSlot) {
        guard groups[slot].noteDivergence(divergence) else { return }
        counters.divergences += 1
        effects.notices.append(.diverged(slot: slot, divergence))
    }
}
