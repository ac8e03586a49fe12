import KraftEngineTypes
import KraftMachines
import RaftCore

/// Encodes the groups of a node's health report (`NodeCondition`) by hand, as one field of bytes.
/// `Codable` takes microseconds for each field, and a report may have thousands of groups with
/// about thirty fields each.
///
/// The layout is fixed. A later release that says more about groups must add another field to the
/// report.
@propertyWrapper
package struct PackedGroups: Codable, Sendable {
    package var wrappedValue: [NodeCondition.Group]

    package init(wrappedValue: [NodeCondition.Group]) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws {
        let bytes = try decoder.singleValueContainer().decode([UInt8].self)
        wrappedValue = try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var groups: [NodeCondition.Group] = []
            while reader.remaining > 0 { groups.append(try reader.unpackGroup()) }
            return groups
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var writer = ByteWriter()
        for group in wrappedValue { writer.pack(group) }
        var container = encoder.singleValueContainer()
        try container.encode(writer.bytes)
    }
}

extension ByteWriter {
    fileprivate mutating func pack(_ group: NodeCondition.Group) {
        writeString(group.name)
        writeString(group.state.rawValue)
        write(group.leader.rawValue)
        write(group.term)
        write(group.commit)
        write(group.applied)
        write(group.last)
        write(UInt8(group.members.count))
        for member in group.members {
            write(member.node.rawValue)
            writeString(member.kind)
            writeString(member.state.rawValue)
            write(member.match)
            write(member.lag)
        }
        pack(group.faultReason) { $0.writeString($1) }
        pack(group.divergence) { $0.writeString($1) }
        pack(group.leaderless) { $0.write($1) }
        pack(group.size) {
            $0.write(Int64($1.keyCount))
            $0.write(Int64($1.byteCount))
        }
        pack(group.commandCount) { $0.write($1) }
    }

    private mutating func pack<Value>(_ value: Value?, _ body: (inout ByteWriter, Value) -> Void) {
        write(UInt8(value == nil ? 0 : 1))
        if let value { body(&self, value) }
    }
}

extension ByteReader {
    fileprivate mutating func unpackGroup() throws -> NodeCondition.Group {
        try NodeCondition.Group(
            name: unpackText(), state: ReplicaState(rawValue: unpackText()),
            leader: NodeID(rawValue: read()), term: read(),
            commit: read(), applied: read(), last: read(),
            members: (0..<read(UInt8.self)).map { _ in try unpackMember() },
            faultReason: unpackPresence() ? unpackText() : nil,
            divergence: unpackPresence() ? unpackText() : nil,
            leaderless: unpackPresence() ? read(UInt64.self) : nil,
            size: unpackPresence() ? unpackSize() : nil,
            commandCount: unpackPresence() ? read(UInt64.self) : nil)
    }

    private mutating func unpackMember() throws -> NodeCondition.Member {
        try NodeCondition.Member(
            node: NodeID(rawValue: read()), kind: unpackText(),
            state: ReplicaState(rawValue: unpackText()), match: read(),
            lag: read())
    }

    private mutating func unpackSize() throws -> NodeCondition.Size {
        try NodeCondition.Size(
            keyCount: Int(clamping: read(Int64.self)), byteCount: Int(clamping: read(Int64.self)))
    }

    private mutating func unpackText() throws -> String { try readString(limit: remaining) }

    private mutating func unpackPresence() throws -> Bool {
        let flag = try read(UInt8.self)
        guard flag <= 1 else { throw Malformed() }
        return flag == 1
    }
}
