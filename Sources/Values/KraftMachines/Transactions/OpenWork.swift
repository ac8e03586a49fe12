/// The changes of several groups that have begun in one group and haven't ended there. It decides whether
/// the group's state may be a part of a backup or a report. Later cases allow less.
package enum OpenWork: Comparable, Sendable {
    case none
    /// Locks that a restore can end rightly, because they write nothing, or their keyspace has the decision.
    case ownLocks
    /// Locks whose writes a group of another keyspace decides. Other groups may have applied theirs already.
    case foreignLocks
    /// A flush of the key-value store is under way, and may have emptied only some groups.
    case flush
}

extension TransactionTable {
    package var openWork: OpenWork {
        guard !locks.isEmpty else { return .none }
        let isForeign: Bool = locks.contains { $0.head.primary.isQualified && $0.effect != .none }
        return isForeign ? .foreignLocks : .ownLocks
    }
}

extension TransactionalState {
    package var openWork: OpenWork { isFlushing ? .flush : transactions.openWork }
    package var isFlushing: Bool { false }

    /// The locks and decisions in the result of `packed`; nil if they can't be read.
    package static func transactions(inPacked bytes: [UInt8]) -> TransactionTable? {
        SnapshotPieces.reading(packed: bytes) { try? transactions(atStartOf: &$0) }
    }
}
