import RaftCore

/// Admits the steps of transactions, and takes the shared locks on what they have read.
extension KeyAdmission {
    /// Whether a step must give way to a deadline or a call that waits. Steps that free locks never do.
    func mustYield(_ step: TransactionCommand, behind due: @autoclosure () -> DueKeys?) -> Bool {
        guard hasWaiters, let share = newShare(of: step) else { return false }
        if case .prepare = step { return mustWait(.prepare(share), behind: due()) }
        return mustWait(.commit(share), behind: due())
    }

    /// Whether a step may write all of its keys, although there are shared locks. If not, it is queued.
    mutating func admitWrites(of step: TransactionCommand, at context: ApplyContext) -> Bool {
        guard let share = newShare(of: step) else { return true }
        return admitWrites(to: share.keys.map(\.bytes), at: context)
    }

    mutating func admitWrites(to keys: [[UInt8]], at context: ApplyContext) -> Bool {
        let blocked: [[UInt8]] = keys.filter { mustWait(.write(key: $0), behind: nil) }
        guard let writer = blocked.first else {
            for key in keys { sharedLocks.endTurn(of: key) }
            return true
        }
        queue(writer: writer, for: KeySet(keys: blocked), at: context)
        return false
    }

    /// The commands that a step would run. A repeated `decide` runs none, and must get the first one's reply.
    private func newShare(of step: TransactionCommand) -> Transaction? {
        if case .decide(let head, _, _) = step, transactions.isDecided(head.id) { return nil }
        return step.share
    }

    /// Call this after each step whose commands an audit has judged. It updates the share's turn, and takes a
    /// shared lock on what a prepared share has read.
    mutating func endStep(
        _ step: TransactionCommand, _ reply: TransactionReply, judgedBy audit: KeyAudit,
        at context: ApplyContext, lockTime: GroupTime
    ) {
        guard let reads = audit.shareReads.take(), !audit.judgesOnlyWrites, let share = step.share
        else { return }
        if getsTurnInLine(step) { audit.rejection = nil }
        updateReservation(share.reservationID, after: audit, at: context.time)
        if !sharedLocks.isEmpty {
            if reply != .locked { endTurns(of: share) }
            updateWriter(after: audit, at: context)
        }
        guard case .prepare(let head, _) = step, case .done = reply, let first = reads.first
        else { return }
        sharedLocks.add(
            KeySet(reads.flatMap(\.keys.intervals)), for: head, anchor: first.reader, at: lockTime)
    }

    mutating func releaseSharedLocks(of id: TransactionID) {
        if !sharedLocks.isEmpty { sharedLocks.release(id) }
    }

    /// Removes a share whose commands have run from the queue of writers.
    private mutating func endTurns(of share: Transaction) {
        for step in share.steps where !sharedLocks.isEmpty {
            sharedLocks.endTurn(of: step.key.bytes)
        }
    }

    // MARK: Steps that read

    /// Gives up an attempt's locks and shared locks, which a second `prepare` is about to take again.
    /// Call `endRenewal` at the end of that step.
    ///
    /// - Returns: The locks that the attempt had on these keys.
    mutating func beginRenewal(of keys: [KeyBytes], for id: TransactionID) -> [TransactionTable
        .Lock]
    {
        precondition(renewedKeys == nil, "steps don't nest")
        if !sharedLocks.isEmpty {
            renewedKeys = sharedLocks.keys(of: id)
            sharedLocks.release(id)
        }
        return transactions.unlock(withPartitionLocks(keys, of: id), of: id)
    }

    mutating func endRenewal() { renewedKeys = nil }

    /// Whether a share may lock its keys, and take shared locks on `reads`. If a write is prepared on
    /// what it reads, it queues for those keys in the leader's line. An old entry without a `ReadCheck`
    /// reserves them instead.
    ///
    /// - Parameter due: The records that are due at `time`.
    mutating func admitReads(
        _ reads: KeySet, of share: Transaction, behind due: DueKeys?, at time: GroupTime
    ) -> Bool {
        let keys: [KeyBytes] = share.exclusivePart.keys
        guard !keys.contains(where: { isLocked($0.bytes) }),
            !isOverdue(KeySet(reads.intervals + keys.map { KeyInterval(key: $0.bytes) }), due)
        else { return false }
        guard !reads.isEmpty else { return true }
        guard transactions.locks(in: reads).allSatisfy({ $0.effect == .none }) else {
            if !share.hasReadCheck { reserve(reads, for: share.reservationID, at: time) }
            return false
        }
        // A range that ends at the time grows with each run. The queued writers were waiting for this attempt
        // already, and it has only a few runs.
        if share.hasReadCheck, let earlier = renewedKeys, !earlier.isEmpty {
            renewedKeys = KeySet(earlier.intervals + reads.intervals)
        }
        return admitSharedLock(on: reads, for: keys)
    }

    /// Whether a share with these keys may take a shared lock, although writers may be queued.
    mutating func admitSharedLock(on reads: KeySet, for ownKeys: [KeyBytes]) -> Bool {
        sharedLocks.admit(reads, for: ownKeys, renewing: renewedKeys)
    }

    /// Takes the share's exclusive locks that no command has taken, and the shared lock on `reads`.
    mutating func lockReads(
        _ reads: KeySet, of share: Transaction, for head: TransactionHead, index: LogIndex,
        at time: GroupTime
    ) {
        let keys: [KeyBytes] = share.exclusivePart.keys
        transactions.add(
            ascending: keys.filter { !isLocked($0.bytes) }.map {
                TransactionTable.Lock(key: $0, head: head, index: index, time: time, effect: .none)
            })
        if !reads.isEmpty {
            let anchor: KeyBytes =
                keys.first ?? (share.steps.first { $0.lock == .shared } ?? share.steps[0]).key
            sharedLocks.add(
                reads, for: head, anchor: anchor.bytes, isAnchorRead: keys.isEmpty, at: time)
        }
        endReservation(share.reservationID)
    }
}
