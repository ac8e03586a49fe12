import KraftRouting
import RaftCore

/// A record in the node's shared write-ahead log that holds all of one group's Raft state, except
/// the entries after `base`. It replaces the group's earlier records, so recovery can start from it
/// and older segment files can be freed. It names the group's snapshot, but contains no user data.
///
/// The engine writes a checkpoint when the group's log is compacted, when another replica's
/// snapshot is installed (`isReset`), and before it frees the segment with the last checkpoint.
struct Checkpoint: Hashable {
    /// The group's name, replica id and initial members.
    var record: GroupRecord
    var hardState: HardState
    /// The last entry that was compacted away; `.start` if there is none.
    var base: EntryPosition
    /// The configuration at `base`, or a later committed one, and its index in the log. No earlier
    /// configuration can come back.
    var configuration: Raft.Configuration
    /// The state after the entries up to `base`. Nil only for `base == .start`, and on a witness,
    /// which has no state.
    var snapshot: SnapshotReference?
    /// All entries before this record are void. The log starts over after `base`.
    var isReset: Bool
    /// Replaces the baselines of all earlier records, even if it is nil.
    var baseline: ReplayBaseline?
    /// See `Engine+ExpiryMarks`.
    var expiryMark: Int64?
}

extension Checkpoint: BinaryCodable {
    private static let resetFlag: UInt8 = 1
    private static let snapshotFlag: UInt8 = 2
    private static let baselineFlag: UInt8 = 4
    private static let expiryFlag: UInt8 = 8

    func encode(into writer: inout ByteWriter) {
        record.encode(into: &writer)
        writer.write(hardState.term.rawValue)
        writer.write(hardState.vote.rawValue)
        writer.write(position: base)
        writer.write(configuration.index.rawValue)
        configuration.membership.encode(into: &writer)
        let flags: UInt8 =
            (isReset ? Checkpoint.resetFlag : 0)
            | (snapshot == nil ? 0 : Checkpoint.snapshotFlag)
            | (baseline == nil ? 0 : Checkpoint.baselineFlag)
        writer.write(expiryMark == nil ? flags : flags | Checkpoint.expiryFlag)
        baseline?.encode(into: &writer)
        if let expiryMark { writer.write(expiryMark) }
        guard let snapshot else { return }
        writer.write(snapshot.name.group.rawValue)
        writer.write(position: snapshot.name.position)
        writer.write(snapshot.name.nonce)
        writer.write(snapshot.byteCount)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        record = try GroupRecord(from: &reader)
        let term = Term(try reader.readNumber())
        hardState = HardState(term: term, vote: NodeID(try reader.read(UInt32.self)))
        base = try reader.readPosition()
        let index = LogIndex(try reader.readNumber())
        configuration = .init(index: index, membership: try Membership(from: &reader))
        let flags = try reader.readFlags(
            known: Checkpoint.resetFlag | Checkpoint.snapshotFlag | Checkpoint.baselineFlag
                | Checkpoint.expiryFlag)
        isReset = flags & Checkpoint.resetFlag != 0
        if flags & Checkpoint.baselineFlag != 0 { baseline = try ReplayBaseline(from: &reader) }
        if flags & Checkpoint.expiryFlag != 0 { expiryMark = try reader.read(Int64.self) }
        guard flags & Checkpoint.snapshotFlag != 0 else { return }
        let group = GroupID(try reader.read(UInt64.self))
        let position = try reader.readPosition()
        snapshot = SnapshotReference(
            name: SnapshotName(group: group, position: position, nonce: try reader.read()),
            byteCount: try reader.readNumber())
        // The snapshot may be newer than the compacted entries, but never older.
        guard position.index >= base.index else { throw ByteReader.Malformed() }
    }
}
