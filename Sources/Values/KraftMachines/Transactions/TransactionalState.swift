import RaftCore

/// One group's side of the transaction protocol. A conforming machine only says what commands do to
/// its keys. The rules for locks and decisions are here, and are the same for all machines.
///
/// A transaction within one group is a single `atomic` command. A transaction over several groups
/// is a two-phase commit, and one of its keys is the primary:
///
/// 1. `prepare` locks a participant's keys. Each lock stores what the commit will write, so a
///    prepared participant can no longer refuse.
/// 2. `decide` or `conclude` records the commit in the primary's group. This is the commit point.
///    `refuse` records an abort instead. The first decision is final.
/// 3. `finish` releases a participant's locks, and writes their effects if the attempt was
///    committed.
/// 4. `settle` tells the primary's group that no locks remain, so the decision can be forgotten.
///
/// Each attempt (one run of these steps) has a deadline on the clock of the primary's group, after
/// which it can't be committed. If a coordinator dies, `leftovers` finds its locks and decisions,
/// so that another node can finish the work. docs/decisions/0036-transactions.md has the design.
package protocol TransactionalState {
    var transactions: TransactionTable { get set }
    /// The highest time that the machine has seen.
    var time: GroupTime { get set }

    /// Computes a transaction's changes and replies, without changing any key. Fails if a condition
    /// doesn't hold, a command is refused, or the values are too large.
    mutating func attempt(
        _ transaction: Transaction, at context: ApplyContext
    ) -> Result<TransactionResult, TransactionReply>

    /// Writes the changes that `attempt` has computed. Each key occurs once.
    mutating func perform(_ changes: [TransactionResult.Change])

    /// A fast path that does the work of `attempt` and `perform` together, and returns the
    /// replies. Returns nil and changes nothing, unless the transaction is certain to succeed.
    mutating func performIfCertain(_ transaction: Transaction, at context: ApplyContext)
        -> [[UInt8]]?

    /// Set by `TransactionCommand.seal`, before the keyspace is deleted. No transaction commits then.
    var isSealed: Bool { get set }

    /// Whether a deadline on some of these keys has yet to run. Calls on them wait behind it.
    func isOverdue(_ keys: @autoclosure () -> KeySet) -> Bool

    /// Frees the keys that prepared attempts have only read.
    mutating func releaseAllReads()

    /// The attempts that have nothing but shared locks here.
    var readingAttempts: [ReadingAttempt] { get }

    /// See `OpenWork.flush`.
    var isFlushing: Bool { get }

    /// Reads the locks and decisions of a snapshot, and none of its records.
    static func transactions(atStartOf pieces: inout SnapshotPieces) throws -> TransactionTable
}

/// An attempt that has had a shared lock on a key since some time.
package struct ReadingAttempt {
    var head: TransactionHead
    var key: KeyBytes
    var time: GroupTime
}

/// What a transaction does in one group.
package struct TransactionResult {
    package struct Change {
        package var key: KeyBytes
        package var effect: TransactionTable.Effect

        package init(key: KeyBytes, effect: TransactionTable.Effect) {
            (self.key, self.effect) = (key, effect)
        }
    }

    /// In the order of their keys.
    package var changes: [Change]
    /// One for each step.
    package var replies: [[UInt8]]

    package init(changes: [Change], replies: [[UInt8]]) {
        (self.changes, self.replies) = (changes, replies)
    }

    /// The locks on a share's ascending keys, and on the further keys that it changes in their partitions.
    @inline(__always)
    fileprivate func locks(
        on keys: [KeyBytes], _ make: (KeyBytes, TransactionTable.Effect) -> TransactionTable.Lock
    ) -> [TransactionTable.Lock] {
        var rest: ArraySlice<Change> = changes[...]
        func lock(_ key: KeyBytes) -> TransactionTable.Lock {
            make(key, rest.first?.key == key ? rest.removeFirst().effect : .none)
        }
        let locks: [TransactionTable.Lock] = keys.map(lock)
        guard !rest.isEmpty else { return locks }
        rest = changes[...]
        return Transaction.distinct(keys + changes.map(\.key)).map(lock)
    }
}

extension TransactionalState {
    /// Applies a command, unless the group is sealed and the command would write.
    package mutating func applyOrSeal(_ command: TransactionCommand, at context: ApplyContext)
        -> TransactionReply
    {
        switch command {
        case .seal: isSealed = true
        case .atomic, .prepare, .enlist: if isSealed { return .locked }
        case .decide(let head, _, _), .conclude(let head, _, .done):
            if isSealed { return apply(.refuse(head), at: context) }
        default: break
        }
        return apply(command, at: context)
    }

    package mutating func performIfCertain(_ transaction: Transaction, at context: ApplyContext)
        -> [[UInt8]]?
    { nil }

    package func isOverdue(_ keys: @autoclosure () -> KeySet) -> Bool { false }

    package mutating func releaseAllReads() {}

    package var readingAttempts: [ReadingAttempt] { [] }

    /// Whether any key is locked by a transaction.
    package var hasLocks: Bool { !transactions.locks.isEmpty }

    package mutating func apply(
        _ command: TransactionCommand, at context: ApplyContext
    ) -> TransactionReply {
        time = max(time, context.time)
        transactions.forget(at: time)
        switch command {
        case .atomic(let transaction):
            guard !isLocked(transaction) else { return .locked }
            return commit(transaction, at: context)
        case .prepare(let head, let share): return prepare(head, share, at: context)
        case .decide(let head, let others, let share):
            guard let enlisted = transactions.takeUndecided(head.id) else {
                return decide(head, others, share, at: context)
            }
            // The decision's list of keys must fit the 16-bit count of its encoding.
            guard enlisted.count + others.count < Transaction.bulkKeyLimit else { return .tooLarge }
            return decide(head, enlisted + others, share, at: context)
        case .enlist(let head, let keys): return enlist(head, keys)
        case .conclude(let head, let keys, let reply): return conclude(head, keys, reply)
        case .refuse(let head): return refuse(head)
        case .finish(let id, let isCommitted, let keys):
            let locks = transactions.unlock(keys, of: id)
            if isCommitted { perform(locks.map { .init(key: $0.key, effect: $0.effect) }) }
            return .finished
        case .settle(let ids, let isOver):
            for id in ids { transactions.settle(id, isOver: isOver) }
            return .finished
        case .seal:
            // The keyspace must stay while another keyspace may still ask for one of its decisions.
            // A qualified key is a key of another keyspace.
            let isNeeded = transactions.decisions.contains { decision in
                guard case .committed(let open, _) = decision.outcome else { return false }
                return open.contains(where: \.isQualified)
            }
            // A primary in another keyspace keeps its decision until these locks are finished.
            let isOwing = transactions.locks.contains(where: \.head.primary.isQualified)
            return isNeeded || isOwing ? .locked : .finished
        }
    }

    /// Executes this group's share of a transaction at once, without locks.
    private mutating func commit(_ share: Transaction, at context: ApplyContext) -> TransactionReply
    {
        if let replies = performIfCertain(share, at: context) { return .done(replies) }
        switch attempt(share, at: context) {
        case .failure(let reply): return reply
        case .success(let result):
            perform(result.changes)
            return .done(result.replies)
        }
    }

    private mutating func prepare(
        _ head: TransactionHead, _ share: Transaction, at context: ApplyContext
    ) -> TransactionReply {
        guard !isLocked(share) else { return .locked }
        guard !transactions.isFull(for: head.id) else { return .full }
        // The deadline is on the primary's clock, and another group's clock may be days ahead. So
        // only the primary's group checks it. In a session that group prepares too, and a
        // coordinator that doesn't know the time learns it from this reply.
        guard time <= head.deadline || !share.contains(head.primary) else { return .late(time) }
        switch attempt(share, at: context) {
        case .failure(let reply): return reply
        case .success(let result):
            // Keys that only have a condition are locked, too, so that it still holds when the
            // outcome is decided.
            transactions.add(
                ascending: result.locks(on: share.keys) {
                    TransactionTable.Lock(
                        key: $0, head: head, index: context.index, time: time, effect: $1)
                })
            return .done(result.replies)
        }
    }

    /// Stores some of a large attempt's keys in the primary's group, ahead of `decide`.
    private mutating func enlist(_ head: TransactionHead, _ keys: [KeyBytes]) -> TransactionReply {
        guard time <= head.deadline else { return .late(time) }
        guard !transactions.isFull(for: head.id) else { return .full }
        let open = (transactions.takeUndecided(head.id) ?? []) + keys
        guard transactions.decision(on: head.id) == nil else { return .aborted }
        // Without all its keys, the attempt must never be committed.
        let isWhole = open.count < Transaction.bulkKeyLimit
        transactions.add(
            .init(head: head, time: time, outcome: isWhole ? .undecided(open: open) : .aborted))
        return isWhole ? .done([]) : .tooLarge
    }

    /// The commit point: executes the primary's share, and records the decision. `others` are the
    /// keys that are locked in other groups.
    private mutating func decide(
        _ head: TransactionHead, _ others: [KeyBytes], _ share: Transaction,
        at context: ApplyContext
    ) -> TransactionReply {
        if let decision = transactions.decision(on: head.id) { return decision.reply }
        guard time <= head.deadline else { return .late(time) }
        guard !isLocked(share) else { return .locked }
        guard !transactions.isFull(for: head.id) else { return .full }
        let reply = commit(share, at: context)
        if case .done(let replies) = reply {
            transactions.add(
                .init(head: head, time: time, outcome: .committed(open: others, replies: replies)))
        }
        return reply
    }

    /// The commit point of a transaction in a client's session. All keys are locked already, so
    /// only the decision is recorded. A reply other than `done` is only passed through.
    private mutating func conclude(
        _ head: TransactionHead, _ keys: [KeyBytes], _ reply: TransactionReply
    ) -> TransactionReply {
        guard case .done = reply else { return reply }
        if let decision = transactions.decision(on: head.id) { return decision.reply }
        guard time <= head.deadline else { return .late(time) }
        guard !transactions.isFull else { return .full }
        // The session keeps the replies.
        transactions.add(
            .init(head: head, time: time, outcome: .committed(open: keys, replies: [])))
        return reply
    }

    /// Aborts an attempt unless it is committed, and replies with the decision.
    private mutating func refuse(_ head: TransactionHead) -> TransactionReply {
        if transactions.takeUndecided(head.id) != nil {
            transactions.add(.init(head: head, time: time, outcome: .aborted))
        }
        if let decision = transactions.decision(on: head.id) { return decision.reply }
        // After its deadline nobody can commit the attempt, so the abort needn't be recorded.
        guard time <= head.deadline else { return .late(time) }
        guard transactions.hasRoomForRefusals else { return .full }
        transactions.add(.init(head: head, time: time, outcome: .aborted))
        return .aborted
    }

    private func isLocked(_ transaction: Transaction) -> Bool {
        guard hasLocks else { return false }
        return transaction.conditions.contains { isLocked($0.key.bytes) }
            || transaction.steps.contains { isLocked($0.key.bytes) }
    }

    package func isLocked(_ key: [UInt8]) -> Bool {
        key.withUnsafeBytes { transactions.isLocked($0) }
    }

    /// The attempts that were committed here, as far as they are remembered.
    package var committedTransactions: [TransactionID] {
        transactions.decisions.compactMap { decision in
            if case .committed = decision.outcome { decision.head.id } else { nil }
        }
    }

    /// The attempts that have locked keys here, once for each key.
    package var lockingTransactions: [TransactionID] { transactions.locks.map(\.head.id) }

    /// Finishes or undoes all attempts at once, and forgets them. For the state in a backup, whose
    /// coordinators are gone.
    package mutating func endTransactions(isCommitted: (TransactionID) -> Bool) {
        let changes = transactions.locks.filter { isCommitted($0.head.id) }
            .map { TransactionResult.Change(key: $0.key, effect: $0.effect) }
        transactions = TransactionTable()
        releaseAllReads()
        isSealed = false
        perform(changes)
    }

    /// The locks and unsettled decisions that are older than `age`. Bulk transactions get twenty
    /// times as long.
    ///
    /// - `now`: on the group's clock.
    /// - `start`: the index at which the search begins. Some leftovers stay for hours, because
    ///   their primaries can't answer. Varying `start` keeps them from hiding the others.
    /// - `limit`: the most attempts with locks to return, and the most decisions.
    package func leftovers(
        at now: GroupTime, olderThan age: Duration, from start: Int = 0, limit: Int
    ) -> [TransactionLeftover] {
        let readers: [ReadingAttempt] = readingAttempts
        guard !transactions.isEmpty || !readers.isEmpty else { return [] }
        // In milliseconds, because durations are slow to calculate with for each of many locks.
        let (least, bulkLeast): (UInt64, UInt64) = (
            (GroupTime.zero + age).milliseconds, (GroupTime.zero + age * 20).milliseconds
        )
        func isOld(_ head: TransactionHead, _ time: GroupTime) -> Bool {
            time <= now
                && now.milliseconds - time.milliseconds
                    >= (head.id.isBulk || head.id.isSlow ? bulkLeast : least)
        }
        var locked: [(head: TransactionHead, keys: [KeyBytes])] = []
        let (locks, decisions) = (transactions.locks, transactions.decisions)
        for index in locks.indices(from: start) where isOld(locks[index].head, locks[index].time) {
            let lock = locks[index]
            if let known = locked.firstIndex(where: { $0.head == lock.head }) {
                locked[known].keys.append(lock.key)
            } else if locked.count < limit {
                locked.append((lock.head, [lock.key]))
            }
        }
        for index in readers.indices(from: start)
        where locked.count < limit && isOld(readers[index].head, readers[index].time) {
            locked.append((readers[index].head, [readers[index].key]))
        }
        var found = locked.map { TransactionLeftover.locks($0.head, $0.keys) }
        var room = limit
        for index in decisions.indices(from: start)
        where room > 0 && isOld(decisions[index].head, decisions[index].time) {
            let decision = decisions[index]
            guard case .committed(let open, _) = decision.outcome, !open.isEmpty else { continue }
            found.append(.decision(decision.head, open: open))
            room -= 1
        }
        return found
    }
}

extension Array {
    /// All indices, beginning at `start` and wrapping around.
    fileprivate func indices(from start: Int) -> some Sequence<Int> {
        let first = isEmpty ? 0 : start % count
        return [first..<count, 0..<first].joined()
    }
}

extension TransactionTable.Decision {
    fileprivate var reply: TransactionReply {
        switch outcome {
        // `undecided` isn't expected here: only `decide` and `refuse` follow `enlist`, and both
        // remove that record first.
        case .aborted, .undecided: .aborted
        case .committed(_, let replies): .done(replies)
        }
    }
}
