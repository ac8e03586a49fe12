import KraftMachines
import KraftRouting
import RaftCore

/// A keyspace's overrides of the cluster's policy. A nil field inherits the policy's value.
/// `PlacementPolicy` explains each setting.
public struct KeyspaceSettings: Hashable, Sendable {
    /// How many replicas each of the keyspace's groups has.
    public var copies: Int?
    /// The size above which a group is split.
    public var splitSizeBytes: UInt64?
    /// The requests per second below which a group is never split for its load.
    public var leastSplitLoad: UInt64?
    /// How long two neighbours must stay small and quiet before they are merged.
    public var mergeAfter: Nanoseconds?
    /// Whether groups are split and merged automatically.
    public var isDividing: Bool?

    /// Creates a keyspace's overrides of the cluster's policy. Nil leaves a setting to the policy.
    public init(
        copies: Int? = nil, splitSizeBytes: UInt64? = nil, leastSplitLoad: UInt64? = nil,
        mergeAfter: Nanoseconds? = nil, isDividing: Bool? = nil
    ) {
        (self.copies, self.splitSizeBytes) = (copies, splitSizeBytes)
        (self.leastSplitLoad, self.mergeAfter) = (leastSplitLoad, mergeAfter)
        self.isDividing = isDividing
    }

    /// A message about the first invalid setting; nil if all settings are valid.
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
            // Clamp the number, because a number that can't be decoded would halt the directory.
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

/// The description of a keyspace to create: its name, its settings and its first groups.
public struct NewKeyspace: Hashable, Sendable {
    var record: KeyspaceRecord
    var groups: [GroupDescriptor]

    public var name: GroupName { record.name }

    /// Describes a keyspace.
    ///
    /// - Parameters:
    ///   - name: The keyspace's name.
    ///   - first: The initial router. Its groups must have names such as `name.1`.
    ///   - settings: The overrides of the cluster's policy.
    public init(_ name: GroupName, first: Router, settings: KeyspaceSettings = KeyspaceSettings()) {
        record = KeyspaceRecord(name, kind: first.kind, placement: first.placement)
        record.settings = settings
        groups = first.parts.map { GroupDescriptor($0.group, part: $0.part) }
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
            reader throws(ByteReader.Malformed) in try GroupDescriptor(from: &reader)
        }
    }
}
