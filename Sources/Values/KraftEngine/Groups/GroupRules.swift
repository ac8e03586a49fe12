import KraftRouting
import RaftCore

/// Replicated state that changes how a group's later commands are applied. Needs `FormatVersion.withGroupRules`.
struct GroupRules: Hashable, Sendable {
    /// The least that is added to log indexes to get versions: see `Descriptor.versionBase`.
    private(set) var versionBase: UInt64 = 0
    /// Nil while commands may write any key. Otherwise they may write only those that the group owns, which are
    /// these until it has a descriptor.
    var confinement: KeyPart?

    mutating func skipVersions(upTo time: GroupTime, at index: LogIndex) {
        let version = time.firstUnusedVersion
        if version > index.rawValue { versionBase = max(versionBase, version - index.rawValue) }
    }
}

extension GroupTime {
    /// No group has given out this version by this time, because none applies 1,024 entries a millisecond. Until the
    /// year 2248 it is exact as a number in JavaScript.
    package var firstUnusedVersion: UInt64 { milliseconds << 10 }
}

extension GroupRules: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(versionBase)
        writer.write(UInt8(confinement == nil ? 0 : 1))
        confinement?.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        versionBase = try reader.readNumber()
        if try reader.readFlag() { confinement = try KeyPart(from: &reader) }
    }
}
