/// Takes and releases `ReadHolds`, and lets readers and writers take turns.
extension TransactionalMachine {
    package mutating func releaseAllReads() { program.holds = ReadHolds() }

    /// Call this after each command of the commit protocol.
    mutating func updateHolds(
        after command: TransactionCommand, _ reply: TransactionReply, _ audit: KeyAudit,
        at context: ApplyContext
    ) {
        if case .finish(let id, _, _) = command, program.hasHolds { program.holds.release(id) }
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
        guard let audit, let writer = audit.ownKey else { return }
        guard let keys = audit.heldWrites.take()?.keySet(with: nil) else {
            return program.holds.endTurn(of: writer)
        }
        program.holds.queue(writer: writer, for: keys, at: context.time)
        guard let key = KeyBytes(writer), !isLocked(writer),
            let orphan = program.holds.adoptOrphan(on: keys, anchor: writer, beside: transactions)
        else { return }
        transactions.add(
            TransactionTable.Lock(
                key: key, head: orphan.head, index: context.index,
                time: min(orphan.start, context.time),
                effect: Self.effect(of: [], at: context)))
    }
}

extension Transaction {
    /// The same for each attempt at a share.
    var reservationID: UInt64 {
        var hash = StableHash()
        for step in steps { step.command.withUnsafeBytes { hash.combine(bytes: $0) } }
        return hash.value
    }
}
