import KraftRouting
import RaftCore

/// Wraps a program's keyed state machine, so that transactions can lock its keys without the program's help.
///
/// The wrapper gets each entry of the group's log. It asks `KeyAdmission` whether the entry may run, and leaves
/// to a `KeyStorage` all that depends on how the machine stores its keys. A call that must wait has no effect:
/// it gets the reply `locked`, and the caller retries. `TransactionalState` has the commit protocol.
///
/// Commands, replies and snapshots have the wrapped machine's own encoding, unless they begin with
/// `TransactionMark`, a reserved 16-byte prefix. So a group keeps its log when its machine is
/// wrapped, and can be used as if there were no wrapper.
package struct TransactionalMachine<Machine: KeyedStateMachine>: Sendable {
    // These come before the machine, whose size is known only at run time. So they have fixed offsets.
    var state: KeyedGroupState
    let storage: any KeyStorage<Machine>
    package internal(set) var machine: Machine

    package init(_ machine: Machine) {
        state = KeyedGroupState(of: Machine.self)
        storage = Machine.makeStorage()
        self.machine = machine
        storage.adopt(&self.machine)
        storage.refresh(&self.machine, &state)
    }
}

extension TransactionalMachine: SplittableStateMachine {
    /// How many keys one entry discards. Part of the format.
    private static var discardLimit: Int { 500 }

    package static var typeName: String { Machine.typeName }
    package static var migrations: [Migration] { Machine.migrations }
    package static var appliesOffLoop: Bool { Machine.appliesOffLoop }

    // MARK: Entries

    package mutating func apply(_ command: Command, at context: ApplyContext) -> Reply {
        switch command {
        case .transaction(let step): return .transaction(applyStep(step, at: context))
        case .own(let command):
            guard !mustWait(command) else { return .locked }
            return .own(machine.apply(command, at: context.at(state.stage)))
        }
    }

    package mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        // Pass the whole batch on if possible, because the machine may have a fast path for batches.
        guard state.admission.mayHoldBackCommands || batch.hasMarkedEntries else {
            applyCommands(batch, &replies)
            return
        }
        for (index, entry) in batch.entries.enumerated() where !replies.isStopped {
            state.admission.expire(at: entry.time)
            if TransactionMark.begins(entry.bytes) {
                applyMarked(entry, of: batch, &replies)
            } else if mustWait(command: entry.bytes) || !admitUnauditedWrite(entry) {
                replies.appendLocked()
            } else if let audit = applyCommands(batch.only(index), &replies), !replies.isStopped {
                state.admission.endCommand(entry, judgedBy: audit)
            }
        }
    }

    /// Passes commands to the machine. Returns the audit to which the machine has reported, if any.
    @discardableResult
    private mutating func applyCommands(_ batch: CommittedBatch, _ replies: inout ReplyBuffer)
        -> KeyAudit?
    {
        let audit: KeyAudit? = storage.audit(of: machine)
        let staged: CommittedBatch = batch.at(state.stage)
        state.whileAuditing(by: audit) { machine.apply(staged, replies: &replies) }
        return audit
    }

    /// Applies an entry that is for the wrapper: a step of a transaction, a migration or a `KeyRuleEntry`.
    private mutating func applyMarked(
        _ entry: CommittedBatch.Entry, of batch: CommittedBatch, _ replies: inout ReplyBuffer
    ) {
        batch.progress?.pointee = entry.index.rawValue
        if let step = Machine.step(in: entry.bytes) {
            if !state.isInJudgedBatch, let due = machine.nextDeadline, due <= entry.time {
                advance(at: entry.context)
            }
            var context: ApplyContext = entry.context
            context.clockLeadMilliseconds = batch.clockLeadMilliseconds
            context.keepsNamedTimes = batch.keepsNamedTimes
            // These are the bytes of `Reply.transaction`, whose generic type is slow to use here.
            TransactionMark.write(to: &replies.writer)
            replies.append(applyStep(step, at: context))
            replies.extraWriteCount += (step.share?.steps.count { !$0.isRead } ?? 0) - 1
        } else if let step = MigrationCommand.step(in: entry.bytes, for: Machine.self) {
            storage.migrate(to: step, at: entry.time, in: &machine, &state)
            replies.appendEmpty()
        } else if let rule = KeyRuleEntry(entry: entry.bytes) {
            apply(rule, at: entry.time)?.encode(into: &replies.writer)
            replies.appendEmpty()
        } else {
            replies.stop()
        }
    }

    /// Returns the reply, if the entry has one.
    private mutating func apply(_ entry: KeyRuleEntry, at time: GroupTime) -> Bool? {
        switch entry {
        case .link(let binding): state.program.binding = binding.union(state.program.binding)
        case .reserve(let keys, let id): state.admission.reserve(keys, for: id, at: time)
        case .release(let id): state.admission.endReservation(id)
        case .setAside(let keys): storage.setAside(keys, in: &machine, &state)
        case .discard(let key), .discardKey(let key):
            // The decisions of transactions stay, because other groups may ask for them.
            let interval: KeyInterval =
                if case .discard = entry { KeyInterval(prefix: key) } else { KeyInterval(key: key) }
            guard let part = KeyPart(.key, from: interval.start, to: interval.end),
                !state.admission.mustWait(.discard(interval), behind: nil)
            else { return false }
            return storage.discard(interval, part, limit: Self.discardLimit, in: &machine)
        }
        return nil
    }

    /// Whether a command would use only keys with these prefixes, if it ran on the present state. True
    /// unless the storage can rehearse it.
    package func keeps(_ command: [UInt8], within prefixes: [[UInt8]], at context: ApplyContext)
        -> Bool
    {
        storage.rehearse(command, at: context, in: machine, state)?.lies(within: prefixes) ?? true
    }

    /// Runs a command, or the commands of a step, twice without an effect. Nil if the results agree, and also if
    /// the entry would meet another state than the present one.
    package func trial(of entry: [UInt8], at context: ApplyContext, mayRepeat: () -> Bool)
        -> TrialFinding?
    {
        guard !state.admission.mayHoldBackCommands, nextDeadline ?? .never > context.time else {
            return nil
        }
        var commands: [[UInt8]] = [entry]
        if entry.withUnsafeBytes(TransactionMark.begins) {
            guard let step = entry.withUnsafeBytes(Machine.step(in:)), let share = step.share else {
                return nil
            }
            // The commands have run already if this step is a repetition.
            if case .decide(let head, _, _) = step, transactions.decision(on: head.id) != nil {
                return nil
            }
            commands = share.steps.filter { !$0.isRead }.map(\.command)
        }
        return storage.trial(of: commands, at: context, in: machine, state, mayRepeat: mayRepeat)
    }

    /// Whether these bytes are a command that must wait.
    func mustWait(command bytes: UnsafeRawBufferPointer) -> Bool {
        state.admission.mayHoldBackCommands && Machine.withCommand(in: bytes) { mustWait($0) }
    }

    /// Without an audit, nothing shows what a command writes. So it counts as writing its key.
    private mutating func admitUnauditedWrite(_ entry: CommittedBatch.Entry) -> Bool {
        guard !state.admission.sharedLocks.isEmpty, !Self.traits.isAudited,
            let key = Machine.key(ofEntry: entry.bytes)
        else { return true }
        return state.admission.admitWrites(to: [key], at: entry.context)
    }

    private func mustWait(_ command: Machine.Command) -> Bool {
        state.admission.mustWait(.command(key: Machine.key(of: command)), behind: overdueKeys)
    }

    // MARK: Deadlines

    package var nextDeadline: GroupTime? {
        guard let nextExpiry = state.cache.nextExpiry else { return nextAdvance }
        return min(nextExpiry, nextAdvance ?? .never)
    }

    var nextAdvance: GroupTime? {
        state.admission.deferredAdvance?.retryTime ?? machine.nextDeadline
    }

    /// The keys whose expiries are overdue, so that calls on them must wait.
    var overdueKeys: DueKeys? {
        guard let time = state.admission.deferredExpiries?.overdueTime else { return nil }
        return storage.dueKeys(at: time, in: machine, state)
    }

    package mutating func advance(at context: ApplyContext) {
        state.admission.deferredAdvance = nil
        storage.advance(&machine, at: context.at(state.stage).beginningAdvance())
    }
}
