import KraftRouting

/// The keys that prepared transactions have read without locking them. These are shared locks:
/// anybody may read such a key, and nobody may write it until the attempt is decided.
///
/// Any `finish` of its attempt releases a hold. But `finish` goes only to groups with locks, and a split
/// may part a hold from them. Such a hold is an *orphan*. Holds need format 7.
struct ReadHolds: Equatable, Codable {
    struct Hold: Equatable, Codable {
        fileprivate var attempt: Attempt
        fileprivate var keys: KeySet
        /// A key that the attempt has locked.
        fileprivate var anchor: [UInt8]
        fileprivate var startMilliseconds: UInt64
        fileprivate var orphanedMilliseconds: UInt64?

        var head: TransactionHead { attempt.head }
        var start: GroupTime { GroupTime(milliseconds: startMilliseconds) }

        fileprivate func isOrphan(beside transactions: TransactionTable) -> Bool {
            anchor.withUnsafeBytes(transactions.lock(on:))?.head.id != head.id
        }
    }

    /// Makes a head `Codable`.
    fileprivate struct Attempt: Equatable, Codable {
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

    /// Further transactions that read other keys have to wait. Part of the format.
    private static var countLimit: Int { 1_024 }
    /// Ten times as long as an attempt can be committed. Part of the format.
    private static var orphanMilliseconds: UInt64 { 600_000 }

    private var holds: [Hold] = []
    /// Keys that get no further holds, so that a write which waits for them doesn't starve.
    private var writers = Reservations()

    var isEmpty: Bool { holds.isEmpty && writers.isEmpty }

    func contains(_ key: [UInt8]) -> Bool { holds.contains { $0.keys.contains(key) } }
    func overlaps(_ keys: KeySet) -> Bool { holds.contains { $0.keys.overlaps(keys) } }

    // MARK: Readers

    /// Whether a share with these keys may hold what it has read. Its own turn as a writer ends.
    ///
    /// - Parameter earlier: What its attempt has held until now. Writers have waited behind that.
    mutating func admit(_ reads: KeySet, for ownKeys: [KeyBytes], renewing earlier: KeySet?) -> Bool
    {
        for key in ownKeys { endTurn(of: key.bytes) }
        return holds.count { $0.orphanedMilliseconds == nil } < Self.countLimit
            && (earlier?.covers(reads) == true || !writers.overlaps(reads))
    }

    mutating func add(
        _ keys: KeySet, for head: TransactionHead, anchor: [UInt8], at time: GroupTime
    ) {
        holds.append(
            Hold(
                attempt: Attempt(head), keys: keys.coarsened, anchor: anchor,
                startMilliseconds: time.milliseconds))
    }

    func keys(of id: TransactionID) -> KeySet {
        KeySet(holds.filter { $0.head.id == id }.flatMap(\.keys.intervals))
    }

    mutating func release(_ id: TransactionID) { holds.removeAll { $0.head.id == id } }

    mutating func expire(beside transactions: TransactionTable, at time: GroupTime) {
        let now: UInt64 = time.milliseconds
        writers.expire(at: time)
        holds = holds.compactMap { hold in
            var hold: Hold = hold
            let since: UInt64? =
                hold.isOrphan(beside: transactions)
                ? min(hold.orphanedMilliseconds ?? now, now) : nil
            hold.orphanedMilliseconds = since
            return now - (since ?? now) < Self.orphanMilliseconds ? hold : nil
        }
    }

    // MARK: Writers

    /// Gives a command that has met holds on these keys its turn at its next attempt.
    mutating func queue(writer: [UInt8], for keys: KeySet, at time: GroupTime) {
        guard let oldest = holds.filter({ $0.keys.overlaps(keys) }).map(\.start).min() else {
            return
        }
        writers.reserve(keys, for: Self.id(of: writer), heldSince: oldest, at: time)
    }

    mutating func endTurn(of writer: [UInt8]) { writers.release(Self.id(of: writer)) }

    private static func id(of writer: [UInt8]) -> UInt64 {
        writer.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
    }

    /// Returns an orphan on these keys, if there is one. The caller must lock `anchor` for its attempt.
    mutating func adoptOrphan(
        on keys: KeySet, anchor: [UInt8], beside transactions: TransactionTable
    ) -> Hold? {
        guard
            let index = holds.firstIndex(where: {
                $0.keys.overlaps(keys) && $0.isOrphan(beside: transactions)
            })
        else { return nil }
        holds[index].anchor = anchor
        return holds[index]
    }

    // MARK: Parts

    /// Each side gets the holds that may have some of its keys.
    mutating func split(off part: KeyPart) -> ReadHolds {
        guard !part.isEmpty else { return ReadHolds() }
        func mayHaveKeys(_ hold: Hold, inPart: Bool) -> Bool {
            hold.keys.intervals.contains { keys in
                guard !keys.isOneKey else { return part.contains(keys.start) == inPart }
                return part.placement != .key || part.contains(keys.start) == inPart
                    || part.borders.contains { $0.withUnsafeBytes(keys.contains) }
            }
        }
        var other = ReadHolds()
        other.holds = holds.filter { mayHaveKeys($0, inPart: true) }
        holds = holds.filter { mayHaveKeys($0, inPart: false) }
        return other
    }

    mutating func absorb(_ part: ReadHolds) {
        holds += part.holds.filter { new in
            !holds.contains { $0.head == new.head && $0.keys == new.keys }
        }
        // The group's clock may jump ahead now.
        for index in holds.indices { holds[index].orphanedMilliseconds = nil }
    }
}
