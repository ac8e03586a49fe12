import RaftCore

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

    // MARK: Invariants

    /// The number of requests that somebody is still waiting for.
    var waitingRequests: Int {
        proposals.waitingCount + orphans.waitingCount + reads.waitingCount + changes.count
            + snapshotWaiters.count + (transfer == nil ? 0 : 1)
    }
}
