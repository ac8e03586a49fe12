import KraftRouting
import RaftCore

/// A group's replicated state for transactions over several groups: the locks on its keys, and the
/// decisions of the transactions whose primary key it owns. Empty unless transactions are under
/// way.
///
/// Every lock and every decision belongs to a key, and moves with that key when the group is split
/// or gives the key away. So splits and moves needn't wait for transactions.
///
/// Transactions commit in two phases, as in Percolator. Each run of the protocol is an *attempt*,
/// with an id, a deadline and a primary key (together its `TransactionHead`). The group that owns
/// the primary key is the *primary*, and decides the outcome. This type only stores locks and
/// decisions. `TransactionalState` has the rules that change them.
package struct TransactionTable: Sendable {
    /// What happens to a locked key if its transaction is committed.
    package enum Effect: Hashable, Sendable {
        case none
        case removal
        /// The key's next value. It is computed when the key is locked, so the replies are known
        /// then, and nothing can refuse the change later. The state machine knows what the value
        /// means.
        case record(value: [UInt8], version: LogIndex, expiry: GroupTime?)

        fileprivate var sizeBytes: Int {
            if case .record(let value, _, _) = self { value.count } else { 0 }
        }
    }

    /// A key that a prepared attempt holds, with what a commit will write there.
    package struct Lock: Hashable, Sendable {
        package var key: KeyBytes
        package var head: TransactionHead
        /// The index of the entry that took the lock.
        package var index: LogIndex
        package var time: GroupTime
        package var effect: Effect

        package init(
            key: KeyBytes, head: TransactionHead, index: LogIndex, time: GroupTime, effect: Effect
        ) {
            self.key = key
            self.head = head
            self.index = index
            self.time = time
            self.effect = effect
        }

        fileprivate var sizeBytes: Int { key.bytes.count + effect.sizeBytes }
    }

    /// The primary's record of an attempt. `aborted` and `committed` are final; only `undecided`
    /// can change to another outcome.
    package struct Decision: Hashable, Sendable {
        package enum Outcome: Hashable, Sendable {
            case aborted
            /// A large attempt has sent these keys, which it locks in other groups, ahead of its
            /// decision.
            case undecided(open: [KeyBytes])
            /// - `open`: keys in other groups that may still be locked.
            /// - `replies`: the replies to the steps in the primary's group, for a coordinator that
            ///   lost them.
            case committed(open: [KeyBytes], replies: [[UInt8]])
        }

        package var head: TransactionHead
        package var time: GroupTime
        package var outcome: Outcome

        /// Whether the decision can be dropped: the deadline has passed, so the attempt can't be
        /// committed any more, and no lock waits to learn of a commit.
        func isForgotten(at time: GroupTime) -> Bool {
            guard head.deadline < time else { return false }
            if case .committed(let open, _) = outcome { return open.isEmpty }
            return true
        }

        fileprivate var sizeBytes: Int {
            switch outcome {
            case .aborted: 0
            case .undecided(let open): open.reduce(0) { $0 + $1.bytes.count }
            case .committed(let open, let replies):
                open.reduce(0) { $0 + $1.bytes.count } + replies.reduce(0) { $0 + $1.count }
            }
        }
    }

    /// The most locks, and also the most decisions, that a group keeps. Beyond it, transactions
    /// have to wait.
    package static let countLimit = 16_384
    /// The limit of the keys and values that wait for their transactions, and of the replies that
    /// are kept. One more transaction may exceed it.
    static let sizeLimitBytes = 32 << 20

    /// Strictly ascending by key: a key has at most one lock.
    package private(set) var locks: [Lock] = []
    /// Strictly ascending by id: an attempt has at most one decision.
    package private(set) var decisions: [Decision] = []
    /// The total size of the locks, and of the decisions' keys and replies.
    package private(set) var sizeBytes = 0
    /// The share of `locks` and `sizeBytes` that belongs to bulk transactions, which are too large
    /// for one command per group. They have their own limits, so that they don't block other
    /// transactions.
    private var bulk = (count: 0, sizeBytes: 0)
    /// No decision can be forgotten before the clock has passed this.
    private var quietUntil = GroupTime.never

    package init() {}

    package var isEmpty: Bool { locks.isEmpty && decisions.isEmpty }
    var isFull: Bool {
        locks.count - bulk.count >= TransactionTable.countLimit
            || decisions.count >= TransactionTable.countLimit
            || sizeBytes - bulk.sizeBytes >= TransactionTable.sizeLimitBytes
    }

    package func isFull(for id: TransactionID) -> Bool {
        guard id.isBulk else { return isFull }
        return bulk.count >= 2 * Transaction.bulkKeyLimit
            || decisions.count >= TransactionTable.countLimit
            || sizeBytes >= Transaction.bulkSizeLimitBytes + TransactionTable.sizeLimitBytes
    }

    /// Aborts release locks in other groups, so they are accepted even when the table is otherwise
    /// full.
    var hasRoomForRefusals: Bool { decisions.count < 4 * TransactionTable.countLimit }

    // MARK: Locks

    package func lock(on key: UnsafeRawBufferPointer) -> Lock? { index(of: key).map { locks[$0] } }

    func isLocked(_ key: UnsafeRawBufferPointer) -> Bool { index(of: key) != nil }

    private func index(of key: UnsafeRawBufferPointer) -> Int? {
        let index = position(of: key)
        return index < locks.count && locks[index].key.bytes.withUnsafeBytes { isSame($0, key) }
            ? index : nil
    }

    /// The log index of the latest lock on a key from `start` (inclusive) to `end` (exclusive).
    /// Locks that were taken after the index `last` are ignored.
    package func lock(from start: [UInt8], before end: [UInt8]?, upTo last: LogIndex) -> LogIndex? {
        var latest: LogIndex?
        for lock in locks[start.withUnsafeBytes { position(of: $0) }...] {
            if let end, !lock.key.bytes.lexicographicallyPrecedes(end) { break }
            if lock.index <= last { latest = max(latest ?? .zero, lock.index) }
        }
        return latest
    }

    func locks(in keys: KeySet) -> some Sequence<Lock> {
        keys.intervals.lazy.flatMap { interval -> ArraySlice<Lock> in
            let start: Int = interval.start.withUnsafeBytes { position(of: $0) }
            let end: Int = interval.end?.withUnsafeBytes { position(of: $0) } ?? locks.count
            return locks[start..<max(start, end)]
        }
    }

    /// Adds a lock. Its key must not be locked already.
    mutating func add(_ lock: Lock) {
        let index = lock.key.bytes.withUnsafeBytes { position(of: $0) }
        precondition(
            index == locks.count || locks[index].key != lock.key, "a key has one lock at a time")
        locks.insert(lock, at: index)
        count(lock, by: 1)
    }

    private mutating func count(_ lock: Lock, by sign: Int) {
        sizeBytes += sign * lock.sizeBytes
        guard lock.head.id.isBulk else { return }
        bulk = (bulk.count + sign, bulk.sizeBytes + sign * lock.sizeBytes)
    }

    /// Adds locks that are sorted by key. Each existing lock moves at most once.
    package mutating func add(ascending new: [Lock]) {
        guard new.count > TransactionTable.fewLocks else {
            for lock in new { add(lock) }
            return
        }
        for index in new.indices { count(new[index], by: 1) }
        guard !locks.isEmpty else {
            locks = new
            return
        }
        let indexes = new.map { lock in lock.key.bytes.withUnsafeBytes { position(of: $0) } }
        var end = locks.count
        locks += new
        // A buffer swaps locks without counting their references.
        locks.withUnsafeMutableBufferPointer { locks in
            for number in new.indices.reversed() {
                for old in (indexes[number]..<end).reversed() {
                    locks.swapAt(old, old + number + 1)
                }
                end = indexes[number]
                locks[end + number] = new[number]
            }
        }
    }

    /// Up to this many locks, adding or removing them one by one is faster.
    private static let fewLocks = 16

    /// Removes the attempt's locks on these keys, and returns them.
    mutating func unlock(_ keys: [KeyBytes], of id: TransactionID) -> [Lock] {
        guard keys.count > TransactionTable.fewLocks else {
            return keys.compactMap { $0.bytes.withUnsafeBytes { unlock($0, of: id) } }
        }
        var isLeaving = [Bool](repeating: false, count: locks.count)
        for key in keys {
            if let index = position(of: key, lockedBy: id) { isLeaving[index] = true }
        }
        var end = 0
        locks.withUnsafeMutableBufferPointer { locks in
            for index in locks.indices where !isLeaving[index] {
                locks.swapAt(end, index)
                end += 1
            }
        }
        let removed = Array(locks[end...])
        locks.removeSubrange(end...)
        if locks.isEmpty { locks = [] }
        for lock in removed { count(lock, by: -1) }
        return removed
    }

    /// Gives renewed locks the indexes that they had, because a query that waits for a lock ignores later ones.
    mutating func keepIndexes(of earlier: [Lock]) {
        for lock in earlier {
            if let place = position(of: lock.key, lockedBy: lock.head.id) {
                locks[place].index = lock.index
            }
        }
    }

    private func position(of key: KeyBytes, lockedBy id: TransactionID) -> Int? {
        key.bytes.withUnsafeBytes(index(of:)).flatMap { locks[$0].head.id == id ? $0 : nil }
    }

    /// Removes the attempt's lock on a key, if there is one, and returns it.
    mutating func unlock(_ key: UnsafeRawBufferPointer, of id: TransactionID) -> Lock? {
        guard let index = index(of: key), locks[index].head.id == id else { return nil }
        let lock: Lock = locks.remove(at: index)
        count(lock, by: -1)
        return lock
    }

    /// Where a key is, or where it would be inserted.
    private func position(of key: UnsafeRawBufferPointer) -> Int {
        countOfLeading(locks.count) { index in
            locks[index].key.bytes.withUnsafeBytes { precedes($0, key) }
        }
    }

    // MARK: Decisions

    func decision(on id: TransactionID) -> Decision? {
        let index = position(of: id)
        guard index < decisions.count, decisions[index].head.id == id else { return nil }
        return decisions[index]
    }

    func isDecided(_ id: TransactionID) -> Bool {
        switch decision(on: id)?.outcome {
        case .aborted, .committed: true
        case .undecided, nil: false
        }
    }

    /// Adds a decision. The attempt must not have a decision already.
    mutating func add(_ decision: Decision) {
        let index = position(of: decision.head.id)
        precondition(
            index == decisions.count || decisions[index].head.id != decision.head.id,
            "an attempt has one decision")
        decisions.insert(decision, at: index)
        sizeBytes += decision.sizeBytes
        quietUntil = min(quietUntil, decision.head.deadline)
    }

    /// Removes the record of an undecided attempt, and returns the keys in it.
    mutating func takeUndecided(_ id: TransactionID) -> [KeyBytes]? {
        guard case .undecided(let open)? = decision(on: id)?.outcome else { return nil }
        sizeBytes -= decisions.remove(at: position(of: id)).sizeBytes
        return open
    }

    /// Records that a committed attempt has no locks left. If `isOver`, removes the decision at
    /// once.
    mutating func settle(_ id: TransactionID, isOver: Bool) {
        let index = position(of: id)
        guard index < decisions.count, decisions[index].head.id == id,
            case .committed(_, let replies) = decisions[index].outcome
        else { return }
        sizeBytes -= decisions[index].sizeBytes
        if isOver {
            decisions.remove(at: index)
        } else {
            decisions[index].outcome = .committed(open: [], replies: replies)
            sizeBytes += decisions[index].sizeBytes
            quietUntil = min(quietUntil, decisions[index].head.deadline)
        }
    }

    /// Removes the decisions that nobody needs any more. The result depends only on the highest
    /// time so far, so it doesn't matter when this is called.
    package mutating func forget(at time: GroupTime) {
        guard quietUntil < time else { return }
        var freed = 0
        decisions.removeAll { decision in
            guard decision.isForgotten(at: time) else { return false }
            freed += decision.sizeBytes
            return true
        }
        sizeBytes -= freed
        // Expired decisions that still have locks in other groups are skipped here. `settle` lowers
        // `quietUntil` for them.
        quietUntil = decisions.reduce(.never) {
            $1.head.deadline < time ? $0 : min($0, $1.head.deadline)
        }
    }

    private func position(of id: TransactionID) -> Int {
        countOfLeading(decisions.count) { decisions[$0].head.id < id }
    }

    // MARK: Splitting

    /// Takes out the locks on these keys, and the decisions whose primary key is among them.
    package mutating func split(off part: KeyPart) -> TransactionTable {
        var (other, rest) = (TransactionTable(), TransactionTable())
        for lock in locks {
            if part.contains(lock.key.bytes) { other.add(lock) } else { rest.add(lock) }
        }
        for decision in decisions {
            if part.contains(decision.head.primary.bytes) {
                other.add(decision)
            } else {
                rest.add(decision)
            }
        }
        self = rest
        return other
    }

    /// Shifts the times in the table, because the group's clock jumps ahead. The deadlines of
    /// attempts stay, because other groups know them too. An attempt that is late as a result
    /// starts over.
    ///
    /// - `effect`: postpones what a lock will write.
    package mutating func postpone(by span: Duration, effect: (Effect) -> Effect) {
        postponeLocks(by: span) { effect($0.effect) }
    }

    /// Like `postpone(by:effect:)`, for an `effect` that depends on the lock's key.
    mutating func postponeLocks(by span: Duration, effect: (Lock) -> Effect) {
        for index in locks.indices {
            count(locks[index], by: -1)
            locks[index].time = locks[index].time + span
            locks[index].effect = effect(locks[index])
            count(locks[index], by: 1)
        }
        for index in decisions.indices { decisions[index].time = decisions[index].time + span }
    }

    /// Adds another table's locks and decisions. On a collision, the existing item wins. Only a
    /// faulty client can lock one key in two groups, or have two groups decide the same attempt.
    /// Even then all replicas must do the same, and none may trap.
    package mutating func absorb(_ part: TransactionTable) {
        add(ascending: part.locks.filter { $0.key.bytes.withUnsafeBytes { lock(on: $0) } == nil })
        for new in part.decisions where decision(on: new.head.id) == nil { add(new) }
    }
}

// MARK: Bytes

extension TransactionTable: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(UInt32(locks.count))
        for lock in locks {
            writer.write(lock.key)
            writer.write(lock.head)
            writer.write(lock.index.rawValue)
            writer.write(lock.time.milliseconds)
            switch lock.effect {
            case .none: writer.write(UInt8(0))
            case .removal: writer.write(UInt8(1))
            case .record(let value, let version, let expiry):
                writer.write(UInt8(2))
                writer.writeBlob(value)
                writer.write(version.rawValue)
                writer.write(expiry?.milliseconds ?? 0)
            }
        }
        writer.write(UInt32(decisions.count))
        for decision in decisions {
            writer.write(decision.head)
            writer.write(decision.time.milliseconds)
            if case .undecided(let open) = decision.outcome {
                writer.write(UInt8(2))
                writer.write(open)
                continue
            }
            guard case .committed(let open, let replies) = decision.outcome else {
                writer.write(UInt8(0))
                continue
            }
            writer.write(UInt8(1))
            writer.write(open)
            writer.write(UInt16(replies.count))
            for reply in replies { writer.writeBlob(reply) }
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init()
        for _ in 0..<(try reader.read(UInt32.self)) {
            let lock = try TransactionTable.readLock(&reader)
            // They are written in order, each key once.
            if let last = locks.last {
                guard last.key.bytes.lexicographicallyPrecedes(lock.key.bytes) else {
                    throw .init()
                }
            }
            add(lock)
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            let head = try reader.readHead()
            let time = GroupTime(milliseconds: try reader.read())
            var outcome = Decision.Outcome.aborted
            let kind = try reader.read(UInt8.self)
            guard kind <= 2 else { throw .init() }
            if kind == 2 { outcome = .undecided(open: try reader.readKeys()) }
            if kind == 1 {
                let open = try reader.readKeys()
                var replies: [[UInt8]] = []
                for _ in 0..<(try reader.read(UInt16.self)) {
                    replies.append(Array(try reader.readBlob()))
                }
                outcome = .committed(open: open, replies: replies)
            }
            if let last = decisions.last { guard last.head.id < head.id else { throw .init() } }
            add(Decision(head: head, time: time, outcome: outcome))
        }
    }

    private static func readLock(
        _ reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> Lock {
        let key = try reader.readKey()
        let head = try reader.readHead()
        let index = LogIndex(try reader.read())
        let time = GroupTime(milliseconds: try reader.read())
        let effect: Effect
        switch try reader.read(UInt8.self) {
        case 0: effect = .none
        case 1: effect = .removal
        case 2:
            let value = Array(try reader.readBlob(limit: Transaction.valueLimitBytes))
            let version = LogIndex(try reader.read())
            let milliseconds = try reader.read(UInt64.self)
            guard version > .zero else { throw .init() }
            effect = .record(
                value: value, version: version,
                expiry: milliseconds == 0 ? nil : GroupTime(milliseconds: milliseconds))
        default: throw .init()
        }
        return Lock(key: key, head: head, index: index, time: time, effect: effect)
    }
}
