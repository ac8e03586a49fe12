/// A compact hash index over an array that the caller owns. `GroupTable` uses it to find a group's
/// slot (its array index) by id or name.
///
/// The table stores only slots, four bytes each. The keys stay in the caller's array, so the caller
/// supplies the hashes and compares the keys. Uses open addressing with linear probing.
package struct SlotTable: Sendable {
    private static let empty: Int32 = -1
    /// A tombstone: lookups probe past it.
    private static let removed: Int32 = -2

    /// The buckets. Their number is a power of two, and at most half are in use.
    private var slots: [Int32] = Array(repeating: SlotTable.empty, count: 16)
    private var live = 0
    /// The number of buckets in use, including those of removed slots.
    private var used = 0

    package init() {}

    @inline(__always)
    package func slot(hash: Int, where isMatch: (Int) -> Bool) -> Int? {
        let mask = slots.count - 1
        var index = hash & mask
        while slots[index] != SlotTable.empty {
            if slots[index] >= 0, isMatch(Int(slots[index])) { return Int(slots[index]) }
            index = (index + 1) & mask
        }
        return nil
    }

    /// Adds a slot.
    ///
    /// - Parameter hashes: Returns the hash of any slot that was inserted before, for rehashing.
    package mutating func insert(_ slot: Int, hash: Int, hashes: (Int) -> Int) {
        if (used + 1) * 2 > slots.count { grow(hashes) }
        put(Int32(slot), hash)
        live += 1
    }

    package mutating func remove(_ slot: Int, hash: Int) {
        let mask = slots.count - 1
        var index = hash & mask
        while slots[index] != SlotTable.empty {
            if slots[index] == Int32(slot) {
                slots[index] = SlotTable.removed
                live -= 1
                return
            }
            index = (index + 1) & mask
        }
    }

    private mutating func put(_ slot: Int32, _ hash: Int) {
        let mask = slots.count - 1
        var index = hash & mask
        while slots[index] != SlotTable.empty { index = (index + 1) & mask }
        slots[index] = slot
        used += 1
    }

    private mutating func grow(_ hashes: (Int) -> Int) {
        let old = slots
        var size = 16
        while size < (live + 1) * 3 { size *= 2 }
        slots = Array(repeating: SlotTable.empty, count: size)
        used = 0
        for slot in old where slot >= 0 { put(slot, hashes(Int(slot))) }
    }
}
