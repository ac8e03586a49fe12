import KraftRouting
import RaftCore

/// Identifies one snapshot of one group. It has the same file name on every node.
///
/// One replica captures a snapshot, and others get exact copies, so the same name always means the
/// same bytes. If two replicas capture the same index, the nonce tells their snapshots apart.
public struct SnapshotName: Hashable, Sendable {
    public var group: GroupID
    /// The last entry included in the state.
    public var position: EntryPosition
    /// A random number that seeds all checksums inside the file.
    public var nonce: UInt64

    public init(group: GroupID, position: EntryPosition, nonce: UInt64) {
        self.group = group
        self.position = position
        self.nonce = nonce
    }

    public static let fileSuffix = ".snap"

    /// `<group>-<index>-<term>-<nonce>.snap`, where each number has 16 hexadecimal digits.
    public var fileName: String {
        let numbers = [group.rawValue, position.index.rawValue, position.term.rawValue, nonce]
        return numbers.map(\.hexDigits).joined(separator: "-") + SnapshotName.fileSuffix
    }

    /// Nil for file names that aren't snapshots.
    public init?(fileName: String) {
        guard fileName.hasSuffix(SnapshotName.fileSuffix) else { return nil }
        let parts = fileName.dropLast(SnapshotName.fileSuffix.count).split(
            separator: "-", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { UInt64($0, radix: 16) }
        guard parts.count == 4, numbers.count == 4 else { return nil }
        self.init(
            group: GroupID(numbers[0]),
            position: EntryPosition(index: LogIndex(numbers[1]), term: Term(numbers[2])),
            nonce: numbers[3])
        // Accepts only the canonical spelling, so that a name stands for exactly one file.
        guard self.fileName == fileName else { return nil }
    }
}

/// A snapshot that is durable on this node, and its size.
public struct SnapshotReference: Hashable, Sendable {
    public var name: SnapshotName
    /// The size of the whole file.
    public var byteCount: UInt64

    public init(name: SnapshotName, byteCount: UInt64) {
        self.name = name
        self.byteCount = byteCount
    }
}
