/// Collects the changes that a state machine makes while it applies one batch of entries. The node
/// then copies them to the group's journal, from which feeds are served.
///
/// `@unchecked Sendable`: only the thread that applies the batch uses it, and later the loop.
package final class ChangeLog: @unchecked Sendable {
    /// A batch that changes more counts as incomplete.
    private static let limitBytes: Int = 32 << 20
    /// More memory than this is freed after each batch.
    private static let keptBytes: Int = 1 << 20

    // Exclusivity is unchecked, because accesses can't overlap and each write makes several.
    /// The version of the entry that is being applied.
    @exclusivity(unchecked) package var position: UInt64 = 0
    /// Whether some change is missing from `bytes`.
    @exclusivity(unchecked) package private(set) var isIncomplete: Bool = false
    @exclusivity(unchecked) private var buffer: UnsafeMutableRawBufferPointer =
        UnsafeMutableRawBufferPointer(start: nil, count: 0)
    /// `0 <= count <= buffer.count`.
    @exclusivity(unchecked) private var count: Int = 0
    /// Where the last change begins, if there is one.
    @exclusivity(unchecked) private var lastStart: Int = 0
    /// What a batch of a `RecordStateMachine` needs. It is kept here, so that a batch allocates nothing.
    @exclusivity(unchecked) private var tracker: RecordTracker?
    let undoLog = RecordUndoLog()
    private(set) lazy var shortcut = StepShortcut()
    /// See `ApplyWork.workingSet`.
    @exclusivity(unchecked) package var workingSet: UnsafeMutablePointer<WorkingSet>?

    package init() {}

    deinit { buffer.deallocate() }

    /// The encoded `ChangeRecord`s, in order. Valid until the log changes.
    package var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: buffer[..<count]) }

    /// Valid until the log changes.
    var lastKey: UnsafeRawBufferPointer? {
        guard count > 0 else { return nil }
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[lastStart...]))
        return try? ChangeRecord(from: &reader).key
    }

    /// Notes a key's value, or its deletion if `value` is nil.
    ///
    /// - Parameter version: Nil means that of the entry.
    package func note(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?, version: UInt64? = nil
    ) {
        let record: ChangeRecord = ChangeRecord(
            position: position, version: version ?? position, key: key, value: value)
        let end: Int = count + record.sizeBytes
        guard end <= ChangeLog.limitBytes else { return markIncomplete() }
        if end > buffer.count { resize(to: min(2 * end, ChangeLog.limitBytes)) }
        if let base = buffer.baseAddress { record.write(to: base + count) }
        lastStart = count
        count = end
    }

    /// Notes that the state has changed in a way that can't be told key by key.
    package func markIncomplete() { isIncomplete = true }

    /// A tracker that notes its changes here. The last one is used again, unless a program has kept a
    /// copy of its records, which still reports to it.
    func unusedTracker() -> RecordTracker {
        if isKnownUniquelyReferenced(&tracker), let tracker, tracker.isIdle { return tracker }
        let fresh = RecordTracker(self)
        tracker = fresh
        return fresh
    }

    package func removeAll() {
        (count, isIncomplete) = (0, false)
        if buffer.count > ChangeLog.keptBytes { resize(to: ChangeLog.keptBytes) }
    }

    private func resize(to capacity: Int) {
        let resized: UnsafeMutableRawBufferPointer = .allocate(byteCount: capacity, alignment: 8)
        resized.copyMemory(from: bytes)
        buffer.deallocate()
        buffer = resized
    }
}
