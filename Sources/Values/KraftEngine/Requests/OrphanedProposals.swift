import RaftCore

/// Proposals whose entries were overwritten here but may still exist on other nodes. They are
/// settled when it is known which entries are committed at their indexes.
struct OrphanedProposals {
    private var proposals: [LoggedProposal] = []

    var isEmpty: Bool { proposals.isEmpty }
    var count: Int { proposals.count }

    mutating func add(_ overwritten: [LoggedProposal]) { proposals += overwritten }

    /// Removes and returns those with an index up to `last`.
    mutating func take(upTo last: LogIndex) -> [LoggedProposal] {
        let taken = proposals.filter { $0.index <= last }
        proposals.removeAll { $0.index <= last }
        return taken
    }

    /// Removes and returns those that nobody is waiting for any more, and returns the earliest
    /// remaining deadline.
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

    /// How many of them somebody is still waiting for.
    var waitingCount: Int { proposals.count { !$0.origin.isGone } }
    var byteCount: Int { proposals.reduce(0) { $0 + $1.byteCount } }
}
