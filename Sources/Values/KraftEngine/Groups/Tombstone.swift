import KraftRouting
import RaftCore

/// One fact that a node remembers about a removed replica. It keeps the node from creating that
/// replica again, without the votes and entries that it had.
struct Tombstone: Hashable {
    enum Key: Hashable {
        case name(GroupName)
        case group(GroupID)
        case changes(GroupName)
    }

    enum Fact: Hashable {
        /// The group has ended. The next group of its name must get a higher incarnation.
        case ended(GroupName, incarnation: UInt64)
        /// This replica was removed from the node. Neither it nor an older one may come back.
        case former(GroupID, ReplicaID)
        /// How the last changes of members ended in a group that this node was removed from. It
        /// isn't logged.
        case changes(GroupName, [Membership.FinishedChange])
    }

    /// While the tombstone is needed.
    enum Need: Hashable {
        /// The log doesn't say what the tombstone is for, or it is for one of `EngineConfiguration.firstGroups`.
        case always
        /// While any node has a group of this name, or a group that may have taken its keys. A program
        /// creates the first groups of a keyspace whenever it opens it, unless they have tombstones.
        case name(GroupName)
        /// While any node has the group, or could repeat the split that has made it.
        case split(GroupOrigin)
        /// No more. In the log, this voids the earlier tombstones of the same key.
        case over
    }

    var fact: Fact
    var need: Need = .always

    var key: Key {
        switch fact {
        case .ended(let name, _): .name(name)
        case .former(let id, _): .group(id)
        case .changes(let name, _): .changes(name)
        }
    }

    /// Whether this says more than another tombstone of the same key.
    func isLater(than other: Tombstone) -> Bool {
        switch (fact, other.fact) {
        case (.ended(_, let own), .ended(_, let their)): own > their
        case (.former(_, let own), .former(_, let their)): own > their
        default: false
        }
    }

    var isLogged: Bool { if case .changes = fact { false } else { true } }

    /// About what it takes in the log.
    var sizeBytes: Int {
        switch (fact, need) {
        case (.ended(let name, _), _), (_, .name(let name)):
            name.string.utf8.count + 32
        default: 48
        }
    }
}

extension GroupRecord {
    /// The tombstones that this record of a removal stands for.
    ///
    /// - Parameter mayExpire: Whether they can be forgotten. The record's header has this in its `count`.
    func tombstones(of id: GroupID, mayExpire: Bool) -> [Tombstone] {
        var need: Tombstone.Need = mayExpire ? .name(name) : .always
        let ended = Tombstone(fact: .ended(name, incarnation: incarnation), need: need)
        // A group that was split off is remembered by its id too. Its parent may replay the split
        // after a restart, which must not bring the removed child back.
        if let origin, mayExpire { need = .split(origin) }
        let former = Tombstone(fact: .former(id, replica), need: need)
        guard !isFormerMember else { return [former] }
        return origin == nil ? [ended] : [ended, former]
    }
}

extension Tombstone: BinaryCodable {
    private enum FactTag: UInt8 { case ended, former }
    private enum NeedTag: UInt8 { case always, name, split, over }

    /// Writes the fact without a tag, as all formats store it.
    func encodeFact(into writer: inout ByteWriter) {
        switch fact {
        case .ended(let name, let incarnation):
            writer.writeString(name.string)
            writer.write(incarnation)
        case .former(let id, let replica):
            writer.write(id.rawValue)
            writer.write(position: replica.added)
        case .changes: preconditionFailure("the outcomes of changes aren't stored")
        }
    }

    static func readEnded(from reader: inout ByteReader) throws(ByteReader.Malformed) -> Fact {
        .ended(try readName(from: &reader), incarnation: try reader.readNumber())
    }

    static func readFormer(from reader: inout ByteReader) throws(ByteReader.Malformed) -> Fact {
        .former(GroupID(try reader.read(UInt64.self)), ReplicaID(added: try reader.readPosition()))
    }

    private static func readName(from reader: inout ByteReader) throws(ByteReader.Malformed)
        -> GroupName
    {
        let string: String = try reader.readString(limit: GroupName.lengthLimit)
        guard let name = GroupName(string) else { throw ByteReader.Malformed() }
        return name
    }

    var isEnded: Bool { if case .ended = fact { true } else { false } }

    func encode(into writer: inout ByteWriter) {
        writer.write((isEnded ? FactTag.ended : .former).rawValue)
        encodeFact(into: &writer)
        switch need {
        case .always: writer.write(NeedTag.always.rawValue)
        case .over: writer.write(NeedTag.over.rawValue)
        case .name(let name):
            writer.write(NeedTag.name.rawValue)
            // The fact of an ended group has the name already.
            if !isEnded { writer.writeString(name.string) }
        case .split(let origin):
            writer.write(NeedTag.split.rawValue)
            writer.write(origin.parent.rawValue)
            writer.write(origin.index.rawValue)
        }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch FactTag(rawValue: try reader.read()) {
        case .ended: fact = try Tombstone.readEnded(from: &reader)
        case .former: fact = try Tombstone.readFormer(from: &reader)
        case nil: throw ByteReader.Malformed()
        }
        guard let tag = NeedTag(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        switch tag {
        case .always: need = .always
        case .over: need = .over
        case .name:
            if case .ended(let name, _) = fact {
                need = .name(name)
            } else {
                need = .name(try Tombstone.readName(from: &reader))
            }
        case .split:
            let parent = GroupID(try reader.read(UInt64.self))
            need = .split(GroupOrigin(parent: parent, index: LogIndex(try reader.readNumber())))
        }
    }

    static func writeAll(_ tombstones: [Tombstone], into writer: inout ByteWriter) {
        writer.write(UInt32(tombstones.count))
        for tombstone in tombstones { tombstone.encode(into: &writer) }
    }

    // Every item takes some bytes, so a wrong count fails at the end of the bytes.
    static func readAll(from reader: inout ByteReader) throws(ByteReader.Malformed) -> [Tombstone] {
        var tombstones: [Tombstone] = []
        for _ in 0..<(try reader.read(UInt32.self)) {
            tombstones.append(try Tombstone(from: &reader))
        }
        return tombstones
    }
}
