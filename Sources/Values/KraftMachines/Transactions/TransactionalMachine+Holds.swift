/// Takes and releases `ReadHolds`, and lets readers and writers take turns.
extension TransactionalMachine {
    package mutating func releaseAllReads() { program.holds = ReadHolds() }

    /// Whether a share would write records that others hold. It gets its turn at its next attempt. In SQL,
    /// the audit finds that out.
    mutating func meetsHolds(_ command: TransactionCommand, at context: ApplyContext) -> Bool {
        guard program.hasHolds, relational == nil, let share = command.share else { return false }
        if case .decide(let head, _, _) = command, transactions.isDecided(head.id) { return false }
        let held: [[UInt8]] = share.keys.map(\.bytes).filter(program.holds.contains)
        guard let first = held.first else {
            for step in share.steps { program.holds.endTurn(of: step.key.bytes) }
            return false
        }
        queue(writer: first, for: KeySet(held.map(KeyInterval.init(key:))), at: context)
        return true
    }

    /// Call this after each command of the commit protocol in SQL.
    mutating func updateHolds(
        after command: TransactionCommand, _ reply: TransactionReply, _ audit: KeyAudit,
        at context: ApplyContext
    ) {

        guard let reads = audit.shareReads.take(), audit.judgesFootprints, let share = command.share
        else { return }
        if case .waits(let keys) = audit.rejection.take() {
            apply(.reserve(keys, id: share.reservationID), at: context.time)
        } else if program.hasWaiters {
            apply(.release(id: share.reservationID), at: context.time)
        }
        if program.hasHolds {
            for step in share.steps where reply != .locked {
                program.holds.endTurn(of: step.key.bytes)
            }
            queueWriter(of: audit, at: context)
        }
        guard case .prepare(let head, _) = command, case .done = reply, let first = reads.first
        else { return }
        program.holds.add(
            KeySet(reads.flatMap(\.keys.intervals)), for: head, anchor: first.reader, at: time)
    }

    /// Queues the last command if it has met a hold, and ends its turn otherwise.
    ///
    /// If the hold is an orphan, its attempt gets a lock without an effect on the command's key. A
    /// `TransactionCleaner` finds that lock, asks for the decision, and sends the missing `finish`.
    mutating func queueWriter(of audit: KeyAudit?, at context: ApplyContext) {
        guard let audit, let writer = audit.ownKey ?? audit.heldWrites?.keys.first?.key else {
            return
        }
        guard let keys = audit.heldWrites.take()?.keySet(with: nil) else {
            return program.holds.endTurn(of: writer)
        }
        queue(writer: writer, for: keys, at: context)
    }

    private mutating func queue(writer: [UInt8], for keys: KeySet, at context: ApplyContext) {
        program.holds.queue(writer: writer, for: keys, at: context.time)
        guard let key = KeyBytes(writer), !isLocked(writer),
            let orphan = program.holds.adoptOrphan(on: keys, anchor: writer, beside: transactions)
        else { return }
        transactions.add(
            TransactionTable.Lock(
                key: key, head: orphan.head, index: context.index,
                time: min(orphan.start, context.time),
                effect: .none))
    }
}

extension Transaction {
    /// The same for each attempt at a share.
    var reservationID: UInt64 {
        var hash = StableHash()
        for step in steps where !step.isRead || steps[0].isRead {
            step.command.withUnsafeBytes { hash.combine(bytes: $0) }
        }
        return hash.value
    }
}
