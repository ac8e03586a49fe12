import CKraftSQLite
import KraftMachines
import KraftRouting
import RaftCore

/// The SQLite database of one `SQLiteMachine`: the model's tables, and `kraft_checkpoint`, which
/// records the log index that the committed rows reflect.
///
/// The store is always in a write transaction. Only `commit` ends it, and begins the next. Each
/// command runs in a savepoint inside that transaction. The store also copies, deletes, hashes and
/// samples rows, for all keys or for a *part*, which is the set of keys that a split or merge
/// moves.
final class Store {
    enum Location {
        /// SQLite's own temporary database.
        case temporary
        /// The rows that a split has moved out. The file is removed with the store, unless a folder
        /// adopts it.
        case part(path: String)
        case folder(StateFolder)
    }

    /// For estimating the number of rows, because counting them would take a scan.
    private static let assumedRowSizeBytes = 128
    /// Lets a file give free pages back. It takes effect in an empty file, or with `VACUUM`.
    static let shrinkable: String = "PRAGMA auto_vacuum = INCREMENTAL"
    /// A file isn't shrunk for less than this.
    private static let leastSpareBytes: Int = 4 << 20

    /// A checkpoint is stored in rows of this size, because SQLite allows 10^9 bytes in a row. A
    /// checkpoint is larger only while a large part moves between groups.
    @TaskLocal static var checkpointRowSizeBytes: Int = 900_000_000

    let connection: Connection
    let location: Location
    /// Where temporary files go. Nil if the store belongs to no node.
    let scratchFolder: String?
    let schema: Schema
    let steps: [MigrationStep]
    let fingerprints: [Int64]
    private(set) var modelTables: [Table] = []
    /// The model's tables, and then `Store.waitingTable` if the model has migrations.
    private(set) var tables: [Table] = []
    /// The checkpoint that the file held when it was opened.
    private(set) var checkpoint: DiskCheckpoint?
    /// Even an empty database has a page for the schema, and one for each table and index.
    private var fixedPages: Int = 0
    private var pageSizeBytes: Int = 0
    private let cacheSizeBytes: Int
    /// The fewest free pages since the last attempt to shrink the file.
    private var keptFreePages: Int = 0
    /// SQLite's count of changed rows at the last commit. It tells whether any change is
    /// uncommitted.
    private var changesAtCommit: Int64?
    private var areEntriesSynced = false
    /// Whether triggers check the keys of rows that are written.
    var checksKeys = false
    /// Whether those triggers include the `ReadTriggers`, which footprints need.
    var notesReads: Bool = false
    /// Whether the open transaction has changed the schema or the triggers. Until it is committed,
    /// SQLite reads the schema again after each rollback to a savepoint.
    var hasChangedSchema: Bool = false
    private var wantsCommit: Bool = false
    /// Temporary databases for `scratch(at:)`, by step.
    var scratches: [Int: Store] = [:]
    /// Where `key(failing:by:)` begins its search.
    var suspectedKey: [UInt8] = []
    var liftedRules = LiftedRules()
    /// See `computedTables()`.
    var cachedComputedTables: [ComputedTable]?

    var db: Database { connection.database }
    /// How many migrations the tables have taken.
    var step: Int { connection.migrations.count }

    /// - Parameter step: The step of a database that is created.
    init(
        _ schema: Schema, at location: Location, step: Int = 0, cacheSizeBytes: Int,
        scratchFolder: String? = nil
    ) throws {
        self.scratchFolder = scratchFolder
        (self.schema, self.location, steps) = (schema, location, schema.steps)
        fingerprints = [schema.fingerprint] + steps.map(\.fingerprint)
        self.cacheSizeBytes = cacheSizeBytes
        let (path, settings) =
            switch location {
            case .temporary: ("", "")
            // The journal holds only pages from before the transaction, and a part has none.
            case .part(let path):
                (
                    path,
                    "\(Store.shrinkable); PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF;"
                )
            case .folder(let folder):
                (
                    folder.databasePath,
                    (folder.hasDatabase ? "" : "\(Store.shrinkable); ")
                        + "PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA journal_mode = WAL;"
                )
            }
        connection = try Connection(
            path: path, scratchFolder: scratchFolder ?? ScratchFiles.systemFolder)
        try defineMarkCheck()
        try connection.run(
            script: """
                \(settings) PRAGMA cache_size = \(-cacheSizeBytes / 1_024); PRAGMA secure_delete = FAST;
                PRAGMA foreign_keys = ON; BEGIN IMMEDIATE
                """)
        connection.migrations.names = schema.migrations.map(\.name)
        let isEmpty: Bool = try db.row("SELECT 1 FROM sqlite_schema", as: Int.self) == nil
        let found: Int? = isEmpty ? nil : try Store.step(in: db, among: fingerprints, path: path)
        if isEmpty {
            try db.execute(
                "CREATE TABLE kraft_checkpoint (schema INTEGER, log_index INTEGER, bytes BLOB)")
            try db.execute("INSERT INTO kraft_checkpoint (schema) VALUES (?)", fingerprints[0])
            try schema.create(in: connection)
        } else {
            checkpoint = try readCheckpoint()
            connection.restrictions.written = WrittenRows(since: checkpoint?.index ?? .zero)
        }
        if !schema.migrations.isEmpty { try db.execute(Store.waitingTableDefinition) }
        if let found {
            try readLayout(at: found)
        } else {
            try run(schema.path(to: step)[...], reaching: step)
        }
        if checkpoint != nil { changesAtCommit = sqlite3_total_changes64(connection.handle) }
    }

    deinit { if case .part(let path) = location { StateFolder.removeFile(path) } }

    /// Takes the tables as they are now, which is their state at this step.
    func readLayout(at step: Int) throws {
        connection.migrations.count = step
        connection.dropStatements()
        (hasChangedSchema, cachedComputedTables) = (true, nil)
        let layout: Layout =
            step == 0 ? Layout(db: db, keyColumns: schema.keyColumns) : try .inferred(from: db)
        modelTables = try layout.tables()
        connection.restrictions.hidesRowIDs = modelTables.contains(where: \.hasRowIDs)
        tables = modelTables + (schema.migrations.isEmpty ? [] : [Store.waitingTable])
        (fixedPages, pageSizeBytes) =
            try db.row(
                """
                SELECT 1 + count(*), (SELECT page_size FROM pragma_page_size)
                FROM sqlite_schema WHERE rootpage > 0
                """, as: (Int, Int).self) ?? (0, 0)
    }

    private func readCheckpoint() throws -> DiskCheckpoint? {
        let stored = try db.row(
            "SELECT log_index, bytes FROM kraft_checkpoint WHERE schema IS NOT NULL",
            as: (Int64?, [UInt8]?).self)
        guard let index = stored?.0, var bytes = stored?.1 else { return nil }
        try db.forEachRow(
            "SELECT bytes FROM kraft_checkpoint WHERE schema IS NULL ORDER BY rowid",
            as: [UInt8].self
        ) { piece in bytes += piece }
        return DiskCheckpoint(index: LogIndex(UInt64(bitPattern: index)), bytes: bytes)
    }

    // MARK: Transactions

    /// Commits all changes together with the checkpoint, and begins the next transaction.
    func commit(_ checkpoint: DiskCheckpoint?) throws {
        if let checkpoint {
            connection.restrictions.written = WrittenRows(since: checkpoint.index)
            try recordSQLite(at: checkpoint.index)
            let (bytes, size) = (checkpoint.bytes, Store.checkpointRowSizeBytes)
            try db.execute("DELETE FROM kraft_checkpoint WHERE schema IS NULL")
            try db.execute(
                "UPDATE kraft_checkpoint SET log_index = ?, bytes = ?",
                Int64(bitPattern: checkpoint.index.rawValue), Array(bytes.prefix(size)))
            for start in stride(from: size, to: bytes.count, by: size) {
                try db.execute(
                    "INSERT INTO kraft_checkpoint (bytes) VALUES (?)",
                    Array(bytes[start...].prefix(size)))
            }
        }
        try db.execute("COMMIT")
        (hasChangedSchema, wantsCommit) = (false, false)
        if case .folder(let folder) = location, !areEntriesSynced {
            try folder.syncEntries()
            areEntriesSynced = true
        }
        if try hasSpareRoom() { try shrink() }
        // Empty SQLite's write-ahead log, because a restart reads all of it. While a snapshot is
        // being read, this does only part of its work.
        try db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        try db.execute("BEGIN IMMEDIATE")
        changesAtCommit = sqlite3_total_changes64(connection.handle)
    }

    /// Makes the rollbacks of transactions cheap, at once or with the next checkpoint. No savepoint may
    /// be open.
    func prepareForRollbacks() throws {
        guard hasChangedSchema else { return }
        if case .temporary = location { try commit(nil) } else { wantsCommit = true }
    }

    func wantsCheckpoint() throws -> Bool { try wantsCommit || hasSpareRoom() }

    /// Writes the dirty pages to the write-ahead log, uncommitted, if the cache has overflowed or
    /// half of it was read in since the last flush. Call this between batches.
    ///
    /// SQLite evicts clean pages first. In a long transaction, dirty pages would thus displace the
    /// inner pages that every search needs. And a page that is evicted inside a savepoint is
    /// journaled, and written again after a rollback.
    func flushCacheIfCrowded() throws {
        let (spills, misses): (Int32, Int32) = (
            SQLITE_DBSTATUS_CACHE_SPILL, SQLITE_DBSTATUS_CACHE_MISS
        )
        guard case .folder = location,
            status(spills) > 0 || status(misses) * pageSizeBytes >= cacheSizeBytes / 2
        else { return }
        let code: Int32 = sqlite3_db_cacheflush(connection.handle)
        // This call leaves no message on the connection.
        guard code == SQLITE_OK else {
            throw DatabaseError(String(cString: sqlite3_errstr(code)), code: code)
        }
        for counter in [spills, misses] { _ = status(counter, resets: true) }
    }

    /// Reads one of the `SQLITE_DBSTATUS` counters.
    func status(_ counter: Int32, resets: Bool = false) -> Int {
        var (current, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(connection.handle, counter, &current, &highest, resets ? 1 : 0)
        return Int(current)
    }

    /// Whether a quarter of a folder's file is free, so that a commit would shrink it.
    func hasSpareRoom() throws -> Bool {
        guard case .folder = location else { return false }
        let free: Int = try number("PRAGMA freelist_count")
        keptFreePages = min(keptFreePages, free)
        guard (free - keptFreePages) * pageSizeBytes >= Store.leastSpareBytes else { return false }
        return try 4 * free >= number("PRAGMA page_count")
    }

    /// Gives the free pages back, in a transaction of its own. That needs some room at first, so a
    /// failure is ignored.
    private func shrink() throws {
        let isShrinkable: Bool = try number("PRAGMA auto_vacuum") != 0
        if isShrinkable {
            sqlite3_exec(connection.handle, "PRAGMA incremental_vacuum", nil, nil, nil)
        } else {
            rewriteOldFile()
        }
        keptFreePages = try number("PRAGMA freelist_count")
    }

    private func number(_ sql: String) throws -> Int { try db.row(sql, as: Int.self) ?? 0 }

    /// A second connection that keeps seeing the present state. Nil unless that is committed to a
    /// folder.
    func openReader() throws -> Connection? {
        guard case .folder(let folder) = location,
            changesAtCommit == sqlite3_total_changes64(connection.handle)
        else { return nil }
        let reader = try Connection(reading: folder)
        reader.migrations = connection.migrations
        reader.restrictions.hidesRowIDs = connection.restrictions.hidesRowIDs
        // A transaction gets its view at its first read.
        try reader.run(script: "PRAGMA cache_size = 64; BEGIN; SELECT 1 FROM kraft_checkpoint")
        return reader
    }

    /// Runs a command of the model, and undoes it if it throws. Throws only errors of the disk or
    /// of memory.
    ///
    /// - Parameter owned: The keys whose rows it may insert and update; nil for all, unchecked.
    /// - Parameter isAttempt: Whether it belongs to the attempt of a transaction. It may then delete
    ///   only their rows, too, and the caller undoes it.
    func command<Reply>(
        confinedTo owned: KeyPart? = nil, isAttempt: Bool = false, audit: KeyAudit? = nil,
        _ body: (Database) throws -> Reply
    ) throws -> Result<Reply, any Error> {
        let restrictions: Restrictions = connection.restrictions
        (restrictions.owned, restrictions.confinesDeletions) = (owned, isAttempt)
        (restrictions.foreignRow, restrictions.audit) = (nil, audit)
        try setKeyTriggers(owned != nil)
        if owned == nil { restrictions.changes.isIncomplete = true }
        let changeCount: Int = restrictions.changes.keys.count
        let written: WrittenRows = restrictions.written
        if !isAttempt { try db.execute("SAVEPOINT command") }
        func checked(_ db: Database) throws -> Reply {
            let reply = try body(db)
            if let foreignWrite { throw foreignWrite }
            // A broken deferred foreign key would make the commit fail, for all other commands too.
            guard status(SQLITE_DBSTATUS_DEFERRED_FKS) == 0 else {
                throw DatabaseError("FOREIGN KEY constraint failed", code: SQLITE_CONSTRAINT)
            }
            return reply
        }
        var result: Result<Reply, any Error> = try retryingAtStaleIndex {
            try run(as: .command, checked)
        }
        do {
            switch result {
            case .success: try audit?.end()
            case .failure:
                try audit?.endFailedRun(checksBorders: foreignWrite == nil)
                // The model's own error may come from rows that this group doesn't have.
                if audit?.judgesOnlyWrites == false, let foreignWrite { throw foreignWrite }
            }
        } catch { result = .failure(error) }
        guard !isAttempt else { return result }
        if case .failure = result {
            try db.execute("ROLLBACK TO command")
            restrictions.written = written
            restrictions.changes.undo(after: changeCount)
        }
        try db.execute("RELEASE command")
        return result
    }

    /// Runs commands with `isAttempt` in a savepoint, and rolls them back unless `body` keeps them.
    func attempt<Value>(_ body: () throws -> (value: Value, isKept: Bool)) throws -> Value {
        try setKeyTriggers(true)
        try prepareForRollbacks()
        let changeCount: Int = connection.restrictions.changes.keys.count
        let written: WrittenRows = connection.restrictions.written
        try db.execute("SAVEPOINT attempt")
        let (value, isKept): (Value, Bool) = try body()
        if !isKept {
            try db.execute("ROLLBACK TO attempt")
            connection.restrictions.written = written
            connection.restrictions.changes.undo(after: changeCount)
        }
        try db.execute("RELEASE attempt")
        return value
    }

    /// Runs code of the model. Throws errors of the disk or of memory, even if the model has caught
    /// them.
    func run<Value>(
        as caller: Restrictions.Caller, _ body: (Database) throws -> Value
    ) throws -> Result<Value, any Error> {
        connection.restrictions.caller = caller
        let result = Result { try body(db) }
        connection.restrictions.caller = .kraft
        if let failure = connection.failure { throw failure }
        guard connection.isInTransaction else {
            throw DatabaseError("SQLite has ended the transaction", code: SQLITE_ABORT)
        }
        return result
    }

    /// Estimates the size from the pages in use, including those of indexes.
    func size() throws -> StateSize {
        guard try tables.contains(where: { try number("SELECT 1 FROM \($0.name) LIMIT 1") == 1 })
        else { return StateSize(keyCount: 0, byteCount: 0) }
        let pages = try number("PRAGMA page_count") - number("PRAGMA freelist_count") - fixedPages
        let byteCount = max(pages * pageSizeBytes, Store.assumedRowSizeBytes)
        return StateSize(keyCount: byteCount / Store.assumedRowSizeBytes, byteCount: byteCount)
    }
}
