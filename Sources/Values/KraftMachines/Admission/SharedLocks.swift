import KraftRouting

/// Keeps what a prepared transaction has read from changing before its commit.
///
/// Each command of a transaction names one key, which gets an ordinary, exclusive lock. What its commands and
/// queries read besides gets a shared lock: anybody may read those keys, and nobody may write them
/// until the attempt is decided. An *attempt* is one run of the two-phase commit.
///
/// Any `finish` of its attempt releases a shared lock. But `finish` goes only to the groups of the attempt's keys,
/// and a split may part a shared lock from them. It is then an *orphan*.
struct SharedLocks: Equatable, Codable {
    struct Lock: Equatable, Codable {
        fileprivate var attempt: StoredHead
        fileprivate var keys: KeySet
        /// A key of the attempt, to whose group its `finish` will come.
        fileprivate var anchor: [UInt8]
        fileprivate var startMilliseconds: UInt64
        /// When it became an orphan; nil if it is none.
        fileprivate var orphanedMilliseconds: UInt64?
        /// Set while the anchor is in this group, but is only read.
        fileprivate var isAnchorRead: Bool?

        var head: TransactionHead { attempt.head }
        var start: GroupTime { GroupTime(milliseconds: startMilliseconds) }

        fileprivate func isOrphan(beside transactions: TransactionTable) -> Bool {
            isAnchorRead == nil
                && anchor.withUnsafeBytes(transactions.lock(on:))?.head.id != head.id
        }
    }

    /// Makes a `TransactionHead` `Codable`. That has the attempt's id, its primary key and its deadline.
    fileprivate struct StoredHead: Equatable, Codable {
        let head: TransactionHead

        init(_ head: TransactionHead) { self.head = head }

        init(from decoder: any Decoder) throws {
            head = try decoder.singleValueContainer().decode([UInt8].self).withUnsafeBytes {
                var reader = ByteReader($0)
                return try reader.readHead()
            }
        }

        func encode(to encoder: any Encoder) throws {
            var writer = ByteWriter()
            writer.write(head)
            var container: any SingleValueEncodingContainer = encoder.singleValueContainer()
            try container.encode(writer.bytes)
        }
    }

    /// With this many shared locks, further ones have to wait. Orphans don't count, because they may stay for
    /// minutes. Part of the format.
    private static var countLimit: Int { 1_024 }
    /// How long an orphan stays. An attempt must commit within 60 seconds, so it is over by then. Part of the format.
    private static var orphanMilliseconds: UInt64 { 600_000 }

    private var locks: [Lock] = []
    /// Keys that get no further shared locks, so that a write which waits for them doesn't starve. Such a
    /// *writer* is known by its command's key.
    private var writers = Reservations()

    /// The names under which the properties are stored.
    private enum CodingKeys: String, CodingKey {
        case locks = "holds"
        case writers
    }

    var isEmpty: Bool { locks.isEmpty && writers.isEmpty }
    var isValid: Bool { writers.isValid }

    func contains(_ key: [UInt8]) -> Bool { locks.contains { $0.keys.contains(key) } }
    func overlaps(_ keys: KeySet) -> Bool { locks.contains { $0.keys.overlaps(keys) } }

    // MARK: Readers

    /// Whether a transaction may take a shared lock on `reads`.
    ///
    /// - Parameter ownKeys: Its keys in this group. If it has waited as a writer of those, that ends here, or it
    ///   would wait behind itself.
    /// - Parameter earlier: The shared locks that its attempt has just given up to take them again. The writers
    ///   were waiting for those already, so they don't go first.
    mutating func admit(_ reads: KeySet, for ownKeys: [KeyBytes], renewing earlier: KeySet?) -> Bool
    {
        for key in ownKeys { endTurn(of: key.bytes) }
        return locks.count { $0.orphanedMilliseconds == nil } < Self.countLimit
            && (earlier?.covers(reads) == true || !writers.overlaps(reads))
    }

    /// A set of keys above 32 KiB is widened to fewer ranges, which also locks the gaps between them.
    mutating func add(
        _ keys: KeySet, for head: TransactionHead, anchor: [UInt8], isAnchorRead: Bool = false,
        at time: GroupTime
    ) {
        locks.append(
            Lock(
                attempt: StoredHead(head), keys: keys.coarsened, anchor: anchor,
                startMilliseconds: time.milliseconds, isAnchorRead: isAnchorRead ? true : nil))
    }

    /// The attempts that only read in this group. Cleaners find all others by their exclusive locks.
    var readers: [ReadingAttempt] {
        locks.compactMap { lock in
            guard lock.isAnchorRead == true, let key = KeyBytes(lock.anchor) else { return nil }
            return ReadingAttempt(head: lock.head, key: key, time: lock.start)
        }
    }

    func keys(of id: TransactionID) -> KeySet {
        KeySet(locks.filter { $0.head.id == id }.flatMap(\.keys.intervals))
    }

    mutating func release(_ id: TransactionID) { locks.removeAll { $0.head.id == id } }

    /// Notes which locks are orphans now, and drops those that have been for too long. A restore may have set
    /// the clock back, hence the `min`.
    mutating func expire(beside transactions: TransactionTable, at time: GroupTime) {
        let now: UInt64 = time.milliseconds
        writers.expire(at: time)
        var hasEnded: Bool = false
        for index in locks.indices {
            let since: UInt64? =
                locks[index].isOrphan(beside: transactions)
                ? min(locks[index].orphanedMilliseconds ?? now, now) : nil
            if since != locks[index].orphanedMilliseconds {
                locks[index].orphanedMilliseconds = since
            }
            hasEnded = hasEnded || now - (since ?? now) >= Self.orphanMilliseconds
        }
        guard hasEnded else { return }
        locks.removeAll { now - ($0.orphanedMilliseconds ?? now) >= Self.orphanMilliseconds }
    }

    // MARK: Writers

    /// Keeps further shared locks off these keys, so that the writer finds them free when it is retried.
    mutating func queue(writer: [UInt8], for keys: KeySet, at time: GroupTime) {
        guard let oldest = locks.filter({ $0.keys.overlaps(keys) }).map(\.start).min() else {
            return
        }
        writers.reserve(keys, for: Reservations.id(ofKey: writer), lockedSince: oldest, at: time)
    }

    mutating func endTurn(of writer: [UInt8]) { writers.release(Reservations.id(ofKey: writer)) }

    /// Finds an orphan that blocks these keys, and makes `anchor` its anchor. The caller must lock that key for
    /// the orphan's attempt. The attempt's `finish` then comes here, and the writer needn't wait for minutes.
    mutating func adoptOrphan(
        on keys: KeySet, anchor: [UInt8], beside transactions: TransactionTable
    ) -> Lock? {
        guard
            let index = locks.firstIndex(where: {
                $0.keys.overlaps(keys) && $0.isOrphan(beside: transactions)
            })
        else { return nil }
        locks[index].anchor = anchor
        return locks[index]
    }

    // MARK: Parts

    /// Each side gets the locks that may have some of its keys. Writers stay here, and queue again elsewhere.
    mutating func split(off part: KeyPart) -> SharedLocks {
        guard !part.isEmpty, !locks.isEmpty else { return SharedLocks() }
        func mayHaveKeys(_ lock: Lock, inPart: Bool) -> Bool {
            lock.keys.intervals.contains { keys in
                guard !keys.isOneKey else { return part.contains(keys.start) == inPart }
                // If keys are divided by their hashes, any part may have keys of a range.
                return part.placement != .key || part.contains(keys.start) == inPart
                    || part.borders.contains { $0.withUnsafeBytes(keys.contains) }
            }
        }
        var other = SharedLocks()
        other.locks = locks.filter { mayHaveKeys($0, inPart: true) }
        locks = locks.filter { mayHaveKeys($0, inPart: false) }
        for index in locks.indices where part.contains(locks[index].anchor) {
            locks[index].isAnchorRead = nil
        }
        for index in other.locks.indices where !part.contains(other.locks[index].anchor) {
            other.locks[index].isAnchorRead = nil
        }
        return other
    }

    mutating func absorb(_ part: SharedLocks) {
        locks += part.locks.filter { new in
            !locks.contains { $0.head == new.head && $0.keys == new.keys }
        }
        // The group's clock may jump ahead now.
        for index in locks.indices { locks[index].orphanedMilliseconds = nil }
    }
}
