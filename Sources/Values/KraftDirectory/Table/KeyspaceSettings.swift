import KraftEngineTypes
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
    /// How many witnesses each group has besides its `copies`. A witness votes, but stores no data.
    /// Nil means one witness if `copies` is 2, and otherwise leaves witnesses to the operator.
    public var witnesses: Int?
    /// How many read replicas each group has, by the name of their datacenter. Those under `"*"`
    /// may be anywhere. A read replica is a learner: it stores and applies, but doesn't vote. Nil
    /// leaves learners to the operator.
    public var readReplicas: [String: Int]?  // ordered: sorted where the order matters

    /// The key of `readReplicas` that stands for any datacenter.
    static let anywhere: String = "*"
    /// The most members of a group, which leaves room for those that replace others.
    private static let memberLimit: Int = 12

    /// Creates a keyspace's overrides of the cluster's policy. Nil leaves a setting to the policy.
    public init(
        copies: Int? = nil, splitSizeBytes: UInt64? = nil, leastSplitLoad: UInt64? = nil,
        mergeAfter: Nanoseconds? = nil, isDividing: Bool? = nil
    ) {
        (self.copies, self.splitSizeBytes) = (copies, splitSizeBytes)
        (self.leastSplitLoad, self.mergeAfter) = (leastSplitLoad, mergeAfter)
        self.isDividing = isDividing
    }

    /// Creates the settings of a keyspace with witnesses or read replicas.
    @_disfavoredOverload
    public init(
        copies: Int? = nil, witnesses: Int? = nil,
        readReplicas: [String: Int]? = nil  // ordered: only stored
    ) {
        (self.copies, self.witnesses, self.readReplicas) = (copies, witnesses, readReplicas)
    }

    /// A message about the first invalid setting; nil if all settings are valid.
    public var fault: String? {
        let policy: PlacementPolicy = applied(to: PlacementPolicy())
        if let fault = policy.fault { return fault }
        guard (0..<policy.copies).contains(witnesses ?? 0) else {
            return
                "witnesses: 0 to \(policy.copies - 1), because they must be fewer than the copies"
        }
        let limit: Int = KeyspaceSettings.memberLimit
        for (datacenter, count) in readReplicaRules {
            guard (1...DirectoryLimits.datacenterBytes).contains(datacenter.utf8.count) else {
                return
                    "readReplicas: a datacenter's name has 1 to \(DirectoryLimits.datacenterBytes) bytes"
            }
            guard (1...limit).contains(count) else {
                return "readReplicas: 1 to \(limit) in each datacenter that is named"
            }
        }
        guard hasRoles, policy.copies + (witnesses ?? 1) + readReplicaCount > limit else {
            return nil
        }
        return "copies, witnesses and readReplicas: at most \(limit) together"
    }

    /// `readReplicas`, sorted by datacenter.
    package var readReplicaRules: [(datacenter: String, count: Int)] {
        readReplicas?.map { ($0.key, $0.value) }.sorted { $0.0 < $1.0 } ?? []
    }

    package var readReplicaCount: Int { readReplicas?.values.reduce(0, +) ?? 0 }

    /// Whether the settings say anything about witnesses or read replicas.
    var hasRoles: Bool { witnesses != nil || readReplicas != nil }
    /// Whether the settings name any witness or read replica.
    package var asksForRoles: Bool { witnesses ?? 0 > 0 || readReplicaCount > 0 }
    /// Whether placement decides which witnesses the keyspace's groups have.
    var placesWitnesses: Bool { witnesses != nil || copies == 2 }

    /// These settings as the successor of `old`. Placement must remove the witnesses and read
    /// replicas that only `old` asks for, and so can't leave them to the operator.
    func replacing(_ old: KeyspaceSettings) -> KeyspaceSettings {
        var settings: KeyspaceSettings = self
        if old.placesWitnesses, !placesWitnesses { settings.witnesses = 0 }
        if old.readReplicas != nil, readReplicas == nil {
            settings.readReplicas = [:]  // ordered: empty
        }
        return settings
    }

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
    /// Writes the settings in the form that the directory stores.
    public func encode(into writer: inout ByteWriter) {
        for number in [
            copies.map { UInt64(clamping: $0) }, splitSizeBytes, leastSplitLoad,
            mergeAfter?.rawValue,
        ] {
            // Clamp the number, because a number that can't be decoded would halt the directory.
            writer.write(optional: number) { $0.write(compact: min($1, 1 << 62 - 1)) }
        }
        writer.write((isDividing == nil ? 0 : 1) | (hasRoles ? KeyspaceSettings.rolesFollow : 0))
        if let isDividing { writer.write(flag: isDividing) }
        guard hasRoles else { return }
        writer.write(optional: witnesses) { $0.write(compact: min(max($1, 0), 255)) }
        writer.write(flag: readReplicas != nil)
        writer.write(list: readReplicaRules) { writer, rule in
            writer.write(compact: rule.datacenter)
            writer.write(compact: min(max(rule.count, 0), 255))
        }
    }

    /// The bit of the byte before `isDividing` that says that `witnesses` and `readReplicas` follow.
    private static let rolesFollow: UInt8 = 2

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        func number() throws(ByteReader.Malformed) -> UInt64? {
            try reader.readBit() ? reader.readCompact() : nil
        }
        self.init(
            copies: try number().map { Int($0) }, splitSizeBytes: try number(),
            leastSplitLoad: try number(), mergeAfter: try number().map { Nanoseconds($0) })
        let flags: UInt8 = try reader.read()
        guard flags < 4 else { throw ByteReader.Malformed() }
        if flags & 1 != 0 { isDividing = try reader.readBit() }
        guard flags & KeyspaceSettings.rolesFollow != 0 else { return }
        if try reader.readBit() { witnesses = try reader.readCompact(upTo: 255) }
        if try reader.readBit() { readReplicas = [:] }  // ordered: checked below
        let rules: [(String, Int)] = try reader.readList { reader throws(ByteReader.Malformed) in
            (try reader.readText(upTo: .max), try reader.readCompact(upTo: 255))
        }
        for (datacenter, count) in rules { readReplicas?[datacenter] = count }
        guard hasRoles, rules.elementsEqual(readReplicaRules, by: { $0.0 == $1.datacenter }) else {
            throw ByteReader.Malformed()
        }
    }
}

/// The description of a keyspace to create: its name, its settings and its first groups.
package struct NewKeyspace: Hashable, Sendable {
    var record: KeyspaceRecord
    var groups: [GroupDescriptor]

    package var name: GroupName { record.name }

    /// Describes a keyspace.
    ///
    /// - Parameters:
    ///   - name: The keyspace's name.
    ///   - first: The initial router. Its groups must have names such as `name.1`.
    ///   - settings: The overrides of the cluster's policy.
    package init(_ name: GroupName, first: Router, settings: KeyspaceSettings = KeyspaceSettings())
    {
        record = KeyspaceRecord(name, kind: first.kind, placement: first.placement)
        record.settings = settings
        groups = first.parts.map { GroupDescriptor($0.group, part: $0.part) }
    }

    /// The same keyspace with this partition key.
    package func declaring(_ partitionKey: PartitionKey) -> NewKeyspace {
        var keyspace: NewKeyspace = self
        keyspace.record.partitionKey = partitionKey
        return keyspace
    }
}

extension NewKeyspace: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        record.encode(into: &writer)
        record.settings.encode(into: &writer)
        writer.write(list: groups) { $1.encode(into: &$0) }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        record = try KeyspaceRecord(from: &reader)
        record.settings = try KeyspaceSettings(from: &reader)
        groups = try reader.readList(upTo: DirectoryLimits.groups) {
            reader throws(ByteReader.Malformed) in try GroupDescriptor(from: &reader)
        }
    }
}
