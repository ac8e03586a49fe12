import KraftRouting
import RaftCore

/// A command that changes which keys a group owns, like an admin command in TiKV. It is the payload
/// of a `keyRange` log entry, which `Engine.applyRangeOrder` applies on every replica.
///
/// Most orders name the epoch (the version of the group's key ranges) that they expect, so they
/// have no effect if they arrive late or twice. A `KeyPart`, or part, is a set of key ranges.
///
/// `split` and `give` contain the group's id at that time. A group that is recovered from one
/// replica gets a new id but applies the same log, and must come to the same children and
/// hand-overs.
enum RangeOrder: Hashable {
    /// The group keeps track of its keys from now on, and owns these.
    case own(KeyPart, at: Epoch)
    /// Like `own`, and the group's epoch also jumps to a later one.
    case raise(KeyPart, at: Epoch, to: Epoch)
    /// These keys get a group of their own. Without `keepsKinds`, a group
    /// with learners or witnesses refuses the order.
    case split(
        KeyPart, of: GroupID, to: GroupName, incarnation: UInt64, at: Epoch,
        keepsKinds: Bool = false)
    /// A majority of the child's members has the child's first state. This ends the split.
    case safe(child: GroupID)

    // A hand-over moves a part from one group, the giver, to another, the receiver. `give` and
    // `settle` are in the giver's log, the others in the receiver's. `at` is always the epoch of
    // the group whose log the order is in.

    /// These keys go to another group, which takes them only at `receiverEpoch`.
    case give(KeyPart, of: GroupID, to: GroupID, receiverEpoch: Epoch, at: Epoch)
    /// One piece of the part's data, numbered from 0. `stream` is the term of the giver's leader,
    /// because each leader starts again from the first piece.
    case piece(Int, [UInt8], of: HandOverID, stream: Term, at: Epoch)
    /// All pieces have been sent, so the receiver takes the part over.
    case absorb(Absorption)
    /// The receiver must never absorb the part.
    case decline(HandOverID, at: Epoch)
    /// The giver knows whether the receiver has absorbed the part, and ends the hand-over.
    case settle(HandOverID, Descriptor.Settlement)
    /// The receiver begins the next generation of its `Givers`.
    case retireGivers(at: Epoch)

    /// A backup is restored into the group.
    case restore(RestoreOrder)

    /// Later commands may write only keys that the group owns. Until the group tracks its keys, it
    /// owns the keys given here.
    case confine(KeyPart)
    /// The group was recovered at this time. It skips the versions and ids that lost entries may
    /// have given out.
    case skip(upTo: GroupTime)
    /// The group owns these keys from a later epoch on, and forgets any others. See `Reassignment`.
    case reassign(KeyPart, at: Epoch, to: Epoch)

    /// Only old entries have these two. See `Group.applyOldAudit`.
    case audit
    case auditFootprints
    /// Sets `AuditLevel.partitions` and the partition key, which may be undeclared.
    case auditPartitions(PartitionKey)
    /// Sets `AuditLevel.positions`, and the partition key unless the group has one.
    case auditPositions(PartitionKey, isInPlace: Bool)

    /// Sets `GroupRules.keepsNamedTimes`.
    case keepNamedTimes
    /// The group's clock moves to this time. Up to `milliseconds` of that are a `ClockJump`.
    case jump(to: GroupTime, milliseconds: UInt64)

    /// Whether the order would move keys into or out of the group.
    var movesKeys: Bool {
        switch self {
        case .raise, .split, .give, .piece, .absorb, .reassign: true
        default: false
        }
    }

    struct Absorption: Hashable {
        var id: HandOverID
        var part: KeyPart
        var stream: Term
        var pieceCount: Int
        /// No key in the part has a higher version.
        var version: UInt64
        /// The type of the giver's state machine. The receiver's leader refuses the order if its
        /// own machine has a different type.
        var machine: String
        var epoch: Epoch
        /// Nil only in old entries: see `Engine.absorbWithoutClocks`.
        var clocks: HandOverClocks?
    }

    /// Nil for anything that `encode` could not have written.
    static func decode(_ payload: UnsafeRawBufferPointer) -> RangeOrder? {
        var reader = ByteReader(payload)
        guard let order = try? RangeOrder(from: &reader), reader.remaining == 0 else { return nil }
        return order
    }
}

extension RangeOrder: BinaryCodable {
    private enum Kind: UInt8 {
        case own = 1
        case split, safe, give, piece, absorb, decline, settle, absorbWithClocks, raise
        case confine, skip, reassign, splitKeepingKinds, audit
        case restore = 16
        case auditFootprints, auditPartitions, retireGivers, keepNamedTimes, jump, auditPositions
    }

    static func isPiece(_ order: UnsafeRawBufferPointer) -> Bool {
        order.first == Kind.piece.rawValue
    }

    static func isAudit(_ order: UnsafeRawBufferPointer) -> Bool {
        order.first == Kind.audit.rawValue || order.first == Kind.auditFootprints.rawValue
            || order.first == Kind.auditPartitions.rawValue
            || order.first == Kind.auditPositions.rawValue
    }

    static func isRestriction(_ order: UnsafeRawBufferPointer) -> Bool {
        isAudit(order) || order.first == Kind.confine.rawValue
    }

    /// Writes the leader's time into an encoded order, if the order has a field for it.
    @inline(never)
    static func stamp(_ order: UnsafeMutableRawPointer, count: Int, _ time: GroupTime) {
        guard order.load(as: UInt8.self) == Kind.absorbWithClocks.rawValue else { return }
        EntryStamp.write(time, to: order + count - EntryStamp.size)
    }

    func encode(into writer: inout ByteWriter) {
        /// Writes the common prefix of the orders that say which keys a group owns.
        func begin(_ kind: Kind, _ part: KeyPart, at epoch: Epoch) {
            writer.write(kind.rawValue)
            writer.write(epoch.rawValue)
            part.encode(into: &writer)
        }
        switch self {
        case .own(let part, let epoch): begin(.own, part, at: epoch)
        case .raise(let part, let epoch, let later):
            begin(.raise, part, at: epoch)
            writer.write(later.rawValue)
        case .reassign(let part, let epoch, let later):
            begin(.reassign, part, at: epoch)
            writer.write(later.rawValue)
        case .confine(let part):
            writer.write(Kind.confine.rawValue)
            part.encode(into: &writer)
        case .audit: writer.write(Kind.audit.rawValue)
        case .auditFootprints: writer.write(Kind.auditFootprints.rawValue)
        case .auditPartitions(let partitionKey):
            writer.write(Kind.auditPartitions.rawValue)
            partitionKey.encode(into: &writer)
        case .auditPositions(let partitionKey, let isInPlace):
            writer.write(Kind.auditPositions.rawValue)
            partitionKey.encode(into: &writer)
            writer.write(UInt8(isInPlace ? 1 : 0))
        case .keepNamedTimes: writer.write(Kind.keepNamedTimes.rawValue)
        case .jump(let time, let milliseconds):
            writer.write(Kind.jump.rawValue)
            writer.write(time.milliseconds)
            writer.write(milliseconds)
        case .skip(let time):
            writer.write(Kind.skip.rawValue)
            writer.write(time.milliseconds)
        case .split(let part, let parent, let name, let incarnation, let epoch, let keepsKinds):
            begin(keepsKinds ? .splitKeepingKinds : .split, part, at: epoch)
            writer.write(parent.rawValue)
            writer.writeString(name.string)
            writer.write(incarnation)
        case .safe(let child):
            writer.write(Kind.safe.rawValue)
            writer.write(child.rawValue)
        case .give(let part, let giver, let receiver, let receiverEpoch, let epoch):
            begin(.give, part, at: epoch)
            writer.write(giver.rawValue)
            writer.write(receiver.rawValue)
            writer.write(receiverEpoch.rawValue)
        case .piece(let number, let bytes, let id, let stream, let epoch):
            writer.write(Kind.piece.rawValue)
            writer.write(epoch.rawValue)
            id.encode(into: &writer)
            writer.write(stream.rawValue)
            writer.write(UInt64(number))
            writer.writeBlob(bytes)
        case .absorb(let absorption):
            writer.write((absorption.clocks == nil ? Kind.absorb : .absorbWithClocks).rawValue)
            absorption.encode(into: &writer)
            absorption.clocks?.encode(into: &writer)
        case .decline(let id, let epoch):
            writer.write(Kind.decline.rawValue)
            writer.write(epoch.rawValue)
            id.encode(into: &writer)
        case .settle(let id, let settlement):
            writer.write(Kind.settle.rawValue)
            id.encode(into: &writer)
            writer.write(settlement.rawValue)
        case .retireGivers(let epoch):
            writer.write(Kind.retireGivers.rawValue)
            writer.write(epoch.rawValue)
        case .restore(let order):
            writer.write(Kind.restore.rawValue)
            order.encode(into: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let kind = Kind(rawValue: try reader.read()) else { throw ByteReader.Malformed() }
        switch kind {
        case .own, .raise, .reassign, .split, .splitKeepingKinds, .give:
            let epoch = Epoch(try reader.readNumber())
            self = try RangeOrder(kind, try KeyPart(from: &reader), at: epoch, from: &reader)
        case .confine: self = .confine(try KeyPart(from: &reader))
        case .audit: self = .audit
        case .auditFootprints: self = .auditFootprints
        case .auditPartitions: self = .auditPartitions(try PartitionKey(from: &reader))
        case .auditPositions:
            self = .auditPositions(
                try PartitionKey(from: &reader), isInPlace: try reader.readFlag())
        case .keepNamedTimes: self = .keepNamedTimes
        case .jump:
            let time = GroupTime(milliseconds: try reader.readNumber())
            self = .jump(to: time, milliseconds: try reader.readNumber())
        case .skip:
            let milliseconds = try reader.readNumber()
            guard milliseconds < 1 << 48 else { throw ByteReader.Malformed() }
            self = .skip(upTo: GroupTime(milliseconds: milliseconds))
        case .safe: self = .safe(child: GroupID(try reader.read(UInt64.self)))
        case .piece:
            let epoch = Epoch(try reader.readNumber())
            let id = try HandOverID(from: &reader)
            let stream = Term(try reader.readNumber())
            let number = Int(try reader.readNumber())
            self = .piece(
                number, Array(try reader.readBlob()), of: id, stream: stream, at: epoch)
        case .absorb, .absorbWithClocks:
            var absorption = try Absorption(from: &reader)
            if kind == .absorbWithClocks { absorption.clocks = try HandOverClocks(from: &reader) }
            self = .absorb(absorption)
        case .decline:
            let epoch = Epoch(try reader.readNumber())
            self = .decline(try HandOverID(from: &reader), at: epoch)
        case .settle:
            let id = try HandOverID(from: &reader)
            guard let settlement = Descriptor.Settlement(rawValue: try reader.read()) else {
                throw ByteReader.Malformed()
            }
            self = .settle(id, settlement)
        case .retireGivers: self = .retireGivers(at: Epoch(try reader.readNumber()))
        case .restore: self = .restore(try RestoreOrder(from: &reader))
        }
    }

    /// Reads the rest of an order that says which keys a group owns.
    private init(
        _ kind: Kind, _ part: KeyPart, at epoch: Epoch, from reader: inout ByteReader
    ) throws(ByteReader.Malformed) {
        guard kind != .own else {
            self = .own(part, at: epoch)
            return
        }
        guard kind != .raise, kind != .reassign else {
            let later = Epoch(try reader.readNumber())
            guard later > epoch else { throw ByteReader.Malformed() }
            self =
                kind == .raise
                ? .raise(part, at: epoch, to: later) : .reassign(part, at: epoch, to: later)
            return
        }
        let group = GroupID(try reader.read(UInt64.self))
        if kind == .give {
            let receiver = GroupID(try reader.read(UInt64.self))
            self = .give(
                part, of: group, to: receiver, receiverEpoch: Epoch(try reader.readNumber()),
                at: epoch)
        } else {
            let string = try reader.readString(limit: GroupName.lengthLimit)
            guard let name = GroupName(string) else { throw ByteReader.Malformed() }
            self = .split(
                part, of: group, to: name, incarnation: try reader.readNumber(), at: epoch,
                keepsKinds: kind == .splitKeepingKinds)
        }
    }
}

extension RangeOrder.Absorption: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(epoch.rawValue)
        id.encode(into: &writer)
        part.encode(into: &writer)
        writer.write(stream.rawValue)
        writer.write(UInt64(pieceCount))
        writer.write(version)
        writer.writeString(machine)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        epoch = Epoch(try reader.readNumber())
        id = try HandOverID(from: &reader)
        part = try KeyPart(from: &reader)
        stream = Term(try reader.readNumber())
        pieceCount = Int(try reader.readNumber())
        version = try reader.readNumber()
        machine = try reader.readString(limit: NodeMessage.Compare.machineLimit)
    }
}
