import KraftRouting
import RaftCore

/// Replicated settings of a group: the offset of its keys' versions, and the keys that its
/// commands may write. Log entries change them, so all replicas apply later commands alike. Needs
/// `FormatVersion.withGroupRules`.
struct GroupRules: Hashable, Sendable {
    /// A version is a log index plus an offset. The offset is the greater of this value and
    /// `Descriptor.versionBase`. Never decreases.
    private(set) var versionBase: UInt64 = 0
    /// Nil while commands may write any key. Otherwise commands may write only the keys that the
    /// group owns. Until the group has a `Descriptor` of its key ranges, this value says which keys
    /// it owns.
    var confinement: KeyPart?
    /// Whether commands are subject to a `KeyAudit`, and the state records the type of its records.
    /// Needs `FormatVersion.withProgramVersions`.
    var isAudited: Bool = false
    /// Whether the audit follows the `KeyRule`. Needs `FormatVersion.withFootprints`.
    var judgesFootprints: Bool = false
    /// Whether the audit gives the verdicts of format 8. Needs `FormatVersion.withPartitionKeys`.
    var followsFormat8: Bool = false
    /// What the keyspace was created with. Undeclared unless `followsFormat8`.
    var partitionKey: PartitionKey = .undeclared
    /// How far the group's clock is ahead of the wall clocks. Needs `FormatVersion.withWallTime`.
    var clockLeadMilliseconds: UInt64 = 0
    /// The value of `ApplyContext.keepsNamedTimes`. Needs `FormatVersion.withNamedTimes`.
    var keepsNamedTimes: Bool = false

    /// The rules of another group that adopts this group's snapshot. The audit of format 7 goes with
    /// the data, because it marks a snapshot that earlier formats may be unable to read.
    ///
    /// - Parameter partitionKey: That of the other group's machine. The data needs no conversion for it.
    func ofAdopter(declaring partitionKey: PartitionKey) -> GroupRules {
        let judges: Bool = judgesFootprints || partitionKey.isDeclared
        return GroupRules(
            isAudited: judges, judgesFootprints: judges,
            followsFormat8: followsFormat8 || partitionKey.isDeclared, partitionKey: partitionKey,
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
        let audit: UInt8 = (isAudited ? 2 : 0) | (judgesFootprints ? 4 : 0)
        let lead: UInt8 = clockLeadMilliseconds > 0 ? 8 : 0
        let format8: UInt8 = (followsFormat8 ? 16 : 0) | (keepsNamedTimes ? 32 : 0)
        writer.write(audit | (confinement == nil ? 0 : 1) | lead | format8)
        confinement?.encode(into: &writer)
        if followsFormat8 { partitionKey.encode(into: &writer) }
        if lead != 0 { writer.write(clockLeadMilliseconds) }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        versionBase = try reader.readNumber()
        let flags: UInt8 = try reader.read()
        guard flags < 64 else { throw ByteReader.Malformed() }
        isAudited = flags & 2 != 0
        judgesFootprints = flags & 4 != 0
        if flags & 1 != 0 { confinement = try KeyPart(from: &reader) }
        followsFormat8 = flags & 16 != 0
        keepsNamedTimes = flags & 32 != 0
        if followsFormat8 { partitionKey = try PartitionKey(from: &reader) }
        guard flags & 8 != 0 else { return }
        clockLeadMilliseconds = try reader.readNumber()
        guard clockLeadMilliseconds > 0 else { throw ByteReader.Malformed() }
    }
}
