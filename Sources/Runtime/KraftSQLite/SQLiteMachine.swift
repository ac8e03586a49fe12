import KraftMachines
import KraftRouting
import RaftCore

/// A state machine that keeps the tables of a `SQLiteModel` in a SQLite database, so they may be
/// larger than memory.
///
/// You write the model: a schema, and functions that run SQL for each command and query. The
/// machine adds durability, snapshots, splits and merges. Each replica of a group has its own
/// database.
///
/// All commands since the last checkpoint share one SQLite transaction. Only `persist` commits it,
/// together with the checkpoint. So a command costs no sync of its own, and a crash leaves exactly
/// the state of a checkpoint. The Raft log has the commands after it.
///
/// Each command runs in a savepoint. If the model throws, only that command is rolled back, on
/// every replica alike. An error of the disk or of memory affects only one replica, so it must not
/// become a reply: it sets `failure`, and the machine executes nothing more.
///
/// Each row belongs to the key in its table's key column. A split moves the rows of some keys (a
/// *part*) to another database, and a merge copies them in. A snapshot streams the rows from a
/// connection of its own, so no table has to fit into memory.
public final class SQLiteMachine<Model: SQLiteModel>: KeyedStateMachine, DiskStateMachine,
    @unchecked Sendable
{
    // Unchecked: Kraft calls a machine from one thread at a time.

    public typealias Command = Model.Command
    public typealias Reply = Model.Reply
    public typealias Query = Model.Query
    public typealias Answer = SQLiteAnswer<Model.Answer>

    static var schema: Schema {
        Schema(
            script: Model.schema, keyColumns: Model.keyColumns, migrations: Model.migrations,
            isPartitioned: Model.partitionKey.isDeclared && !Model.partitionKey.isWholeKeyspace,
            isWholeKeyspace: Model.partitionKey.isWholeKeyspace)
    }

    let model: Model
    private let cacheSizeBytes: Int
    /// Nil while there are no rows and no folder, so that making a machine doesn't block.
    private(set) var store: Store?
    /// Set while the tables hold only some rows of a snapshot.
    private var isHalfRestored = false
    public private(set) var failure: (any Error)?
    /// The keys that the group owns. Commands may be kept from writing rows of other keys.
    private(set) var ownership: KeyOwnership?
    private(set) var rules = EntryRules(at: nil)
    package private(set) var audit: KeyAudit?
    private let firstStage = MigrationStage(of: SQLiteMachine.self)
    /// Descriptions of discarded rows, until the node collects them with `takeFindings`.
    var findings = ConfinementFindings()
    /// See `interruptQueries`.
    var isQueryAbandoned: (@Sendable () -> Bool)?
    /// They count for one query, because the short way of a later one doesn't set them.
    package var queriedKeys: KeyPart?
    package var scratchFolder: String?
    /// The calls of `execute`. Without any, a machine outside a keyspace binds its commands only to a declared partition.
    private var testCount: UInt64 = 0
    /// See `furtherWrites`.
    var furtherKeys: Set<[UInt8]> = []

    /// Creates a machine without rows. It opens no file yet.
    ///
    /// - Parameter model: The schema, and the code of commands and queries.
    /// - Parameter cacheSizeBytes: The memory for pages of this group's database, at least 64 KiB.
    ///   The operating system caches the file too.
    public init(_ model: Model, cacheSizeBytes: Int = 4 << 20) {
        (self.model, self.cacheSizeBytes) = (model, max(cacheSizeBytes, 64 << 10))
    }

    public static var typeName: String { Model.typeName }
    public static var partitionKey: PartitionKey { Model.partitionKey }
    public static var migrations: [Migration] { Model.migrations.map { Migration($0.name) } }
    public static func addsData(_ command: Command) -> Bool { Model.addsData(command) }
    public static func isRefusal(_ reply: Reply) -> Bool { Model.isRefusal(reply) }
    public static func key(of command: Command) -> [UInt8] { Model.key(of: command).keyBytes }
    public static func key(of query: Query) -> [UInt8]? { Model.key(of: query)?.keyBytes }

    /// A database that is created gets the step of the machine's rows.
    private func makeStore(at location: Store.Location) throws -> Store {
        let made = try Store(
            Self.schema, at: location, step: store?.step ?? 0, cacheSizeBytes: cacheSizeBytes,
            scratchFolder: scratchFolder)
        try made.setKeyCollation(rules.collatesKeys)
        try made.setNotesReads(notesReads, bindsCommands: bindsCommands)
        return made
    }

    /// What commands are judged by. In a keyspace the log says that, so that old entries replay as they did.
    private var commandPartitionKey: PartitionKey { ownership?.partitionKey ?? Model.partitionKey }
    /// Whether each command is kept in its `KeyScope`.
    private var bindsCommands: Bool {
        commandPartitionKey.isDeclared
            || ownership.map { $0.auditLevel >= .positions } ?? (testCount > 0)
    }
    private var notesReads: Bool { bindsCommands || footprintAudit != nil }
    private var keysWithoutGroup: KeyPart { KeyOwnership(allKeysOf: Self.self).part }
    /// Nil unless the audit judges footprints.
    var footprintAudit: KeyAudit? { rules.recordsFootprints ? audit : nil }

    /// Runs `body`. Any error that it throws sets `failure`, which stops the machine permanently.
    func latching<Value>(_ body: () throws -> Value) throws -> Value {
        if let failure { throw failure }
        do { return try body() } catch {
            failure = error
            throw error
        }
    }

    func withStore<Value>(_ body: (Store) throws -> Value) throws -> Value {
        try latching {
            let store = try store ?? makeStore(at: .temporary)
            self.store = store
            return try body(store)
        }
    }

    // MARK: Commands and queries

    /// Executes one command, for tests of a model without a cluster.
    ///
    /// - Returns: The model's reply.
    /// - Throws: What the model throws, or `badRequest` if the command's SQL isn't bound to its partition.
    ///   Without a partition key, it must be bound to its own key, or to keys with the same `{tag}`.
    ///   It also throws `badRequest` if two runs of the command, which are rolled back, have different results.
    public func execute(
        _ command: Command, at context: ApplyContext = ApplyContext(index: LogIndex(1))
    ) throws -> Reply {
        testCount += 1
        try latching { try store?.setNotesReads(notesReads, bindsCommands: bindsCommands) }
        var context: ApplyContext = context
        // The commands of a test may all have one index, and must still get different ids.
        context.origin = testCount
        if let bytes = ByteWriter.bytes(of: command),
            let finding = trial(of: [bytes], at: context, mayRepeat: { true })
        {
            throw KraftError(.badRequest, finding.reason(naming: Self.words(for: command)))
        }
        let result: Result<Reply, any Error> = try outcome(of: command, at: context)
        guard case .failure(KeyAudit.Violation.refused(let reason)) = result, bindsCommands else {
            return try result.get()
        }
        throw KraftError(.badRequest, reason)
    }

    private func outcome(of command: Command, at context: ApplyContext) throws
        -> Result<Reply, any Error>
    {
        try outcome(of: command, at: context, confinedTo: writablePart, audit: audit)
    }

    /// The keys whose rows may be written; nil if that isn't checked.
    var enforcedPart: KeyPart? { ownership?.isEnforced == true ? ownership?.part : nil }

    /// Like `enforcedPart`, for commands. A binding needs the triggers also outside a keyspace.
    var writablePart: KeyPart? {
        enforcedPart ?? (bindsCommands ? KeyPart(allOf: .key) : nil)
    }

    /// Whether a command that is audited may write all keys of its partition.
    var auditsPartitions: Bool { footprintAudit != nil && commandPartitionKey.isDeclared }

    /// Runs a command on the rows of its key, wherever they are. See `Store.command`.
    ///
    /// - Parameter isRedo: Whether a commit repeats the command, which mustn't be refused then.
    func outcome(
        of command: Command, at context: ApplyContext, confinedTo owned: KeyPart?,
        isAttempt: Bool = false, isRedo: Bool = false, audit: KeyAudit? = nil
    ) throws -> Result<Reply, any Error> {
        let key: [UInt8] = Self.key(of: command)
        let binding: PartitionBinding? =
            isRedo || !bindsCommands
            ? nil
            : PartitionBinding(
                KeyScope(
                    of: key, under: commandPartitionKey, in: ownership?.part ?? keysWithoutGroup),
                collectsWrites: isAttempt && commandPartitionKey.isDeclared)
        defer { if let written = binding?.furtherWrites { furtherKeys.formUnion(written) } }
        audit?.begin(key)
        return try withStore { store in
            func apply(_ db: Database) throws -> Reply {
                var stage: MigrationStage = firstStage
                stage.step = db.migrationCount
                // A replica that has repaired an index runs this again, and must make the same ids.
                let context: ApplyContext = context.at(stage).beginning(run: context.run)
                db.connection.refusesMarkedJSON = rules.refusesMarkedJSON
                db.connection.drainsLoops =
                    isRedo ? rules.drainsLoopsInCommits : rules.recordsFootprints
                db.connection.narrowingKeys = rules.narrowsFootprints ? ownership?.part : nil
                return try key.withUnsafeBytes { ownKey in
                    audit?.startRecording(besides: ownKey)
                    defer { audit?.stopRecording() }
                    return try store.refusingHiddenRows(for: key) {
                        try db.connection.run(boundBy: binding) {
                            try model.apply(command, at: context, in: db)
                        }
                    }
                }
            }
            guard let step = try store.waitingStep(of: key) else {
                return try store.command(
                    confinedTo: owned, isAttempt: isAttempt, audit: audit, apply)
            }
            // In an audited partition, `refusingHiddenRows` has the better reason to refuse other keys.
            let keys = auditsPartitions && !isRedo ? KeyPart(allOf: .key) : KeyPart(only: [key])
            return try store.withWaitingRows(of: key, at: step) {
                try $0.command(
                    confinedTo: keys, audit: audit == nil ? nil : footprintAudit,
                    apply)
            }
        }
    }

    /// Nil if the command is refused, or the machine has failed.
    private func reply(to command: Command, at context: ApplyContext) -> Reply? {
        switch try? outcome(of: command, at: context) {
        case .success(let reply): reply
        case .failure(is KeyAudit.Violation) where bindsCommands: nil
        case .failure(let error): model.reply(to: command, refusedWith: error)
        case nil: nil
        }
    }

    public func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        for (context, bytes) in batch {
            var reader = ByteReader(bytes)
            guard let command = try? Command(from: &reader), reader.remaining == 0 else {
                return replies.stop()
            }
            switch try? outcome(of: command, at: context) {
            case .success(let reply): replies.append(reply)
            case .failure(let violation as KeyAudit.Violation): replies.append(violation)
            case .failure(let error):
                if let reply = model.reply(to: command, refusedWith: error) {
                    replies.append(reply)
                } else {
                    replies.refuse(DatabaseError.refusal(for: error))
                }
            case nil: return replies.stop()
            }
        }
    }

    /// Traps if there is no reply. Kraft applies batches instead, and tests use `execute`.
    public func apply(_ command: Command, at context: ApplyContext) -> Reply {
        guard let reply = reply(to: command, at: context) else {
            preconditionFailure("a command of \(Model.self) has thrown: call execute to see why")
        }
        return reply
    }

    public func applyInTransaction(_ command: Command, at context: ApplyContext) -> Reply? {
        reply(to: command, at: context)
    }

    /// Answers one query as `Keyspace.read` would, for tests of a model without a cluster.
    /// A query with a key is refused unless its SQL is bound to that key's partition.
    public func answer(_ query: Query) -> Answer {
        answer(query, in: FootprintRecorder.current == nil ? keysWithoutGroup : queriedKeys.take())
    }

    /// Answers a query for a node. `readAll`, a report and a read of a `Group` see the whole group,
    /// even if their query has a key.
    public func answer(_ query: Query, at now: GroupTime) -> Answer {
        answer(query, in: FootprintRecorder.current == nil ? nil : queriedKeys.take())
    }

    /// - Parameter owned: The group's keys; nil if the query sees them all.
    private func answer(_ query: Query, in owned: KeyPart?) -> Answer {
        var binding: PartitionBinding?
        if let owned, let key = Self.key(of: query) {
            binding = PartitionBinding(KeyScope(of: key, under: Model.partitionKey, in: owned))
        }
        do {
            let result = try withStore { store -> Result<Model.Answer, any Error> in
                func answer(_ rows: Store) throws -> Result<Model.Answer, any Error> {
                    rows.connection.narrowingKeys = nil
                    return try rows.run(as: .query) { db in
                        try db.connection.interrupting(when: isQueryAbandoned) {
                            try store.refusingHiddenRows(for: Self.key(of: query)) {
                                try db.connection.run(boundBy: binding) {
                                    try model.answer(query, in: db)
                                }
                            }
                        }
                    }
                }
                guard try store.hasWaitingKeys() else { return try answer(store) }
                guard let key = Self.key(of: query) else {
                    let reason =
                        "the group's keys have different schemas until its migration is done"
                    return .failure(DatabaseError(reason))
                }
                // `refusingHiddenRows` must see all keys that the query names.
                FootprintRecorder.current?.pointee.notesPartition = true
                guard let step = try store.waitingStep(of: key) else { return try answer(store) }
                return try store.withWaitingRows(of: key, at: step, answer)
            }
            return .value(try result.get())
        } catch KeyAudit.Violation.refused(let reason) {
            return .refused(reason)
        } catch {
            return .refused("\(error)")
        }
    }

    // MARK: The folder

    public func open(in path: String) throws -> DiskCheckpoint? {
        try latching {
            let folder = StateFolder(path: path)
            try folder.removeLeftovers()
            scratchFolder = path
            if let stored = try reopen(folder) {
                guard try store?.size().keyCount ?? 0 == 0 else {
                    throw DatabaseError("\(path) has a state already, and this machine has rows")
                }
                store = stored
                return stored.checkpoint
            }
            // A database without a checkpoint is left from a split that crashed before the first
            // `persist`.
            try folder.removeDatabase()
            // This machine was split off another. Move its file into the folder, or else copy its
            // rows.
            if let store, case .part(let file) = store.location {
                try store.commit(nil)
                if try folder.adopt(file) { self.store = nil }
            }
            let opened = try makeStore(at: .folder(folder))
            if let store { try opened.copyRows(from: store) }
            store = opened
            return nil
        }
    }

    /// Nil unless the folder has a checkpoint.
    private func reopen(_ folder: StateFolder) throws -> Store? {
        guard folder.hasDatabase else { return nil }
        let stored = try makeStore(at: .folder(folder))
        try stored.repairAfterOtherSQLite()
        return stored.checkpoint == nil ? nil : stored
    }

    public func persist(_ checkpoint: DiskCheckpoint) throws {
        try withStore { store in
            guard !isHalfRestored else { throw DatabaseError("the last restore didn't finish") }
            guard case .folder = store.location else { return }
            try store.commit(checkpoint)
        }
    }

    public func close() { store = nil }

    // MARK: The whole state

    /// Returns a snapshot of all rows. Right after `persist` this is instant, because a second
    /// connection can read the committed state. Otherwise it copies the rows to memory if they
    /// are few, or else to a temporary database.
    public func snapshot() -> SQLiteSnapshot {
        do {
            return try latching {
                guard let store else {
                    return SQLiteSnapshot(nil, step: 0, fingerprint: Self.schema.fingerprint)
                }
                func snapshot(through connection: Connection) -> SQLiteSnapshot {
                    SQLiteSnapshot(
                        RowCursor(connection, store.tables), step: store.step,
                        fingerprint: store.fingerprints[store.step])
                }
                if let reader = try store.openReader() { return snapshot(through: reader) }
                guard try store.size().byteCount > 256 << 10 else {
                    let small: SQLiteSnapshot = snapshot(through: store.connection)
                    try small.encodeRows(upTo: .max)
                    return small
                }
                let copy = try makeStore(at: .temporary)
                try copy.copyRows(from: store)
                return snapshot(through: copy.connection)
            }
        } catch {
            return SQLiteSnapshot(failure: error)
        }
    }

    public func restore(from pieces: inout SnapshotPieces) throws {
        isHalfRestored = true
        // A bad snapshot must not set `failure`, because a good snapshot may follow. So its error
        // leaves `withStore` as a value.
        let result = try withStore { store in
            store.connection.restrictions.changes.removeAll()
            store.connection.restrictions.written = WrittenRows(since: nil)
            let result = Result { try SQLiteSnapshot.read(&pieces, into: store) }
            if let failure = store.connection.failure { throw failure }
            guard case .failure(let error as DatabaseError) = result else { return result }
            return .failure(try store.restoreError(for: error))
        }
        try result.get()
        isHalfRestored = false
    }

    /// A hash of all rows, for comparing replicas. It scans all tables.
    public func digest() -> UInt64 { (try? latching { try store?.digest() }) ?? 0 }

    // MARK: Parts

    public func split(off part: KeyPart) -> SQLiteMachine {
        let other = SQLiteMachine(model, cacheSizeBytes: cacheSizeBytes)
        other.scratchFolder = scratchFolder
        other.store = try? latching {
            guard let store, !part.isEmpty else { return nil }
            var location = Store.Location.temporary
            if case .folder(let folder) = store.location {
                location = .part(path: folder.makePartPath())
            }
            let taken = try makeStore(at: location)
            try taken.copyRows(from: store, in: part)
            try store.deleteRows(in: part)
            // The group has given its last key away, and will be removed.
            if ownership?.part.isEmpty == true {
                try store.describeRows { note("\($0), whose key the group didn't own") }
            }
            return taken
        }
        other.failure = failure
        return other
    }

    public func absorb(_ part: SQLiteMachine) { absorb(part, sparing: [], and: []) }

    /// Notes a row that was in the wrong group, and that the owner's row has replaced.
    func noteReplacement(of old: String, by new: String) {
        note("\(old), for \(new) of the group that owned its key")
    }

    private func note(_ discarded: String) {
        let (count, limit) = (findings.discarded.count, Store.describedRowLimit)
        if count <= limit { findings.discarded.append(count < limit ? discarded : "and others") }
    }

    /// A position that divides the part's rows evenly. It scans the part.
    public func middle(of part: KeyPart) -> [UInt8]? { sample(of: part)?.middle }

    /// Positions that divide the part into slices of about this size. It scans the part.
    public func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        sample(of: part)?.borders(every: byteCount) ?? []
    }

    private func sample(of part: KeyPart) -> KeySample? {
        try? latching { try store?.sample(of: part) }
    }

    /// The size of the pages in use. The number of keys is a guess from that, and 0 only without
    /// rows.
    public var stateSize: StateSize? {
        try? latching { try store?.size() ?? StateSize(keyCount: 0, byteCount: 0) }
    }
}

extension SQLiteMachine {
    package func confine(to ownership: KeyOwnership?) {
        self.ownership = ownership
        rules = EntryRules(at: ownership?.auditLevel)
        audit = ownership.flatMap { $0.auditLevel > .off ? KeyAudit($0) : nil }
        try? latching {
            try store?.setKeyCollation(rules.collatesKeys)
            try store?.setNotesReads(notesReads, bindsCommands: bindsCommands)
        }
    }

    package func takeFindings() -> ConfinementFindings {
        defer { findings = ConfinementFindings() }
        try? latching { try store?.flushCacheIfCrowded() }
        findings.wantsCheckpoint = (try? latching { try store?.wantsCheckpoint() }) == true
        return findings
    }
}
