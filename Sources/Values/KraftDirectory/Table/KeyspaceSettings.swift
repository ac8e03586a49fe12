import KraftMachines
import KraftRouting
import RaftCore

/// Where a keyspace differs from the cluster's policy. `PlacementPolicy` explains the settings; nil takes its
/// value.
public struct KeyspaceSettings: Hashable, Sendable {
    public var copies: Int?
    public var splitSizeBytes: UInt64?
    public var leastSplitLoad: UInt64?
    public var mergeAfter: Nanoseconds?
    public var isDividing: Bool?

    public init(
        copies: Int? = nil, splitSizeBytes: UInt64? = nil, leastSplitLoad: UInt64? = nil,
        mergeAfter: Nanoseconds? = nil, isDividing: Bool? = nil
    ) {
        (self.copies, self.splitSizeBytes) = (copies, splitSizeBytes)
        (self.leastSplitLoad, self.mergeAfter) = (leastSplitLoad, mergeAfter)
        self.isDividing = isDividing
    }

    /// The first setting that makes no sense; nil if all do.
    public var fault: String? { applied(to: PlacementPolicy()).fault }

    func applied(to policy: PlacementPolicy) -> PlacementPolicy {
        var policy = policy
        policy.copies = copies ?? policy.copies
        policy.splitSizeBytes = splitSizeBytes ?? policy.splitSizeBytes
        policy.leastSplitLoad = leastSplitLoad ?? policy.leastSplitLoad
        policy.mergeAfter = mergeAfter ?? policy.mergeAfter
        policy.isDividing = isDividing ?? policy.isDividing
        return policy
    }
}

extension KeyspaceSettings: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        for number in [
            copies.map { UInt64(clamping: $0) }, splitSizeBytes, leastSplitLoad,
            mergeAfter?.rawValue,
        ] {
            // A number that can't be read would halt the directory.
            writer.write(optional: number) { $0.write(compact: min($1, 1 << 62 - 1)) }
        }
        writer.write(optional: isDividing) { $0.write(flag: $1) }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func number() throws(ByteReader.Malformed) -> UInt64? {
            try reader.readBit() ? reader.readCompact() : nil
        }
        self.init(
            copies: try number().map { Int($0) }, splitSizeBytes: try number(),
            leastSplitLoad: try number(), mergeAfter: try number().map { Nanoseconds($0) })
        if try reader.readBit() { isDividing = try reader.readBit() }
    }
}

/// A keyspace as a program wants it to begin.
public struct NewKeyspace: Hashable, Sendable {
    var record: KeyspaceRecord
    var groups: [GroupShape]

    public var name: GroupName { record.name }

    /// - `first`: its groups are called like the keyspace, with a dot and a number.
    public init(_ name: GroupName, first: Router, settings: KeyspaceSettings = KeyspaceSettings()) {
        record = KeyspaceRecord(name, kind: first.kind, placement: first.placement)
        record.settings = settings
        groups = first.parts.map { GroupShape($0.group, part: $0.part) }
    }
}

extension NewKeyspace: BinaryCodable {
    public func encode(into writer: inout ByteWriter) {
        record.encode(into: &writer)
        record.settings.encode(into: &writer)
        writer.write(list: groups) { $1.encode(into: &$0) }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        record = try KeyspaceRecord(from: &reader)
        record.settings = try KeyspaceSettings(from: &reader)
        groups = try reader.readList(upTo: DirectoryLimits.groups) {
            reader throws(ByteReader.Malformed) in try GroupShape(from: &reader)
        }
    }
}
