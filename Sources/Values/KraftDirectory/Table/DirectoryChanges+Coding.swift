import KraftMachines
import KraftRouting
import RaftCore

/// The encoding of the records that differ between two versions of the directory's table. The
/// directory's leader sends it to nodes whose copy is stale, and a snapshot of the directory holds
/// the whole table in this form.
///
/// The first byte names one of four layouts. The shortest layout that can hold the changes is used.
extension DirectoryChanges: BinaryCodable {
    /// More than any table takes.
    package static let sizeLimitBytes: Int = 1 << 30
    /// The policy, and the records of nodes, keyspaces, groups and removed groups.
    private static let plain: UInt8 = 1
    /// The plain layout, followed by the keyspaces' settings and first epochs, and the groups'
    /// founders and anchors.
    private static let extended: UInt8 = 2
    /// The extended layout, followed by the deletions.
    private static let withDeletions: UInt8 = 3
    /// The layout with deletions, followed by the horizon.
    private static let withHorizon: UInt8 = 4

    private var layout: UInt8 {
        guard horizon == TableHorizon() else { return DirectoryChanges.withHorizon }
        guard deletionsVersion == Epoch(0) else { return DirectoryChanges.withDeletions }
        return hasAdditions ? DirectoryChanges.extended : DirectoryChanges.plain
    }

    private var hasAdditions: Bool {
        keyspaces.contains { $0.settings != KeyspaceSettings() || $0.firstEpoch != .first }
            || groups.contains { !$0.founders.isEmpty || $0.isAnchored }
    }

    package func encode(into writer: inout ByteWriter) {
        let layout: UInt8 = layout
        writer.write(layout)
        writer.write(from)
        writer.write(to)
        writer.write(optional: policy) { $1.encode(into: &$0) }
        writer.write(policyVersion)
        writer.write(list: nodes) { $1.encode(into: &$0) }
        writer.write(list: keyspaces) { $1.encode(into: &$0) }
        writer.write(list: groups) { $1.encode(into: &$0) }
        writer.write(list: removed) { $1.encode(into: &$0) }
        guard layout != DirectoryChanges.plain else { return }
        for keyspace in keyspaces {
            keyspace.settings.encode(into: &writer)
            writer.write(keyspace.firstEpoch)
        }
        for group in groups {
            writer.write(group.founders)
            writer.write(flag: group.isAnchored)
        }
        guard layout >= DirectoryChanges.withDeletions else { return }
        writer.write(deletionsVersion)
        writer.write(list: deletions) { $1.encode(into: &$0) }
        if layout == DirectoryChanges.withHorizon { horizon.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let format = try reader.read(UInt8.self)
        guard (DirectoryChanges.plain...DirectoryChanges.withHorizon).contains(format) else {
            throw ByteReader.Malformed()
        }
        self.init(from: try reader.readEpoch(), to: try reader.readEpoch())
        policy = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try PlacementPolicy(from: &reader)
        }
        policyVersion = try reader.readEpoch()
        nodes = try reader.readList(upTo: DirectoryLimits.nodes) {
            reader throws(ByteReader.Malformed) in
            try NodeRecord(from: &reader)
        }
        keyspaces = try reader.readList(upTo: DirectoryLimits.keyspaces) {
            reader throws(ByteReader.Malformed) in try KeyspaceRecord(from: &reader)
        }
        groups = try reader.readList(upTo: DirectoryLimits.groups) {
            reader throws(ByteReader.Malformed) in
            try GroupRecord(from: &reader)
        }
        removed = try reader.readList(upTo: DirectoryLimits.removedGroups) {
            reader throws(ByteReader.Malformed) in try RemovedGroup(from: &reader)
        }
        if format != DirectoryChanges.plain {
            for index in keyspaces.indices {
                keyspaces[index].settings = try KeyspaceSettings(from: &reader)
                keyspaces[index].firstEpoch = try reader.readEpoch()
            }
            for index in groups.indices {
                groups[index].founders = try reader.readNodes()
                groups[index].isAnchored = try reader.readBit()
            }
        }
        if format >= DirectoryChanges.withDeletions {
            deletionsVersion = try reader.readEpoch()
            deletions = try reader.readList(upTo: DirectoryLimits.deletions) {
                reader throws(ByteReader.Malformed) in try Deletion(from: &reader)
            }
        }
        if format == DirectoryChanges.withHorizon { horizon = try TableHorizon(from: &reader) }
        guard format == layout, isPossible else { throw ByteReader.Malformed() }
    }

    /// Whether `DirectoryTable.changes(since:)` could have produced these changes: each list is
    /// sorted, and each record's version is after `from` and not after `to`.
    private var isPossible: Bool {
        let isPolicySound = policy == nil ? policyVersion == Epoch(0) : isNew(policyVersion)
        return from <= to && isPolicySound
            && (horizon == TableHorizon() || from < to && horizon.latest < to)
            && (deletionsVersion == Epoch(0) ? deletions.isEmpty : isNew(deletionsVersion))
            && DirectoryChanges.isSorted(deletions)
            && DirectoryChanges.isSorted(nodes) && nodes.allSatisfy { isNew($0.version) }
            && DirectoryChanges.isSorted(keyspaces) && keyspaces.allSatisfy { isNew($0.version) }
            && DirectoryChanges.isSorted(groups) && groups.allSatisfy { isNew($0.version) }
            && DirectoryChanges.isSorted(removed) && removed.allSatisfy { isNew($0.version) }
    }

    private func isNew(_ version: Epoch) -> Bool { from < version && version <= to }

    private static func isSorted(_ records: [some Keyed]) -> Bool {
        zip(records, records.dropFirst()).allSatisfy { $0.key < $1.key }
    }
}
