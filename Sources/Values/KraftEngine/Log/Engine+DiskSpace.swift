import RaftCore

/// A node keeps a reserve on its disk, so that data can be read, backed up and deleted when it is full. A
/// group takes no more data while its majority depends on such a node. Only its leader decides that.
extension Engine {
    /// At which rate snapshots are written again only to give space back.
    private static let shrinkBytesPerSecond: UInt64 = 16 << 20

    /// Nil until the driver has measured it.
    package var diskSpace: DiskSpace? { disk.space }

    /// Call this about once a second, and after a segment or a snapshot was written.
    package mutating func setDiskSpace(_ measured: DiskSpace, now: Instant) {
        guard !isFenced else { return }
        var (space, unsavedBytes, largestBytes): (DiskSpace, Int, Int) = (measured, 0, 0)
        for slot in groups.indices where groups.isLive(slot) {
            unsavedBytes += groups[slot].bytesSinceCapture
            largestBytes = max(largestBytes, Int(clamping: groups[slot].snapshot?.byteCount ?? 0))
        }
        let segmentBytes: Int = configuration.log.segmentSizeBytes
        let (wasFull, wasReported): (Bool, Bool) = (disk.report.isFull, disk.isOutOfSpace)
        space.judge(
            snapshotBytes: min(unsavedBytes, log.usedSegments * segmentBytes)
                + max(largestBytes, configuration.log.snapshotReserve(largest: largestBytes)),
            segmentBytes: segmentBytes, recyclableBytes: log.recyclableBytes,
            groupCount: groups.liveCount, wasFull: wasFull)
        disk.measured(space)
        if space.isFull { shrinkSnapshots(now: now) }
        guard space.isFull != wasFull else { return }
        if disk.isOutOfSpace != wasReported { effects.notices.append(.diskFull(space.isFull)) }
        diskReportsChanged()
        burdenChanged(now: now)
    }

    /// A deletion frees space only with the group's next snapshot, and is too short to make one due.
    private mutating func shrinkSnapshots(now: Instant) {
        for slot in groups.indices
        where groups.isLive(slot) && groups[slot].appliedIndex > groups[slot].raft.snapshot.index {
            let size: UInt64 = groups[slot].snapshot?.byteCount ?? 0
            let pause: Nanoseconds = .seconds(2 + size / Engine.shrinkBytesPerSecond)
            guard now >= groups[slot].lastCapture + pause, groups[slot].capture == nil else {
                continue
            }
            groups[slot].isSnapshotWanted = true
            touch(slot)
        }
    }

    // MARK: Other nodes

    mutating func tellDisk(to index: Int) {
        guard formats.inUse >= .withSteadyFaults else { return }
        peers[index].toldDisk = disk.report
        var writer: ByteWriter = ByteWriter()
        writer.write(MessageTag.disk.rawValue)
        writer.write(disk.report.writeMilliseconds)
        writer.write(UInt8(disk.report.isFull ? 1 : 0))
        send(writer, to: index)
    }

    mutating func diskReportsChanged() {
        isSomeDiskFull =
            disk.report.isFull || peers.indices.contains { peers[$0].report.disk.isFull }
    }

    /// The voters with full disks, if the group has no majority without them.
    func fullVoters(of slot: Int) -> [NodeID] {
        func isFull(_ node: NodeID) -> Bool {
            guard node != configuration.node else { return disk.report.isFull }
            return peers.place(of: node).map { peers[$0].report.disk.isFull } ?? false
        }
        let membership: Membership = groups[slot].raft.membership
        let withRoom: MemberSet = groups[slot].soundMembers {
            ($0 == configuration.node || peers.isAlive($0)) && !isFull($0)
        }
        guard !membership.isQuorum(withRoom) else { return [] }
        return membership.members.indices.filter(membership.isVoter)
            .map { membership.members[$0].node }.filter(isFull)
    }

    /// Whether a leader refuses a proposal for the sake of the reserves.
    @inline(never)
    func lacksDiskSpace(for payload: UnsafeRawBufferPointer, _ kind: EntryKind, _ slot: Int) -> Bool
    {
        (disk.isReadOnly || !fullVoters(of: slot).isEmpty) && addsData(payload, kind, slot)
    }
}
