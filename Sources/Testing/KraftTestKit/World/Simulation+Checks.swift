import KraftCalls
import KraftEngine
import KraftRouting
import RaftCore

/// Feeds the oracles, which check the invariants across all nodes. They get each applied command,
/// the engine's state after each turn (one batch of events), and the log records that each sync
/// makes durable. `Violation.Invariant` lists the invariants with their numbers, such as I3.
///
/// A *track* is the number that `Oracles` gives to one incarnation of a group.
extension Simulation {
    /// Applies committed commands as the driver does, and tells the oracles. Returns the machine's
    /// next deadline.
    func apply(
        _ work: ApplyWork, on node: SimulatedNode<Machine>, _ replies: inout ReplyBuffer
    ) -> GroupTime? {
        guard let replica = node.replica(at: work.slot) else {
            report((.interface, "node \(node.id) applies to a group that it doesn't hold"))
            return nil
        }
        if replica.isStopped || replica.isRemoved {
            report((.interface, "node \(node.id) applies to a group that is stopped"))
        }
        node.host?.markUnswept(work.slot)
        let followed: MachineBox? = followedBox(of: replica, on: node)
        defer {
            if let followed, let journals = node.host?.journals {
                let source = ChangeSource(groupNames[replica.group], oracles.ids[replica.track])
                journals.add(
                    journals.log, of: work, to: source, followed, isWhole: !replies.isStopped)
            }
        }
        if let division = work.division {
            return divide(replica, division, at: work.lastIndex, node, &replies)
        }
        // The state machine sees log indexes plus `versionBase`. The oracles need plain log
        // indexes.
        func inLog(_ entry: ApplyContext) -> ApplyContext {
            ApplyContext(
                index: LogIndex(entry.index.rawValue - work.versionBase), time: entry.time)
        }
        if let context = work.advance.map(inLog) {
            checkTime(context, command: nil, replica, node)
            let isNew = checkApplied(context.index, Simulation.advanceCommand, replica, node)
            if isNew { pastCoverage.count(.machinesAdvanced) }
        }
        // An old or flawed program stops at the first command that it doesn't know.
        let known = work.upTo(countKnown(work.batch, on: node))
        for (entry, bytes) in known.batch {
            let context = inLog(entry)
            let command = TraceHash.of(bytes)
            checkTime(context, command: command, replica, node)
            guard checkApplied(context.index, command, replica, node) else { continue }
            report(oracles.requests.apply(command: command, index: context.index))
            report(
                oracles.sessions.apply(replica.track, command: command, index: context.index))
        }
        if let followed, let log = node.host?.journals.log {
            _ = followed.apply(known, &replies, noting: log)
        } else {
            replica.machine.apply(known, replies: &replies)
        }
        if known.batch.count < work.batch.count {
            replies.stop()
            if node.program == .flawed {
                let index = LogIndex(
                    work.batch.index(at: known.batch.count).rawValue - work.versionBase)
                node.trap = SimulatedTrap(
                    group: replica.group, track: replica.track, index: index)
            }
        }
        trace(node, 60, work.lastIndex.rawValue)
        transcript?.add(replies, snapshot: replica.machine.packed())
        let (wasCompared, finding) = oracles.applies.digest(
            replica.track, node: node.id, index: replica.appliedIndex,
            digest: replica.machine.digest())
        if wasCompared { pastCoverage.count(.digestsCompared) }
        report(finding)
        if work.isCompared, !replies.isStopped {
            reportDigest(of: replica, at: work.lastIndex, isOutlined: work.isOutlined, node)
        }
        return replica.machine.nextDeadline
    }

    func reportDigest(
        of replica: Replica<Machine>, at index: LogIndex, isOutlined: Bool,
        _ node: SimulatedNode<Machine>
    ) {
        // As on a real node, a SQL machine gives only its digest.
        let content: UInt64? =
            traits(of: replica.machine).isRelational
            ? nil : fingerprint(of: replica.machine, comparableTo: nil)?.contentHash
        var outline: StateOutline? = isOutlined ? outline(of: replica.machine, at: index) : nil
        outline?.keys ^= node.digestError
        if node.digestError != 0 { outline?.snapshotDigest = 0 }
        let event = NodeEvent.digested(
            oracles.ids[replica.track], index, replica.machine.digest() ^ node.digestError,
            content: content.map { $0 ^ node.digestError }, outline)
        schedule(.node(event, node: node.position, bootEpoch: node.bootEpoch), after: 1_000_000)
    }

    /// The replica's machine, if it has a feed of changes and the node runs the call layer.
    private func followedBox(of replica: Replica<Machine>, on node: SimulatedNode<Machine>)
        -> MachineBox?
    {
        guard node.host != nil, let box = (replica.machine as? AnyMachine)?.box else { return nil }
        return box.traits.hasFeed ? box : nil
    }

    /// The command that the oracles see when a machine is only advanced to a time.
    private static var advanceCommand: UInt64 { 1 }

    /// Tells the oracle that a replica applies a command. Returns whether no replica has applied
    /// the command before.
    func checkApplied(
        _ index: LogIndex, _ command: UInt64, _ replica: Replica<Machine>,
        _ node: SimulatedNode<Machine>
    ) -> Bool {
        pastCoverage.count(.commandsApplied)
        let (isNew, finding) = oracles.applies.apply(
            replica.track, node: node.id, previous: replica.appliedIndex, index: index,
            command: command)
        report(finding)
        replica.appliedIndex = index
        if !isNew { pastCoverage.count(.commandsReplayed) }
        return isNew
    }

    /// Checks those replicas of a node that have changed in the turn that just ended.
    func observe(_ node: SimulatedNode<Machine>) {
        guard let box = node.box else { return }
        let changed: SlotMask = box.engine.takeChangedSlots()
        var due: SlotMask = node.unobserved
        due.formUnion(changed)
        node.unobserved = SlotMask()
        node.unmatched.formUnion(due)
        for position in node.slots.indices where due.contains(node.slots[position]) {
            let replica: Replica<Machine> = node.replicas[position]
            if replica.isRemoved { continue }
            guard replica.isOpen else {
                node.unobserved.insert(replica.slot.rawValue)
                continue
            }
            let mark = box.engine.mark(of: replica.slot)
            if replica.lastMark == mark { continue }
            replica.lastMark = mark
            observe(EngineView.sample(box.engine, replica.slot), replica, node, box)
            guard violations.isEmpty else {
                (node.unobserved, box.invariants) = (.all, InvariantCache())
                return
            }
        }
        excuseGuesses(of: node, box)
        turnsUntilLogMatch -= 1
        if turnsUntilLogMatch <= 0 {
            turnsUntilLogMatch = options.checks.turnsPerLogMatch
            matchLogs(depth: 64, of: takeUnmatchedGroups())
        }
        // Checked last, because a violation that is visible from outside is more informative.
        if let broken = box.engine.brokenInvariant(changed: changed, cache: &box.invariants) {
            report((.interface, "node \(node.id): \(broken)"))
        }
    }

    /// Checks one replica: its log, its newly committed entries and, if it has just become leader,
    /// its election.
    private func observe(
        _ sample: GroupSample, _ replica: Replica<Machine>, _ node: SimulatedNode<Machine>,
        _ box: EngineBox
    ) {
        // A damaged replica may have lost what it acknowledged, so the invariants don't apply to
        // it.
        if sample.isDamaged {
            replica.lastSample = nil
            return
        }
        let (track, before, slot) = (replica.track, replica.lastSample, replica.slot)
        replica.lastSample = sample
        let terms: LogOracle.Terms = { EngineView.term(box.engine, $0, slot) }
        let (committed, finding) = oracles.logs.look(
            track, node: node.id, before: before, now: sample, terms: terms)
        report(finding)
        // The configurations that were in force before the turn, and those that came into force in
        // it.
        func memberships() -> [Membership] {
            var all: [Membership] = []
            all.reserveCapacity(sample.configurations.count + 1)
            for configuration in sample.configurations { all.append(configuration.membership) }
            if let held = before?.configurations.last?.membership { all.append(held) }
            return all
        }
        if committed > 0 {
            pastCoverage.count(.entriesCommitted, committed)
            let last = sample.commit.rawValue
            report(
                oracles.durability.checkCommit(
                    track, last - UInt64(committed) + 1...last, by: memberships()
                ) { oracles.logs.committedTerm(track, $0) })
            noteMembership(of: replica, sample)
        }
        if before?.role == .leader, sample.role != .leader {
            pastCoverage.count(.leadersDeposed)
            note("node \(node.id) leads \(groupNames[replica.group]) no more")
        }
        guard sample.role == .leader else { return }
        let (isNew, breach) = oracles.leaders.see(track, node: node.id, term: sample.term)
        report(breach)
        guard isNew else { return }
        pastCoverage.count(.leadersElected)
        note("node \(node.id) leads \(groupNames[replica.group]) in term \(sample.term)")
        report(
            oracles.logs.checkCompleteness(
                track, leader: node.id, term: sample.term,
                base: sample.base.index, isThorough: pastCoverage[.leadersElected] % 16 == 0,
                terms: terms))
        report(
            oracles.durability.checkVotes(
                track, leader: node.id, term: sample.term, by: memberships()))
        checkLeases(against: node, replica, sample)
    }

    /// Remembers the newest configuration that any node knows to be committed.
    private func noteMembership(of replica: Replica<Machine>, _ sample: GroupSample) {
        guard let newest = sample.configurations.last(where: { $0.index <= sample.commit }) else {
            return
        }
        while memberships.count <= replica.track { memberships.append(nil) }
        if let known = memberships[replica.track], known.index >= newest.index { return }
        memberships[replica.track] = newest
        pastCoverage.count(.configurationsCommitted)
        if newest.membership.isJoint { pastCoverage.count(.jointConfigurationsCommitted) }
        note("\(groupNames[replica.group]) has the members \(newest.membership.summary)")
    }

    /// A leader was elected: no other node may hold a lease on the group now.
    private func checkLeases(
        against leader: SimulatedNode<Machine>, _ replica: Replica<Machine>, _ sample: GroupSample
    ) {
        guard options.timing.leaseDuration > .zero else { return }
        for node in nodes where node !== leader {
            guard let box = node.box, let other = node.replica(of: replica.group),
                other.track == replica.track, other.isOpen
            else { continue }
            let summary = box.engine.summary(at: other.slot, now: instant(node))
            pastCoverage.count(.leasesChecked)
            guard summary.holdsLease, summary.term < sample.term else { continue }
            report(
                (
                    .linearizability,
                    """
                    node \(leader.id) leads \(groupNames[replica.group]) in term \(sample.term), \
                    while node \(node.id) holds the lease of term \(summary.term)
                    """
                ))
        }
    }

    /// Collects the counters of an engine before it is dropped.
    func collectCounters(of node: SimulatedNode<Machine>) {
        guard let box = node.box else { return }
        pastCoverage.count(box.engine.rareBranches)
        badFramesFound += box.engine.nodeMetrics.badFrames
    }

    /// The groups whose logs may have changed on some node since the last call, ascending.
    private func takeUnmatchedGroups() -> [Int] {
        var isChanged: [Bool] = Array(repeating: false, count: groupNames.count)
        for node in nodes {
            guard let box = node.box else { continue }
            // The node's turn may not have ended.
            var changed: SlotMask = box.engine.changedSlots
            changed.formUnion(node.unmatched)
            node.unmatched = SlotMask()
            for position in node.slots.indices where changed.contains(node.slots[position]) {
                isChanged[node.replicas[position].group] = true
            }
        }
        return isChanged.indices.filter { isChanged[$0] }
    }

    /// Checks log matching (I3) on the logs in memory, for each pair of running nodes.
    ///
    /// - `groups`: positions in `groupNames`; nil for all.
    func matchLogs(depth: Int, of groups: [Int]? = nil) {
        pastCoverage.count(.logsMatched)
        var sides: [LogOracle.Side] = []
        sides.reserveCapacity(nodeCount)
        for group in groups ?? Array(groupNames.indices) {
            sides.removeAll(keepingCapacity: true)
            for node in nodes {
                guard let box = node.box, let replica = node.replica(of: group),
                    let last: LogIndex = replica.lastSample?.last
                else { continue }
                // If the node's turn hasn't ended, its log may have been compacted since the last
                // sample.
                let log: LogTerms = box.engine.logTerms(of: replica.slot)
                sides.append(.init(node: node.id, track: replica.track, last: last, log: log))
            }
            for finding in LogOracle.match(sides, depth: depth) { report(finding) }
        }
    }

    /// I15: no node may find a bad frame unless the simulation damaged or made up bytes.
    func checkBadFrames() {
        let running = nodes.reduce(0) { $0 + ($1.box?.engine.nodeMetrics.badFrames ?? 0) }
        let found = badFramesFound + running
        pastCoverage.count(.badFramesFound, Int(found))
        guard found > badStreams else { return }
        report((.interface, "\(found) bad frames were found, \(badStreams) at most were sent"))
    }

    // MARK: Disks

    /// Passes the log records that have become durable on a node to the oracles.
    ///
    /// - `isAgain`: the disk is read again from its start, as after a crash.
    func followDisk(of node: SimulatedNode<Machine>, isAgain: Bool = false) {
        guard !node.disk.isDecayed else { return }
        pastCoverage.count(.disksInspected)
        var finding: Finding?
        oracles.durability.beginsInMiddle[node.position] =
            node.disk.firstNeeded > 1 || node.disk.hasDecayed
        // The snapshot that each group's newest checkpoint refers to.
        var snapshots: [(group: GroupID, reference: SnapshotReference?)] = []
        do throws(KraftError) {
            try node.disk.follow { record in
                guard finding == nil else { return }
                if case .checkpoint(let id, let replica, _, _, let snapshot, _) = record {
                    snapshots.removeAll { $0.group == id }
                    // The checkpoint in a damaged log may be older than the replica's newest one.
                    let track = oracles.track(of: id)
                    let isLost = oracles.durability.isLost(track, node: node.position, replica)
                    if !isLost { snapshots.append((id, snapshot)) }
                }
                if case .groupRemoved(let id, _) = record {
                    snapshots.removeAll { $0.group == id }
                }
                finding = oracles.see(record, node: node.position, isAgain: isAgain)
            }
        } catch {
            finding = (.durability, "a durable log can't be read: \(error)")
        }
        report(finding)
        for (_, reference) in snapshots { check(reference, of: node) }
    }

    /// A crash may have changed what is durable. Reads the disk again and checks that nothing is
    /// missing.
    func inspectDisk(of node: SimulatedNode<Machine>) {
        guard violations.isEmpty, !node.disk.isDecayed else { return }
        let isSinceDamage = node.disk.followAgain()
        let before = oracles.durability.forget(
            node: node.position, isSinceDamage: isSinceDamage)
        followDisk(of: node, isAgain: true)
        report(
            oracles.durability.compare(node: node.position, before: before) {
                oracles.logs.committedTerm($0, $1)
            })
    }

    /// Checks what each disk would hold after a power cut, including those of dead nodes.
    public func inspectDisks() {
        for node in nodes { inspectDisk(of: node) }
    }
}

/// Everything that the simulation reads from an engine beyond its public interface.
enum EngineView {
    static func sample(_ engine: borrowing Engine, _ slot: GroupSlot) -> GroupSample {
        let summary = engine.summary(at: slot)
        return GroupSample(
            id: summary.id, role: summary.role, term: summary.term, leader: summary.leader,
            commit: summary.commitIndex, applied: summary.appliedIndex, last: summary.lastIndex,
            lastTerm: summary.role == .leader
                ? engine.termOfEntry(at: summary.lastIndex, in: slot) : nil,
            base: summary.base, isDamaged: summary.state == .damaged,
            configurations: summary.configurations)
    }

    static func term(
        _ engine: borrowing Engine, _ index: LogIndex, _ slot: GroupSlot
    ) -> Term? {
        engine.termOfEntry(at: index, in: slot)
    }
}

extension Membership {
    /// For a log: the voters, the learners, and the change that is under way.
    var summary: String {
        let kinds = members.indices.map { position in
            switch kind(of: position) {
            case .voter: "\(members[position].node)"
            case .learner: "learner \(members[position].node)"
            case .witness: "witness \(members[position].node)"
            }
        }
        let state = isJoint ? ", joint" : isStaging ? ", staging" : ""
        return kinds.joined(separator: " ") + state
    }
}
