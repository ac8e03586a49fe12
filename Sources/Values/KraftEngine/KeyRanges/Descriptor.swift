import KraftRouting
import RaftCore

/// A group's replicated record of the keys that it owns, and of any keys that it is giving to or
/// receiving from another group.
///
/// A keyspace is divided among groups, and at most one group may serve a key at any time. Routers
/// work from cached tables that may be stale, so the group itself has the last word. Its epoch
/// rises whenever its keys change, and it refuses requests that were routed at another epoch.
///
/// Only entries of the group's log change the descriptor (see `RangeOrder`). Each entry names the
/// epoch or the hand-over that it expects. An entry therefore has no effect if it arrives late,
/// twice, or from a coordinator that has been replaced.
///
/// Keys move in two ways. A split cuts off a part, which is a set of key ranges, and makes it a new
/// group on the same nodes. A hand-over moves a part from a giver to an existing receiver:
/// 1. `give`: the giver cuts the part off. Nobody serves those keys until the hand-over is decided.
/// 2. `stage`: the receiver stores the part's data, piece by piece.
/// 3. `absorb` or `decline`: the receiver decides. Either raises its epoch, which rules out the
///    other.
/// 4. `settle`: the giver learns the decision, and forgets the part or takes it back.
///
/// The descriptor holds no data and sends nothing, so `HandOverSearchTests` can explore every order
/// of these events.
struct Descriptor: Hashable, Sendable {
    private(set) var owned: KeyPart
    /// Never falls. Rises with every change of `owned`, and when a hand-over is declined or
    /// settled.
    private(set) var epoch: Epoch
    private(set) var outgoing: Outgoing?
    private(set) var incoming: Incoming?
    private var givers = Givers()
    /// Added to log indexes to get versions, so that a key's version doesn't fall when the key
    /// moves to a group with a shorter log.
    private(set) var versionBase: UInt64 = 0

    /// A part that was cut off and isn't yet known to be absorbed.
    struct Outgoing: Hashable, Sendable {
        var id: HandOverID
        var part: KeyPart
        var receiver: GroupID
        /// The receiver absorbs the part only at this epoch.
        var receiverEpoch: Epoch
        /// No key in the part has a higher version.
        var version: UInt64
    }

    /// A part of which some pieces have arrived. The group doesn't own it yet.
    struct Incoming: Hashable, Sendable {
        var id: HandOverID
        /// The term of the giver's leader that sends the pieces. The next leader starts again from
        /// the first piece, because it may use a different piece size.
        var stream: Term
        var pieceCount: Int
    }

    /// The state of a hand-over, as the receiver sees it.
    enum Answer: UInt8, Hashable, Sendable {
        case staged, taken, declined

        /// How the giver ends the hand-over; nil if it must go on. The part may be taken back only
        /// once the receiver can no longer absorb it.
        var settlement: Settlement? {
            switch self {
            case .staged: nil
            case .taken: .forget
            case .declined: .takeBack
            }
        }
    }

    enum Settlement: UInt8, Hashable, Sendable { case forget, takeBack }

    /// Why an order has no effect.
    enum Rejection: Error, Hashable, Sendable {
        /// The group isn't at the epoch that the order expects.
        case stale
        /// Another change, such as a hand-over or a split, is in progress.
        case busy
        /// The group doesn't own the part, or the part is empty.
        case notOwned
    }

    init(owned: KeyPart, epoch: Epoch) {
        self.owned = owned
        self.epoch = epoch
    }

    /// Jumps to a later epoch, with the same keys.
    mutating func raise(to later: Epoch) throws(Rejection) {
        guard outgoing == nil, incoming == nil else { throw .busy }
        epoch = max(epoch, later)
    }

    /// Replaces the owned keys with `part`, and moves to the epoch `later`. Returns the keys that
    /// the group no longer owns.
    mutating func reassign(
        _ part: KeyPart, at expected: Epoch, to later: Epoch
    ) throws(Rejection) -> KeyPart {
        guard epoch == expected else { throw .stale }
        guard outgoing == nil else { throw .busy }
        guard part.placement == owned.placement else { throw .notOwned }
        defer { (owned, epoch, incoming) = (part, later, nil) }
        return owned.subtracting(part)
    }

    // MARK: Splitting

    /// Cuts off a part that becomes a new group. Returns that group's descriptor.
    mutating func split(off part: KeyPart, at expected: Epoch) throws(Rejection) -> Descriptor {
        try cut(part, at: expected)
        var child = Descriptor(owned: part, epoch: epoch)
        child.versionBase = versionBase
        return child
    }

    private mutating func cut(_ part: KeyPart, at expected: Epoch) throws(Rejection) {
        guard epoch == expected else { throw .stale }
        guard outgoing == nil else { throw .busy }
        guard part.placement == owned.placement, !part.isEmpty, part.isSubset(of: owned) else {
            throw .notOwned
        }
        owned = owned.subtracting(part)
        epoch = epoch.next
        // A partly staged part can't be absorbed at the new epoch.
        incoming = nil
    }

    // MARK: Giving

    /// Cuts off a part that will go to `receiver`.
    ///
    /// - `giver`: this group's id.
    /// - `version`: the highest version of a key here.
    mutating func give(
        _ part: KeyPart, by giver: GroupID, at expected: Epoch, to receiver: GroupID,
        at receiverEpoch: Epoch, version: UInt64
    ) throws(Rejection) {
        try cut(part, at: expected)
        outgoing = Outgoing(
            id: HandOverID(giver: giver, epoch: epoch), part: part, receiver: receiver,
            receiverEpoch: receiverEpoch, version: version)
    }

    /// Ends a hand-over that the receiver has absorbed or declined. Returns false if that hand-over
    /// isn't in progress.
    mutating func settle(_ id: HandOverID, _ settlement: Settlement) -> Bool {
        guard let outgoing, outgoing.id == id else { return false }
        if settlement == .takeBack { owned = owned.union(outgoing.part) }
        self.outgoing = nil
        epoch = epoch.next
        return true
    }

    // MARK: Taking

    /// Counts a piece of a part as staged. False if it isn't the next one.
    ///
    /// - `number`: from 0.
    mutating func stage(
        _ number: Int, of id: HandOverID, stream: Term, at expected: Epoch
    ) throws(Rejection) -> Bool {
        guard epoch == expected else { throw .stale }
        guard outgoing == nil, incoming.map({ $0.id == id }) ?? givers.hasRoom(for: id.giver) else {
            throw .busy
        }
        if number == 0, stream > incoming?.stream ?? .zero {
            incoming = Incoming(id: id, stream: stream, pieceCount: 0)
        }
        guard let incoming, incoming.stream == stream, incoming.pieceCount == number else {
            return false
        }
        self.incoming?.pieceCount += 1
        return true
    }

    /// How many givers the group has taken keys from since it last retired them.
    var recentGiverCount: Int { givers.recentCount }
    var giverCount: Int { givers.count }

    /// Whether the group has absorbed this part, as far as it remembers.
    func hasTaken(_ id: HandOverID) -> Bool { givers.contains(id) }

    /// Whether the group can no longer tell how a hand-over has ended that expected it at this epoch.
    /// It must then neither absorb nor decline the part.
    func hasForgotten(_ id: HandOverID, at expected: Epoch) -> Bool {
        expected < givers.horizon && !givers.contains(id)
    }

    /// Makes room for further givers: see `Givers`.
    mutating func retireGivers(at expected: Epoch) throws(Rejection) {
        guard epoch == expected else { throw .stale }
        givers.retire(at: epoch)
    }

    /// Takes over a part whose pieces are all staged. Nil if some are missing.
    ///
    /// - `version`: the highest version in the part.
    /// - `index`: of the entry that orders this.
    mutating func absorb(
        _ part: KeyPart, _ id: HandOverID, stream: Term, pieceCount: Int, version: UInt64,
        index: LogIndex, at expected: Epoch
    ) -> Answer? {
        if givers.contains(id) { return .taken }
        guard epoch == expected else { return .declined }
        guard incoming == Incoming(id: id, stream: stream, pieceCount: pieceCount),
            part.placement == owned.placement, part.isDisjoint(with: owned)
        else { return nil }
        owned = owned.union(part)
        // The epoch also rises above the giver's. If several groups are reported to own a key, the
        // highest epoch then identifies the latest owner.
        epoch = max(epoch, id.epoch).next
        incoming = nil
        raiseVersions(above: version, at: index)
        givers.insert(id)
        return .taken
    }

    /// Makes sure that entries after `index` get versions above `version`.
    mutating func raiseVersions(above version: UInt64, at index: LogIndex) {
        if version > index.rawValue { versionBase = max(versionBase, version - index.rawValue) }
    }

    /// Makes sure that a part is never absorbed, unless it already was.
    mutating func decline(_ id: HandOverID, at expected: Epoch) -> Answer {
        if givers.contains(id) { return .taken }
        guard epoch == expected else { return .declined }
        epoch = epoch.next
        incoming = nil
        return .declined
    }
}

/// Identifies a hand-over: the giver, and the epoch that it got by cutting the part off.
struct HandOverID: Hashable, Sendable {
    var giver: GroupID
    var epoch: Epoch
}

// MARK: Encoding

extension Descriptor: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        owned.encode(into: &writer)
        writer.write(epoch.rawValue)
        writer.write(versionBase)
        writer.write(UInt8(outgoing == nil ? 0 : 1))
        if let outgoing {
            outgoing.id.encode(into: &writer)
            outgoing.part.encode(into: &writer)
            writer.write(outgoing.receiver.rawValue)
            writer.write(outgoing.receiverEpoch.rawValue)
            writer.write(outgoing.version)
        }
        writer.write(UInt8(incoming == nil ? 0 : 1))
        if let incoming {
            incoming.id.encode(into: &writer)
            writer.write(incoming.stream.rawValue)
            writer.write(UInt64(incoming.pieceCount))
        }
        givers.encode(into: &writer)
    }

    /// Throws for descriptors that no sequence of orders leads to.
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        owned = try KeyPart(from: &reader)
        epoch = Epoch(try reader.readNumber())
        versionBase = try reader.readNumber()
        if try reader.readFlag() {
            let outgoing = Outgoing(
                id: try HandOverID(from: &reader), part: try KeyPart(from: &reader),
                receiver: GroupID(try reader.read(UInt64.self)),
                receiverEpoch: Epoch(try reader.readNumber()), version: try reader.readNumber())
            guard outgoing.part.placement == owned.placement, !outgoing.part.isEmpty,
                outgoing.part.isDisjoint(with: owned), outgoing.id.epoch <= epoch
            else { throw ByteReader.Malformed() }
            self.outgoing = outgoing
        }
        if try reader.readFlag() {
            let id = try HandOverID(from: &reader)
            let stream = Term(try reader.readNumber())
            incoming = Incoming(id: id, stream: stream, pieceCount: Int(try reader.readNumber()))
            guard outgoing == nil, incoming?.pieceCount ?? 0 > 0 else {
                throw ByteReader.Malformed()
            }
        }
        givers = try Givers(from: &reader)
    }
}

extension HandOverID: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(giver.rawValue)
        writer.write(epoch.rawValue)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        giver = GroupID(try reader.read(UInt64.self))
        epoch = Epoch(try reader.readNumber())
    }
}
