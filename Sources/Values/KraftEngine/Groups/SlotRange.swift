/// A range of group slots, which are indexes into the engine's tables. `GroupTable.slots` returns
/// it, so that loops over all groups get typed slots and cost no more than loops over integers.
struct SlotRange: RandomAccessCollection {
    let indices: Range<Int>

    var startIndex: Int { indices.lowerBound }
    var endIndex: Int { indices.upperBound }

    @inline(__always)
    subscript(index: Int) -> GroupSlot { GroupSlot(rawValue: index) }

    subscript(indices: Range<Int>) -> SlotRange { SlotRange(indices: indices) }
}

extension Slab where Element: ~Copyable {
    /// For a slab that has one element for each group.
    subscript(slot: GroupSlot) -> Element {
        @inline(__always)
        unsafeAddress { UnsafePointer(pointer(to: slot.rawValue)) }
        @inline(__always)
        unsafeMutableAddress { pointer(to: slot.rawValue) }
    }
}
