import KraftRouting
import RaftCore

/// Replicated settings of a group: the offset of its keys' versions, and the keys that its
/// commands may write. Log entries change them, so all replicas apply later commands alike.
struct GroupRules: Hashable, Sendable {
    /// A version is a log index plus an offset. The offset is the greater of this value and
    /// `Descriptor.versionBase`. Never decreases.
    private(set) var versionBase: UInt64 = 0
    /// Nil while commands may write any key. Otherwise commands may write only the keys that the
    /// group owns. Until the group has a `Descriptor` of its key ranges, this value says which keys
    /// it owns.
    var confinement: KeyPart?
    /// By which rules a `KeyAudit` judges commands. Never falls. Unless it is off, the state records
    /// the type of its records.
    var auditLevel: AuditLevel = .off
    /// What the group's commands are judged by. Undeclared below `AuditLevel.partitions`. Once it is
    /// declared, it never changes.
    var partitionKey: PartitionKey = .undeclared
    /// Whether the keyspace was created without its `partitionKey`. A program that declares none may then
    /// still run the group, and some of the group's borders may lie inside partitions.
    var isDeclaredInPlace: Bool = false
    /// How far the group's clock is ahead of the wall clocks.
    var clockLeadMilliseconds: UInt64 = 0
    /// The value of `ApplyContext.keepsNamedTimes`.
    var keepsNamedTimes: Bool = false

    /// The rules of another group that adopts this group's snapshot. An audit of footprints goes with
    /// the data, because the state machine's part of the snapshot may depend on it.
    ///
    /// - Parameter partitionKey: What the other group's keyspace was created with. The data needs no conversion for it.
    func ofAdopter(declaring partitionKey: PartitionKey) -> GroupRules {
        // The adopter's leader logs a later level, once its own cluster has the format for that.
        let inherited: AuditLevel = auditLevel >= .footprints ? min(auditLevel, .partitions) : .off
        return GroupRules(
            auditLevel: partitionKey.isDeclared ? .partitions : inherited,
            partitionKey: partitionKey,
            clockLeadMilliseconds: clockLeadMilliseconds, keepsNamedTimes: keepsNamedTimes)
    }

    /// Raises the offset so that versions from `index` on exceed all that were issued before
    /// `time`. After a recovery, this keeps the versions of lost writes from being issued again.
    mutating func skipVersions(upTo time: GroupTime, at index: LogIndex) {
        let version = time.firstUnusedVersion
        if version > index.rawValue { versionBase = max(versionBase, version - index.rawValue) }
    }
}

extension GroupTime {
    /// A version above all that any group has issued by this time, because no group applies 1,024
    /// entries a millisecond. Until the year 2248, a JavaScript number holds it exactly.
    package var firstUnusedVersion: UInt64 { milliseconds << 10 }
}

extension GroupRules: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(versionBase)
        let lead: UInt8 = clockLeadMilliseconds > 0 ? 8 : 0
        let times: UInt8 = keepsNamedTimes ? 32 : 0
        let inPlace: UInt8 = isDeclaredInPlace ? 128 : 0
        writer.write(auditLevel.flags | (confinement == nil ? 0 : 1) | lead | times | inPlace)
        confinement?.encode(into: &writer)
        if auditLevel >= .partitions { partitionKey.encode(into: &writer) }
        if lead != 0 { writer.write(clockLeadMilliseconds) }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        versionBase = try reader.readNumber()
        let flags: UInt8 = try reader.read()
        guard let level = AuditLevel(flags: flags) else { throw ByteReader.Malformed() }
        auditLevel = level
        if flags & 1 != 0 { confinement = try KeyPart(from: &reader) }
        keepsNamedTimes = flags & 32 != 0
        if auditLevel >= .partitions { partitionKey = try PartitionKey(from: &reader) }
        isDeclaredInPlace = flags & 128 != 0
        guard !isDeclaredInPlace || auditLevel >= .positions && partitionKey.isDeclared else {
            throw ByteReader.Malformed()
        }
        guard flags & 8 != 0 else { return }
        clockLeadMilliseconds = try reader.readNumber()
        guard clockLeadMilliseconds > 0 else { throw ByteReader.Malformed() }
    }
}

extension AuditLevel {
    /// The level's bits in the encoding of `GroupRules`. Each level adds one.
    fileprivate var flags: UInt8 {
        switch self {
        case .off: 0
        case .writes: 2
        case .footprints: 2 | 4
        case .partitions: 2 | 4 | 16
        case .positions: 2 | 4 | 16 | 64
        }
    }

    fileprivate init?(flags: UInt8) {
        let own: UInt8 = flags & AuditLevel.current.flags
        self.init(rawValue: UInt8(own.nonzeroBitCount))
        guard self.flags == own else { return nil }
    }
}
