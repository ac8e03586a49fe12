import RaftCore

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

    /// At most `countLimit`, with distinct ids.
    private var entries: [Entry] = []

    var isEmpty: Bool { entries.isEmpty }

    var isValid: Bool {
        entries.count <= Self.countLimit
            && entries.allSatisfy { entry in entries.count { $0.id == entry.id } == 1 }
    }

    /// The same for each attempt at a command.
    static func id(ofCommand command: UnsafeRawBufferPointer) -> UInt64 {
        var hash = StableHash()
        hash.combine(bytes: command)
        return hash.value
    }

    /// For a call that is known only by its key.
    static func id(ofKey key: [UInt8]) -> UInt64 {
        key.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
    }

    func contains(_ key: [UInt8]) -> Bool { entries.contains { $0.keys.contains(key) } }

    func overlaps(_ keys: KeySet) -> Bool { entries.contains { $0.keys.overlaps(keys) } }
    func has(_ id: UInt64) -> Bool { entries.contains { $0.id == id } }

    /// Adds or renews a reservation. It lasts longer where locks do.
    ///
    /// - Parameter oldest: When the oldest lock on these keys was taken.
    mutating func reserve(
        _ keys: KeySet, for id: UInt64, lockedSince oldest: GroupTime, at time: GroupTime
    ) {
        release(id)
        let age: UInt64 = time.milliseconds - min(oldest, time).milliseconds
        guard age < Self.stuckMilliseconds, entries.count < Self.countLimit else { return }
        let end: UInt64 = time.milliseconds + min(500 + 2 * age, 2_500)
        entries.append(Entry(id: id, keys: keys.coarsened, endMilliseconds: end))
        precondition(entries.count { $0.id == id } == 1, "a call has one reservation")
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

extension Transaction {
    /// The same for each attempt at a share.
    var reservationID: UInt64 {
        var hash = StableHash()
        for step in steps where !step.isRead || steps[0].isRead {
            step.command.withUnsafeBytes { hash.combine(bytes: $0) }
            if step.lock == .shared { step.key.bytes.withUnsafeBytes { hash.combine(bytes: $0) } }
        }
        return hash.value
    }
}
