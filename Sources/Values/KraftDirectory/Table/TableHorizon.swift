import KraftMachines
import KraftRouting
import RaftCore

/// The versions up to which the directory's table has forgotten its past. It is also the entry of the
/// directory's log that raises them.
///
/// A node deletes a replica only if the table says that its group was removed, and never because the
/// table lacks the group. So `HorizonPlanner` waits until no node has one.
package struct TableHorizon: Hashable, Sendable {
    /// Covers the tombstones of removed groups.
    var groups = Epoch(0)
    /// Covers the records of nodes that have left.
    var nodes = Epoch(0)

    var latest: Epoch { max(groups, nodes) }

    func merged(with other: TableHorizon) -> TableHorizon {
        TableHorizon(groups: max(groups, other.groups), nodes: max(nodes, other.nodes))
    }
}

extension TableHorizon: BinaryCodable {
    /// No other entry of the directory begins with this byte.
    private static let tag: UInt8 = 160

    package func encode(into writer: inout ByteWriter) {
        writer.write(TableHorizon.tag)
        writer.write(groups)
        writer.write(nodes)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard try reader.read(UInt8.self) == TableHorizon.tag else { throw ByteReader.Malformed() }
        self.init(groups: try reader.readEpoch(), nodes: try reader.readEpoch())
    }
}

extension Directory {
    /// Raises the table's horizon. A repeated command changes nothing.
    package mutating func apply(horizon: TableHorizon) -> DirectoryReply {
        change { directory throws(Refusal) in
            guard horizon.latest < directory.table.version else {
                throw Refusal(.badRequest, "the table hasn't reached the version \(horizon.latest)")
            }
            let old: TableHorizon = directory.table.horizon
            directory.table.forget(upTo: horizon)
            return directory.table.horizon != old
        }
    }
}
