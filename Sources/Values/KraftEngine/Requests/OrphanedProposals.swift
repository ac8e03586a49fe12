import RaftCore

/// One group's proposals whose entries were overwritten in this node's log by a later leader.
///
/// Such a proposal can't be refused yet: another node may still hold its entry, become leader and
/// commit it. The engine keeps the proposal here until its index is applied, which shows whether
/// the entry survived, or until its deadline passes.
struct OrphanedProposals {
    private var proposals: [LoggedProposal] = []

    var isEmpty: Bool { proposals.isEmpty }
    var count: Int { proposals.count }

    mutating func add(_ overwritten: [LoggedProposal]) { proposals += overwritten }

    /// Removes and returns the proposals with an index up to `last`.
    mutating func take(upTo last: LogIndex) -> [LoggedProposal] {
        let taken = proposals.filter { $0.index <= last }
        proposals.removeAll { $0.index <= last }
        return taken
    }

    /// Removes and returns the proposals that are past their deadline or already answered. Also
    /// returns the earliest remaining deadline.
    mutating func expire(now: Instant) -> (ended: [LoggedProposal], next: Instant) {
        let ended = proposals.filter { $0.origin.isGone || $0.deadline <= now }
        proposals.removeAll { $0.origin.isGone || $0.deadline <= now }
        return (ended, proposals.reduce(.never) { min($0, $1.deadline) })
    }

    mutating func removeAll() -> [LoggedProposal] {
        defer { proposals = [] }
        return proposals
    }

    // MARK: Invariants

    /// How many of the proposals haven't been answered.
    var waitingCount: Int { proposals.count { !$0.origin.isGone } }
    var byteCount: Int { proposals.reduce(0) { $0 + $1.byteCount } }
}
