import KraftRouting

/// Wraps a state machine that has migrations but no keys, and keeps the step that its group has
/// reached. `TransactionalMachine` does that for keyed machines.
///
/// Until the first step, all bytes are those of the wrapped machine.
package struct MigratingMachine<Machine: StateMachine & Sendable>: Sendable {
    package private(set) var machine: Machine
    private var program = ProgramState()
    package private(set) var migrationEntryCount: Int = 0

    package init(_ machine: Machine) { self.machine = machine }

    private var stored: StoredProgramState { StoredProgramState(program) }
    private var stage: MigrationStage { MigrationStage(program.step, of: Machine.self) }
}

extension MigratingMachine: MachineWrapper {
    package var migrationState: MigrationState { program.migrationState }
    package var awaitsLocks: Bool { false }

    package func rehearse(upTo step: Int, isInKeyspace: Bool) -> MigrationOutcome {
        MigrationOutcome(step: step, hasAdmitted: false)
    }

    /// The machine has no keys that Kraft could check.
    package mutating func postpone(by span: Duration, within owned: KeyPart?) {
        _ = machine.catchUp(by: span)
    }

    package mutating func skipIdentifiers(upTo time: GroupTime) {
        machine.skipAnyIdentifiers(upTo: time)
    }

    package func customFingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint? {
        machine.fingerprint(comparableTo: earlier)
    }

    package func customOutline(round: UInt64) -> StateOutline? { machine.outline(round: round) }
}

extension MigratingMachine: StateMachine {
    package static var typeName: String { Machine.typeName }
    package static var migrations: [Migration] { Machine.migrations }
    package static var appliesOffLoop: Bool { Machine.appliesOffLoop }

    package static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        guard TransactionMark.begins(command) else { return Machine.canDecode(command) }
        return MigrationCommand.step(in: command, for: Machine.self) != nil
    }

    package static func addsData(encoded command: UnsafeRawBufferPointer) -> Bool {
        !TransactionMark.begins(command) && Machine.addsData(encoded: command)
    }

    package mutating func apply(_ command: Machine.Command, at context: ApplyContext)
        -> Machine.Reply
    { machine.apply(command, at: context.at(stage)) }

    package mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        guard batch.hasMarkedEntries else {
            return machine.apply(batch.at(stage), replies: &replies)
        }
        for (index, entry) in batch.entries.enumerated() where !replies.isStopped {
            guard TransactionMark.begins(entry.bytes) else {
                machine.apply(batch.only(index).at(stage), replies: &replies)
                continue
            }
            guard let step = MigrationCommand.step(in: entry.bytes, for: Machine.self) else {
                return replies.stop()
            }
            take(step)
            replies.appendEmpty()
        }
    }

    private mutating func take(_ step: Int) {
        if program.advance(to: step, of: Machine.self) { migrationEntryCount += 1 }
    }

    package var nextDeadline: GroupTime? { machine.nextDeadline }
    package mutating func advance(at context: ApplyContext) {
        machine.advance(at: context.at(stage))
    }

    package func answer(_ query: Machine.Query) -> Machine.Answer { machine.answer(query) }

    /// True for a class, because another thread can't read an object while the loop changes it.
    package static var isDigestCheap: Bool { Machine.isDigestCheap || Machine.traits.isObject }
    package func digest() -> UInt64 { machine.digest() }

    package func snapshot() -> HeadedSnapshot<Machine.Snapshot> {
        var header = ByteWriter()
        if !stored.isEmpty { stored.encode(into: &header) }
        return HeadedSnapshot(stored.isEmpty ? nil : header.bytes, before: machine.snapshot())
    }

    package mutating func restore(from pieces: inout SnapshotPieces) throws {
        (program, migrationEntryCount) = (ProgramState(), 0)
        try pieces.readHeader()?.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            program = try ProgramState(StoredProgramState(from: &reader), of: Machine.self)
        }
        try machine.restore(from: &pieces)
    }
}

extension MigratingMachine: SplittableStateMachine where Machine: SplittableStateMachine {
    package mutating func split(off part: KeyPart) -> MigratingMachine {
        var other = MigratingMachine(machine.split(off: part))
        other.program = program
        return other
    }

    /// The group takes the part's steps first, so that no key goes back to an earlier rule.
    package mutating func absorb(_ part: MigratingMachine) {
        take(part.program.step)
        machine.absorb(part.machine)
    }

    package var stateSize: StateSize? { machine.stateSize }
    package func middle(of part: KeyPart) -> [UInt8]? { machine.middle(of: part) }
    package func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        machine.borders(in: part, every: byteCount)
    }
}

extension MigratingMachine: PostponableStateMachine where Machine: PostponableStateMachine {
    package mutating func postpone(by span: Duration) { machine.postpone(by: span) }
}

extension MigratingMachine: KeyPositioning where Machine: KeyPositioning {
    package static var keyFunction: KeyFunction { Machine.keyFunction }
}

extension MigratingMachine: CachingStateMachine where Machine: CachingStateMachine {
    package func tendCache(file: CacheFile) -> Duration? { machine.tendCache(file: file) }
}

/// After the first step, a checkpoint begins with `TransactionMark` and the `StoredProgramState`.
extension MigratingMachine: DiskStateMachine where Machine: DiskStateMachine {
    package mutating func open(in folder: String) throws -> DiskCheckpoint? {
        guard let found = try machine.open(in: folder) else { return nil }
        return try found.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            if reader.skipTransactionMark() {
                program = try ProgramState(StoredProgramState(from: &reader), of: Machine.self)
            }
            return DiskCheckpoint(index: found.index, bytes: Array(bytes.suffix(reader.remaining)))
        }
    }

    package mutating func persist(_ checkpoint: DiskCheckpoint) throws {
        var writer = ByteWriter()
        if !stored.isEmpty {
            TransactionMark.write(to: &writer)
            stored.encode(into: &writer)
        }
        writer.write(raw: checkpoint.bytes)
        try machine.persist(DiskCheckpoint(index: checkpoint.index, bytes: writer.bytes))
    }

    package mutating func close() { machine.close() }
    package var failure: (any Error)? { machine.failure }
}

extension CommittedBatch {
    /// Whether some entry is meant for a wrapper, and not for the program's machine.
    var hasMarkedEntries: Bool { entries.contains { TransactionMark.begins($0.bytes) } }
}
