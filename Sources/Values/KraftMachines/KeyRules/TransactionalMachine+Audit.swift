import KraftRouting

/// A state machine that may have a `KeyAudit`.
package protocol AuditedState {
    static var isAudited: Bool { get }
    /// Which borders would part keys that are used together.
    var links: KeyLinks? { get }
    /// Two such keys, quoted. Empty if only entries of format 6 have linked keys.
    var linkedKeys: [String] { get }
    /// Why the group's `advance` is being undone; nil unless it is refused.
    var advanceRefusal: String? { get }
    /// The first key whose record can't be decoded; nil if none has been set aside.
    var unreadableKey: [UInt8]? { get }
    /// The format that the machine's snapshot needs; nil if it has nothing of format 6 or later.
    var neededFormat: UInt16? { get }

    /// What gives a command its turn at a later attempt; nil unless it has met a lock on other keys.
    func reservation(for command: [UInt8]) -> CallNote?
}

extension TransactionalMachine: AuditedState {
    package static var isAudited: Bool {
        Machine.self is any RelationalStateMachine.Type
            || Machine.self is any RecordStateMachine.Type
                && !(Machine.self is any BuiltInStateMachine.Type)
    }

    package var links: KeyLinks? { program.binding?.links.union(program.links) ?? program.links }
    /// The share of `links` that comes from writes.
    package var writtenLinks: KeyLinks? { program.links }
    package var linkedKeys: [String] { program.binding?.keys ?? [] }
    package var advanceRefusal: String? {
        program.deferredAdvance?.refusal ?? program.expiries?.refusal
    }
    package var unreadableKey: [UInt8]? { support.storage(of: machine)?.unreadable.all.first?.key }
    /// The keys of an `advance` that waits for a lock.
    package var overdueKeys: KeySet? { program.deferredAdvance?.keys }

    package func isOverdue(_ keys: @autoclosure () -> KeySet) -> Bool {
        overdueKeys?.overlaps(keys()) == true || overdueRecords?.overlaps(keys()) == true
    }

    package var neededFormat: UInt16? {
        if program.needsFormat7 || unreadableKey != nil
            || transactions.locks.contains(where: { $0.effect == .none })
        {
            return 7
        }
        let isBuiltIn6: Bool = (machine as? any BuiltInStateMachine)?.needsFormat6 == true
        return !program.isEmpty || isBuiltIn6 ? 6 : nil
    }

    /// Whether a call may have to wait, so that entries are applied one by one.
    package var isContended: Bool { hasLocks || program.hasWaiters || program.hasHolds }

    /// Lends the locks to an audit while the program's code runs, and keeps what that has linked.
    @inline(__always)
    mutating func withLocks(in audit: KeyAudit?, _ body: (inout TransactionalMachine) -> Void) {
        guard let audit else { return body(&self) }
        let isContended: Bool = isContended
        if isContended { audit.rule = KeyRule(transactions: transactions, overdue: overdueKeys) }
        if isContended, program.hasHolds { audit.rule.holds = program.holds }
        if program.binding != nil { audit.rule.binding = program.binding }
        body(&self)
        if audit.links != nil { program.links = audit.links.take()?.union(program.links) }
        if audit.rule.binding != nil { program.binding = audit.rule.binding.take() }
        if isContended { audit.rule = KeyRule() }
    }

    package func reservation(for command: [UInt8]) -> CallNote? {
        guard !blockedCommands.isEmpty else { return nil }
        let id: UInt64 = command.withUnsafeBytes(Self.reservationID)
        return blockedCommands.first { $0.id == id }.map { .reserve($0.keys, id: id) }
    }

    private static func reservationID(of command: UnsafeRawBufferPointer) -> UInt64 {
        var hash = StableHash()
        hash.combine(bytes: command)
        return hash.value
    }

    /// Remembers a command that has met a lock, or ends its turn.
    ///
    /// Its reservation takes an entry of its own. So replicas stay equal even if a command that changes
    /// nothing looks keys up in another order on each of them.
    mutating func updateReservation(
        of entry: CommittedBatch.Entry, _ audit: KeyAudit?, _ replies: ReplyBuffer
    ) {
        guard let audit, audit.judgesFootprints, !replies.isStopped else { return }
        let rejection: KeyRule.Verdict? = audit.rejection.take()
        guard rejection != nil || program.hasWaiters else { return }
        let id: UInt64 = Self.reservationID(of: entry.bytes)
        program.reservations.release(id, unlessLockedIn: transactions)
        blockedCommands.removeAll { $0.id == id }
        guard case .waits(let keys) = rejection else { return }
        blockedCommands =
            blockedCommands.suffix(Reservations.countLimit - 1) + [(id, keys.coarsened)]
    }

    /// Returns the reply, if the note has one.
    @discardableResult
    mutating func apply(_ note: CallNote, at time: GroupTime) -> Bool? {
        switch note {
        case .link(let binding): program.binding = binding.union(program.binding)
        case .reserve(let keys, let id):
            program.reservations.reserve(keys, for: id, behind: transactions, at: time)
        case .release(let id): program.reservations.release(id)
        case .setAside(let keys):
            // Only footprints refuse the calls on such records.
            guard judgesAdvance else { break }
            program.checksWrites = true
            withStorage { $0.setAside(keys, $1) }
        case .discard(let prefix): return discard(KeyInterval(prefix: prefix))
        }
        return nil
    }

    /// Whether a step must give way to a deadline or a call that waits. Steps that free locks never do.
    func yieldsToWaiters(_ command: TransactionCommand) -> Bool {
        guard program.hasWaiters, let share = command.share else { return false }
        switch command {
        case .prepare:
            if share.steps.contains(where: { program.reservations.contains($0.key.bytes) }),
                !program.reservations.has(share.reservationID)
            {
                return true
            }
        // A repeated `decide` must get the first one's reply.
        case .decide(let head, _, _) where transactions.isDecided(head.id): return false
        default: break
        }
        return isOverdue(KeySet(share.steps.map { KeyInterval(key: $0.key.bytes) }))
    }
}
