extension Router {
    /// A router that spreads keys over a fixed number of hash slots, as Redis Cluster does. A key's
    /// slot is `keyHash(key) mod slots`. By default there are as many slots as groups.
    ///
    /// Group `i` (in the given order, from 0) owns the slots from `ceil(i * slots / n)` to just
    /// before `ceil((i + 1) * slots / n)`, where n is the number of groups. With as many slots as
    /// groups that is slot `i`, so the key's group is `groups[xxHash64(key) mod n]`.
    /// - Parameter groups: 1 to `RoutingLimits.groups`, all distinct. Their order matters.
    /// - Parameter slots: from the number of groups to `RoutingLimits.intervals`. With more slots
    ///   than groups, the slots can later be divided differently without moving every key.
    /// - Parameter hashing: whether keys with the same tag, as in `user/{17}/name`, are together.
    /// - Throws: `noGroup`, `duplicate`, `outOfBounds`.
    public static func hash(
        groups: [GroupName], slots: Int? = nil, version: Epoch = .first, hashing: KeyHashing
    ) throws(RoutingError) -> Router {
        let owners = try owners(distinct: groups)
        let slots = slots ?? groups.count
        guard groups.count <= slots, slots <= RoutingLimits.intervals else {
            throw RoutingError(
                .outOfBounds,
                "\(slots) slots for \(groups.count) groups; at least one for each group, at most "
                    + "\(RoutingLimits.intervals)")
        }
        let positions = HashSlots(UInt64(slots))
        var table = IntervalTable(reserving: groups.count)
        for (index, group) in groups.enumerated() {
            let start = (index * slots + groups.count - 1) / groups.count
            try table.append(
                start: positions.start(of: UInt64(start)),
                owner: UInt32(position(of: group, in: owners).index))
        }
        return try Router(
            owners: owners, version: version, rule: .hash(positions), table: table, hashing: hashing
        )
    }
}

/// Maps a key's hash to its position in the routing table, so that each slot is one contiguous
/// interval. Within a slot, the rest of the hash gives the order, so a group can be split in the
/// middle of a slot.
struct HashSlots: Hashable, Sendable {
    let count: UInt64
    /// How many hashes each slot has. The first `longer` slots have one more.
    private let size: UInt64
    private let longer: UInt64

    /// - Parameter count: The number of slots, at least 1.
    init(_ count: UInt64) {
        self.count = count
        // There are 2^64 hashes, one more than the largest number.
        let (quotient, remainder) = UInt64.max.quotientAndRemainder(dividingBy: count)
        let isEven = remainder + 1 == count
        // With a single slot, the size 2^64 wraps to 0. That is harmless, because the size is then
        // only multiplied by slot 0.
        size = isEven ? quotient &+ 1 : quotient
        longer = isEven ? 0 : remainder + 1
    }

    @inline(__always)
    func start(of slot: UInt64) -> UInt64 { slot &* size &+ min(slot, longer) }

    /// No two hashes have the same position.
    @inline(__always)
    func position(of hash: UInt64) -> UInt64 {
        let (rest, slot) = hash.quotientAndRemainder(dividingBy: count)
        return start(of: slot) &+ rest
    }
}
