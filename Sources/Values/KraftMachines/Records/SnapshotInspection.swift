/// Tries whether the records of one snapshot can be decoded, while the snapshot is written. It skips
/// those that the previous inspection has passed, and needs five bytes for each record.
///
/// `@unchecked Sendable`: it belongs to the thread that writes the snapshot, until that has ended.
package final class SnapshotInspection: @unchecked Sendable {
    /// A set of digests with linear probing. The low half of a digest picks the slot, which holds the
    /// high half.
    private struct Digests {
        private var slots: [UInt32]

        init(capacity: Int) { slots = Array(repeating: 0, count: capacity + capacity / 4 + 1) }

        private func find(_ digest: UInt64) -> (index: Int, tag: UInt32) {
            let tag: UInt32 = max(1, UInt32(digest >> 32))
            var index: Int = Int(UInt32(truncatingIfNeeded: digest)) % slots.count
            while slots[index] != 0, slots[index] != tag {
                index = index + 1 < slots.count ? index + 1 : 0
            }
            return (index, tag)
        }

        func contains(_ digest: UInt64) -> Bool { slots[find(digest).index] != 0 }

        mutating func insert(_ digest: UInt64) {
            let (index, tag): (Int, UInt32) = find(digest)
            slots[index] = tag
        }
    }

    struct Failure: Error, CustomStringConvertible {
        let key: [UInt8]

        var description: String {
            "the record \(KeyAudit.quoted(key)) can't be decoded by its own type, so the log is "
                + "kept until the record is overwritten, or set aside"
        }
    }

    /// Keys of about this size go into one entry.
    private static let entrySizeBytes: Int = 8 << 10
    /// The next inspection finds the rest.
    private static let entryLimit: Int = 64

    let decodes: Bool
    let isCompact: Bool
    private var known: Digests
    private var passed = Digests(capacity: 0)
    private var unreadable: [(keys: [[UInt8]], sizeBytes: Int)] = []

    /// - Parameter earlier: An inspection of the same group that has ended.
    /// - Parameter decodes: False lets all records pass.
    /// - Parameter isCompact: Whether to write `CompactRecords`, as a group does that judges footprints.
    package init(
        after earlier: SnapshotInspection?, decodes: Bool = true, isCompact: Bool = false
    ) {
        self.isCompact = isCompact
        self.decodes = decodes
        known = earlier?.passed ?? Digests(capacity: 0)
    }

    /// The commands that set the unreadable records aside.
    package var entries: [[UInt8]] { unreadable.map { KeyRuleEntry.setAside($0.keys).entry } }

    var failure: Failure? { unreadable.first.map { Failure(key: $0.keys[0]) } }

    func begin(recordCount: Int) { passed = Digests(capacity: recordCount) }
    func end() { known = Digests(capacity: 0) }

    func inspect(_ record: StoredRecord, canDecode: () -> Bool) {
        guard decodes else { return }
        let digest: UInt64 = record.summary.digest
        guard !known.contains(digest), !canDecode() else { return passed.insert(digest) }
        if unreadable.last?.sizeBytes ?? .max > Self.entrySizeBytes {
            guard unreadable.count < Self.entryLimit else { return }
            unreadable.append(([], 0))
        }
        unreadable[unreadable.count - 1].keys.append(Array(record.key))
        unreadable[unreadable.count - 1].sizeBytes += record.key.count + 3
    }
}

/// A snapshot that can try whether it will be readable.
package protocol InspectableSnapshot: StateSnapshot {
    mutating func attach(_ inspection: SnapshotInspection)
}

extension StateSnapshot {
    /// The snapshot, for a replica that will restore it while others still hold the values. It fails
    /// if the inspection finds an unreadable record.
    package func inspected(by inspection: SnapshotInspection) -> any StateSnapshot {
        guard var snapshot = self as? any InspectableSnapshot else { return self }
        snapshot.attach(inspection)
        return snapshot
    }
}
