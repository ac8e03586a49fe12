import RaftCore

/// Updates a group's waiting reads, proposals and leadership transfer.
extension Group {
    /// A quorum has confirmed some of the tickets. Returns the other nodes that are waiting for an
    /// index; their reads are over.
    mutating func confirmReads() -> [(origin: Origin, index: LogIndex)] {
        var freshness = freshness
        defer { self.freshness = freshness }
        return reads.confirm(
            upTo: raft.confirmedReads, committed: raft.commitIndex, &freshness)
    }

    /// The leader has answered a request: `index` is its commit index, or zero if it doesn't lead.
    mutating func readAnswered(_ request: UInt64, by node: NodeID, _ index: LogIndex) {
        var freshness = freshness
        reads.answered(request, by: node, index, &freshness)
        self.freshness = freshness
    }

    /// The supposed leader has refused a request. Parked requests wait briefly before they retry.
    mutating func backOffFromLeader(now: Instant) { parkedUntil = now + .milliseconds(20) }

    /// Proposals wait until `end`, or until `endPause`.
    mutating func pause(until end: Instant) { pausedUntil = end }

    /// Proposals no longer wait for the end of a pause.
    mutating func endPause() { pausedUntil = .zero }

    /// A caller waits for a leadership transfer. Only one caller can wait at a time.
    mutating func transferRequested(_ transfer: WaitingTransfer) { self.transfer = transfer }

    /// The leadership transfer has succeeded or failed. The engine answers its caller.
    mutating func transferEnded() { transfer = nil }

    // MARK: Invariants

    /// The number of requests that somebody is still waiting for.
    @inline(__always)
    var waitingRequests: Int {
        let count: Int = proposals.waitingCount + reads.waitingCount
        guard let rest: UnsafeMutablePointer<ColdState> = cold.state else { return count }
        return count + rest.pointee.orphans.waitingCount + rest.pointee.changes.count
            + rest.pointee.snapshotWaiters.count + (rest.pointee.transfer == nil ? 0 : 1)
    }
}
