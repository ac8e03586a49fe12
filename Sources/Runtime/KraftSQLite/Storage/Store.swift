import CSQLite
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

    /// A checkpoint is stored in rows of this size, because SQLite allows 10^9 bytes in a row. A
    /// checkpoint is larger only while a large part moves between groups, which needs format 5.
    @TaskLocal static var checkpointRowSizeBytes: Int = 900_000_000

    let connection: Connection
    let location: Location
    let tables: [Table]
    /// The checkpoint that the file held when it was opened.
    let checkpoint: DiskCheckpoint?
    private let schema: Schema
    /// Even an empty database has a page for the schema, and one for each table and index.
    private let fixedPages: Int
    private let pageSizeBytes: Int
    /// SQLite's count of changed rows at the last commit. It tells whether any change is
    /// uncommitted.
    private var changesAtCommit: Int64?
    private var areEntriesSynced = false
    /// Whether triggers check the keys of rows that are written.
    var checksKeys = false

    private var db: Database { connection.database }

    init(_ schema: Schema, at location: Location, cacheSizeBytes: Int) throws {
        (self.schema, self.location) = (schema, location)
        let (path, settings) =
            switch location {
            case .temporary: ("", "")
            // The journal holds only pages from before the transaction, and a part has none.
            case .part(let path): (path, "PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF;")
            case .folder(let folder):
                (
                    folder.databasePath,
                    "PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA journal_mode = WAL;"
                )
            }
        connection = try Connection(path: path)
        // Closing must not take long, or write.
        try connection.set(SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)
        try connection.run(
            script: """
                \(settings) PRAGMA cache_size = \(-cacheSizeBytes / 1_024); PRAGMA secure_delete = FAST;
                PRAGMA foreign_keys = ON; BEGIN IMMEDIATE
                """)
        checkpoint = try Store.readOrCreate(schema, in: connection, path: path)
        tables = try Layout(db: connection.database, keyColumns: schema.keyColumns).tables()
        (fixedPages, pageSizeBytes) =
            try connection.database.row(
                """
                SELECT 1 + count(*), (SELECT page_size FROM pragma_page_size)
                FROM sqlite_schema WHERE rootpage > 0
                """, as: (Int, Int).self) ?? (0, 0)
        // The first use of these functions declares a virtual table, which a model isn't allowed to
        // do. So use them once here. Some builds of SQLite lack them.
        _ = try? connection.prepare("SELECT 1 FROM json_each('1'), json_tree('1')")
        if checkpoint != nil { changesAtCommit = sqlite3_total_changes64(connection.handle) }
    }

    deinit { if case .part(let path) = location { StateFolder.removeFile(path) } }

    /// Creates the tables in an empty database. Otherwise checks the schema, and reads the
    /// checkpoint.
    private static func readOrCreate(
        _ schema: Schema, in connection: Connection, path: String
    ) throws -> DiskCheckpoint? {
        let db = connection.database
        guard try db.row("SELECT 1 FROM sqlite_schema", as: Int.self) != nil else {
            try db.execute(
                "CREATE TABLE kraft_checkpoint (schema INTEGER, log_index INTEGER, bytes BLOB)")
            try db.execute("INSERT INTO kraft_checkpoint (schema) VALUES (?)", schema.fingerprint)
            try schema.create(in: connection)
            return nil
        }
        let stored = try db.row(
            "SELECT schema, log_index, bytes FROM kraft_checkpoint WHERE schema IS NOT NULL",
            as: (Int64, Int64?, [UInt8]?).self)
        guard let (fingerprint, index, bytes) = stored, fingerprint == schema.fingerprint else {
            throw DatabaseError(
                "\(path) has another schema than this program: run the one that made it")
        }
        guard let index, var bytes else { return nil }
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
        if case .folder(let folder) = location, !areEntriesSynced {
            try folder.syncEntries()
            areEntriesSynced = true
        }
        // Empty SQLite's write-ahead log, because a restart reads all of it. While a snapshot is
        // being read, this does only part of its work.
        try db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        try db.execute("BEGIN IMMEDIATE")
        changesAtCommit = sqlite3_total_changes64(connection.handle)
    }

    /// A second connection that keeps seeing the present state. Nil unless that is committed to a
    /// folder.
    func openReader() throws -> Connection? {
        guard case .folder(let folder) = location,
            changesAtCommit == sqlite3_total_changes64(connection.handle)
        else { return nil }
        let reader = try Connection(path: folder.databasePath, isReadOnly: true)
        // A transaction gets its view at its first read.
        try reader.run(script: "PRAGMA cache_size = 64; BEGIN; SELECT 1 FROM kraft_checkpoint")
        return reader
    }

    /// Runs a command of the model, and undoes it if it throws. Throws only errors of the disk or
    /// of memory.
    ///
    /// - Parameter owned: The keys whose rows it may insert and update; nil for all.
    func command<Reply>(
        confinedTo owned: KeyPart? = nil, _ body: (Database) throws -> Reply
    ) throws -> Result<Reply, any Error> {
        try confine(to: owned)
        try db.execute("SAVEPOINT command")
        let result = try run(as: .command) { db in
            let reply = try body(db)
            if let foreignWrite { throw foreignWrite }
            var (broken, highest): (Int32, Int32) = (0, 0)
            sqlite3_db_status(connection.handle, SQLITE_DBSTATUS_DEFERRED_FKS, &broken, &highest, 0)
            // A broken deferred foreign key would make the commit fail, for all other commands too.
            guard broken == 0 else {
                throw DatabaseError("FOREIGN KEY constraint failed", code: SQLITE_CONSTRAINT)
            }
            return reply
        }
        if case .failure = result { try db.execute("ROLLBACK TO command") }
        try db.execute("RELEASE command")
        return result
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

    // MARK: Rows

    /// Runs `body` with triggers and foreign keys off. Rows that move have had their effects
    /// already.
    func movingRows(_ body: () throws -> Void) throws {
        func enable(_ isOn: Bool) throws {
            try connection.set(SQLITE_DBCONFIG_ENABLE_TRIGGER, isOn)
            try connection.set(SQLITE_DBCONFIG_ENABLE_FKEY, isOn)
        }
        try enable(false)
        let result = Result(catching: body)
        try enable(true)
        try result.get()
    }

    func insert(_ row: UnsafeRawBufferPointer) throws {
        try RowCursor.insert(row, into: tables, on: connection)
    }

    /// - Parameter part: Nil for all rows.
    func copyRows(from other: Store, in part: KeyPart? = nil) throws {
        let cursor = RowCursor(other.connection, other.tables, in: part)
        try movingRows {
            while try cursor.advance() { try cursor.row.bytes.withUnsafeBytes(insert) }
        }
    }

    /// - Parameter part: Nil for all rows.
    func deleteRows(in part: KeyPart?) throws {
        if let part { connection.restrictions.part = part }
        try movingRows {
            guard let part else {
                for table in tables { try db.execute("DELETE FROM \(table.name)") }
                return
            }
            for range in RowRange.all(of: part, in: tables) {
                let start = "DELETE FROM \(tables[range.table].name)"
                _ = try connection.step(range.statement(start, on: connection))
            }
        }
    }

    /// The sum of the rows' hashes, which doesn't depend on their order.
    func digest() throws -> UInt64 {
        let cursor = RowCursor(connection, tables)
        var sum: UInt64 = 0
        while try cursor.advance() {
            var hash = StableHash()
            cursor.row.bytes.withUnsafeBytes { hash.combine(bytes: $0) }
            sum &+= hash.value
        }
        return sum
    }

    /// Samples the part's keys in one scan, to find where to split it. Each point stands for a run
    /// of rows. When there are too many points, neighbours are merged and the run length doubles.
    func sample(of part: KeyPart) throws -> KeySample {
        let cursor = RowCursor(connection, tables, in: part)
        var points: [(key: [UInt8], byteCount: Int)] = []
        var (runLength, rowCount) = (1, 0)
        while try cursor.advance() {
            if rowCount % runLength == 0 {
                if points.count == KeySample.limit * 2 {
                    points = stride(from: 0, to: points.count, by: 2).map {
                        (points[$0].key, points[$0].byteCount + points[$0 + 1].byteCount)
                    }
                    runLength *= 2
                }
                points.append((try cursor.key(), 0))
            }
            points[points.count - 1].byteCount += cursor.row.count
            rowCount += 1
        }
        return KeySample(of: part) { add in
            for point in points { point.key.withUnsafeBytes { add($0, point.byteCount) } }
        }
    }

    /// Estimates the size from the pages in use, including those of indexes.
    func size() throws -> StateSize {
        func number(_ sql: String) throws -> Int { try db.row(sql, as: Int.self) ?? 0 }
        guard try tables.contains(where: { try number("SELECT 1 FROM \($0.name) LIMIT 1") == 1 })
        else { return StateSize(keyCount: 0, byteCount: 0) }
        let pages = try number("PRAGMA page_count") - number("PRAGMA freelist_count") - fixedPages
        let byteCount = max(pages * pageSizeBytes, Store.assumedRowSizeBytes)
        return StateSize(keyCount: byteCount / Store.assumedRowSizeBytes, byteCount: byteCount)
    }
}
