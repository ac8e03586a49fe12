import KraftRouting
import RaftCore

/// Rewrites the log entries that `QuorumRecovery` copies into a group that continues with one
/// member, so that applying them gives the same state as before.
///
/// Membership entries become no-ops. That affects splits, because the members decide whether a
/// split takes effect, and the id of the child (the group that is split off). So a split that was
/// refused with the old members becomes a no-op too. The entry that ends a split gets the child's
/// id as the single member derives it. Otherwise later splits would be refused, and with them all
/// writes that were routed after those splits.
struct RecoveredEntries {
    /// A group that a split in these entries has made.
    struct Child {
        /// The child's record, as the only member will derive it.
        var record: GroupRecord
        var oldID: GroupID
        /// Whether this replica was among its first members.
        var wasHere: Bool
    }

    /// The payload of the no-ops written here. It isn't empty, because an empty no-op marks the
    /// start of a leader's term.
    private static let placeholder: [UInt8] = [0]

    private(set) var children: [Child] = []
    private let configurations: [Raft.Configuration]
    private let replica: Replica
    private let alone: Membership

    init(of group: RecoveredGroup, on node: NodeID, alone: Membership) {
        (configurations, self.alone) = (group.configurations, alone)
        replica = Replica(node, group.replica)
    }

    /// Rewrites one run: `count` consecutive entries from index `first` on. Call this for all runs
    /// of the log, in order.
    mutating func rewrite(_ run: UnsafeRawBufferPointer, first: LogIndex, count: Int) -> [UInt8] {
        var writer = ByteWriter(capacity: run.count)
        var start = 0
        for number in 0..<count {
            let payloadStart = start + LogFormat.entryHeaderSize
            let end = payloadStart + EntryRun.payloadCount(run, at: start)
            let other: (kind: EntryKind, payload: [UInt8])? =
                switch EntryKind(rawValue: run[start + 4]) {
                case .membership: (.noOp, RecoveredEntries.placeholder)
                case .keyRange:
                    rewrite(
                        RangeOrder.decode(.init(rebasing: run[payloadStart..<end])), first + number)
                default: nil
                }
            if let other {
                writer.write(UInt32(other.payload.count))
                writer.write(other.kind.rawValue)
                writer.write(raw: other.payload)
            } else {
                writer.write(raw: UnsafeRawBufferPointer(rebasing: run[start..<end]))
            }
            start = end
        }
        return writer.bytes
    }

    /// The replacement for an entry about key ranges; nil if the entry stays as it is.
    private mutating func rewrite(
        _ order: RangeOrder?, _ index: LogIndex
    ) -> (kind: EntryKind, payload: [UInt8])? {
        switch order {
        case .split(_, let parent, let name, let incarnation, _, let keepsKinds):
            guard let membership = configurations.last(where: { $0.index <= index })?.membership
            else { return nil }
            guard let members = membership.forChild(keepsKinds: keepsKinds) else {
                return (.noOp, RecoveredEntries.placeholder)
            }
            var record = GroupRecord(
                name: name, incarnation: incarnation, replica: .initial, base: members,
                origin: GroupOrigin(parent: parent, index: index))
            let oldID = Engine.groupID(record)
            record.base = alone
            children.append(
                Child(
                    record: record, oldID: oldID, wasHere: membership.position(of: replica) != nil))
            return nil
        case .safe(let id):
            guard let child = children.first(where: { $0.oldID == id }) else { return nil }
            var writer = ByteWriter()
            RangeOrder.safe(child: Engine.groupID(child.record)).encode(into: &writer)
            return (.keyRange, writer.bytes)
        default: return nil
        }
    }
}
