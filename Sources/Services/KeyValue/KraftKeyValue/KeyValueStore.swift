import KraftMachines
import RaftCore

/// A replicated key-value store with put, delete, append and increment, exact versions, and reads
/// of single keys.
///
/// A key's version is the log index of its last write. It is never reused within a group, so
/// deleting a key and putting it again can't satisfy an old condition (`if_version`). Like all
/// state machines, the store is a value. Stores with equal content have equal digests, whatever
/// their history.
///
/// Keys may expire, by the group's clock. From then on they are missing, including for conditions.
/// Their memory is freed at once, or soon if many expire together.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let users = try await kraft.createGroup("users") { KeyValueStore() }
/// let key = KeyValueStore.Key("anna")!
/// if case .written(let version) = try await users.propose(.put(key, value: [1, 2])) {
///     _ = try await users.propose(.delete(key, ifVersion: version))  // only if nobody wrote since
/// }
/// ```
///
/// One store holds the keys of one Raft group, in a hash table in memory. Copies of the store share
/// the table's pages until one of them changes. So holding a snapshot is cheap, and a write
/// meanwhile copies one page and not the whole table.
///
/// Beside single commands, the log may hold a batch of edits (`EditWriter`), which take effect at
/// one index. The Redis port uses those for pipelined writes. The store also takes part in
/// transactions across groups. A command on a key that a transaction has locked has no effect, and
/// gets `lockedReply`.
///
/// Eviction goes through the log too. Only the leader knows which keys were used, so it names the
/// keys to evict, and all replicas remove the same ones.
public struct KeyValueStore: StateMachine, Sendable {
    /// The longest key in bytes. The shortest has one byte.
    @inlinable public static var keySizeLimitBytes: Int { Key.sizeLimitBytes }
    /// The longest value in bytes, including after an append.
    public static let valueSizeLimitBytes = 1 << 20

    /// About how much memory a key takes beside its bytes and its value.
    package static let keyOverheadBytes = 44
    /// The latest expiry, in the year 10889. Later times count as this one.
    package static let expiryLimitMilliseconds = RecordTable.Expiry.limit - 1
    /// The longest time to live that stays below `expiryLimitMilliseconds` for centuries.
    package static let timeToLiveLimitMilliseconds = expiryLimitMilliseconds - 1 << 44

    /// The limit of expired keys that are removed at once, because other groups have to wait.
    private static let removalLimit = 4_096

    var table: RecordTable
    /// The digest leaves claims out, because a store without keys must count as empty for a restore.
    var claims = ClaimTable()
    /// In the order of their indexes. The digest leaves them out too.
    var flushHolds: [FlushHold] = []
    /// Whether `restore` drops a snapshot's claims, flush holds and clock lead. Never set on a replica.
    package var dropsRestoredClaims: Bool = false
    /// The group's time at the last entry that concerned the store.
    package var time = GroupTime.zero
    /// How far the group's clock is ahead of the wall clocks. Durations run on the group's clock,
    /// while requests, answers and named times have the times of the wall clocks.
    var clockLeadMilliseconds: UInt64 = 0
    /// From the context of the last command. It is no part of the state.
    var keepsNamedTimes: Bool = false
    /// These two together are `transactions`.
    var unpacked = TransactionTable()
    var packed: PackedAttempts
    /// Set before a cache is deleted. Plain writes go on, because no other keyspace depends on them.
    package var isSealed: Bool = false
    /// The writes in the last batch of edits. It is no part of the state.
    var editCount: Int = 0
    /// The records that `removeAll` has dropped. They are freed one chunk at a time, because
    /// freeing a million records at once would stall other groups.
    private var discarded: [RecordTable.Chunk] = []

    /// An empty store.
    ///
    /// - Parameter tableSeed: affects only where records are in memory, never an answer. A server
    ///   passes a random number, so that clients can't choose keys that collide.
    public init(tableSeed: UInt64 = 0) {
        table = RecordTable(seed: tableSeed)
        packed = PackedAttempts(seed: tableSeed)
    }

    /// The number of keys with a value. Keys that have just expired may still be counted.
    public var keyCount: Int { table.count }
    /// The total size of all keys and values.
    public var contentSizeBytes: Int { table.contentSizeBytes }

    public func digest() -> UInt64 {
        guard !unpacked.isEmpty || !packed.isEmpty else { return table.digest }
        var hash = StableHash(seed: table.digest)
        hash.combine(transactions)
        return hash.value
    }
    public static var isDigestCheap: Bool { true }

    // MARK: Applying

    /// Applies one command; for tests and small tools.
    public mutating func apply(_ command: Command, at context: ApplyContext) -> Reply {
        var writer = ByteWriter(capacity: 64)
        command.encode(into: &writer)
        return writer.bytes.withUnsafeBytes { bytes in
            guard let view = CommandView(bytes) else {
                preconditionFailure("a command's own encoding must decode")
            }
            return apply(view, at: context)
        }
    }

    public static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        if command.first == EditView.mark { return canDecodeEdits(command) }
        if command.first == evictionMark { return forEachVictim(in: command) { _, _ in } }
        return CommandView(command) != nil || PlainSetsCommand(command) != nil
            || FinishCommand(command) != nil || TransactionCommand(ofStore: command) != nil
            || GuardedCommand.view(command) != nil || ClaimCommand(command) != nil
    }

    public mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        freeDiscarded()
        clockLeadMilliseconds = batch.clockLeadMilliseconds
        var prefetchedEnd = 0
        for (position, (context, bytes)) in batch.enumerated() {
            table.log?.position = context.index.rawValue
            // A leader whose disk is full doesn't advance the store, but accepts deletions.
            if !flushHolds.isEmpty { expireFlushHolds(at: context) }
            if position == prefetchedEnd { prefetchedEnd = prefetch(batch, from: position) }
            if bytes.first == EditView.mark {
                editCount = 0
                let isApplied = replies.append { applyEdits(bytes, at: context, &$0) }
                guard isApplied else { return replies.stop() }
                replies.extraWriteCount += editCount - 1
                continue
            }
            if let view = CommandView(bytes) {
                replies.append(apply(view, at: context))
            } else if let (reply, stepCount) = applyInPlace(bytes, at: context) {
                replies.append(reply)
                replies.extraWriteCount += stepCount - 1
            } else if let command = TransactionCommand(ofStore: bytes) {
                replies.append(apply(decoded: command, at: context))
                replies.extraWriteCount += (command.share?.steps.count ?? 0) - 1
            } else if let (condition, view) = GuardedCommand.view(bytes) {
                replies.append(apply(view, if: condition, at: context))
            } else if let command = ClaimCommand(bytes) {
                replies.append(apply(claim: command, at: context))
            } else if bytes.first == KeyValueStore.evictionMark, let count = evict(bytes) {
                _ = replies.append {
                    $0.write(count)
                    return true
                }
            } else {
                return replies.stop()
            }
        }
    }

    /// When `advance` should run next: when a key or a flush hold expires, or at once while `removeAll`
    /// has left memory to free. Replicas may differ in the second case, which does no harm.
    public var nextDeadline: GroupTime? {
        let expiry: GroupTime? = table.nextExpiry(at: clock).map {
            GroupTime(milliseconds: $0.time)
        }
        let next: GroupTime? = discarded.isEmpty ? expiry : time
        return flushHolds.first.map { min($0.deadline, next ?? .never) } ?? next
    }

    private mutating func freeDiscarded() { if !discarded.isEmpty { discarded.removeLast() } }

    /// Moves the store's clock forward, and removes keys that have expired.
    public mutating func advance(at context: ApplyContext) {
        freeDiscarded()
        time = max(time, context.time)
        if hasNamedTimes { clockLeadMilliseconds = context.clockLeadMilliseconds }
        expireFlushHolds(at: context)
        table.removeExpired(at: clock, limit: KeyValueStore.removalLimit) { [unpacked, packed] in
            $0.expiryVersion(
                prepared: packed.lock(on: $0.key) ?? unpacked.preparedVersion(of: $0.key))
        }
    }

    /// Finds a key for a command. Removes the key first if it has expired.
    mutating func findLiving(
        _ key: UnsafeRawBufferPointer, hash: RecordTable.Hash, at context: ApplyContext
    ) -> RecordTable.Location? {
        time = max(time, context.time)
        keepsNamedTimes = context.keepsNamedTimes
        guard let location = table.find(key, hash: hash) else { return nil }
        guard table.expiry(at: location).isOver(at: clock) else { return location }
        table.remove(at: location)
        return nil
    }

    mutating func apply(_ command: CommandView, at context: ApplyContext) -> Reply {
        if hasLocks, lock(on: command.key) != nil { return .locked }
        let index = context.index
        let hash = table.hash(of: command.key)
        let location = findLiving(command.key, hash: hash, at: context)
        if let expected = command.ifVersion {
            let actual = location.map { table.version(at: $0) } ?? .zero
            guard actual == expected else { return .conflict(.version(actual: actual)) }
        }
        claims.revoke(command.key)
        switch command.operation {
        case .put: return put(command, hash: hash, location: location, at: index)
        case .delete: return delete(location)
        case .expire:
            return .expirySet(setExpiry(command.expiry, command.condition, at: location))
        case .append: return append(command, hash: hash, location: location, at: index)
        case .increment: return increment(command, hash: hash, location: location, at: index)
        }
    }

    private mutating func put(
        _ command: CommandView, hash: RecordTable.Hash, location: RecordTable.Location?,
        at index: LogIndex
    ) -> Reply {
        guard command.value.count <= KeyValueStore.valueSizeLimitBytes else { return .tooLarge }
        write(
            command.key, command.value, hash: hash, location: location, version: index,
            expiry: expiry(
                command.expiry, at: location, lock: command.lock, valueCount: command.value.count,
                keepsLock: command.ifVersion != nil))
        return .written(version: index)
    }

    /// The expiry that a write gives a key, including whether the key is a lock afterwards. A key
    /// that a client uses as a lock is never evicted: see `StoreRecord.Lock`.
    ///
    /// - `lock`: the kind of lock that the write asks for.
    /// - `valueCount`: the size of the key's value after the write.
    /// - `keepsLock`: whether an old, conditional lock stays a lock, as when its holder renews it.
    func expiry(
        _ requested: Expiry, at location: RecordTable.Location?, lock: StoreRecord.Lock = .none,
        valueCount: Int = 0, keepsLock: Bool
    ) -> RecordTable.Expiry {
        let new = expiry(requested, at: location)
        guard new != .never else { return new }
        guard let location else { return new.locking(lock) }
        let old = table.expiry(at: location).lock
        guard old != .conditional else {
            return new.replacingConditionalLock(by: lock, keepsLock: keepsLock)
        }
        guard lock == .none else { return new.locking(lock) }
        return new.locking(valueCount <= StoreRecord.Lock.valueLimitBytes ? old : .none)
    }

    func expiry(_ requested: Expiry, at location: RecordTable.Location?) -> RecordTable.Expiry {
        switch requested {
        case .never: .never
        case .after(let milliseconds):
            RecordTable.Expiry(time + .milliseconds(Int64(clamping: milliseconds)))
        case .at(let time): expiry(named: time)
        case .unchanged: location.map { table.expiry(at: $0) } ?? .never
        }
    }

    /// Returns false if there is no key or the condition doesn't hold.
    mutating func setExpiry(
        _ requested: Expiry, _ condition: ExpiryCondition, at location: RecordTable.Location?
    ) -> Bool {
        guard let location else { return false }
        let (old, new) = (
            table.expiry(at: location), expiry(requested, at: location, keepsLock: true)
        )
        guard condition.allows(new, insteadOf: old, at: clock) else { return false }
        if new.isOver(at: clock) {
            table.remove(at: location)
        } else {
            table.setExpiry(new, at: location)
        }
        return true
    }

    mutating func removeAll() {
        if keyCount > 0 { table.log?.markIncomplete() }
        if table.chunks.count > 1 { discarded += table.chunks }
        table = RecordTable(replacing: table)
    }

    private mutating func delete(_ location: RecordTable.Location?) -> Reply {
        guard let location else { return .deleted(existed: false) }
        table.remove(at: location)
        return .deleted(existed: true)
    }

    private mutating func append(
        _ command: CommandView, hash: RecordTable.Hash, location: RecordTable.Location?,
        at index: LogIndex
    ) -> Reply {
        let old = location.map { table.valueCount(at: $0) } ?? 0
        // Both are at most 32 bits wide, so the sum can't overflow.
        let length = old + command.value.count
        guard length <= KeyValueStore.valueSizeLimitBytes else { return .tooLarge }
        if let location {
            let kept = expiry(.unchanged, at: location, valueCount: length, keepsLock: true)
            table.setExpiry(kept, at: location)
            table.append(command.value, at: location, version: index)
        } else {
            table.insert(command.key, command.value, hash: hash, version: index)
        }
        return .appended(version: index, length: UInt64(length))
    }

    private mutating func increment(
        _ command: CommandView, hash: RecordTable.Hash, location: RecordTable.Location?,
        at index: LogIndex
    ) -> Reply {
        var number: Int64 = 0
        if let location {
            guard let stored = table.withValue(at: location, { Decimal.parse($0) }) else {
                return .conflict(.notANumber)
            }
            number = stored
        }
        let (sum, overflow) = number.addingReportingOverflow(command.by)
        guard !overflow else { return .conflict(.overflow) }
        Decimal.withText(of: sum) { text in
            write(
                command.key, text, hash: hash, location: location, version: index,
                expiry: expiry(.unchanged, at: location))
        }
        return .incremented(version: index, value: sum)
    }

    mutating func write(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, hash: RecordTable.Hash,
        location: RecordTable.Location?, version: LogIndex, expiry: RecordTable.Expiry
    ) {
        if let location {
            table.replace(key, value, at: location, version: version, expiry: expiry)
        } else {
            table.insert(key, value, hash: hash, version: version, expiry: expiry)
        }
    }

    // MARK: Queries

    /// Uses the time of the last command as the current time.
    public func answer(_ query: Query) -> Answer { answer(query, at: time) }

    public func answer(_ query: Query, at now: GroupTime) -> Answer {
        switch query {
        case .get(let key): answer(key, locksUpTo: LogIndex(.max))
        case .getPast(let key, let last): answer(key, locksUpTo: last)
        case .expiry(let key):
            withLocation(of: key) {
                let end: GroupTime? = table.expiry(at: $0).time(at: clock)
                return .expiry(at: end.map(wallTime), now: wallTime(max(time, now)))
            }
        case .size:
            .size(keyCount: keyCount, contentSizeBytes: contentSizeBytes)
        }
    }

    /// The start of 1970 by the wall clocks, on the group's clock.
    var unixEpoch: GroupTime { GroupTime(milliseconds: clockLeadMilliseconds) }

    func wallTime(_ time: GroupTime) -> GroupTime {
        time == .never ? time : time.earlier(byMilliseconds: clockLeadMilliseconds)
    }

    /// A key's version (8 bytes) followed by its value; empty if it has none. Ignores locks.
    package func versionAndValue(of key: UnsafeRawBufferPointer) -> [UInt8] {
        guard let location = table.find(key, hash: table.hash(of: key)),
            !table.expiry(at: location).isOver(at: clock)
        else { return [] }
        var writer = ByteWriter(capacity: 8 + table.valueCount(at: location))
        writer.write(table.version(at: location).rawValue)
        table.withValue(at: location) { writer.write(raw: $0) }
        return writer.bytes
    }

    private func answer(_ key: Key, locksUpTo last: LogIndex) -> Answer {
        if hasLocks, let lock = key.bytes.withUnsafeBytes({ lock(blockingReadOf: $0, upTo: last) })
        {
            return .locked(lock)
        }
        return withLocation(of: key) { location in
            let value = table.withValue(at: location) { [UInt8]($0) }
            return .value(value, version: table.version(at: location))
        }
    }

    private func withLocation(of key: Key, _ body: (RecordTable.Location) -> Answer) -> Answer {
        key.bytes.withUnsafeBytes { bytes in
            guard let location = table.find(bytes, hash: table.hash(of: bytes)),
                !table.expiry(at: location).isOver(at: clock)
            else { return .missing }
            return body(location)
        }
    }
}

extension KeyValueStore.ExpiryCondition {
    fileprivate func allows(
        _ new: RecordTable.Expiry, insteadOf old: RecordTable.Expiry, at clock: StoreClock
    ) -> Bool {
        switch self {
        case .always: true
        case .ifPersistent: old == .never
        case .ifExpiring: old != .never
        case .ifLater: old.order(at: clock) < new.order(at: clock)
        case .ifEarlier: new.order(at: clock) < old.order(at: clock)
        case .ifExpiringAndEarlier: old != .never && new.order(at: clock) < old.order(at: clock)
        }
    }
}

extension KeyValueStore: BuiltInStateMachine, KeyspaceState {
    package static var dividesAsCopy: Bool { true }
}
