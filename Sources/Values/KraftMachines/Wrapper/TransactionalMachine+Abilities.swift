import KraftRouting

// What a node asks of the wrapper besides entries and queries. The answers come from the storage, the group's
// state or the machine.

extension TransactionalMachine: KeyspaceState {
    package mutating func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing ownership: KeyOwnership?,
        replies: inout ReplyBuffer, noting log: ChangeLog
    ) {
        state.follow(ownership)
        storage.apply(
            batch, after: advance, auditing: ownership, to: &self, replies: &replies, noting: log)
    }

    package func visitRecords(in interval: KeyInterval, _ visit: RecordVisitor) -> Bool {
        storage.visitRecords(in: interval, of: machine, visit)
        return true
    }
}

extension TransactionalMachine: MachineWrapper {
    package var migrationState: MigrationState { storage.migrationState(of: machine, state) }
    package var migrationEntryCount: Int { state.migrationEntryCount }
    package var awaitsLocks: Bool { state.admission.drain.endMilliseconds != nil }

    package func rehearse(upTo step: Int, isInKeyspace: Bool) -> MigrationOutcome {
        storage.rehearse(upTo: step, isInKeyspace: isInKeyspace, in: machine, state)
    }

    package mutating func skipIdentifiers(upTo time: GroupTime) {
        machine.skipAnyIdentifiers(upTo: time)
    }

    package func customFingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint? {
        transactions.fingerprint(with: machine, comparableTo: earlier)
    }

    package func customOutline(round: UInt64) -> StateOutline? {
        machine.outline(round: round).map(transactions.added(to:))
    }
}

extension TransactionalMachine: AuditedState {
    package var linkedKeys: [String]? { state.program.linkedKeys }
    package var unreadableKey: [UInt8]? { storage.unreadableKey(in: machine) }

    package mutating func follow(_ ownership: KeyOwnership?) { state.follow(ownership) }

    package mutating func forgetLinks(partedBy part: KeyPart, of owned: KeyPart) {
        state.program.forgetLinks(partedBy: part, of: owned)
    }

    package var advanceRefusal: String? {
        state.admission.deferredAdvance?.refusal ?? state.admission.deferredExpiries?.refusal
    }

    package func refusal(toScan range: KeyInterval, stalledAt time: GroupTime?) -> KraftError? {
        OverdueRecords(in: state.admission, stalledAt: time)
            .flatMap { storage.first(of: $0, in: range, of: machine) }
            .map { KraftError($0.hasFailed ? .badRequest : .unavailable, $0.refusal) }
    }

    package func keys(every byteCount: Int) -> [[UInt8]] {
        machine.borders(in: KeyPart(allOf: .key), every: byteCount)
    }

    package func reservation(for command: [UInt8]) -> KeyRuleEntry? {
        state.admission.reservation(for: command)
    }
}

extension TransactionalMachine: PostponableStateMachine where Machine: PostponableStateMachine {
    package mutating func postpone(by span: Duration) { postpone(by: span, within: nil) }
}

extension TransactionalMachine: CachingStateMachine where Machine: CachingStateMachine {
    package func tendCache(file: CacheFile) -> Duration? { machine.tendCache(file: file) }
}

extension TransactionalMachine: KeyPositioning where Machine: KeyPositioning {
    package static var keyFunction: KeyFunction { Machine.keyFunction }
}
