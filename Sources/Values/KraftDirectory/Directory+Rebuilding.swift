import KraftMachines
import KraftRouting
import RaftCore

/// Begins a directory with the table of a lost one. See docs/decisions/0079-placement-at-size.md.
///
/// The rebuilt directory is another group of the same name. Its incarnation is also the first
/// version of its table, and is far above all versions of the lost one.
extension DirectoryTable {
    /// No directory gets this far by counting its changes.
    private static let leastRebuiltVersion: UInt64 = 1 << 30
    /// More changes than a lost directory can have made without any node learning of them.
    private static let versionGap: UInt64 = 1 << 20

    package var isRebuilt: Bool { version.rawValue >= DirectoryTable.leastRebuiltVersion }

    /// The incarnation of a directory that replaces all those with versions and incarnations up to
    /// `highest`. The time orders it after rebuilt directories that nobody remembers, and the node
    /// tells apart those that are rebuilt from the same table.
    package static func incarnation(after highest: UInt64, unixSeconds: UInt64, on node: NodeID)
        -> UInt64
    {
        max(highest + versionGap, unixSeconds, leastRebuiltVersion) + UInt64(node.rawValue)
            % versionGap
    }

    /// Whether the directory of this incarnation, whose table this is, has yet to get the lost one's.
    package func awaitsRebuilding(incarnation: UInt64) -> Bool {
        incarnation >= DirectoryTable.leastRebuiltVersion && !isRebuilt
    }

    /// The incarnation of a rebuilt directory, and 0 for the first one. Only versions of one generation
    /// can be compared.
    package var generation: UInt64 { isRebuilt ? group(.directory)?.incarnation ?? 0 : 0 }

    /// Whether this table's directory has replaced the one of this incarnation.
    package func supersedes(_ incarnation: UInt64) -> Bool { incarnation < generation }

    /// Whether a record of this version has come from a lost directory's table, and so may be outdated.
    package func isInherited(_ version: Epoch) -> Bool { version.rawValue < generation }

    /// The log entries that give this table to a rebuilt directory. No plan carries over.
    ///
    /// - Parameter living: The nodes that answer. They are members, whatever this table says.
    /// - Parameter departed: The nodes that have left the cluster, or were expelled.
    package func rebuildingEntries(
        for id: GroupID, incarnation: UInt64, living: [NodeID], departed: [NodeID], sizeBytes: Int
    ) -> [[UInt8]] {
        var table: DirectoryTable = self
        table.advance(to: Epoch(incarnation))
        table.set(policy.withoutRebalanceLimits)
        for var node in nodes
        where node.mode == .leaving || node.mode == .left && living.contains(node.id) {
            node.mode = .active
            table.put(node)
        }
        for id in departed {
            var node: NodeRecord = self.node(id) ?? NodeRecord(id, address: "")
            node.mode = .left
            table.put(node)
        }
        table.put(
            GroupRecord(
                name: .directory, id: id, incarnation: incarnation, keyspace: nil, part: nil,
                epoch: .first,
                isPinned: true, copies: group(.directory)?.copies ?? PlacementPolicy().copies))
        var writer = ByteWriter()
        table.changes(since: Epoch(0)).encode(into: &writer)
        let bytes: [UInt8] = writer.bytes
        return stride(from: 0, to: bytes.count, by: sizeBytes - 1).map { start in
            let end: Int = min(bytes.count, start + sizeBytes - 1)
            return [(end == bytes.count ? TablePiece.last : .more).rawValue] + bytes[start..<end]
        }
    }
}

/// The first byte of an entry with a piece of a table. No `DirectoryCommand` begins with it.
enum TablePiece: UInt8 {
    case more = 128
    case last

    init?(entry: UnsafeRawBufferPointer) { self.init(rawValue: entry.first ?? 0) }
}

extension Directory {
    mutating func apply(_ piece: TablePiece, _ bytes: some Sequence<UInt8>) -> DirectoryReply {
        guard !table.isRebuilt else { return .refused(Refusal(.conflict, "it is rebuilt already")) }
        arrivingTable += bytes
        guard piece == .last || arrivingTable.count > DirectoryChanges.sizeLimitBytes else {
            return .done(at: table.version)
        }
        var rebuilt = Directory()
        guard
            let changes = arrivingTable.withUnsafeBytes({ DirectoryChanges(entry: $0) }),
            rebuilt.table.take(changes)
        else {
            arrivingTable = []
            return .refused(Refusal(.badRequest, "the table can't be decoded"))
        }
        self = rebuilt
        return .done(at: table.version)
    }
}
