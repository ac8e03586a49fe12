import RaftCore

/// The changes that the engine makes to one group's waiting reads, proposals and leadership
/// transfer. These methods only update the group. The engine sends the answers.
extension Group {
    /// Marks the reads whose ReadIndex heartbeat round a quorum has confirmed. Returns the reads
    /// that followers asked for, each with the index to send back.
    mutating func confirmReads() -> [(origin: Origin, index: LogIndex)] {
        var freshness = freshness
        defer { self.freshness = freshness }
        return reads.confirm(
            upTo: raft.confirmedReads, committed: raft.commitIndex, &freshness)
    }

    /// The leader has answered this follower's ReadIndex request. `index` is the index to read at,
    /// or zero if that node doesn't lead.
    mutating func readAnswered(_ request: UInt64, by node: NodeID, _ index: LogIndex) {
        var freshness = freshness
        reads.answered(request, by: node, index, &freshness)
        self.freshness = freshness
    }

    /// The supposed leader has refused a request. Requests that wait for a leader retry in 20 ms.
    mutating func backOffFromLeader(now: Instant) { parkedUntil = now + .milliseconds(20) }

    /// When the wait after such a refusal ends; `.never` if it has ended.
    func retryTime(now: Instant) -> Instant { parkedUntil > now ? parkedUntil : .never }

    /// The node to which a follower forwards proposals now, if any.
    @inline(__always)
    func leaderToAsk(now: Instant) -> NodeID? {
        now >= parkedUntil && !raft.leader.isNone ? raft.leader : nil
    }

    /// Whether a leader may log its parked proposals.
    @inline(__always)
    var isAppending: Bool { !raft.isTransferring && !isPaused }

    /// A caller waits for a leadership transfer. Only one caller can wait at a time.
    mutating func transferRequested(_ transfer: WaitingTransfer) { self.transfer = transfer }

    /// The leadership transfer has succeeded or failed. The engine answers its caller.
    mutating func transferEnded() { transfer = nil }

    // MARK: Invariants

    /// The number of requests that somebody is still waiting for. The rarer kinds are in `cold`,
    /// which is allocated only while it is used.
    @inline(__always)
    var waitingRequests: Int {
        let count: Int = proposals.waitingCount + reads.waitingCount
        guard let rest: UnsafeMutablePointer<ColdState> = cold.state else { return count }
        return count + rest.pointee.orphans.waitingCount + rest.pointee.changes.count
            + rest.pointee.snapshotWaiters.count + (rest.pointee.transfer == nil ? 0 : 1)
    }
}
