import CKraftThread
import KraftRouting

/// Collects the `Footprint` of the program's code that runs on this thread.
///
/// It belongs to the thread and not to the records, because several threads query the same records.
/// It uses unsafe pointers, so that a call on only its own key allocates and retains nothing.
package struct FootprintRecorder {
    /// Accesses to this key aren't noted. It is borrowed for as long as the recorder is current.
    var ownKey: UnsafeRawBufferPointer?
    /// Nil while nothing else was touched.
    var footprint: Footprint?
    /// Whether the code may change records. See `ObjectLoans`.
    var lendsObjects: Bool = false
    /// If it is declared and there is an `ownKey`, the code sees only that key's partition.
    var partitionKey: PartitionKey = .undeclared
    /// Whether accesses to that partition are noted. Only locks need them, so they are left out while
    /// no call must wait.
    package var notesPartition: Bool = true
    /// Whether they are needed in any case, because the partition may be divided among groups.
    var mayHaveDividedPartition: Bool = false
    /// Whether such an access was left out.
    var hasUsedPartition: Bool = false
    /// Nil if the code may read each record that it sees.
    var overdue: OverdueRecords?

    @inline(__always)
    mutating func follow(_ ownership: borrowing KeyOwnership) {
        partitionKey = ownership.partitionKey
        mayHaveDividedPartition = ownership.dividesPartitions
    }

    /// Nil unless the program's code is running, and is going to be judged.
    package fileprivate(set) static var current: UnsafeMutablePointer<FootprintRecorder>? {
        @inline(__always) get { kraft_thread_slot().pointee?.assumingMemoryBound(to: Self.self) }
        @inline(__always) set { kraft_thread_slot().pointee = UnsafeMutableRawPointer(newValue) }
    }

    /// Runs `body`, and sets `footprint` if it has touched anything but `ownKey`.
    @inline(__always)
    package static func record<Result>(
        besides ownKey: UnsafeRawBufferPointer?, under partitionKey: PartitionKey = .undeclared,
        into footprint: inout Footprint?,
        _ body: () -> Result
    ) -> Result {
        var recorder = FootprintRecorder(ownKey: ownKey, partitionKey: partitionKey)
        defer { if recorder.footprint != nil { footprint = recorder.footprint.take() } }
        return withUnsafeMutablePointer(to: &recorder) { recorder in
            let slot: UnsafeMutablePointer<UnsafeMutableRawPointer?> = kraft_thread_slot()
            let outer: UnsafeMutableRawPointer? = slot.pointee
            slot.pointee = UnsafeMutableRawPointer(recorder)
            defer { slot.pointee = outer }
            return body()
        }
    }

    @inline(__always)
    package mutating func note(_ key: UnsafeRawBufferPointer, _ use: Footprint.Use = .named) {
        _ = noteLookup(of: key, use)
    }

    /// Like `note`, and returns whether the code may see the key's record.
    @inline(__always)
    mutating func noteLookup(of key: UnsafeRawBufferPointer, _ use: Footprint.Use) -> Bool {
        if let ownKey, isSame(ownKey, key) { return true }
        return noteOther(key, use)
    }

    package mutating func note(_ range: KeyInterval) { update { $0.note(range) } }

    /// The keys and bounded ranges that were noted so far.
    package var namedKeys: [KeyInterval] {
        guard let footprint else { return [] }
        return footprint.keys.map { KeyInterval(key: $0.key) }
            + footprint.ranges.filter { $0.end != nil }
    }

    @inline(never)
    mutating func update(_ change: (inout Footprint) -> Void) {
        if footprint == nil { footprint = Footprint() }
        footprint?.update(change)
    }
}

extension UnsafeMutablePointer<FootprintRecorder> {
    /// Empties the recorder, and makes it the thread's current one until `stop`.
    @inline(__always)
    func start(besides ownKey: UnsafeRawBufferPointer?) {
        pointee.ownKey = ownKey
        if pointee.footprint != nil { pointee.footprint = nil }
        FootprintRecorder.current = self
    }

    @inline(__always)
    func stop() {
        pointee.ownKey = nil
        FootprintRecorder.current = nil
    }
}

extension Footprint {
    /// Changes an optional footprint in place.
    fileprivate mutating func update(_ change: (inout Footprint) -> Void) { change(&self) }
}
