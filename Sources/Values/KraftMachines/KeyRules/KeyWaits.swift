import RaftCore

/// An `advance` that was undone, and is due again later.
struct DeferredAdvance: Equatable, Codable {
    /// Its footprint, while it waits for a lock. Calls on these keys wait behind it.
    private(set) var keys: KeySet?
    /// Why it is refused. Then no call waits for it.
    private(set) var refusal: String?
    private var retryMilliseconds: UInt64
    private var pauseMilliseconds: UInt64 = 0

    /// Nil if the verdict allows the run. The pauses are part of the format.
    init?(_ verdict: KeyRule.Verdict, after earlier: DeferredAdvance?, at time: GroupTime) {
        switch verdict {
        case .allowed: return nil
        case .waits(let keys):
            // It stays due, so that its footprint has all that has expired before a call. The engine
            // throttles the entries for a deadline that doesn't change.
            self.keys = keys.coarsened
            retryMilliseconds = earlier?.retryMilliseconds ?? time.milliseconds
        case .refused(let reason):
            refusal = reason
            pauseMilliseconds = 2 * max(50, min(earlier?.pauseMilliseconds ?? 0, 2_000))
            retryMilliseconds = time.milliseconds + pauseMilliseconds
        }
    }

    var retryTime: GroupTime { GroupTime(milliseconds: retryMilliseconds) }
}

/// Keys that no further transaction may lock, because a call needs all of them free at once.
///
/// A reservation begins only while one of its keys is locked. So transactions and such calls take
/// turns. Safety doesn't depend on reservations, but their limits are part of the format.
struct Reservations: Equatable, Codable {
    private struct Entry: Equatable, Codable {
        var id: UInt64
        var keys: KeySet
        /// A caller that has given up releases nothing.
        var endMilliseconds: UInt64
    }

    static var countLimit: Int { 64 }
    /// An older lock waits for a group without a majority, so holding others back wouldn't help.
    private static var stuckMilliseconds: UInt64 { 5_000 }

    private var entries: [Entry] = []

    var isEmpty: Bool { entries.isEmpty }

    func contains(_ key: [UInt8]) -> Bool { entries.contains { $0.keys.contains(key) } }

    func overlaps(_ keys: KeySet) -> Bool { entries.contains { $0.keys.overlaps(keys) } }
    func has(_ id: UInt64) -> Bool { entries.contains { $0.id == id } }

    /// Adds or renews a reservation. It lasts longer where locks do.
    mutating func reserve(
        _ keys: KeySet, for id: UInt64, behind transactions: TransactionTable, at time: GroupTime
    ) {
        guard let oldest = transactions.locks(in: keys).lazy.map(\.time).min() else { return }
        reserve(keys, for: id, heldSince: oldest, at: time)
    }

    mutating func reserve(
        _ keys: KeySet, for id: UInt64, heldSince oldest: GroupTime, at time: GroupTime
    ) {
        release(id)
        let age: UInt64 = time.milliseconds - min(oldest, time).milliseconds
        guard age < Self.stuckMilliseconds, entries.count < Self.countLimit else { return }
        let end: UInt64 = time.milliseconds + min(500 + 2 * age, 2_500)
        entries.append(Entry(id: id, keys: keys.coarsened, endMilliseconds: end))
    }

    mutating func release(_ id: UInt64) { entries.removeAll { $0.id == id } }

    /// Ends a command's reservation if the command has found its keys free.
    mutating func release(_ id: UInt64, unlessLockedIn transactions: TransactionTable) {
        entries.removeAll { $0.id == id && transactions.latestLock(in: $0.keys) == nil }
    }

    mutating func expire(at time: GroupTime) {
        entries.removeAll { $0.endMilliseconds <= time.milliseconds }
    }
}

extension TransactionTable {
    func latestLock(in keys: KeySet) -> LogIndex? { locks(in: keys).lazy.map(\.index).max() }
}
