import KraftRouting
import RaftCore

/// Detects replicas whose states have diverged, like TiKV's consistency check.
///
/// From time to time, a leader names an entry that it has just appended. Each replica calculates
/// the digest (a hash) of its state machine when it has applied exactly that entry, and sends it to
/// the leader. Nothing waits for this, and lost messages aren't repeated. A difference is reported
/// as `Notice.diverged`. `Comparisons` keeps the state.
///
/// Equal values of a program may have other bytes. So different digests only make the
/// leader ask again, for each replica's `StateOutline`.
extension Engine {
    /// Starts a comparison of the group's replicas at its newest entry, if one is due.
    mutating func compareReplicas(of slot: GroupSlot, now: Instant) {
        guard groups[slot].hasUncommittedEntries,
            !comparisons.isRecent(slot, groups[slot].serial, now: now)
        else { return }
        beginComparison(of: slot, now: now)
    }

    /// Starts a comparison at the newest entry, if this node leads the group.
    mutating func beginComparison(of slot: GroupSlot, now: Instant) {
        guard let (serial, index, holders) = groups[slot].comparable else { return }
        guard holders.count > 1 else { return comparisons.postpone(now) }
        guard !delaysComparison(of: slot, now: now) else { return }
        var comparison = Comparison(
            slot: slot, serial: serial, index: index, replicaCount: holders.count, begun: now)
        comparison.isOutlined = isOutlined(slot)
        if comparison.isOutlined,
            now < replays[slot].nextOutline
                || comparisons.isOutlining(slot, on: configuration.node, now: now)
        {
            return requestComparison(of: slot, now: now)
        }
        let last: Comparison? = comparisons.begin(comparison)
        rare.comparisonsBegun += 1
        if appliedIndex(of: slot) == index { digestIdle(slot, serial, at: index) }
        // The previous comparison never got enough answers, perhaps because nodes are down. Report
        // any difference that it found.
        if let last, last.isOpen, !last.needsOutlines, let divergence = last.divergence {
            report(divergence, slot)
        }
        let message: ByteWriter = compareMessage(of: slot, at: index)
        for node in holders {
            if let peerIndex = links.peers.readyPosition(of: node) { send(message, to: peerIndex) }
        }
    }

    /// Whether a comparison needs the replica's outline besides its digest.
    package func isOutlined(_ slot: GroupSlot) -> Bool { replays[slot].isOutlined }

    /// Asks for the digest of a replica that has applied exactly this entry already.
    private mutating func digestIdle(_ slot: GroupSlot, _ serial: UInt64, at index: LogIndex) {
        comparisons.reached(slot)
        guard replays.isFingerprinted(slot) else { return }
        comparisons.markIdle(slot, serial, at: index)
        wakeAfterApply(at: .zero)
    }

    /// A worker was already applying the entry when the comparison at that entry began.
    mutating func digestIfMarked(_ slot: GroupSlot, at index: LogIndex) {
        let serial: UInt64 = groups[slot].serial
        guard comparisons.mark(of: slot, serial, from: index) == index else { return }
        digestIdle(slot, serial, at: index)
    }

    func compareMessage(of slot: GroupSlot, at index: LogIndex) -> ByteWriter {
        var writer = ByteWriter()
        writer.write((isOutlined(slot) ? MessageTag.compareOutlines : .compare).rawValue)
        writer.write(id(of: slot).rawValue)
        writer.write(index.rawValue)
        writer.writeString(checks.machine(slot))
        return writer
    }

    /// Begins no comparison before this time, because the last one was expensive.
    package mutating func postponeComparisons(until end: Instant) { comparisons.rest(until: end) }

    /// Like `postponeComparisons`. Other groups are still compared if their replicas ask for it.
    package mutating func postponeOutlines(of id: GroupID, until end: Instant) {
        comparisons.rest(until: end)
        if let slot = groups.slot(of: id) { replays[slot].nextOutline = end }
    }

    /// The group's leader wants to know this replica's state at an entry. With the index zero, a
    /// follower asks for a comparison.
    mutating func onCompare(_ peerIndex: Int, _ wanted: NodeMessage.Compare) {
        guard let slot = groups.slot(of: wanted.group), groups[slot].hasCheckedState else { return }
        guard wanted.index > .zero else {
            guard leader(of: slot).node == configuration.node else { return }
            // The follower stops asking when it has answered, but another replica may not answer.
            requestComparison(of: slot, now: turnTime)
            return beginComparison(of: slot, now: turnTime)
        }
        guard leader(of: slot).node == links.peers[peerIndex].node else { return }
        let machine = checks.machine(slot)
        // If the nodes run different types of state machine for the group, it stops serving here.
        guard machine.isEmpty || wanted.machine.isEmpty || machine == wanted.machine else {
            let other = "a \(wanted.machine.printable) on node \(links.peers[peerIndex].node)"
            groups[slot].machineNameDiffers()
            return divide(
                slot,
                "conflict: its state machine is a \(machine) here, but \(other); "
                    + "if it was only renamed, this ends when all nodes have the same name",
                at: peerIndex)
        }
        groups[slot].machineNameAgrees()
        if replays.isFingerprinted(slot) { replays[slot].isOutlined = wanted.wantsOutline }
        let (serial, applied) = (groups[slot].serial, appliedIndex(of: slot))
        if applied < wanted.index { comparisons.mark(slot, serial, at: wanted.index) }
        if applied == wanted.index { digestIdle(slot, serial, at: applied) }
    }

    /// The group's leader has changed, so what was known from comparisons must be found out again.
    mutating func compareUnderNextLeader(_ slot: GroupSlot, now: Instant) {
        if replays[slot].isSQL {
            replays[slot].leaderChange = now
            replays[slot].compaction = nil
        }
        if groups[slot].forgetComparisons() || comparesEachWrite(slot) {
            requestComparison(of: slot, now: now)
        }
    }

    /// The driver has calculated the digest that `ApplyWork.isCompared` asked for.
    ///
    /// - Parameter contentHash: The hash of the same state's fingerprint, for a machine in memory.
    package mutating func digested(
        _ id: GroupID, _ index: LogIndex, _ digest: UInt64, contentHash: UInt64? = nil,
        outline: StateOutline? = nil
    ) {
        guard !isFenced, let slot = groups.slot(of: id), !groups[slot].isStopped else { return }
        if replays[slot].isSQL { replays[slot].lastDigest = (index, digest) }
        let hasRestarted: Bool = isRestart && turnTime < comparisons.rollOutEnd
        let content = contentHash.map {
            Comparison.Content(hash: $0, hasRestarted: hasRestarted, outline: outline)
        }
        let leader: NodeID = leader(of: slot).node
        if leader == configuration.node {
            return compare(slot, configuration.node, index, digest, content)
        }
        guard let peerIndex = links.peers.readyPosition(of: leader) else { return }
        let tag: MessageTag = content == nil ? .digest : outline == nil ? .contentDigest : .outline
        var writer = ByteWriter()
        writer.write(tag.rawValue)
        for number in [id.rawValue, index.rawValue, digest] { writer.write(number) }
        if let content {
            writer.write(content.hash)
            writer.write(UInt8(content.hasRestarted ? 1 : 0))
            outline?.encode(into: &writer)
            if hasRestarted { compareAfterNextChange(slot) }
        }
        send(writer, to: peerIndex)
        endComparisonRequest(of: slot, at: index)
    }

    mutating func onDigest(_ peerIndex: Int, _ told: NodeMessage.Digest) {
        guard let slot = groups.slot(of: told.group), leader(of: slot).node == configuration.node
        else { return }
        compare(slot, links.peers[peerIndex].node, told.index, told.digest, told.content)
    }

    private mutating func compare(
        _ slot: GroupSlot, _ node: NodeID, _ index: LogIndex, _ digest: UInt64,
        _ content: Comparison.Content?
    ) {
        let serial = groups[slot].serial
        guard let known = comparisons.note(digest, content, of: node, slot, serial, at: index)
        else {
            return
        }
        guard !known.needsOutlines else {
            replays[slot].isOutlined = true
            requestComparison(of: slot, now: turnTime)
            return beginComparison(of: slot, now: turnTime)
        }
        if known.isComplete {
            rare.comparisonsDone += 1
            endComparisonRequest(of: slot, at: index)
        }
        if let divergence = known.divergence {
            if !known.isOpen { report(divergence, slot) }
            if let follower = known.outvoted(by: configuration.node) {
                tellOutvoted(follower, slot, isProven: known.isOutlined)
            }
            stopMinority(of: known, slot)
        } else if known.isComplete {
            if !known.isUnproven { groups[slot].forgetDivergence() }
            guard known.isOutlined else { return }
            if known.isUnproven, !replays[slot].isUnproven { reportUnproven(slot, isReplay: false) }
            replays[slot].isUnproven = known.isUnproven
            replays[slot].isOutlined = !known.hasEqualDigests
        }
    }

    private mutating func report(_ divergence: Divergence, _ slot: GroupSlot) {
        guard groups[slot].noteDivergence(divergence) else { return }
        counters.divergences += 1
        effects.notices.append(.diverged(slot: slot, divergence))
    }
}

extension Group {
    /// The members that hold the state.
    var holders: [NodeID] {
        let membership: Membership = raft.membership
        return membership.members.indices.filter { membership.kind(of: $0) != .witness }
            .map { membership.members[$0].node }
    }

    fileprivate var hasUncommittedEntries: Bool { raft.log.lastIndex > raft.commitIndex }

    /// Nil unless this replica can begin a comparison.
    fileprivate var comparable: (serial: UInt64, index: LogIndex, holders: [NodeID])? {
        raft.isLeader && !isRestoring ? (serial, raft.log.lastIndex, holders) : nil
    }

    var isDividedByMachineName: Bool {
        get { cold.state?.pointee.isDividedByMachineName ?? false }
        set {
            guard newValue != isDividedByMachineName else { return }
            cold.made().pointee.isDividedByMachineName = newValue
        }
    }

    fileprivate mutating func machineNameDiffers() {
        if !isDivided { isDividedByMachineName = true }
    }

    fileprivate mutating func machineNameAgrees() {
        if isDividedByMachineName { forgetDivision() }
    }

    /// Returns whether something was wrong. The leader's name for the machine is the one that counts.
    fileprivate mutating func forgetComparisons() -> Bool {
        let wasWrong: Bool = divergence != nil || isDividedByMachineName
        forgetDivergence()
        if raft.isLeader { machineNameAgrees() }
        return wasWrong
    }
}
