import RaftCore

/// Checks Raft's log invariants on the logs in the memory of simulated nodes: a leader only appends
/// (I2), log matching (I3), and leader completeness (I4).
///
/// `Simulation` passes in a sample of each replica that has changed. The oracle remembers the term
/// of every committed entry, and compares later samples with that. A *track* is the number that
/// `Oracles` gives to one incarnation of a group.
struct LogOracle {
    private struct Track {
        /// By index - 1: the term of the committed entry, and the term of the node that was first
        /// seen to know that it is committed.
        var committed: [(term: Term, by: Term)] = []
    }

    /// Returns the term of one entry of one node; nil if the node doesn't hold it.
    typealias Terms = (LogIndex) -> Term?

    private var tracks: [Track] = []

    mutating func addTrack() { tracks.append(Track()) }

    /// The group was split off another. Its log begins after this index.
    mutating func begin(_ track: Int, behind index: LogIndex) {
        precondition(tracks[track].committed.isEmpty, "a group that was split off twice")
        tracks[track].committed = Array(
            repeating: (term: .zero, by: .zero), count: Int(index.rawValue))
    }

    func commitIndex(_ track: Int) -> LogIndex {
        LogIndex(UInt64(tracks[track].committed.count))
    }

    /// The term of a committed entry; nil if no node knows it to be committed.
    func committedTerm(_ track: Int, _ index: LogIndex) -> Term? {
        index > .zero && index.rawValue <= UInt64(tracks[track].committed.count)
            ? tracks[track].committed[Int(index.rawValue) - 1].term : nil
    }

    /// A node's view of a group changed from `before` to `now`. Returns how many entries are newly
    /// known to be committed.
    mutating func look(
        _ track: Int, node: NodeID, before: GroupSample?, now: GroupSample, terms: Terms
    ) -> (committed: Int, Finding?) {
        if let before {
            if let finding = LogOracle.compare(node, before, now, terms) { return (0, finding) }
        }
        let known = commitIndex(track)
        let start = before?.commit ?? .zero
        guard now.commit > start else { return (0, nil) }
        for raw in (start.rawValue + 1)...now.commit.rawValue {
            guard let term = terms(LogIndex(raw)) else {
                // Compacted entries were known before.
                if raw < now.base.index.rawValue, raw <= known.rawValue { continue }
                return (0, (.durability, "node \(node) committed \(raw), which it doesn't hold"))
            }
            if raw > known.rawValue {
                tracks[track].committed.append((term, now.term))
            } else if let other = committedTerm(track, LogIndex(raw)), other != term {
                let message = "node \(node) committed \(raw) of term \(term), others of \(other)"
                return (0, (.stateMachineSafety, message))
            }
        }
        return (max(0, Int(now.commit.rawValue) - Int(known.rawValue)), nil)
    }

    /// Checks that term, commit index and applied index never go back while a node runs, and that a
    /// leader only appends (I2) and commits by entries of its own term.
    private static func compare(
        _ node: NodeID, _ before: GroupSample, _ now: GroupSample, _ terms: Terms
    ) -> Finding? {
        if now.term < before.term {
            return (.durability, "node \(node): term \(before.term) went back to \(now.term)")
        }
        if now.commit < before.commit {
            return (.durability, "node \(node): commit \(before.commit) went back to \(now.commit)")
        }
        if now.applied < before.applied {
            return (
                .durability, "node \(node): applied \(before.applied) went back to \(now.applied)"
            )
        }
        guard before.role == .leader, now.role == .leader, before.term == now.term else {
            return nil
        }
        if now.last < before.last {
            return (.leaderAppendOnly, "leader \(node) dropped entries behind \(now.last)")
        }
        if now.commit > before.commit, terms(now.commit) != now.term {
            // Raft dissertation, section 3.6.2: an entry of an older term may still be lost even if
            // a majority holds it.
            return (
                .leaderCompleteness,
                "leader \(node) of term \(now.term) commits \(now.commit) of an older term"
            )
        }
        if before.last > now.base.index, let lastTerm = before.lastTerm,
            terms(before.last) != lastTerm
        {
            return (.leaderAppendOnly, "leader \(node) rewrote \(before.last)")
        }
        return nil
    }

    /// I4: a new leader holds everything that was committed in earlier terms.
    ///
    /// Checks only the last such entry. That the log holds the same entries before it follows from
    /// log matching (I3), which is checked separately. With `isThorough`, checks them all.
    func checkCompleteness(
        _ track: Int, leader: NodeID, term: Term, base: LogIndex = .zero, isThorough: Bool,
        terms: Terms
    ) -> Finding? {
        for (position, entry) in tracks[track].committed.enumerated().reversed()
        where entry.by < term {
            let index = LogIndex(UInt64(position + 1))
            // Compacted entries are in the leader's state.
            guard index >= base else { return nil }
            guard terms(index) == entry.term else {
                let held = terms(index).map { "holds one of term \($0)" } ?? "holds none"
                return (
                    .leaderCompleteness,
                    """
                    \(index) of term \(entry.term) is committed; leader \(leader) of term \(term) \
                    \(held)
                    """
                )
            }
            guard isThorough else { return nil }
        }
        return nil
    }

    /// One node's log of a group, up to `last`.
    struct Side {
        var node: NodeID
        var track: Int
        var last: LogIndex
        var log: LogTerms
    }

    /// I3 for each pair of logs of the same track.
    static func match(_ all: [Side], depth: Int) -> [Finding] {
        var findings: [Finding] = []
        let sides: Span<Side> = all.span
        for first in sides.indices {
            for second in first + 1..<sides.count where sides[first].track == sides[second].track {
                if let finding: Finding = match(sides[first], sides[second], depth: depth) {
                    findings.append(finding)
                }
            }
        }
        return findings
    }

    /// Compares whole runs of one term, and single entries only if the logs differ.
    private static func match(_ a: borrowing Side, _ b: borrowing Side, depth: Int) -> Finding? {
        let base: LogIndex = max(a.log.base.index, b.log.base.index)
        let last: LogIndex = min(a.last, b.last)
        guard last > base else { return nil }
        var index: LogIndex = base.next + max(0, last - base - depth)
        while let term: Term = a.log.term(at: index), term == b.log.term(at: index) {
            let end: LogIndex = min(a.log.endOfRun(at: index), b.log.endOfRun(at: index))
            guard end < last else { return nil }
            index = max(index, end).next
        }
        let (one, other): (LogTerms, LogTerms) = (a.log, b.log)
        return match(
            (a.node, a.last, one.term(at:)), (b.node, b.last, other.term(at:)), depth: depth,
            base: base)
    }

    /// I3: two logs are identical up to the last entry that they share.
    ///
    /// - `depth`: how many entries before that entry are compared.
    /// - `base`: the comparison stops there, because one of the logs doesn't go further back.
    static func match(
        _ a: (node: NodeID, last: LogIndex, terms: Terms),
        _ b: (node: NodeID, last: LogIndex, terms: Terms), depth: Int, base: LogIndex = .zero
    ) -> Finding? {
        var index = min(a.last, b.last)
        while index > base, a.terms(index) != b.terms(index) { index = index.previous }
        var left = depth
        while index > base, left > 0 {
            guard a.terms(index) == b.terms(index) else {
                return (
                    .logMatching, "logs of \(a.node) and \(b.node) part at \(index), then meet"
                )
            }
            index = index.previous
            left -= 1
        }
        return nil
    }
}
