import KraftRouting
import RaftCore

/// Describes one replica of a group in the node's write-ahead log. It is the payload of the
/// `groupCreated` and `groupRemoved` records, and part of each `Checkpoint`. Recovery learns from
/// it which groups the node has.
struct GroupRecord: Hashable {
    var name: GroupName
    /// Distinguishes groups that use the same name one after another.
    var incarnation: UInt64
    var replica: ReplicaID
    /// The members before the group's first entry.
    var base: Membership
    /// For a removal: the group still exists on other nodes, without this one.
    var isFormerMember = false
    /// The replica was added as a witness, which votes but stores no data.
    var isWitness = false
    /// The replica may have lost something it acknowledged, so it must be replaced.
    var isDamaged = false
    /// Nil unless the group was split off another one.
    var origin: GroupOrigin?

    private static let formerFlag: UInt8 = 1
    private static let witnessFlag: UInt8 = 2
    private static let damagedFlag: UInt8 = 4
    private static let originFlag: UInt8 = 8

    var encoded: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeString(name.string)
        writer.write(incarnation)
        writer.write(position: replica.added)
        writer.write(
            (isFormerMember ? GroupRecord.formerFlag : 0)
                | (isWitness ? GroupRecord.witnessFlag : 0)
                | (isDamaged ? GroupRecord.damagedFlag : 0)
                | (origin == nil ? 0 : GroupRecord.originFlag))
        base.encode(into: &writer)
        guard let origin else { return }
        writer.write(origin.parent.rawValue)
        writer.write(origin.index.rawValue)
    }
}

extension GroupRecord: BinaryCodable {
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let string = try reader.readString(limit: GroupName.lengthLimit)
        guard let name = GroupName(string) else { throw ByteReader.Malformed() }
        self.name = name
        incarnation = try reader.readNumber()
        replica = ReplicaID(added: try reader.readPosition())
        let known =
            GroupRecord.formerFlag | GroupRecord.witnessFlag | GroupRecord.damagedFlag
            | GroupRecord.originFlag
        let flags = try reader.readFlags(known: known)
        isFormerMember = flags & GroupRecord.formerFlag != 0
        isWitness = flags & GroupRecord.witnessFlag != 0
        isDamaged = flags & GroupRecord.damagedFlag != 0
        base = try Membership(from: &reader)
        guard flags & GroupRecord.originFlag != 0 else { return }
        let parent = GroupID(try reader.read(UInt64.self))
        let origin = GroupOrigin(parent: parent, index: LogIndex(try reader.readNumber()))
        guard origin.index > .zero else { throw ByteReader.Malformed() }
        self.origin = origin
    }
}

/// The split that created a group. The group's log begins after the index of the parent's split
/// entry. Its first state is a part of the parent's state, so only the parent's replicas can create
/// it.
struct GroupOrigin: Hashable, Sendable {
    var parent: GroupID
    var index: LogIndex

    /// The end of the group's first state. No entry of the group has this term.
    var position: EntryPosition { EntryPosition(index: index, term: .zero) }
}
