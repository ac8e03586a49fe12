import KraftEngineTypes
import KraftRouting
import RaftCore

/// Drives a move of keys from one group to another, on a node that has both groups.
///
/// Nobody serves keys while they are in flight, so the keys move in slices, one slice at a time.
/// The source group (the giver) cuts a slice off its state in its own log. The two groups then
/// finish the hand-over, the transfer of that slice's data, by themselves. Call `next` until it
/// returns `done` or throws.
package struct SlicedMove: Sendable {
    private let slices: [KeyPart]
    /// The index of the current slice. It equals `slices.count` once the move is done.
    private var sliceIndex = 0
    /// How many times the giver has cut off the current slice.
    private var attemptCount = 0
    /// The delay between two slices; nil if the rate isn't limited.
    private let pause: Nanoseconds?
    /// The deadline. No slice is cut off after it.
    private let end: Instant

    package enum Step: Hashable, Sendable {
        /// Give these keys to the receiver. Call `gave` if that works, and wait for `pollTime`.
        case give(KeyPart)
        /// Call `next` again after this delay. `for` says what blocks the move; nil if nothing
        /// does.
        case wait(Nanoseconds, for: String?)
        case done
    }

    /// How much data a slice has.
    package static let sliceSizeBytes = 4 << 20
    /// The rate of placement's moves. Calls on all groups can succeed only in the pauses between slices.
    package static let orderedBytesPerSecond: Int = 16 << 20
    package static let pollTime = Nanoseconds.milliseconds(5)
    /// How many times a slice may be cut off and taken back before the move fails. Each attempt
    /// makes the slice's keys unavailable for a while.
    private static let triesPerSlice = 8

    /// Throws `conflict` if the groups can't move this part now.
    ///
    /// - `borders`: ascending positions that divide the part into slices.
    /// - `bytesPerSecond`: about how fast; nil for as fast as possible.
    package init(
        _ part: KeyPart, from giver: GroupStatus, to receiver: GroupStatus, borders: [[UInt8]],
        bytesPerSecond: Int? = nil, until end: Instant = .never
    ) throws(KraftError) {
        try SlicedMove.check(part, from: giver, to: receiver)
        guard bytesPerSecond ?? 1 > 0 else {
            throw KraftError(.badRequest, "bytesPerSecond: must be at least 1")
        }
        pause = bytesPerSecond.map {
            Nanoseconds(UInt64(SlicedMove.sliceSizeBytes) * 1_000_000_000 / UInt64($0))
        }
        var (slices, rest) = ([KeyPart](), part)
        for border in borders {
            guard let behind = KeyPart(part.placement, from: border) else { continue }
            slices.append(rest.subtracting(behind))
            rest = rest.intersection(behind)
        }
        self.slices = (slices + [rest]).filter { !$0.isEmpty }
        self.end = end
    }

    /// The share of the slices that have arrived.
    package var percent: Int { sliceIndex * 100 / slices.count }

    /// The next step, given this node's status of both groups.
    package mutating func next(
        _ giver: GroupStatus, _ receiver: GroupStatus, at now: Instant
    ) throws(KraftError) -> Step {
        guard now < end else { throw SlicedMove.cancelled(giver.name) }
        if let handsOver = giver.handsOver {
            // The hand-over may be to a third group, which may be gone for good, for instance
            // because it was removed on other nodes.
            let reason =
                handsOver.to != receiver.id
                ? "keys of \(giver.name) on their way to group \(handsOver.to)"
                : receiver.leader.isNone ? "\(receiver.name) to have a leader" : nil
            return .wait(SlicedMove.pollTime, for: reason)
        }
        while sliceIndex < slices.count {
            let rest = giver.owned?.intersection(slices[sliceIndex]) ?? slices[sliceIndex]
            guard rest.isEmpty else {
                if attemptCount < SlicedMove.triesPerSlice { return .give(rest) }
                throw KraftError(
                    .conflict, "\(receiver.name) has refused these keys again and again",
                    group: giver.name)
            }
            (sliceIndex, attemptCount) = (sliceIndex + 1, 0)
            if let pause, sliceIndex < slices.count { return .wait(pause, for: nil) }
        }
        return .done
    }

    /// Records that the giver has cut off the keys of the last `give`.
    package mutating func gave() { attemptCount += 1 }

    package static func cancelled(_ group: GroupName) -> KraftError {
        KraftError(.unavailable, "the move was cancelled", group: group)
    }

    /// The error for a group whose log doesn't record yet which keys the group owns.
    package static func isUnaccounted(_ group: GroupName) -> KraftError {
        KraftError(.conflict, "the group doesn't track its keys yet", group: group)
    }

    /// Throws if the groups can't move this part.
    package static func check(
        _ part: KeyPart, from giver: GroupStatus, to receiver: GroupStatus
    ) throws(KraftError) {
        guard let owned = giver.owned else { throw isUnaccounted(giver.name) }
        guard let others = receiver.owned else { throw isUnaccounted(receiver.name) }
        guard others.placement == owned.placement, others.isDisjoint(with: owned) else {
            throw KraftError(
                .conflict, "\(receiver.name) is in another keyspace", group: giver.name)
        }
        guard !part.isEmpty else {
            throw KraftError(
                .conflict, "the group owns none of these keys: they may have moved already",
                group: giver.name)
        }
        guard part.placement == owned.placement, part.isSubset(of: owned) else {
            throw KraftError(
                .conflict, "the group doesn't own all of these keys", group: giver.name)
        }
        for group in [giver, receiver] where group.handsOver != nil || group.splitOff != nil {
            throw KraftError(
                .conflict, "another change of the group's keys is under way", group: group.name)
        }
    }
}
