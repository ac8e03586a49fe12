import KraftRouting
import RaftCore

/// Gives each key of a keyspace exactly one owner again, after a recovery from a lost quorum has
/// dropped one side of a split or hand-over (a transfer of keys from a giver group to a receiver).
/// It computes a `Change` for each group from the leaders' reports (`BackupMark`).
///
/// A group's epoch rises whenever its keys change. Of several owners, the one with the highest
/// epoch keeps a key, because it got the key last. Keys without an owner go to the group with the
/// lowest epoch, which has most likely missed them.
///
/// A giver whose receiver no longer exists takes the keys back. If another group owns some of those
/// keys, the transfer had completed, so the giver drops its stale copy of them.
package struct Reassignment: Sendable {
    /// What one group is to own. It is refused unless the group is still at `epoch`.
    package struct Change: Hashable, Sendable {
        package let group: GroupName
        package let before: KeyPart
        package fileprivate(set) var after: KeyPart
        let epoch: Epoch
        /// The group's epoch after the change.
        let later: Epoch
        /// The hand-over that the group ends first.
        fileprivate(set) var ending: Ending?

        /// The keys that the group had given away, and gets back with their data.
        package var takenBack: KeyPart {
            guard let ending, ending.settlement == .takeBack else {
                return KeyPart(noneOf: before.placement)
            }
            return ending.part.subtracting(deleted)
        }

        /// The keys of which the group deletes its copy.
        package var deleted: KeyPart {
            (ending.map { before.union($0.part) } ?? before).subtracting(after)
        }
    }

    struct Ending: Hashable, Sendable {
        let id: HandOverID
        let part: KeyPart
        let settlement: Descriptor.Settlement
    }

    /// How far the new epochs are above the highest known one. Routers may remember epochs that
    /// were lost, and accept only a higher one.
    private static let epochStep: UInt64 = 1_024

    /// The changes, to be executed in order until one is refused.
    ///
    /// Only the last change, and givers that take keys back, add keys. By then the other groups
    /// have shown that their marks were current, and are past the epoch at which they could absorb
    /// keys in transit. So no key gets a second owner, even if a receiver was recovered under
    /// another id.
    package private(set) var changes: [Change] = []

    /// Throws `conflict` while keys are on their way, or a backup is being restored.
    ///
    /// - Parameter marks: The reports of all groups of the keyspace.
    package init(_ marks: [BackupMark]) throws(KraftError) {
        let givers = marks.filter { $0.descriptor.outgoing != nil }
        let busy = marks.first { mark in
            guard let outgoing = mark.descriptor.outgoing, !mark.isClosed else {
                return mark.isClosed
            }
            return marks.contains {
                $0.id == outgoing.receiver || $0.descriptor.hasTaken(outgoing.id)
            }
        }
        if let busy {
            throw KraftError(
                .conflict, "keys are on their way from or to \(busy.name): try again later",
                group: busy.name)
        }
        let owners = marks.filter { !$0.owned.isEmpty }
        // Highest epoch first, then by name.
        let ordered = (owners.isEmpty || !givers.isEmpty ? marks : owners).sorted {
            ($1.epoch, $0.name) < ($0.epoch, $1.name)
        }
        guard let latest = marks.map(\.epoch).max(),
            let placement = ordered.first?.owned.placement
        else { return }
        guard marks.allSatisfy({ $0.owned.placement == placement }) else {
            throw KraftError(.conflict, "the groups are of different kinds")
        }
        var free = KeyPart(allOf: placement)
        for mark in ordered {
            changes.append(
                Change(
                    group: mark.name, before: mark.owned, after: mark.owned.intersection(free),
                    epoch: mark.epoch, later: Epoch(latest.rawValue + Reassignment.epochStep)))
            free = free.subtracting(mark.owned)
        }
        for giver in ordered {
            guard let outgoing = giver.descriptor.outgoing,
                let index = changes.firstIndex(where: { $0.group == giver.name })
            else { continue }
            var change = changes.remove(at: index)
            // The keys in transit come back as a whole. The next entry drops those that have
            // another owner.
            let unowned = outgoing.part.subtracting(outgoing.part.subtracting(free))
            change.ending = Ending(
                id: outgoing.id, part: outgoing.part,
                settlement: unowned.isEmpty ? .forget : .takeBack)
            change.after = change.after.union(unowned)
            free = free.subtracting(unowned)
            changes.append(change)
        }
        changes[changes.count - 1].after = changes[changes.count - 1].after.union(free)
        if latest == .first, changes.allSatisfy({ $0.before == $0.after }) { changes = [] }
    }
}

extension Reassignment.Change: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.writeString(group.string)
        before.encode(into: &writer)
        after.encode(into: &writer)
        writer.write(epoch.rawValue)
        writer.write(later.rawValue)
        writer.write(UInt8(ending == nil ? 0 : 1))
        guard let ending else { return }
        ending.id.encode(into: &writer)
        ending.part.encode(into: &writer)
        writer.write(UInt8(ending.settlement == .takeBack ? 1 : 0))
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard let group = GroupName(try reader.readString(limit: GroupName.lengthLimit)) else {
            throw ByteReader.Malformed()
        }
        self.group = group
        (before, after) = (try KeyPart(from: &reader), try KeyPart(from: &reader))
        (epoch, later) = (Epoch(try reader.readNumber()), Epoch(try reader.readNumber()))
        ending = nil
        guard later > epoch else { throw ByteReader.Malformed() }
        guard try reader.readFlag() else { return }
        let (id, part) = (try HandOverID(from: &reader), try KeyPart(from: &reader))
        let isTakenBack = try reader.readFlag()
        guard later > epoch.next else { throw ByteReader.Malformed() }
        ending = Reassignment.Ending(
            id: id, part: part, settlement: isTakenBack ? .takeBack : .forget)
    }
}

extension Engine {
    /// Proposes one change of a `Reassignment`. Refused with `staleRoute` if the group's epoch has
    /// changed, and with `conflict` while its keys are changing.
    ///
    /// - Parameter time: The true time. If it is given, the group skips the versions and ids that
    ///   lost groups may have given out.
    package mutating func order(
        _ change: Reassignment.Change, _ slot: GroupSlot, token: RequestToken, deadline: Instant,
        time: GroupTime? = nil
    ) {
        if let time { order(.skip(upTo: time), slot, .engine, deadline: deadline) }
        if !groups[slot].hasKeyRange {
            order(.own(change.before, at: change.epoch), slot, .engine, deadline: deadline)
        }
        var epoch = change.epoch
        if let ending = change.ending {
            order(.settle(ending.id, ending.settlement), slot, .engine, deadline: deadline)
            epoch = epoch.next
        }
        order(
            .reassign(change.after, at: epoch, to: change.later), slot, .local(token),
            deadline: deadline)
    }

    /// Applies a committed `RangeOrder.reassign`. Returns the keys that the state machine must
    /// delete, if there are any.
    mutating func reassign(
        _ slot: GroupSlot, _ part: KeyPart, at epoch: Epoch, to later: Epoch
    ) throws(Descriptor.Rejection) -> PartExchange? {
        guard var keyRange = groups[slot].keyRange else { throw .notOwned }
        guard keyRange.child == nil else { throw .busy }
        let lost = try keyRange.descriptor.reassign(part, at: epoch, to: later)
        keyRange.staged = []
        groups[slot].reshaped(keyRange)
        withdrawReads(slot)
        return lost.isEmpty ? nil : .remove(lost)
    }
}
