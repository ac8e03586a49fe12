import KraftRouting
import RaftCore

/// Restricts the keys that a group's commands may write. Each restriction begins at an entry of the
/// group's log, so that all replicas refuse the same commands, and earlier entries replay as they did.
extension Engine {
    /// Sets the keys that the group owns until its own log records its key ranges.
    ///
    /// - Parameter isDeclaredInPlace: Whether its keyspace was created without its machine's partition key.
    package mutating func setFirstPart(
        _ slot: GroupSlot, _ part: KeyPart?, isDeclaredInPlace: Bool = false
    ) {
        groups[slot].open(owning: part, isDeclaredInPlace: isDeclaredInPlace)
    }

    /// The partition key of the entries that the group has applied so far.
    package func loggedPartitionKey(of slot: GroupSlot) -> PartitionKey {
        groups[slot].rules.partitionKey
    }

    /// The partition key that the group's keyspace was created with, as far as this node's program tells.
    package func firstPartitionKey(of slot: GroupSlot) -> PartitionKey {
        guard let declared = checks.partitionKey(slot), !declared.isWholeKeyspace,
            !groups[slot].worker.isDeclaredInPlace
        else { return .undeclared }
        return declared
    }

    /// Whether the group's log has the rules by which this node would have its commands judged.
    ///
    /// - Parameter unlessOnDisk: Gives false for a machine on disk, which may still lack its confinement.
    @inline(__always)
    private func hasPresentAudit(_ slot: GroupSlot, unlessOnDisk: Bool = false) -> Bool {
        groups[slot].hasAudit(
            of: format, declaring: checks.partitionKey(slot)?.isDeclared == true,
            unlessOnDisk: unlessOnDisk)
    }

    /// The order that gives the group those rules; nil if it has them, or its machine needs none.
    private func dueAudit(of slot: GroupSlot) -> RangeOrder? {
        guard checks.hasKeyRules(slot), !hasPresentAudit(slot) else { return nil }
        let first: PartitionKey = firstPartitionKey(of: slot)
        guard format >= .wholeCalls else {
            return checks.isAudited(slot) ? .auditPartitions(first) : nil
        }
        let declared: PartitionKey = checks.partitionKey(slot) ?? .undeclared
        return .auditPositions(declared, isInPlace: declared != first)
    }

    /// Proposes the restrictions that the group lacks. The leader calls this before it logs a command.
    ///
    /// - Returns: False if the command must not be logged yet, because the group's rules aren't.
    @inline(never) @discardableResult
    mutating func confineIfDue(_ slot: GroupSlot) -> Bool {
        if hasPresentAudit(slot, unlessOnDisk: true) { return true }
        let audit: RangeOrder? = dueAudit(of: slot)
        let deadline: Instant = turnTime + .seconds(1)
        let orders: [RangeOrder] = groups[slot].takeDueRestrictions(
            audit: audit, now: turnTime, until: deadline)
        let stagedCount: Int = stage.proposals.count
        for due in orders { order(due, slot, .engine, deadline: deadline) }
        guard audit != nil, stage.proposals.count < stagedCount + orders.count else { return true }
        // A command could overtake an order that is parked or refused, so it must bring its own.
        groups[slot].postponeConfinement(until: .zero)
        return false
    }

    /// Proposes the restrictions for a group that nobody writes, if its stored state needs them.
    ///
    /// - Parameter order: The `RangeOrder` that the leader is about to log, if any.
    @inline(never)
    mutating func confineIfStored(_ slot: GroupSlot, before order: UnsafeRawBufferPointer? = nil) {
        guard checks.isAudited(slot), !hasPresentAudit(slot) else { return }
        let isDeclared: Bool = checks.partitionKey(slot)?.isDeclared == true
        if groups[slot].needsAudit(before: order, isDeclared: isDeclared) {
            confineIfDue(slot)
        }
    }

    /// The keys that the machine owns for the next batch of commands. Nil unless the machine is on
    /// disk and its keys are known.
    func ownership(of slot: GroupSlot) -> KeyOwnership? {
        guard var ownership = groups[slot].ownership else { return nil }
        ownership.part = checks.withFunction(ownership.part, slot)
        return ownership
    }

    /// The value of `ApplyWork.audited`.
    @inline(never)
    mutating func auditedKeys(of slot: GroupSlot) -> ApplyWork.AuditedKeys? {
        guard let cold = groups[slot].cold.state else { return nil }
        if let known = cold.pointee.audited { return known }
        guard var ownership = groups[slot].auditedKeys else { return nil }
        ownership.part = checks.withFunction(ownership.part, slot)
        let audited = ApplyWork.AuditedKeys(ownership)
        if ownership.part.canLookUpKeys { cold.pointee.audited = audited }
        return audited
    }

    /// The keys by which keyed queries are judged. Nil if the state machine has no audit.
    package func queriedKeys(of slot: GroupSlot) -> KeyPart? {
        guard checks.isAudited(slot) else { return nil }
        // The rule holds also while the group doesn't track its keys.
        return owned(slot)?.part ?? KeyPart(allOf: .key)
    }
}

extension ApplyWork {
    /// A class, so that the usual work stays cheap to copy.
    package final class AuditedKeys: Sendable {
        package let ownership: KeyOwnership

        init(_ ownership: KeyOwnership) { self.ownership = ownership }
    }
}

extension Group {
    @inline(__always)
    fileprivate func hasAudit(
        of format: FormatVersion, declaring isDeclared: Bool, unlessOnDisk: Bool
    ) -> Bool {
        if unlessOnDisk, machine == .onDisk { return false }
        guard format >= .wholeCalls else { return auditLevel >= .partitions }
        guard let cold = cold.state, cold.pointee.rules.auditLevel == .current else { return false }
        return !isDeclared || cold.pointee.rules.partitionKey.isDeclared
    }

    fileprivate mutating func open(owning part: KeyPart?, isDeclaredInPlace: Bool) {
        setFirstPart(part)
        if isDeclaredInPlace { worker.isDeclaredInPlace = true }
    }

    @inline(__always)
    var auditLevel: AuditLevel { cold.state?.pointee.rules.auditLevel ?? .off }

    fileprivate var auditedKeys: KeyOwnership? {
        guard auditLevel != .off else { return nil }
        var keys: KeyOwnership = ownership(of: knownKeys ?? KeyPart(allOf: .key), isEnforced: true)
        // A keyspace's groups track their keys before any call. Any other group has all keys, so
        // its commands needn't keep to their positions.
        if knownKeys == nil, !keys.partitionKey.isDeclared {
            keys.auditLevel = min(auditLevel, .partitions)
        }
        return keys
    }

    fileprivate var ownership: KeyOwnership? {
        guard machine == .onDisk else { return nil }
        return knownKeys.map { ownership(of: $0, isEnforced: rules.confinement != nil) }
    }

    private func ownership(of part: KeyPart, isEnforced: Bool) -> KeyOwnership {
        KeyOwnership(
            part: part, isEnforced: isEnforced, auditLevel: auditLevel,
            partitionKey: rules.partitionKey)
    }

    /// Throws if the order would move keys during a restore, or would divide a partition.
    func checkMove(by order: RangeOrder) throws(Descriptor.Rejection) {
        guard !order.movesKeys || !isClosed else { throw .busy }
        switch order {
        case .split(let part, _, _, _, _, _), .give(let part, _, _, _, _):
            let owned: KeyPart = knownKeys ?? KeyPart(allOf: part.placement)
            guard rules.partitionKey.rejection(toTaking: part, from: owned) == nil else {
                throw .notOwned
            }
        default: break
        }
    }

    /// What the state machine does when the clock jumps. It may postpone only its own keys.
    func postponement(by span: Duration) -> PartExchange {
        .postpone(by: span, ownKeys: auditLevel >= .footprints ? knownKeys : nil)
    }

    /// What the state machine does with keys that arrive. Each side may postpone only its own keys.
    func exchange(_ parcel: Parcel, of part: KeyPart, by clocks: HandOverClocks) -> PartExchange {
        let exchange: PartExchange = clocks.exchange(parcel.content)
        guard auditLevel >= .footprints, let owned = knownKeys, owned.placement == part.placement,
            case .unpack(let bytes, let ownLag, let partLag, _, _) = exchange,
            ownLag + partLag > .zero
        else { return exchange }
        return .unpack(
            bytes, ownLag: ownLag, partLag: partLag, ownKeys: owned.subtracting(part),
            partKeys: part)
    }

    /// A snapshot without an audit must record the type of its records. Rows on disk must be
    /// divided by the present rules. Deadlines run without any command, also those that
    /// arrive with keys. A partition key must be in the log before an order could divide a partition.
    fileprivate func needsAudit(before order: UnsafeRawBufferPointer?, isDeclared: Bool) -> Bool {
        guard let order else {
            guard machine != .onDisk, raft.isLeader, hasMachineState else { return false }
            // Each turn would park one more order.
            if proposals.hasParked { return false }
            return auditLevel == .off && snapshot != nil || deadline != .never
        }
        let decoded: RangeOrder? = RangeOrder.decode(order)
        if isDeclared, decoded?.movesKeys == true { return true }
        return switch decoded {
        // The halves must not inherit links.
        case .split: machine == .onDisk || auditLevel >= .footprints
        case .give, .reassign: machine == .onDisk
        case .absorb: true
        default: false
        }
    }

    /// The orders that a leader must propose now. In the same term, they are due again at `end`.
    fileprivate mutating func takeDueRestrictions(
        audit: RangeOrder?, now: Instant, until end: Instant
    ) -> [RangeOrder] {
        var orders: [RangeOrder] = []
        if machine == .onDisk, rules.confinement == nil,
            let part = keyRange?.descriptor.owned ?? worker.firstPart
        {
            orders.append(.confine(part))
        }
        if let audit { orders.append(audit) }
        guard !orders.isEmpty, now >= worker.nextConfinement || raft.term != worker.confinementTerm
        else { return [] }
        postponeConfinement(until: end)
        return orders
    }

    /// Applies `RangeOrder.confine`, `keepNamedTimes`, or one of the audits.
    mutating func restrict(by order: RangeOrder) {
        switch order {
        case .confine(let part): rules.confinement = part
        case .keepNamedTimes: rules.keepsNamedTimes = true
        case .auditPositions(let partitionKey, let isInPlace):
            if partitionKey.isDeclared, !rules.partitionKey.isDeclared {
                rules.isDeclaredInPlace = isInPlace || auditLevel != .off
                rules.partitionKey = partitionKey
            }
            raiseAudit(to: .positions)
        case .auditPartitions(let partitionKey):
            // A group that has audited commands keeps the declaration by which it has judged them.
            if auditLevel == .off { rules.partitionKey = partitionKey }
            raiseAudit(to: .partitions)
        default: applyOldAudit(order)
        }
    }

    /// Whether a program with this declaration may apply the group's entries. Those are judged by the
    /// declaration in the log, so it is enough that the program wouldn't contradict that one.
    func admits(_ declared: PartitionKey) -> Bool {
        let rules: GroupRules = rules
        guard rules.auditLevel != .off, declared != rules.partitionKey else { return true }
        guard declared.isDeclared else { return rules.isDeclaredInPlace }
        return !rules.partitionKey.isDeclared
            && declared.canBeDeclared(inPlaceOn: knownKeys?.placement ?? .key)
    }

    /// The logged partition key, if a program with this declaration must halt for it.
    func partitionKey(contradicting declared: PartitionKey) -> PartitionKey? {
        admits(declared) ? nil : rules.partitionKey
    }

    mutating func raiseAudit(to level: AuditLevel) {
        // The present snapshot doesn't name the type of its records.
        if auditLevel == .off, machine != .onDisk, snapshot != nil { requestSnapshotToFreeLog() }
        rules.auditLevel = max(auditLevel, level)
    }
}
