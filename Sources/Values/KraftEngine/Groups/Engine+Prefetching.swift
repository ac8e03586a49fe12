import KraftRouting
import RaftCore

/// Loads the next group's memory into the processor's cache while this group is worked on. Nothing
/// but speed depends on it.
extension Engine {
    /// The memory of fewer groups stays in the cache.
    private static let leastPrefetchedCount: Int = 128
    /// Further groups share their working sets.
    private static let workingSetLimit: Int = 4_096

    @inline(__always)
    var prefetches: Bool { groups.slots.count >= Engine.leastPrefetchedCount }

    /// For a group whose turn is about to end.
    @inline(__always)
    mutating func prefetchForTurn() {
        guard prefetches else { return }
        if let slot = schedule.touched(after: 1) { groups.prefetch(slot) }
        if let slot = schedule.touched(after: 0) { groups.prefetchReferences(of: slot) }
    }

    /// For the Raft message with which these bytes begin, if they do.
    @inline(__always)
    mutating func prefetchForMessage(_ rest: ByteReader) {
        var reader: ByteReader = rest
        guard prefetches, let first = try? reader.read(UInt8.self),
            MessageTag.frequent(first) != nil,
            let id = try? reader.read(UInt64.self)
        else { return }
        groups.prefetch(id: GroupID(id))
    }

    @inline(__always)
    mutating func prefetchForApply() {
        guard prefetches else { return }
        if let slot = schedule.toApply(after: 1) {
            groups.prefetch(slot)
            WorkingSet.prefetch(workingSet(of: slot), byteCount: MemoryLayout<WorkingSet>.size)
        }
        if let slot = schedule.toApply(after: 0) {
            groups.prefetchReferences(of: slot, forBatch: true)
            workingSet(of: slot).pointee.prefetch()
        }
    }

    /// Begins a group's working set again, and returns it. Nil unless many groups wait to be applied.
    @inline(__always)
    mutating func renewWorkingSet(of slot: GroupSlot) -> UnsafeMutablePointer<WorkingSet>? {
        guard prefetches, schedule.toApply(after: 0) != nil else { return nil }
        let set: UnsafeMutablePointer<WorkingSet> = workingSet(of: slot)
        set.pointee.removeAll()
        groups.describeMemory(of: slot, in: &set.pointee)
        return set
    }

    private mutating func workingSet(of slot: GroupSlot) -> UnsafeMutablePointer<WorkingSet> {
        let index: Int = slot.rawValue % Engine.workingSetLimit
        while workingSets.count <= index { workingSets.append(WorkingSet()) }
        return workingSets.pointer(to: index)
    }
}
