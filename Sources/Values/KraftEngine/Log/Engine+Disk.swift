import RaftCore

/// How a node reacts when its disk is full, slow or hanging. `DiskHealth` judges the disk from the
/// log's writes, and this file acts on the verdict.
///
/// Such a *burdened* node transfers (sheds) its leaderships to nodes with healthier disks, and
/// keeps following as well as it can. If there are no such nodes, a node with a full disk keeps
/// leading, and its groups are read-only. Any other disk error *fences* the node: it sends nothing
/// more until it is restarted.
extension Engine {
    /// The condition of the disk.
    package var diskCondition: DiskCondition {
        if isFenced { return .failed }
        if disk.isOutOfSpace { return .full }
        if disk.isStalled { return .stalled }
        return disk.isSlow ? .slow : .sound
    }

    /// Runs the disk's timers that are due.
    mutating func checkDisk(now: Instant) {
        if disk.retriesWrite(now: now) { rare.writesTriedAgain += 1 }
        if disk.stalls(now: now) { diskStalled(now: now) }
        if disk.isShedDue(canWriteOn: canWriteOn, now: now) { shedLeaderships(now: now) }
        if disk.isReachCheckDue(now: now) { checkReach(now: now) }
    }

    // MARK: Hanging

    /// A log write hangs. Leaders on this node can't acknowledge anything, but others might.
    private mutating func diskStalled(now: Instant) {
        rare.diskStalls += 1
        effects.notices.append(.diskStalled(true))
        for slot in groups.slots where groups.isLive(slot) && groups[slot].raft.isLeader {
            // In a group of one, nobody else can lead.
            guard groups[slot].raft.membership.members.count > 1 else { continue }
            groups[slot].raft.stepDown(now: now, effects: &raftEffects)
            rare.leadersResigned += 1
            absorb(slot, now: now)
        }
        burdenChanged(now: now)
    }

    /// A write has succeeded.
    mutating func writeEnded(now: Instant) {
        let (isWritableAgain, isStallOver) = disk.writeSucceeded(now: now)
        if isWritableAgain { touchAll() }
        if isStallOver {
            effects.notices.append(.diskStalled(false))
            burdenChanged(now: now)
            touchAll()
        }
        if disk.isFull { checkSpace(now: now) }
        guard let isSlow = disk.updateSlowness() else { return }
        if isSlow { rare.disksSlow += 1 }
        effects.notices.append(.diskSlow(isSlow))
        burdenChanged(now: now)
    }

    // MARK: Full

    /// A write that found no space is retried after a pause. Any other failure fences the node.
    mutating func logWriteFailed(
        _ id: LogWrite.ID, _ reason: String, isOutOfSpace: Bool, now: Instant
    ) {
        guard isOutOfSpace else { return fence("a log write failed: \(reason)", now: now) }
        guard !isFenced, log.repeatWrite(id) else { return }
        disk.writeFoundNoSpace(now: now)
        diskIsFull(now: now)
    }

    /// The segments that exist, and that a restart would read.
    package var neededSegments: Range<UInt64> { log.neededSegments }

    /// Fences the node, because somebody has deleted or replaced a file that a restart needs.
    package mutating func fileDeleted(_ path: String, now: Instant) {
        fence("\(path) was deleted or replaced while the node was running", now: now)
    }

    /// The driver couldn't create a segment file. Unless space was the cause, this fences the node.
    mutating func segmentFailed(
        _ number: UInt64, _ reason: String, isOutOfSpace: Bool, now: Instant
    ) {
        guard isOutOfSpace else {
            return fence("log segment \(number) could not be prepared: \(reason)", now: now)
        }
        guard !isFenced else { return }
        log.preparationFailed(number)
        // If the next segment is ready, the failed one was only meant to record a newer format
        // version. The log still has room, so the disk doesn't count as full.
        guard !log.isSegmentAhead || disk.isFull else {
            formats.nextMarking = now + configuration.timing.diskFullPause
            return
        }
        disk.preparationFoundNoSpace(now: now)
        diskIsFull(now: now)
    }

    mutating func segmentPrepared(_ number: UInt64, now: Instant) {
        let format = log.folderFormat
        log.segmentPrepared(number)
        if log.folderFormat > format, !isFenced { tellFormats() }
        disk.segmentPrepared(isRecycled: log.isLastRecycled)
        if disk.isFull { checkSpace(now: now) }
        answerDeclined(now: now)
    }

    private mutating func diskIsFull(now: Instant) {
        if disk.becomeFull() {
            rare.disksFull += 1
            if !disk.report.isFull { effects.notices.append(.diskFull(true)) }
            burdenChanged(now: now)
        }
        updateNodeDeadline()
    }

    /// Whether the next segment is ready and no write is waiting for disk space. A write that is
    /// being retried may fail again.
    private var canWriteOn: Bool {
        log.isSegmentAhead && !log.isWriteToRepeat && !disk.isUnwritable
    }

    /// Ends the full state if the log can grow again, and resumes the work that had to wait.
    private mutating func checkSpace(now: Instant) {
        guard canWriteOn, disk.canWriteOn(hasSpareSegment: log.hasSpareSegment, now: now) else {
            return
        }
        if !disk.report.isFull { effects.notices.append(.diskFull(false)) }
        burdenChanged(now: now)
        answerDeclined(now: now)
        touchAll()
    }

    /// Whether the log may take entries. On a full disk, the last space is reserved for terms and
    /// votes, and for the records that are needed to free segments.
    @inline(__always)
    var hasLogRoom: Bool { hasLogRoom(leaving: log.preparedSegmentSizeBytes / 2) }

    /// Whether the log may take entries from a group's leader. After a restart, the latest entries
    /// may not be known to be committed, so no snapshot can hold them. The entries that are
    /// needed to learn of commits may therefore use half of the reserved space.
    func hasLogRoom(for slot: GroupSlot) -> Bool {
        guard !hasLogRoom else { return true }
        return groups[slot].knowsNoLaterCommit(than: recoveredCommits)
            && hasLogRoom(leaving: log.preparedSegmentSizeBytes / 4)
    }

    private func hasLogRoom(leaving reserve: Int) -> Bool {
        guard log.waitingBytes < configuration.limits.logQueueBytes else { return false }
        // With little space left, the segment that is being prepared may fail. If entries had taken
        // the reserve by then, no segment could ever be freed.
        guard disk.isFull || disk.isTight || disk.shortensLog else { return true }
        return log.roomBytes - stage.byteCount > reserve
    }

    /// How much space the log leaves free for snapshots when it grows.
    var snapshotReserve: Int {
        var largest = 0
        for slot in groups.slots where groups.isLive(slot) {
            largest = max(largest, Int(clamping: groups[slot].snapshot?.byteCount ?? 0))
        }
        return configuration.log.snapshotReserve(largest: largest)
    }

    // MARK: Letting others lead

    /// Tells the groups and the peers whether this node should avoid leading.
    mutating func burdenChanged(now: Instant) {
        for slot in groups.slots where groups.isLive(slot) {
            groups[slot].setReluctantToLead(disk.isBurdened)
        }
        // Tell others at once, so that nobody hands over to a node that would hand over again.
        for index in links.peers.indices { links.peers[index].liveness.beatSoon(now: now) }
        disk.burdenChanged(now: now)
        updateNodeDeadline()
    }

    /// Transfers this node's leaderships to members with healthier disks. This is repeated, because
    /// such members may be down or behind at first.
    private mutating func shedLeaderships(now: Instant) {
        for slot in groups.slots where groups.isLive(slot) && groups[slot].raft.isLeader {
            // A node that is only slow yields to a disk that is four times as fast. An election
            // among slow disks takes seconds, and their measured times vary by a factor of two.
            shed(slot, now: now) { engine, index in
                engine.disk.isOutOfSpace || engine.disk.isStalled
                    || 4 * engine.links.peers[index].report.disk.writeTime.rawValue
                        <= engine.disk.report.writeTime.rawValue
            }
        }
        updateNodeDeadline()
    }

    /// The member that should lead a group in place of this node: the one that has most of the log,
    /// and among equals the one with the lowest id.
    ///
    /// - `isFit`: whether the node at an index of `peers` is a candidate.
    func successor(of slot: GroupSlot, now: Instant, isFit: (Int) -> Bool) -> NodeID? {
        let raft = groups[slot].raft
        var best: Int?
        for position in raft.progress.indices
        where raft.membership.members[position].node != configuration.node
            && raft.membership.canLead(position)
        {
            guard raft.isReadyToLead(position, now: now),
                let index = links.peers.position(of: raft.membership.members[position].node),
                isFit(index)
            else { continue }
            if let known = best, raft.progress[known].match >= raft.progress[position].match {
                continue
            }
            best = position
        }
        return best.map { raft.membership.members[$0].node }
    }
}
