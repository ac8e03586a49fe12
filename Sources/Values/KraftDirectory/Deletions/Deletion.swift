import KraftMachines
import KraftRouting
import RaftCore

/// The table's record of a keyspace that is being deleted. See docs/decisions/0044-conductor.md.
///
/// The record begins in the same entry as the deletion's plan. While it exists, no node opens the
/// keyspace, and the directory doesn't create one of that name. It goes when the plan has ended, and
/// no group of the keyspace can acknowledge a write any more.
package struct Deletion: Hashable, Sendable {
    package enum Stage: UInt8, Sendable {
        /// The groups are being sealed, and finish the transactions that they share with other keyspaces.
        case sealing = 1
        /// The groups take no writes, and no other keyspace needs them.
        case sealed
        /// The groups are removed without a seal, so they take writes until their nodes hear of that.
        case forced
    }

    /// Any `size` of these nodes may be a majority of a removed group.
    struct Quorum: Hashable, Sendable {
        var nodes: [NodeID]
        var size: Int
    }

    /// The most quorums of one deletion.
    static let quorumLimit: Int = 64

    package var keyspace: GroupName
    package var plan: PlanID
    package var stage: Stage
    /// The version of the table at which the deletion began.
    var began: Epoch
    /// Those of the groups that were removed without a seal.
    var quorums: [Quorum] = []
}

extension Deletion: Keyed { var key: GroupName { keyspace } }

extension Deletion {
    func encode(into writer: inout ByteWriter) {
        writer.write(keyspace)
        writer.write(compact: plan.rawValue)
        writer.write(stage.rawValue)
        writer.write(began)
        writer.write(quorums)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (keyspace, plan) = (try reader.readName(), PlanID(try reader.readCompact()))
        guard let stage = Stage(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        self.stage = stage
        began = try reader.readEpoch()
        quorums = try reader.readQuorums()
    }
}

extension ByteWriter {
    mutating func write(_ quorums: [Deletion.Quorum]) {
        write(list: quorums) { writer, quorum in
            writer.write(quorum.nodes)
            writer.write(compact: quorum.size)
        }
    }
}

extension ByteReader {
    mutating func readQuorums() throws(Malformed) -> [Deletion.Quorum] {
        try readList(upTo: Deletion.quorumLimit) { reader throws(Malformed) in
            let nodes = try reader.readList(upTo: DirectoryLimits.nodes) {
                reader throws(Malformed) in try reader.readNode()
            }
            return Deletion.Quorum(nodes: nodes, size: try reader.readCompact(upTo: nodes.count))
        }
    }
}

extension DirectoryTable {
    /// Groups at this epoch and above belong to a later keyspace of the same name, which a deletion
    /// must not touch. The table of a rebuilt directory may be older than such a keyspace.
    package func epochLimit(of deletion: Deletion) -> Epoch {
        DirectoryTable.epoch(
            after: (deletion.began.rawValue < generation ? deletion.began : version).next)
    }

    /// Whether a group's keyspace is being deleted, and has no more use for the group.
    package func isBeingDeleted(_ name: GroupName) -> Bool {
        group(name)?.keyspace.flatMap(deletion(of:)).map { $0.stage != .sealing } ?? false
    }

    /// Whether the nodes are creating or deleting their replicas of a group, which each does in its own time.
    package func isComingOrGoing(_ name: GroupName) -> Bool {
        group(name).map { !$0.founders.isEmpty || isBeingDeleted(name) } ?? wasRemoved(name)
    }

    /// Whether nodes act on a deletion. One from an old table waits until the rebuilt directory begins it again.
    package func isCurrent(_ deletion: Deletion) -> Bool {
        !isInherited(Epoch(deletion.plan.rawValue))
    }

    /// Whether a rebuilt directory has listed the groups of a later keyspace since.
    func hasOutlived(_ deletion: Deletion) -> Bool {
        guard deletion.began.rawValue < generation else { return false }
        let limit: Epoch = epochLimit(of: deletion)
        return groups(of: deletion.keyspace).contains { $0.epoch >= limit }
    }
}
