import CKraftSQLite
import KraftMachines
import KraftRouting

/// Migrations, transactions and feeds of a `SQLiteMachine`. `RelationalStateMachine` says what the
/// methods do.
extension SQLiteMachine: RelationalStateMachine {
    package static var migrationSteps: [MigrationStep] { schema.steps }
    package static var libraryVersionNumber: UInt32 { UInt32(sqlite3_libversion_number()) }

    package func interruptQueries(when isAbandoned: (@Sendable () -> Bool)?) {
        isQueryAbandoned = isAbandoned
    }

    package func detach(query: any Sendable, isAbandoned: @escaping @Sendable () -> Bool) -> (
        @Sendable () -> any Sendable
    )? {
        guard let query = query as? Query, let store, !migrationState.hasWaitingRows,
            failure == nil,
            let opened = try? store.openReader()
        else { return nil }
        opened.restrictions.caller = .query
        // Only the closure uses this connection from now on.
        nonisolated(unsafe) let reader: Connection = opened
        return { [model] in
            do {
                let value: Model.Answer = try reader.interrupting(when: isAbandoned) {
                    try model.answer(query, in: reader.database)
                }
                if let failure = reader.failure { throw failure }
                return Answer.value(value)
            } catch { return Answer.refused("\(error)") }
        }
    }

    // MARK: Migrations

    /// Takes the model's migrations, for tests without a cluster. A machine begins with none of them.
    ///
    /// - Parameter name: The last migration to take; nil for all.
    /// - Throws: A `DatabaseError` if there is no such migration, or one fails on the rows.
    public func migrate(to name: String? = nil) throws {
        let index: Int? = Model.migrations.firstIndex { $0.name == name }
        if let name, index == nil { throw DatabaseError("the model has no migration '\(name)'") }
        let failure: String? = try withStore {
            try $0.advance(
                to: index.map { $0 + 1 } ?? Model.migrations.count, sparing: [],
                by: rehearsalRules(isInKeyspace: false))
        }
        if let failure { throw DatabaseError(failure) }
    }

    package var migrationState: MigrationState {
        let hasWaitingRows: Bool? = try? latching { try store?.hasWaitingKeys() }
        return MigrationState(step: store?.step ?? 0, hasWaitingRows: hasWaitingRows ?? false)
    }

    package func lackOfRoom() -> String? { try? latching { try store?.lackOfRoom() } }

    /// What an entry's step must fulfil.
    private var stepRules: StepRules {
        var step: StepRules = rules.step
        step.owned = enforcedPart
        return step
    }

    private func rehearsalRules(isInKeyspace: Bool) -> StepRules {
        var step: StepRules = EntryRules(at: .current).step
        step.owned = enforcedPart
        step.keepsKeys = isInKeyspace || ownership != nil
        step.namesKey = true
        return step
    }

    package func migrate(to step: Int, sparing locked: [[UInt8]]) -> MigrationOutcome {
        var outcome = MigrationOutcome(step: store?.step ?? 0, hasAdmitted: false)
        try? withStore { store in
            if store.step < step, store.steps.step(after: store.step, towards: step) == step {
                outcome.failure = try store.advance(to: step, sparing: locked, by: stepRules)
            }
            let (hasAdmitted, failure): (Bool, String?) = try store.admitWaiting(
                in: KeyPart(allOf: .key).subtracting(KeyPart(only: locked)), by: stepRules,
                replaced: noteReplacement)
            if hasAdmitted || store.step > outcome.step {
                store.connection.restrictions.changes.isIncomplete = true
            }
            (outcome.step, outcome.hasAdmitted) = (store.step, hasAdmitted)
            outcome.failure = outcome.failure ?? failure
        }
        return outcome
    }

    package func rehearse(upTo step: Int, sparing locked: [[UInt8]], isInKeyspace: Bool)
        -> MigrationOutcome
    {
        var outcome = MigrationOutcome(step: store?.step ?? 0, hasAdmitted: false)
        let rules: StepRules = rehearsalRules(isInKeyspace: isInKeyspace)
        let free: KeyPart = KeyPart(allOf: .key).subtracting(KeyPart(only: locked))
        try? withStore { store in
            try store.atomically(isKept: false) {
                (outcome.hasAdmitted, outcome.failure) = try store.admitWaiting(in: free, by: rules)
                let earlier: [String] = try SchemaFaults(store: store).all()
                let failure: String? = try store.advance(to: step, sparing: [], by: rules)
                if store.step > outcome.step {
                    // Only the rehearsal refuses this, so that logged steps replay as they did.
                    if let fault = try SchemaFaults(store: store).all().first(where: {
                        !earlier.contains($0)
                    }) {
                        let name: String = store.schema.migrations[store.step - 1].name
                        outcome.failure = "the migrations up to '\(name)' add a fault: \(fault)"
                        return
                    }
                    outcome.failure = try store.admitWaiting(in: free, by: rules).failure
                    if outcome.failure == nil { outcome.step = store.step }
                }
                outcome.failure = failure ?? outcome.failure
            }.get()
        }
        return outcome
    }

    package func isWaiting(_ key: [UInt8]) -> Bool {
        (try? latching { try store?.waitingStep(of: key) }) != nil
    }

    @discardableResult
    package func release(_ keys: [[UInt8]], sparing locked: @autoclosure () -> [[UInt8]]) -> Bool {
        let hasAdmitted: Bool? = try? latching {
            guard let store, try store.hasWaitingKeys() else { return false }
            let locked: Set<[UInt8]> = Set(locked())
            let waiting: [[UInt8]] = try keys.filter {
                try !locked.contains($0) && store.waitingStep(of: $0) != nil
            }
            guard !waiting.isEmpty,
                try store.admitWaiting(
                    in: KeyPart(only: waiting), by: stepRules, replaced: noteReplacement
                ).hasAdmitted
            else { return false }
            for key in waiting {
                key.withUnsafeBytes {
                    store.connection.restrictions.changes.add($0, isDeletion: true)
                }
            }
            return true
        }
        return hasAdmitted ?? false
    }

    /// The side with the earlier step migrates first. If that fails, the part's keys wait.
    package func absorb(
        _ part: SQLiteMachine, sparing own: [[UInt8]], and others: [[UInt8]]
    ) {
        try? withStore { store in
            if let failure = part.failure { throw failure }
            guard let rows = part.store, try !others.isEmpty || rows.size().keyCount > 0 else {
                return
            }
            let keeps: Bool = try rules.step.keepsDuplicates || rows.hasDuplicates()
            if rows.step != store.step {
                store.connection.restrictions.changes.isIncomplete = true
                _ = try store.advance(to: rows.step, sparing: own, by: stepRules)
                try rows.setKeyCollation(rules.collatesKeys)
                _ = try rows.advance(to: store.step, sparing: others, by: stepRules)
            }
            if rows.step != store.step, own.isEmpty, try store.size().keyCount == 0 {
                try store.empty(at: rows.step)
            }
            guard rows.step == store.step else {
                return try store.absorbAsWaiting(rows, marking: others)
            }
            try store.absorbRows(from: rows, keepsDuplicates: keeps, replaced: noteReplacement)
        }
    }

    // MARK: Transactions

    package var furtherWrites: [[UInt8]] { furtherKeys.sorted { precedes($0, $1) } }

    package func execute(_ steps: [Transaction.Step], at context: ApplyContext, isKept: () -> Bool)
        -> Result<[[UInt8]], TransactionReply>
    {
        furtherKeys = []
        let result: Result<[[UInt8]], TransactionReply>? = try? withStore { store in
            try attempt(steps, at: context, in: store) { replies in (replies, isKept()) }
        }
        // Nobody gets the reply of a machine that has failed.
        return result ?? .failure(.full)
    }

    package func patches(of keys: [[UInt8]], by steps: [Transaction.Step], at context: ApplyContext)
        -> Result<[[UInt8]], TransactionReply>
    {
        let result: Result<[[UInt8]], TransactionReply>? = try? withStore { store in
            try store.patches(of: keys) { readRows in
                try attempt(steps, at: context, in: store) { _ in (try readRows(), false) }
            }.map { $0.map(\.bytes) }
        }
        return result ?? .failure(.full)
    }

    /// Runs the commands in a savepoint. If all succeed, `conclude` gets their replies and sees their rows.
    private func attempt<Value>(
        _ steps: [Transaction.Step], at context: ApplyContext, in store: Store,
        conclude: ([[UInt8]]) throws -> (value: Value, isKept: Bool)
    ) throws -> Result<Value, TransactionReply> {
        try store.attempt {
            switch try replies(to: steps, at: context) {
            case .success(let replies):
                let (value, isKept): (Value, Bool) = try conclude(replies)
                return (.success(value), isKept)
            case .failure(let reply): return (.failure(reply), false)
            }
        }
    }

    private func replies(to steps: [Transaction.Step], at context: ApplyContext) throws
        -> Result<[[UInt8]], TransactionReply>
    {
        var (replies, sizeBytes): ([[UInt8]], Int) = ([], 0)
        for (index, step) in steps.enumerated() {
            let command: Command = try step.command.withUnsafeBytes(decode)
            store?.connection.restrictions.foreignRow = nil
            var writer: ByteWriter = ByteWriter()
            let keys: KeyPart? = auditsPartitions ? writablePart : KeyPart(only: [step.key.bytes])
            switch try outcome(
                of: command, at: context.beginning(run: UInt64(index)), confinedTo: keys,
                isAttempt: true, audit: footprintAudit)
            {
            case .success(let reply):
                reply.encode(into: &writer)
                if Model.isRefusal(reply) {
                    return .failure(.refused(.step(index, reply: writer.bytes)))
                }
            case .failure(KeyAudit.Violation.locked): return .failure(.locked)
            case .failure(KeyAudit.Violation.refused(let reason)):
                return .failure(
                    .refused(
                        .step(index, reply: TransactionMark.reply(for: CommandRefusal(reason)))))
            case .failure(let error):
                guard store?.foreignWrite == nil else { return .failure(.otherRecord) }
                let whole: CommandRefusal = DatabaseError.refusal(for: error)
                let refusal: [UInt8] = TransactionMark.reply(
                    for: footprintAudit == nil ? whole.withoutValue : whole)
                return .failure(.refused(.step(index, reply: refusal)))
            }
            sizeBytes += writer.count
            guard sizeBytes <= Transaction.sizeLimitBytes else { return .failure(.tooLarge) }
            replies.append(writer.bytes)
        }
        return .success(replies)
    }

    package func redo(_ command: UnsafeRawBufferPointer, at context: ApplyContext) {
        let result: Result<Reply, any Error>? = try? latching {
            try outcome(
                of: decode(command), at: context, confinedTo: KeyPart(allOf: .key), isRedo: true)
        }
        if case .failure(let error) = result, findings.failedCommits.count < Store.describedRowLimit
        {
            findings.failedCommits.append(DatabaseError.words(for: error))
        }
    }

    package func apply(patch: UnsafeRawBufferPointer, to key: [UInt8]) {
        try? withStore {
            try $0.apply(
                RowPatch(patch), to: key, keepsDuplicates: rules.step.keepsDuplicates,
                replaced: noteReplacement
            )
        }
    }

    package func discard(_ keys: [[UInt8]]) {
        try? withStore { store in
            try store.deleteRows(in: KeyPart(only: keys))
            for key in keys {
                key.withUnsafeBytes {
                    store.connection.restrictions.changes.add($0, isDeletion: true)
                }
            }
        }
    }

    private func decode(_ bytes: UnsafeRawBufferPointer) throws -> Command {
        var reader: ByteReader = ByteReader(bytes)
        guard let command = try? Command(from: &reader), reader.remaining == 0 else {
            throw DatabaseError("a transaction has a command that only a later program can decode")
        }
        return command
    }

    // MARK: Feeds

    package func noteChanges(in log: ChangeLog) {
        try? latching { try store?.noteChanges(in: log) }
    }

    package func visitKeys(in interval: KeyInterval, _ visit: (UnsafeRawBufferPointer) -> Bool) {
        try? latching {
            try store?.visitKeys(from: interval.start) { interval.contains($0) && visit($0) }
        }
    }
}
