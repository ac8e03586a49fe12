import KraftRouting
import RaftCore

/// Tails a node's write-ahead log and decodes its records as recovery would. It has nothing to do
/// with Raft's followers.
///
/// The simulator calls `read` as the log on a simulated disk grows, and passes the records to its
/// invariant checkers. Each batch of records is read once.
package struct LogFollower {
    package enum Record {
        case groupCreated(GroupID, ReplicaID)
        /// `isFormerMember`: the group still exists on other nodes.
        case groupRemoved(GroupID, isFormerMember: Bool)
        case hardState(GroupID, term: Term, vote: NodeID)
        /// Replaces everything from `first` on. Each hash covers an entry's kind and payload. It is
        /// 0 for an entry whose data a witness doesn't get.
        case entries(GroupID, first: LogIndex, term: Term, hashes: [UInt64])
        /// A copy of entries that the group already has.
        case rewritten(GroupID, first: LogIndex, term: Term, hashes: [UInt64])
        /// The log up to `base` is replaced by `snapshot`; with `isReset`, the whole earlier log.
        case checkpoint(
            GroupID, ReplicaID, HardState, base: EntryPosition, snapshot: SnapshotReference?,
            isReset: Bool)
    }

    private var recovery: LogRecovery

    package init(firstSegment: UInt64 = 1) { recovery = LogRecovery(firstSegment: firstSegment) }

    /// Starts at `mark`, the end of a log whose earlier records the caller already knows.
    package init(after mark: LogMark) { recovery = LogRecovery(after: mark) }

    /// The segment in which the log ends, as far as it has been read.
    package var segment: UInt64 { recovery.log.end.segment }

    /// Reads what is new in a segment: either the one in which the log ends, or the next one.
    /// Returns whether there was anything new.
    package mutating func read(
        _ number: UInt64, _ bytes: UnsafeRawBufferPointer, onRecord: (Record) -> Void
    ) throws(KraftError) -> Bool {
        try recovery.readOn(number, bytes) { header, payload in
            switch header.kind {
            case .groupCreated, .groupRemoved:
                var reader = ByteReader(payload)
                guard let record = try? GroupRecord(from: &reader) else { return }
                onRecord(
                    header.kind == .groupCreated
                        ? .groupCreated(header.group, record.replica)
                        : .groupRemoved(header.group, isFormerMember: record.isFormerMember))
            case .boot, .roster, .identity, .nodeLists, .logStart: break
            case .checkpoint:
                var reader = ByteReader(payload)
                guard let checkpoint = try? Checkpoint(from: &reader) else { return }
                onRecord(
                    .checkpoint(
                        header.group, checkpoint.record.replica, checkpoint.hardState,
                        base: checkpoint.base, snapshot: checkpoint.snapshot,
                        isReset: checkpoint.isReset))
            case .hardState:
                onRecord(
                    .hardState(
                        header.group, term: header.term, vote: NodeID(UInt32(header.count))))
            case .entries:
                onRecord(
                    .entries(
                        header.group, first: header.index, term: header.term,
                        hashes: LogFollower.hashes(payload, count: header.count)))
            case .rewritten:
                onRecord(
                    .rewritten(
                        header.group, first: header.index, term: header.term,
                        hashes: LogFollower.hashes(payload, count: header.count)))
            }
        }
    }

    private static func hashes(_ payload: UnsafeRawBufferPointer, count: Int) -> [UInt64] {
        var hashes: [UInt64] = []
        hashes.reserveCapacity(count)
        var offset = 0
        for _ in 0..<count {
            let size = LogFormat.entryHeaderSize + EntryRun.payloadCount(payload, at: offset)
            let bytes = UnsafeRawBufferPointer(rebasing: payload[offset..<(offset + size)])
            let isWithheld = bytes[4] == EntryKind.withheld.rawValue
            hashes.append(isWithheld ? 0 : LogFormat.checksum(bytes, seed: 0))
            offset += size
        }
        return hashes
    }
}
