/// An approximate set of group slots (indexes into the engine's tables) in one word. Slots that are
/// a multiple of 64 apart share a bit, so the set may contain more slots than were inserted, but
/// never fewer.
///
/// `GroupTable` records changed groups in it at almost no cost, so that the simulator's invariant
/// checks can skip the other groups.
@usableFromInline
package struct SlotMask: Sendable {
    @usableFromInline var bits: UInt64 = 0

    package init() {}
    private init(bits: UInt64) { self.bits = bits }

    package static var all: SlotMask { SlotMask(bits: .max) }

    @inline(__always)
    package mutating func insert(_ slot: Int) { bits |= 1 &<< UInt64(truncatingIfNeeded: slot) }

    @inlinable
    package func contains(_ slot: Int) -> Bool {
        bits &>> UInt64(truncatingIfNeeded: slot) & 1 != 0
    }

    package mutating func formUnion(_ other: SlotMask) { bits |= other.bits }

    /// The lowest slot in the set that is at least `slot`; `.max` if the set is empty.
    package func first(from slot: Int) -> Int {
        guard bits != 0 else { return .max }
        let shift: UInt64 = UInt64(truncatingIfNeeded: slot)
        let rotated: UInt64 = bits &>> shift | bits &<< (64 &- shift)
        return slot + rotated.trailingZeroBitCount
    }
}
