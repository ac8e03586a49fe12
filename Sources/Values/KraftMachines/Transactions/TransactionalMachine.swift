import KraftRouting
import RaftCore

/// Wraps a keyed state machine, and adds the locks and decisions that transactions need.
///
/// A command on a locked key isn't applied: its reply is `locked`, and the caller retries. A query
/// on a locked key gets the answer `locked` in the same way. `TransactionalState` has the rules of
/// the commit protocol.
///
/// Commands, replies and snapshots have the wrapped machine's own encoding, unless they begin with
/// `TransactionMark`, a reserved 16-byte prefix. So a group keeps its log when its machine is
/// wrapped, and can be used as if there were no wrapper.
package struct TransactionalMachine<Machine: KeyedStateMachine>: Sendable {
    package private(set) var machine: Machine
    package var transactions = TransactionTable()
    /// The highest time that a transaction's command has carried. Other commands don't advance it.
    package var time = GroupTime.zero
    /// Set by `TransactionCommand.seal`, before the keyspace is deleted. All writes then get
    /// `locked`.
    package var isSealed = false

    var program = ProgramState()
    package private(set) var migrationEntryCount: Int = 0
    let support: RecordSupport<Machine>
    /// Nil unless the machine is an `ExpiringStateMachine`.
    let expiry: RecordExpiry.Rule? = RecordExpiry.rule(of: Machine.self)
    private let firstStage: MigrationStage

    // These only save work, and are no part of the state.
    /// Set during a `prepare` that replaces the holds of its attempt.
    var renewedHold: KeySet?
    /// See `updateNextExpiry`.
    var nextExpiry: GroupTime?
    /// Set once the machine was seen to apply batches as `RecordStateMachine` does by default.
    var hasDefaultBatch: Bool = false
    /// See `RecordSupport.hasDefaultParts`. Nil until the first transaction.
    private var hasDefaultParts: Bool?
    /// Set during a batch whose deadlines are run under the `KeyRule`, before each entry.
    var judgesAdvance: Bool = false
    /// The footprints of the latest commands that have met locks, by the hashes of these commands.
    var blockedCommands: [(id: UInt64, keys: KeySet)] = []

    package init(_ machine: Machine) {
        (self.machine, support, firstStage) = (machine, .make(), MigrationStage(of: Machine.self))
        // The program may have filled the machine.
        support.convert(&self.machine, at: 0)
        support.watch(&self.machine)
        updateNextExpiry()
    }

    /// The same as that of `TransactionalState`, which isn't specialized and copies the table.
    package var hasLocks: Bool { !transactions.locks.isEmpty }

    /// Does nothing unless the machine has records.
    mutating func withStorage(_ change: (RecordStorage, RecordForms) -> Void) {
        support.withStorage(of: &machine, change)
    }

    private var stage: MigrationStage {
        var stage: MigrationStage = firstStage
        stage.step = program.step
        return stage
    }
}

extension TransactionalMachine where Machine: RecordStateMachine {
    var recordStorage: RecordStorage {
        get { machine.records.storage }
        @inline(__always) _modify { yield &machine.records.storage }
    }

    @inline(__always)
    mutating func withRecords(_ body: (inout RecordStorage) -> Void) {
        body(&machine.records.storage)
    }

    /// Applies one command with the default batch, even if the machine has its own.
    mutating func applyByDefault(_ batch: CommittedBatch, _ replies: inout ReplyBuffer) {
        guard !isBlocked(batch.entries[0].bytes) else { return replies.appendLocked() }
        machine.applyEach(in: batch.at(stage), replies: &replies)
    }
}

// MARK: Migrations

extension TransactionalMachine: MigratingState {
    /// How many records one entry converts. Part of the format.
    private static var conversionLimit: Int { 500 }

    package static var wrappedType: Any.Type { Machine.self }
    package static var migrationSteps: [MigrationStep] { Machine.declaredSteps }

    package var migrationState: MigrationState {
        relational?.migrationState ?? program.migrationState
    }

    package func rehearse(upTo step: Int, isInKeyspace: Bool) -> MigrationOutcome {
        if let relational {
            return relational.rehearse(upTo: step, sparing: lockedKeys, isInKeyspace: isInKeyspace)
        }
        // The program sees converted values, so all other records have passed the conversions.
        if unreadableKey != nil {
            var copy: Machine = machine
            support.withStorage(of: &copy) { $0.recoverUnreadable($1) }
        }
        return MigrationOutcome(step: step, hasAdmitted: program.unconverted != nil)
    }

    package var awaitsLocks: Bool { program.drainEnd != nil }

    /// Applies a migration's entry. From format 6 on, a step in SQL first lets the locks drain,
    /// because it has to copy all rows of each key that is still locked.
    private mutating func migrate(to step: Int, at context: ApplyContext) {
        if let relational, relational.audit != nil,
            program.drain(
                hasLocks: hasLocks && relational.migrationState.step < step, at: context.time)
        {
            migrationEntryCount += 1
        } else {
            migrate(to: step)
        }
    }

    /// Takes a step unless it has been taken, and converts some of the records that wait.
    private mutating func migrate(to step: Int) {
        migrationEntryCount += 1
        if let relational {
            relational.migrate(to: step, sparing: lockedKeys)
            return
        }
        let form: Int? = support.target(at: program.step)?.form
        if program.advance(to: step, of: Machine.self), unreadableKey != nil {
            withStorage { $0.recoverUnreadable($1) }
        }
        program.recordKind = support.kind(at: program.step)
        guard let start = support.target(at: program.step)?.form == form ? program.unconverted : []
        else { return }
        program.unconverted = support.convert(
            &machine, at: program.step, from: start, limit: Self.conversionLimit)
    }
}

extension TransactionalMachine {
    private mutating func applyOwn(_ batch: CommittedBatch, _ replies: inout ReplyBuffer) {
        withLocks(in: relational?.audit) { $0.applyToMachine(batch, &replies) }
    }

    @inline(__always)
    mutating func applyToMachine(_ batch: CommittedBatch, _ replies: inout ReplyBuffer) {
        machine.apply(batch.at(stage), replies: &replies)
    }

    mutating func dropFromMachine(_ part: KeyPart) { _ = machine.split(off: part) }

    mutating func expireInMachine(_ key: [UInt8], at context: ApplyContext) throws {
        let (type, context): (RecordExpiry.Type?, ApplyContext) = (expiry?.type, context.at(stage))
        try withUnsafeMutablePointer(to: &machine) { try type?.expire(key, in: $0, at: context) }
    }

    mutating func advanceMachine(at context: ApplyContext) {
        machine.advance(at: context.at(stage))
    }
}

// MARK: Requests

extension TransactionalMachine: SplittableStateMachine {
    /// A command of the wrapped machine (`own`), or a step of the commit protocol.
    package enum Command: BinaryCodable {
        case own(Machine.Command)
        case transaction(TransactionCommand)
    }

    package enum Reply: MarkedReply {
        case own(Machine.Reply)
        case transaction(TransactionReply)
        /// A transaction has locked the command's key. Nothing has changed. Propose it again soon.
        case locked
    }

    package static var typeName: String { Machine.typeName }
    package static var migrations: [Migration] { Machine.migrations }

    package static var appliesOffLoop: Bool { Machine.appliesOffLoop }

    package static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        guard TransactionMark.begins(command) else { return Machine.canDecode(command) }
        guard let step = transaction(command) else {
            return MigrationCommand.step(in: command, for: Machine.self) != nil
                || CallNote(entry: command) != nil
        }
        return !Machine.isOnDisk || Machine.self is any RelationalStateMachine.Type
            || !step.touchesKeys
    }

    package static func addsData(encoded command: UnsafeRawBufferPointer) -> Bool {
        guard TransactionMark.begins(command) else { return Machine.addsData(encoded: command) }
        // A step in memory adds nothing, because its records are converted when they are read.
        return transaction(command)?.addsData { Machine.addsData(encoded: $0) }
            ?? (Machine.isOnDisk && CallNote(entry: command) == nil)
    }

    package mutating func apply(_ command: Command, at context: ApplyContext) -> Reply {
        switch command {
        case .transaction(let command): return .transaction(applyUnlessSealed(command, at: context))
        case .own(let command):
            guard !isSealed, !hasLocks || !isLocked(Machine.key(of: command)) else {
                return .locked
            }
            return .own(machine.apply(command, at: context.at(stage)))
        }
    }

    package mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        // Pass the whole batch on if possible, because the machine may have a fast path for
        // batches.
        guard isContended || isSealed || batch.hasMarkedEntries else {
            return applyOwn(batch, &replies)
        }
        for (index, entry) in batch.entries.enumerated() {
            if program.hasWaiters { program.reservations.expire(at: entry.time) }
            if program.hasHolds { program.holds.expire(beside: transactions, at: entry.time) }
            if TransactionMark.begins(entry.bytes) {
                batch.progress?.pointee = entry.context.index.rawValue
                guard let command = TransactionalMachine.transaction(entry.bytes) else {
                    if let step = MigrationCommand.step(in: entry.bytes, for: Machine.self) {
                        migrate(to: step, at: entry.context)
                    } else if let note = CallNote(entry: entry.bytes) {
                        if let reply = apply(note, at: entry.time) {
                            reply.encode(into: &replies.writer)
                        }
                    } else {
                        return replies.stop()
                    }
                    replies.appendEmpty()
                    continue
                }
                if !judgesAdvance, let deadline = machine.nextDeadline, deadline <= entry.time {
                    advance(at: entry.context)
                }
                // These are the bytes of `Reply.transaction`, whose generic type is slow to use here.
                TransactionMark.write(to: &replies.writer)
                var context: ApplyContext = entry.context
                context.clockLeadMilliseconds = batch.clockLeadMilliseconds
                replies.append(applyUnlessSealed(command, at: context))
                replies.extraWriteCount += (command.share?.steps.count { !$0.isRead } ?? 0) - 1
            } else if isContended || isSealed, isBlocked(entry.bytes) {
                replies.appendLocked()
            } else {
                applyOwn(batch.only(index), &replies)
                if replies.isStopped { return }
                updateReservation(of: entry, relational?.audit, replies)
                if program.hasHolds { queueWriter(of: relational?.audit, at: entry.context) }
            }
        }
    }

    /// Whether these bytes are a command that the seal, a lock or a waiting deadline holds back.
    private func isBlocked(_ bytes: UnsafeRawBufferPointer) -> Bool {
        Self.withCommand(in: bytes) { command in
            let key: [UInt8] = Machine.key(of: command)
            return isSealed || isLocked(key) || isOverdue(KeySet([KeyInterval(key: key)]))
        }
    }

    /// Applies a transaction's command, unless the group is sealed and the command would write.
    /// Caps the deadline of a decision at 60 seconds from now.
    ///
    /// A coordinator gives each attempt at a transaction ten seconds. But programs outside the
    /// cluster can send commands too, and a faulty program could otherwise fill the primary's
    /// memory for good.
    private mutating func applyUnlessSealed(
        _ command: TransactionCommand, at context: ApplyContext
    ) -> TransactionReply {
        if program.isDraining(at: context.time), case .prepare = command { return .locked }
        if case .prepare(let head, let share) = command, share.hasReads {
            return prepareWithReads(head, share, at: context)
        }
        return !isSealed && yieldsToWaiters(command) ? .locked : applyAdmitted(command, at: context)
    }

    mutating func applyAdmitted(_ command: TransactionCommand, at context: ApplyContext)
        -> TransactionReply
    {
        if !isSealed, meetsHolds(command, at: context) { return .locked }
        let limit = max(time, context.time) + .seconds(60)
        let reply: TransactionReply = applyOrSeal(command.remembered(until: limit), at: context)
        if let audit = relational?.audit { updateHolds(after: command, reply, audit, at: context) }
        if case .finish(let id, _, let keys) = command {
            if program.hasHolds { program.holds.release(id) }
            reconsiderExpiry()
            relational?.release(keys.map(\.bytes), sparing: lockedKeys)
        }
        return reply
    }

    package var nextDeadline: GroupTime? {
        guard let nextExpiry else { return nextAdvance }
        return min(nextExpiry, nextAdvance ?? .never)
    }

    var nextAdvance: GroupTime? { program.deferredAdvance?.retryTime ?? machine.nextDeadline }

    package mutating func advance(at context: ApplyContext) {
        program.deferredAdvance = nil
        support.advance(&machine, at: context.at(stage))
    }

    // MARK: Copies and parts

    /// True for a class, because another thread can't read an object while the loop changes it.
    package static var isDigestCheap: Bool {
        Machine.isDigestCheap || Machine.self is AnyObject.Type
    }

    package func digest() -> UInt64 {
        guard !transactions.isEmpty else { return machine.digest() }
        var hash = StableHash(seed: machine.digest())
        hash.combine(transactions)
        return hash.value
    }

    package mutating func split(off part: KeyPart) -> TransactionalMachine {
        let part: KeyPart = part.with(.of(Machine.self))
        let taken: Machine = machine.split(off: part)
        var other: TransactionalMachine = self
        (other.machine, other.transactions) = (taken, TransactionTable())
        if !transactions.isEmpty { other.transactions = transactions.split(off: part) }
        if !part.isEmpty { program.dropWaiters() }
        other.program.dropWaiters()
        if program.hasHolds { other.program.holds = program.holds.split(off: part) }
        support.watch(&machine)
        support.watch(&other.machine)
        updateNextExpiry()
        other.updateNextExpiry()
        return other
    }

    /// Adds the keys of another group. `isSealed` moves with the keys, because a group that had no
    /// keys wasn't sealed.
    package mutating func absorb(_ part: TransactionalMachine) {
        (time, isSealed) = (max(time, part.time), isSealed || part.isSealed)
        if let relational, let rows = part.relational {
            relational.absorb(rows, sparing: lockedKeys, and: part.lockedKeys)
            program.endDrain()
        } else {
            // The side with the earlier step migrates first.
            if part.program.step > program.step { migrate(to: part.program.step) }
            var arriving: Machine = part.machine
            support.convert(&arriving, at: program.step)
            machine.absorb(arriving)
        }
        if part.program.recordKind != nil { program.recordKind = support.kind(at: program.step) }
        program.holds.absorb(part.program.holds)
        if part.program.checksWrites != nil || part.unreadableKey != nil {
            program.checksWrites = true
        }
        if let links = part.program.links { program.links = links.union(program.links) }
        if let binding = part.program.binding { program.binding = binding.union(program.binding) }
        program.dropWaiters()
        support.watch(&machine)
        if !part.transactions.isEmpty { transactions.absorb(part.transactions) }
        updateNextExpiry()
    }

    package var stateSize: StateSize? { machine.stateSize }
    package func middle(of part: KeyPart) -> [UInt8]? {
        guard let links else {
            return machine.middle(of: part.with(.of(Machine.self)))
        }
        return links.middle(of: borders(in: part, every: 1), in: part)
    }
    package func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        machine.borders(in: part.with(.of(Machine.self)), every: byteCount)
    }

    /// The wrapper's own encoded state: the time, the locks and decisions, and a byte with flags
    /// unless it is 0. Flag 1 is the seal. With flag 2, the `ProgramState` follows.
    private var ownState: [UInt8] {
        var table = ByteWriter()
        table.write(time.milliseconds)
        transactions.encode(into: &table)
        let flags: UInt8 = (isSealed ? 1 : 0) | (program.isEmpty ? 0 : 2)
        if flags != 0 { table.write(flags) }
        if !program.isEmpty { program.encode(into: &table) }
        return table.bytes
    }

    private mutating func restoreOwnState(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        time = GroupTime(milliseconds: try reader.read())
        transactions = try TransactionTable(from: &reader)
        let flags: UInt8 = reader.remaining > 0 ? try reader.read() : 0
        isSealed = flags & 1 != 0
        if flags & 2 != 0 { program = try ProgramState(from: &reader, of: Machine.self) }
        guard reader.remaining == 0, flags < 4 else { throw ByteReader.Malformed() }
        guard let stored = program.recordKind, let kind = support.kind(at: program.step),
            stored != kind
        else { return }
        throw ByteReader.Malformed(
            because: "the records of \(Self.typeName) are stored as \(stored), and this program "
                + "reads them as \(kind): keep the type, or convert them with a Migration")
    }

    package static func transactions(atStartOf pieces: inout SnapshotPieces) throws
        -> TransactionTable
    {
        try pieces.readHeader()?.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            _ = try reader.read(UInt64.self)
            return try TransactionTable(from: &reader)
        } ?? TransactionTable()
    }

    package func snapshot() -> HeadedSnapshot<Machine.Snapshot> {
        // The time must be saved too. Otherwise attempts that have expired could still be
        // committed.
        let hasState: Bool = time > .zero || !transactions.isEmpty || isSealed || !program.isEmpty
        return HeadedSnapshot(hasState ? ownState : nil, before: machine.snapshot())
    }

    package mutating func restore(from pieces: inout SnapshotPieces) throws {
        (transactions, time, isSealed) = (TransactionTable(), .zero, false)
        (program, migrationEntryCount) = (ProgramState(), 0)
        try pieces.readHeader()?.withUnsafeBytes { try restoreOwnState($0) }
        try machine.restore(from: &pieces)
        defer {
            support.watch(&machine)
            updateNextExpiry()
        }
        guard hasLocks else { return }
        guard relational == nil else {
            var isKnown: Bool = true
            let isWhole: Bool = transactions.locks.allSatisfy { lock in
                lock.effect == .none
                    || Self.visitCommands(in: lock.effect) { command, _ in
                        isKnown =
                            isKnown
                            && (TransactionMark.begins(command) || Machine.canDecode(command))
                    }
            }
            guard isWhole, isKnown else { throw ByteReader.Malformed() }
            return
        }
        // Check now that the records in every lock can be decoded, because a commit traps if they
        // can't.
        var records = machine.split(off: [])
        for lock in transactions.locks where lock.effect != .none {
            guard case .record(let state, _, _) = lock.effect, records.unpack(state) else {
                throw ByteReader.Malformed()
            }
        }
    }
}

extension TransactionalMachine: PostponableStateMachine, ConfinedPostponing
where Machine: PostponableStateMachine {
    package mutating func postpone(by span: Duration) { postpone(by: span, within: nil) }

    package mutating func postpone(by span: Duration, within owned: KeyPart?) {
        let owned: KeyPart? = owned?.with(.of(Machine.self))
        let step: Int = program.step
        defer { updateNextExpiry() }
        support.confine(&machine, to: owned, locks: transactions, at: step) {
            $0.postpone(by: span)
        }
        guard !transactions.isEmpty else { return }
        var empty = machine.split(off: [])
        transactions.postponeLocks(by: span) { [support] lock in
            guard lock.effect != .none else { return .none }
            var records = empty.split(off: [])
            guard case .record(let state, let version, let expiry) = lock.effect,
                records.unpack(state)
            else { preconditionFailure("a lock has the records that its key will have") }
            // The commit must write no key that it hasn't locked.
            let locked: KeyPart? = owned.map { _ in KeyPart(only: [lock.key.bytes]) }
            support.confine(&records, to: locked, locks: nil, at: step) { $0.postpone(by: span) }
            return .record(value: records.packed(), version: version, expiry: expiry)
        }
    }
}

/// A `RecordStateMachine` is a struct whose other properties are constants.
extension TransactionalMachine: CopyDivisibleStateMachine where Machine: RecordStateMachine {}

extension TransactionalMachine: KeyPositioning where Machine: KeyPositioning {
    package static var keyFunction: KeyFunction { Machine.keyFunction }
}

extension TransactionalMachine: NumberingStateMachine where Machine: NumberingStateMachine {
    package mutating func skipIdentifiers(upTo time: GroupTime) {
        machine.skipIdentifiers(upTo: time)
    }
}

/// The transaction state is stored in the wrapped machine's checkpoints, in front of the engine's
/// state.
extension TransactionalMachine: DiskStateMachine where Machine: DiskStateMachine {
    package mutating func open(in folder: String) throws -> DiskCheckpoint? {
        guard let found = try machine.open(in: folder) else { return nil }
        return try found.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            try restoreOwnState(try reader.readBlob())
            return DiskCheckpoint(index: found.index, bytes: Array(bytes.suffix(reader.remaining)))
        }
    }

    package mutating func persist(_ checkpoint: DiskCheckpoint) throws {
        var writer = ByteWriter()
        writer.writeBlob(ownState)
        writer.write(raw: checkpoint.bytes)
        try machine.persist(DiskCheckpoint(index: checkpoint.index, bytes: writer.bytes))
    }

    package mutating func close() { machine.close() }
    package var failure: (any Error)? { machine.failure }
}

// MARK: Transactions

extension TransactionalMachine: TransactionalState {
    // A split of a large machine may be slow. So these methods take all keys out in one split, and
    // make empty machines by splitting small machines.

    /// Executes the commands on a copy of their keys' records, because a later command may be
    /// refused.
    package mutating func attempt(
        _ transaction: Transaction, at context: ApplyContext
    ) -> Result<TransactionResult, TransactionReply> {
        if let relational {
            do { return .success(try attempt(transaction, in: relational, at: context)) } catch {
                return .failure(error)
            }
        }
        let keys = transaction.keys
        let isDirect: Bool = usesRecordsDirectly()
        var records = isDirect ? support.copy(of: keys, in: &machine) : copy(of: keys)
        var replies: [[UInt8]] = []
        var replySize = 0
        for (index, step) in transaction.steps.enumerated() {
            var (writer, isRefusal): (ByteWriter, Bool?) = (ByteWriter(), nil)
            let context: ApplyContext = context.at(stage)
            let isValid: Bool = Self.withCommand(of: step) { command in
                guard let reply = records.applyInTransaction(command, at: context) else { return }
                reply.encode(into: &writer)
                isRefusal = Machine.isRefusal(reply)
            }
            precondition(isValid, "a step is checked when its transaction is decoded")
            let original: RecordStorage? = judgesAdvance ? support.storage(of: machine) : nil
            if let reason = support.settle(
                step.key.bytes, in: &records, at: program.step, original: original)
            {
                let refusal: [UInt8] = TransactionMark.reply(for: reason)
                return .failure(.refused(.step(index, reply: refusal)))
            }
            guard let isRefusal else { return .failure(.otherRecord) }
            guard !isRefusal else {
                return .failure(.refused(.step(index, reply: writer.bytes)))
            }
            replySize += writer.count
            guard replySize <= Transaction.sizeLimitBytes else { return .failure(.tooLarge) }
            replies.append(writer.bytes)
        }
        var changes: [TransactionResult.Change] = []
        var size = 0
        for key in keys {
            let state =
                isDirect
                ? support.packed(key, in: records) : records.split(off: [key.bytes]).packed()
            size += state.count
            guard size <= Transaction.valueLimitBytes else { return .failure(.tooLarge) }
            changes.append(
                .init(
                    key: key, effect: .record(value: state, version: context.index, expiry: nil)))
        }
        return .success(TransactionResult(changes: changes, replies: replies))
    }

    package mutating func performIfCertain(_ transaction: Transaction, at context: ApplyContext)
        -> [[UInt8]]?
    {
        guard let relational else { return nil }
        return try? execute(transaction, in: relational, at: context, isKept: true).get()
    }

    package mutating func perform(_ changes: [TransactionResult.Change]) {
        let changes: [TransactionResult.Change] =
            changes.allSatisfy { $0.effect != .none }
            ? changes : changes.filter { $0.effect != .none }
        guard !changes.isEmpty else { return }
        if let relational {
            for change in changes { Self.perform(change, in: relational) }
            return
        }
        if usesRecordsDirectly() { return support.perform(changes, in: &machine) }
        var old = machine.split(off: changes.map(\.key.bytes))
        var empty = old.split(off: [])
        var new = empty.split(off: [])
        for change in changes {
            var records = empty.split(off: [])
            guard case .record(let state, _, _) = change.effect, records.unpack(state) else {
                preconditionFailure("a lock has the records that its key will have")
            }
            new.absorb(records)
        }
        machine.absorb(new)
    }

    private mutating func usesRecordsDirectly() -> Bool {
        if hasDefaultParts == nil { hasDefaultParts = support.hasDefaultParts(&machine) }
        return hasDefaultParts == true
    }

    /// Returns a machine with a copy of the records of these keys.
    private mutating func copy(of keys: [KeyBytes]) -> Machine {
        var records = machine.split(off: keys.map(\.bytes))
        support.watch(&records)
        let state = records.packed()
        // Copy through a snapshot, because the machine may be a class.
        var copy = records.split(off: [])
        machine.absorb(records)
        guard copy.unpack(state) else {
            preconditionFailure("a state machine can't read its own snapshot")
        }
        return copy
    }
}
