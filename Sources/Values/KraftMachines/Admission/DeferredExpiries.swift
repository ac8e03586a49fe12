import KraftRouting

/// Remembers the records that are due and haven't expired: their expiry was undone, or too many were due at
/// once. Calls on them must wait, and the group must know when to try again. The limits and pauses are
/// part of the format.
struct DeferredExpiries: Equatable, Codable {
    /// An expiry that was undone.
    private struct Entry: Equatable, Codable {
        var key: [UInt8]
        var deadline: GroupTime
        var retryTime: GroupTime
        /// Nil if it waits for a lock.
        var refusal: String?
    }

    /// How many records expire at one reading of the clock, or in one entry without a command.
    static var batchLimit: Int { 1_000 }
    /// With this many undone expiries, all others wait for the next retry. Only those that wait
    /// for locks can be so many, because refused ones are `skipped`.
    static var countLimit: Int { 256 }

    /// Ascending by key, and at most `countLimit`.
    private var entries: [Entry] = []
    /// Set while calls must wait for records that were due at this time.
    private(set) var overdueTime: GroupTime?
    /// Whether `batchLimit` was reached at `overdueTime`.
    private var isExhausted: Bool = false
    /// Nil while few expiries are refused.
    var skipped: SkippedExpiries?

    var isEmpty: Bool { entries.isEmpty && overdueTime == nil && skipped == nil }
    var isValid: Bool {
        entries.count <= Self.countLimit
            && zip(entries, entries.dropFirst()).allSatisfy { precedes($0.key, $1.key) }
    }
    var isFull: Bool { entries.count >= Self.countLimit }
    /// Whether nothing expires until the program is corrected. Calls don't wait then.
    var isStuck: Bool { isFull && entries.allSatisfy { $0.refusal != nil } }
    var hasManyRefusals: Bool { entries.count { $0.refusal != nil } >= SkippedExpiries.threshold }
    var hasRefusals: Bool { skipped != nil || entries.contains { $0.refusal != nil } }
    /// That of the undone expiries, without the skipped ones.
    var latestDeadline: GroupTime { entries.reduce(.zero) { max($0, $1.deadline) } }
    var refusal: String? { entries.first { $0.refusal != nil }?.refusal ?? skipped?.refusal }
    var retryTime: GroupTime {
        entries.reduce(skipped?.retryTime ?? .never) { min($0, $1.retryTime) }
    }

    func isExhausted(at time: GroupTime) -> Bool { isExhausted && overdueTime == time }

    func contains(_ key: UnsafeRawBufferPointer, dueAt deadline: GroupTime, ifRefused: Bool = false)
        -> Bool
    {
        if skipped?.last.covers(key, dueAt: deadline) == true { return true }
        let index: Int = position(of: key)
        return index < entries.count && entries[index].deadline == deadline
            && entries[index].key.elementsEqual(key)
            && (!ifRefused || entries[index].refusal != nil)
    }

    private func position(of key: UnsafeRawBufferPointer) -> Int {
        countOfLeading(entries.count) { entries[$0].key.withUnsafeBytes { precedes($0, key) } }
    }

    mutating func beginBatch(at time: GroupTime) { entries.removeAll { $0.retryTime <= time } }

    mutating func add(
        _ key: [UInt8], dueAt deadline: GroupTime, refusal: String?, at time: GroupTime
    ) {
        entries.removeAll { $0.key == key }
        let retryTime: GroupTime = time + (refusal == nil ? .milliseconds(10) : .seconds(2))
        entries.insert(
            Entry(key: key, deadline: deadline, retryTime: retryTime, refusal: refusal),
            at: key.withUnsafeBytes(position))
    }

    /// Replaces the refused expiries up to this one by its position, if there are many. No earlier record
    /// may be left to try.
    mutating func skipIfMany(upTo last: ExpiryPosition, because refusal: String, at time: GroupTime)
    {
        guard hasManyRefusals else { return }
        entries.removeAll {
            $0.refusal != nil && ExpiryPosition(deadline: $0.deadline, key: $0.key) <= last
        }
        skipped = skipped ?? SkippedExpiries(upTo: last, because: refusal, at: time)
        skipped?.last = last
    }

    mutating func endBatch(at time: GroupTime, isExhausted: Bool) {
        self.isExhausted = isExhausted
        overdueTime = isExhausted || entries.contains { $0.refusal == nil } ? time : nil
    }
}

/// The keys whose records must expire before a call may touch them.
struct DueKeys {
    /// A copy, which the call doesn't change.
    let records: RecordStorage
    let time: GroupTime
    let deferred: DeferredExpiries?

    func overlaps(_ keys: KeySet) -> Bool {
        records.tree.firstKey(in: keys, dueAt: time) {
            deferred?.contains($0, dueAt: $1, ifRefused: true) == true
        } != nil
    }
}
