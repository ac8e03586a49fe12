import RaftCore

/// Stops groups from growing before a disk is completely full.
///
/// A node keeps a reserve on its disk, so that data can still be read, backed up and deleted. The
/// driver reports the free space, `DiskSpace` computes the reserve, and nodes tell each other when
/// only the reserve is left. A leader refuses commands that add data while its group has no
/// majority without such nodes. Followers never refuse entries for this reason.
extension Engine {
    /// The rate limit for snapshots that are taken only to free disk space.
    private static let shrinkBytesPerSecond: UInt64 = 16 << 20

    /// Nil until the driver has measured it.
    package var diskSpace: DiskSpace? { disk.space }

    /// Updates the reserve from a measurement of the file system. Call this about once a second,
    /// and after a segment or a snapshot was written.
    ///
    /// - Parameter stateBytes: The estimated size of a group's next snapshot; nil if unknown.
    package mutating func setDiskSpace(
        _ measured: DiskSpace, now: Instant, stateBytes: (GroupSlot) -> Int? = { _ in nil }
    ) {
        guard !isFenced else { return }
        var (space, states): (DiskSpace, DiskSpace.States) = (measured, DiskSpace.States())
        // A snapshot and its replacement both exist for a while. They may use the reserve.
        states.replacedBytes = snapshots.retired.byteCount
        let segmentBytes: Int = configuration.log.segmentSizeBytes
        for slot in groups.slots where groups.isLive(slot) {
            let saved: Int = Int(clamping: groups[slot].snapshot?.byteCount ?? 0)
            let logged: Int = min(groups[slot].bytesSinceCapture, log.usedSegments * segmentBytes)
            let size: Int = stateBytes(slot) ?? saved + logged
            let isOnDisk: Bool = groups[slot].machine == .onDisk
            let growth: Int = isOnDisk ? logged : max(0, size - saved)
            states.growthBytes += growth
            states.largestBytes = max(states.largestBytes, isOnDisk ? saved : size)
            states.totalBytes += size
            if groups[slot].capture != nil { states.replacedBytes += saved + growth }
        }
        // Entries make no state grow by more than their size.
        states.growthBytes = min(states.growthBytes, log.usedSegments * segmentBytes)
        let (wasFull, wasReported): (Bool, Bool) = (disk.report.isFull, disk.isOutOfSpace)
        space.judge(
            states, segmentBytes: segmentBytes, groupCount: groups.liveCount, wasFull: wasFull)
        disk.measured(space)
        if space.isFull { shrinkSnapshots(now: now) }
        guard space.isFull != wasFull else { return }
        if disk.isOutOfSpace != wasReported { effects.notices.append(.diskFull(space.isFull)) }
        diskReportsChanged()
        burdenChanged(now: now)
    }

    /// Requests snapshots of the groups that have changed, the oldest snapshot first. A deletion
    /// frees space only with the group's next snapshot, and its entry is too small to trigger one.
    private mutating func shrinkSnapshots(now: Instant) {
        guard now >= disk.shrinksAt else { return }
        let changed: [GroupSlot] = groups.slots.filter {
            groups.isLive($0) && groups[$0].appliedIndex > groups[$0].raft.snapshot.index
                && groups[$0].capture == nil && !groups[$0].isSnapshotWanted
                && now >= groups[$0].lastCapture + .seconds(2)
        }
        var byteCount: UInt64 = 0
        for slot in changed.sorted(by: {
            (groups[$0].lastCapture, $0.rawValue) < (groups[$1].lastCapture, $1.rawValue)
        })
        where byteCount < Engine.shrinkBytesPerSecond {
            // Even the smallest snapshot costs a sync, so it counts as 256 KiB.
            byteCount += max(groups[slot].snapshot?.byteCount ?? 0, 256 << 10)
            groups[slot].requestSnapshotToFreeLog()
            touch(slot)
        }
        disk.shrinksAt = now + .milliseconds(byteCount * 1_000 / Engine.shrinkBytesPerSecond)
    }

    // MARK: Other nodes

    /// Sends the peer at `index` this disk's write time, and whether only the reserve is left.
    mutating func tellDisk(to index: Int) {
        links.peers[index].toldDisk = disk.report
        var writer: ByteWriter = ByteWriter()
        writer.write(MessageTag.disk.rawValue)
        writer.write(disk.report.writeMilliseconds)
        writer.write(UInt8(disk.report.isFull ? 1 : 0))
        send(writer, to: index)
    }

    mutating func diskReportsChanged() {
        isSomeDiskFull =
            disk.report.isFull
            || links.peers.indices.contains { links.peers[$0].report.disk.isFull }
    }

    /// The voters with full disks, if the group has no majority without them.
    func fullVoters(of slot: GroupSlot) -> [NodeID] {
        func isFull(_ node: NodeID) -> Bool {
            guard node != configuration.node else { return disk.report.isFull }
            return links.peers.position(of: node).map { links.peers[$0].report.disk.isFull }
                ?? false
        }
        let membership: Membership = groups[slot].raft.membership
        let withRoom: MemberSet = groups[slot].soundMembers {
            ($0 == configuration.node || links.peers.isAlive($0)) && !isFull($0)
        }
        guard !membership.isQuorum(withRoom) else { return [] }
        return membership.members.indices.filter(membership.isVoter)
            .map { membership.members[$0].node }.filter(isFull)
    }

    /// Whether the leader must refuse a proposal because it adds data and a needed disk is full.
    @inline(never)
    func lacksDiskSpace(for payload: UnsafeRawBufferPointer, _ kind: EntryKind, _ slot: GroupSlot)
        -> Bool
    {
        (disk.isReadOnly || !fullVoters(of: slot).isEmpty) && addsData(payload, kind, slot)
    }
}
