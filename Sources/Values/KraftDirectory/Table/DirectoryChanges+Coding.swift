import KraftMachines
import KraftRouting
import RaftCore

extension DirectoryChanges: BinaryCodable {
    /// Older nodes refuse a newer format, and keep their table until they are updated.
    private static let format: UInt8 = 1

    public func encode(into writer: inout ByteWriter) {
        writer.write(DirectoryChanges.format)
        writer.write(from)
        writer.write(to)
        writer.write(optional: policy) { $1.encode(into: &$0) }
        writer.write(policyVersion)
        writer.write(list: nodes) { $1.encode(into: &$0) }
        writer.write(list: keyspaces) { $1.encode(into: &$0) }
        writer.write(list: groups) { $1.encode(into: &$0) }
        writer.write(list: removed) { $1.encode(into: &$0) }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard try reader.read(UInt8.self) == DirectoryChanges.format else {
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
        guard isPossible else { throw ByteReader.Malformed() }
    }

    private var isPossible: Bool {
        let isPolicySound = policy == nil ? policyVersion == Epoch(0) : isNew(policyVersion)
        return from <= to && isPolicySound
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
