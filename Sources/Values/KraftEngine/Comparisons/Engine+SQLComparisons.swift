import KraftRouting
import RaftCore

/// Keeps SQL replicas equal while the nodes have different versions of SQLite.
///
/// Nodes tell each other their versions. While those differ, each write to a SQL group is followed by a
/// comparison. The digest of a SQL machine is a hash of its rows, so another digest proves other rows.
/// A replica that differs from a majority of the voters fails as if its disk had: it votes and stores
/// entries, but neither leads nor answers until it is replaced (`Engine+DiskMachines`).
///
/// The replacement may differ again after the next write. It then waits for a leader with its own
/// version. That ends the loop, and gives the upgraded nodes one state when they become the majority.
extension Engine {
    /// Declares that the group's machine is a SQL machine. Call this after `checkReplays`.
    package mutating func compareRows(of slot: GroupSlot, writtenBy version: SQLiteVersion) {
        replays[slot].isSQL = true
        if sqlComparisons.version != version {
            sqlComparisons.version = version
            for index in links.peers.indices { tellSQLiteVersion(to: index) }
        }
        if comparesEachWrite(slot) { requestComparison(of: slot, now: turnTime) }
    }

    // MARK: Versions

    /// The versions of this node and its live peers, as far as they have opened SQL machines.
    package var sqliteVersions: [MixedSQLiteVersions.Report] {
        let nodes: [NodeID] = links.peers.indices.filter { !links.roster[$0].hasLeft }
            .map { links.peers[$0].node }.filter { links.peers.isAlive($0) }
        return ([configuration.node] + nodes).compactMap { node in
            sqliteVersion(of: node).map { (node, $0) }
        }
    }

    private func sqliteVersion(of node: NodeID) -> SQLiteVersion? {
        guard node != configuration.node else { return sqlComparisons.version }
        return links.peers.position(of: node).flatMap { links.peers[$0].report.sqliteVersion }
    }

    mutating func tellSQLiteVersion(to index: Int) {
        guard let version = sqlComparisons.version, links.peers[index].isReady else { return }
        var writer = ByteWriter()
        writer.write(MessageTag.sqliteVersion.rawValue)
        writer.write(version.number)
        send(writer, to: index)
    }

    /// A peer has connected, and may run another program than before.
    mutating func forgetSQLiteVersion(of index: Int, now: Instant) {
        if sqlComparisons.differs(from: links.peers[index].report.sqliteVersion.take()) {
            sqlComparisons.watchEnd = now + SQLComparisons.watchTime
        }
    }

    /// The peer may have restarted, which lets a replica that has differed answer again.
    mutating func onSQLiteVersion(_ index: Int, _ version: SQLiteVersion, now: Instant) {
        links.peers[index].report.sqliteVersion = version
        let node: NodeID = links.peers[index].node
        for slot in slots where replays[slot].isSQL {
            if groups[slot].wantsComparison(with: node, isWatched: comparesEachWrite(slot)) {
                requestComparison(of: slot, now: now)
            }
        }
    }

    // MARK: Comparing

    /// Whether this is a SQL group, and the nodes' versions differ or recently did.
    func comparesEachWrite(_ slot: GroupSlot) -> Bool {
        guard replays[slot].isSQL else { return false }
        return turnTime < sqlComparisons.watchEnd
            || links.peers.indices.contains {
                sqlComparisons.differs(from: links.peers[$0].report.sqliteVersion)
                    && !links.roster[$0].hasLeft
            }
    }

    /// Whether a leader must wait before it compares this group. Each comparison reads all rows.
    func delaysComparison(of slot: GroupSlot, now: Instant) -> Bool {
        replays[slot].isSQL && (isDigesting || comparisons.isResting(slot, now: now))
    }

    // MARK: Verdicts

    /// Stops the replicas that a comparison has proven to differ from the majority.
    mutating func stopMinority(of comparison: Comparison, _ slot: GroupSlot) {
        guard replays[slot].isSQL else { return }
        var own: NodeMessage.Digest?
        for (node, digest) in comparison.minority(voters: groups[slot].votingHolders) {
            if node == configuration.node {
                own = .init(group: id(of: slot), index: comparison.index, digest: digest)
            } else if let peerIndex = links.peers.readyPosition(of: node) {
                var writer = ByteWriter()
                writer.write(MessageTag.minority.rawValue)
                for number in [id(of: slot).rawValue, comparison.index.rawValue, digest] {
                    writer.write(number)
                }
                send(writer, to: peerIndex)
            }
        }
        if let own { onMinority(own, now: turnTime) }
    }

    /// Only a verdict on the replica's latest digest counts. So a late one stops neither a replacement,
    /// nor a replica that has been part of a majority since.
    mutating func onMinority(_ verdict: NodeMessage.Digest, now: Instant) {
        guard let slot = groups.slot(of: verdict.group), replays[slot].isSQL,
            let last = replays[slot].lastDigest, last == (verdict.index, verdict.digest),
            let voters = groups[slot].votersOfCheckedState,
            comparesEachWrite(slot) || !haveMostRestarted(of: voters)
        else { return }
        sqlComparisons.noteVerdict(
            on: verdict.group, leaderVersion: sqliteVersion(of: leader(of: slot).node), now: now)
        // A replay of these rows under another version would halt the replica, and it would stay.
        replays.forgetBaseline(of: slot)
        _ = writeCheckpoint(of: slot, isReset: false)
        replays[slot].minorityIndex = verdict.index
        machineFailed(slot, reason: minorityReason(of: slot) ?? "", now: now)
    }

    /// Voters that have restarted while this node ran may have an edited program. This replica may then have the
    /// last copy of the rows that were acknowledged.
    private func haveMostRestarted(of voters: [NodeID]) -> Bool {
        let restartCount: Int = voters.compactMap { links.peers.position(of: $0) }.count {
            links.peers[$0].report.hasRestarted
        }
        return 2 * restartCount > voters.count
    }

    func delaysReplacement(of slot: GroupSlot, now: Instant) -> Bool {
        guard replays[slot].minorityIndex != nil else { return false }
        let isSettled: Bool = now >= replays[slot].leaderChange + SQLComparisons.leaderSettleTime
        return sqlComparisons.delaysReplacement(
            of: id(of: slot),
            leaderVersion: isSettled ? sqliteVersion(of: leader(of: slot).node) : nil,
            now: now)
    }

    /// Whether a leader must compact its log before it replaces a SQL replica. If so, it begins to.
    /// A fresh replica would otherwise apply the old entries with its own SQLite, and differ again.
    mutating func awaitsCompaction(_ slot: GroupSlot, now: Instant) -> Bool {
        guard replays[slot].isSQL else { return false }
        if let (index, deadline) = replays[slot].compaction {
            return now < deadline && !groups[slot].isCompacted(upTo: index)
        }
        replays[slot].compaction = (appliedIndex(of: slot), now + SQLComparisons.compactionTimeout)
        groups[slot].requireFreshSnapshot()
        requestCheckpoint(of: slot)
        return true
    }

    /// Nil unless the replica has stopped because it differs from the majority.
    func minorityReason(of slot: GroupSlot) -> String? {
        guard let index = replays[slot].minorityIndex else { return nil }
        let subject: String =
            "the rows on node \(configuration.node) differ from the majority's at entry \(index)"
        return delaysReplacement(of: slot, now: turnTime)
            ? "\(subject), as they did before; the replica answers nothing, and its replacement is postponed"
            : "\(subject); the replica answers nothing until it is replaced"
    }
}

extension Group {
    /// Read replicas don't count towards a majority, because none of them could lead in its place.
    fileprivate var votingHolders: [NodeID] {
        let membership: Membership = raft.membership
        return membership.members.indices.filter { membership.kind(of: $0) == .voter }
            .map { membership.members[$0].node }
    }

    fileprivate var votersOfCheckedState: [NodeID]? { hasCheckedState ? votingHolders : nil }

    fileprivate func isCompacted(upTo index: LogIndex) -> Bool { raft.log.base.index >= index }

    fileprivate func wantsComparison(with node: NodeID, isWatched: Bool) -> Bool {
        (isWatched || divergence != nil) && holders.contains(node)
    }
}
