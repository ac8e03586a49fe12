import KraftMachines
import RaftCore

// Conditional writes that `ifVersion` can't express, such as HTTP's `If-Match` with several tags.
// `VersionCondition` is the condition, and `GuardedCommand` wraps a command of the store in it.

/// A set of versions that a key must have, or must not have. Version 0 means that the key has no
/// value.
package struct VersionCondition: Hashable, Sendable {
    /// The limit of versions that a condition names.
    package static let versionLimit = 256

    /// Whether `versions` are those that the key must not have.
    private(set) var isNegated: Bool
    private(set) var versions: [LogIndex]

    package static func oneOf(_ versions: [LogIndex]) -> VersionCondition {
        VersionCondition(isNegated: false, versions: versions)
    }

    package static func noneOf(_ versions: [LogIndex]) -> VersionCondition {
        VersionCondition(isNegated: true, versions: versions)
    }

    package func holds(for version: LogIndex) -> Bool { versions.contains(version) != isNegated }

    /// The condition that holds if both do.
    package func and(_ other: VersionCondition) -> VersionCondition {
        if !isNegated { return .oneOf(versions.filter(other.holds)) }
        if !other.isNegated { return other.and(self) }
        return .noneOf(versions + other.versions)
    }

    package var isAlwaysTrue: Bool { isNegated && versions.isEmpty }

    /// The `ifVersion` of a command that means the same; nil if there is none.
    package var ifVersion: LogIndex? {
        guard !isNegated, versions.allSatisfy({ $0 == versions.first }) else { return nil }
        // An empty list never holds. Neither does this version, because no log is that long.
        return versions.first ?? LogIndex(.max)
    }
}

// The bytes of a guarded command in the log, little-endian:
//
//     offset  size
//     0       1     15
//     1       1     0: the key must have one of the versions; 1: none of them
//     2       2     the number of versions, at most 256
//     4       8 n   the versions
//     …             a command, see `CommandView`; nothing follows

/// A command that takes effect only if its key's version meets a condition. Otherwise the reply is
/// `conflict`.
package struct GuardedCommand: Hashable, Sendable {
    static let mark: UInt8 = 15

    package let condition: VersionCondition
    package let command: KeyValueStore.Command

    package init(_ command: KeyValueStore.Command, if condition: VersionCondition) {
        precondition(condition.versions.count <= VersionCondition.versionLimit, "too many versions")
        (self.command, self.condition) = (command, condition)
    }

    /// Decodes a guarded command without copying its key and value. Nil for bytes that aren't
    /// exactly one such command.
    static func view(_ bytes: UnsafeRawBufferPointer) -> (VersionCondition, CommandView)? {
        var reader = ByteReader(bytes)
        guard let condition = try? readCondition(from: &reader),
            let rest = try? reader.read(count: reader.remaining), let command = CommandView(rest)
        else { return nil }
        return (condition, command)
    }

    private static func readCondition(
        from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> VersionCondition {
        guard try reader.read(UInt8.self) == mark else { throw ByteReader.Malformed() }
        let (kind, count) = (try reader.read(UInt8.self), Int(try reader.read(UInt16.self)))
        guard kind <= 1, count <= VersionCondition.versionLimit else {
            throw ByteReader.Malformed()
        }
        var versions: [LogIndex] = []
        for _ in 0..<count { versions.append(LogIndex(try reader.read())) }
        return kind == 0 ? .oneOf(versions) : .noneOf(versions)
    }
}

extension GuardedCommand: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(GuardedCommand.mark)
        writer.write(UInt8(condition.isNegated ? 1 : 0))
        writer.write(UInt16(condition.versions.count))
        for version in condition.versions { writer.write(version.rawValue) }
        command.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        condition = try GuardedCommand.readCondition(from: &reader)
        command = try KeyValueStore.Command(from: &reader)
    }
}

extension KeyValueStore {
    mutating func apply(
        _ command: CommandView, if condition: VersionCondition, at context: ApplyContext
    ) -> Reply {
        // Check the lock first, because the transaction that holds it may change the version.
        if hasLocks, lock(on: command.key) != nil { return .locked }
        let location = findLiving(command.key, hash: table.hash(of: command.key), at: context)
        let actual = location.map { table.version(at: $0) } ?? .zero
        guard condition.holds(for: actual) else { return .conflict(.version(actual: actual)) }
        return apply(command, at: context)
    }
}
