import CKraftSQLite
import KraftRouting

/// One connection to SQLite, used by one thread at a time. Dropping it rolls its transaction back.
/// `Store` owns it, and a model's SQL reaches it through `Database`.
///
/// It caches prepared statements, and sorts errors into two kinds. A deterministic error, such as a
/// broken constraint, is only thrown. An error of this node's disk or memory also sets `failure`,
/// because other replicas won't have had it.
final class Connection {
    /// At the limit, the statement that was used least recently is dropped.
    private static let cachedStatementLimit = 256
    /// How many of its instructions SQLite executes between two calls of `isAbandoned`.
    private static let instructionsPerCheck: Int32 = 1_000
    private static let interruption = DatabaseError(
        "the query was interrupted, because nobody waits for its answer", code: SQLITE_INTERRUPT)

    let handle: OpaquePointer
    let restrictions = Restrictions()
    /// The names of the model's migrations, and how many of them the database has taken.
    var migrations: (names: [String], count: Int) = ([], 0)
    /// Whether commands get a `PartitionBinding`. See `Store.setNotesReads`.
    var bindsCommands: Bool = false
    /// See `EntryRules.refusesMarkedJSON`. Set for each command.
    @exclusivity(unchecked) var refusesMarkedJSON: Bool = false
    /// Whether a command's open loops read their remaining rows before it writes. Set for each command.
    @exclusivity(unchecked) var drainsLoops: Bool = false
    /// The group's keys, while the footprints of old entries without a partition key intersect their limits.
    @exclusivity(unchecked) var narrowingKeys: KeyPart?
    /// The values of each `DatabaseList` that a running statement has as an argument.
    @exclusivity(unchecked) var lists: [[DatabaseValue]] = []
    /// See `catalog`.
    var cachedCatalogs: [Catalog] = []
    var readTriggers = ReadTriggers()
    /// See `StepRules.guardsSequences`.
    var guardsSequences: Bool = false
    var sequenceGuards = SequenceGuards()
    /// For each running `forEachRow`, a closure that reads its remaining rows.
    var openLoops: [() -> Void] = []
    /// The first error of the disk or of memory. No statement runs after it.
    @exclusivity(unchecked) private(set) var failure: DatabaseError?
    /// The cached statements that aren't in use, the most recently used last. A linear search is
    /// quicker than hashing the SQL text.
    ///
    /// Unchecked, like `failure`: no access calls out, and each command makes many.
    @exclusivity(unchecked) private var statements: [Statement] = []
    /// Set only inside `interrupting`.
    private var isAbandoned: (@Sendable () -> Bool)?
    /// Whether `isAbandoned` has returned true for the running query.
    private var isInterrupted: Bool = false

    /// Sets up all that a model's SQL may use, so that a query gets the same answer from any connection.
    ///
    /// - Parameter path: Empty for a temporary database, which goes to a file only when it outgrows its
    ///   cache.
    /// - Parameter scratchFolder: Where temporary files go. Nil keeps them in memory.
    init(path: String, isReadOnly: Bool = false, scratchFolder: String? = nil) throws {
        let mode = isReadOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
        let files: ScratchFiles? = try scratchFolder.map(ScratchFiles.init)
        defer { withExtendedLifetime(files) {} }
        var opened: OpaquePointer?
        let code = sqlite3_open_v2(
            path.isEmpty && files == nil ? ":memory:" : path, &opened, mode | SQLITE_OPEN_NOMUTEX,
            files?.name)
        guard code == SQLITE_OK, let opened else {
            sqlite3_close_v2(opened)
            throw DatabaseError("\(path): \(String(cString: sqlite3_errstr(code)))", code: code)
        }
        // Without it, the files couldn't be closed safely later.
        guard files?.keep(untilClosing: opened) ?? SQLITE_OK == SQLITE_OK else {
            sqlite3_close_v2(opened)
            throw DatabaseError("\(path): out of memory", code: SQLITE_NOMEM)
        }
        handle = opened
        sqlite3_extended_result_codes(handle, 1)
        // Closing must not take long, or write.
        try set(SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)
        if files == nil { try run(script: "PRAGMA temp_store = MEMORY") }
        try check(restrictions.install(on: handle))
        try defineReadFunctions()
        try defineListFunctions()
        try SequenceGuards.defineFunction(on: self)
        // The first use of these functions declares a virtual table, which a model isn't allowed to
        // do. So use them once here. Some builds of SQLite lack them.
        _ = try? prepare("SELECT 1 FROM json_each('1'), json_tree('1')")
        if let failure { throw failure }
    }

    /// A connection that only reads a folder's database.
    convenience init(reading folder: StateFolder) throws {
        try self.init(path: folder.databasePath, isReadOnly: true, scratchFolder: folder.path)
    }

    deinit {
        statements = []
        sqlite3_close_v2(handle)
    }

    var database: Database { Database(connection: self) }
    var isInTransaction: Bool { sqlite3_get_autocommit(handle) == 0 }

    /// Throws unless the result code is `SQLITE_OK`.
    func check(_ code: Int32) throws {
        guard code != SQLITE_OK else { return }
        if code == SQLITE_INTERRUPT, isInterrupted { throw Connection.interruption }
        restrictions.changes.mayHaveDeleted = true
        // `ScratchFiles` reports a failed write to a temporary file as an interruption.
        if code == SQLITE_INTERRUPT {
            let error = DatabaseError(ScratchFiles.failure, code: code)
            // Don't stop the replica for a query: it has changed nothing, and would fail on the
            // next replica too.
            if restrictions.caller != .query, failure == nil { failure = error }
            throw error
        }
        if code == SQLITE_FULL, restrictions.caller == .migration, isInTransaction,
            sequenceGuards.explainsFullDisk
        {
            throw DatabaseError(SequenceGuards.reason, code: SQLITE_CONSTRAINT)
        }
        var message: String = restrictions.takeDenial() ?? String(cString: sqlite3_errmsg(handle))
        if code == SQLITE_LOCKED { message += ": DROP must run outside forEachRow" }
        var error = DatabaseError(message, code: code)
        // If SQLite can't undo a failed statement, it ends the transaction and keeps the code. A
        // model that catches the error would then commit its next statement.
        if error.isDeterministic, restrictions.caller != .kraft, !isInTransaction {
            error = DatabaseError(
                "SQLite has ended the transaction: \(message)", code: SQLITE_ABORT)
        }
        if !error.isDeterministic, failure == nil { failure = error }
        throw error
    }

    /// Lets statements run again. The caller must undo what the failed statement has written.
    func forgetFailure() { failure = nil }

    /// Runs several statements without keeping them.
    func run(script: String) throws {
        if let failure { throw failure }
        try check(sqlite3_exec(handle, script, nil, nil, nil))
    }

    /// Runs the statements of a migration.
    func run(migration script: String) throws {
        sequenceGuards = SequenceGuards()
        guard SequenceGuards.mayBeNeeded(by: script) else {
            return try run(script: script)
        }
        // A table needs its guard before the next statement runs.
        try script.withCString { start in
            var rest: UnsafePointer<CChar>? = start
            while let text = rest, text.pointee != 0 {
                var prepared: OpaquePointer?
                try check(sqlite3_prepare_v2(handle, text, -1, &prepared, &rest))
                guard let prepared else { continue }
                let statement = Statement(prepared, of: "", isOwn: false)
                while try step(statement) {}
            }
        }
    }

    /// Sets one of the `SQLITE_DBCONFIG` options.
    func set(_ option: Int32, _ isOn: Bool) throws {
        try check(kraft_sqlite_switch(handle, option, isOn ? 1 : 0))
    }

    /// Defines a SQL function, whose body finds the connection with `of`.
    func define(
        _ name: String, flags: Int32 = 0,
        _ body:
            @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void
    ) throws {
        // Unretained: no statement runs after the connection is gone.
        let context: UnsafeMutableRawPointer = Unmanaged.passUnretained(self).toOpaque()
        try check(
            sqlite3_create_function(handle, name, -1, SQLITE_UTF8 | flags, context, body, nil, nil))
    }

    static func of(_ call: OpaquePointer?) -> Connection {
        Unmanaged.fromOpaque(sqlite3_user_data(call)).takeUnretainedValue()
    }

    // MARK: Interruptions

    /// Runs a query. Once `isAbandoned` returns true, its running statement and all later ones throw.
    ///
    /// Only queries may be interrupted. Their statements are read-only, and SQLite rolls the whole
    /// transaction back if any other statement is interrupted.
    func interrupting<Value>(when isAbandoned: (@Sendable () -> Bool)?, _ query: () throws -> Value)
        throws -> Value
    {
        precondition(restrictions.caller == .query, "only a query may be interrupted")
        guard let isAbandoned else { return try query() }
        self.isAbandoned = isAbandoned
        // Unretained: the handler is removed before this method returns.
        sqlite3_progress_handler(
            handle, Connection.instructionsPerCheck,
            { context in
                guard let context else { return 0 }
                let connection: Connection = Unmanaged.fromOpaque(context).takeUnretainedValue()
                return connection.pollInterruption() ? 1 : 0
            }, Unmanaged.passUnretained(self).toOpaque())
        defer {
            sqlite3_progress_handler(handle, 0, nil, nil)
            (self.isAbandoned, isInterrupted) = (nil, false)
        }
        let answer: Value = try query()
        // A model that has caught the error may have answered from only some rows.
        if isInterrupted { throw Connection.interruption }
        return answer
    }

    private func pollInterruption() -> Bool {
        if !isInterrupted, isAbandoned?() == true { isInterrupted = true }
        return isInterrupted
    }

    // MARK: Statements

    /// Forgets the cached statements, because the schema has changed.
    func dropStatements() {
        statements = []
        cachedCatalogs = []
    }

    /// - Parameter expanded: What SQLite gets in place of `sql`.
    func prepare(_ sql: String, as expanded: String? = nil) throws -> Statement {
        if restrictions.caller != .kraft { try restrictions.check(statement: sql) }
        var prepared: OpaquePointer?
        let hasMore = try (expanded ?? sql).withCString { text in
            var rest: UnsafePointer<CChar>?
            var code: Int32 = sqlite3_prepare_v2(handle, text, -1, &prepared, &rest)
            // A failed ALTER unloads the schema. Until a statement reads a table, SQLite then
            // reports an unknown column with this code.
            if code == SQLITE_SCHEMA {
                try asKraft { try run(script: "SELECT 1 FROM sqlite_schema LIMIT 0") }
                code = sqlite3_prepare_v2(handle, text, -1, &prepared, &rest)
            }
            try check(code)
            return rest.map { SQLTokens.of(String(cString: $0)).contains { $0 != ";" } } ?? false
        }
        let statement = prepared.map {
            Statement($0, of: sql, isOwn: restrictions.caller == .kraft)
        }
        guard let statement, !hasMore else {
            throw DatabaseError("a call takes exactly one statement: \(sql)")
        }
        return statement
    }

    /// Lends a statement from the cache. `body` may run the same SQL again, and then gets a second
    /// statement.
    func withStatement<Result>(
        _ sql: String, _ arguments: [any DatabaseValueConvertible]?,
        _ body: (Statement) throws -> Result
    ) throws -> Result {
        if let failure { throw failure }
        let statement: Statement = try takeStatement(sql, for: arguments)
        let listCount: Int = lists.count
        defer {
            statement.reset()
            if lists.count > listCount { lists.removeSubrange(listCount...) }
            if statements.count >= Connection.cachedStatementLimit { statements.removeFirst() }
            statements.append(statement)
        }
        if restrictions.caller == .query, !statement.isReadOnly {
            throw DatabaseError("a query can't write: \(sql)")
        }
        if !openLoops.isEmpty, !statement.isReadOnly, !statement.isOwn { drainLoops(before: sql) }
        if let arguments {
            try bind(arguments, to: statement, sql)
            if !statement.isOwn { try noteReads(of: statement, sql, arguments) }
        }
        return try body(statement)
    }

    /// SQLite takes a row that vanishes under a running join for a damaged file, which would stop all
    /// replicas. A loop that isn't drained sees the command's own writes.
    private func drainLoops(before sql: String) {
        let isNeeded: Bool =
            restrictions.caller == .migration
            ? guardsSequences && SQLTokens.of(sql).contains { $0 == "DELETE" || $0 == "REPLACE" }
            : bindsCommands || drainsLoops
        if isNeeded { for drain in openLoops { drain() } }
    }

    /// Without a list, `IN ?` is a syntax error. Replicas must agree on that, whatever their caches hold.
    private func takeStatement(_ sql: String, for arguments: [any DatabaseValueConvertible]?) throws
        -> Statement
    {
        if let cached = takeCached(sql), cached.listParameters.isEmpty || Self.hasList(arguments) {
            return cached
        }
        return try Self.hasList(arguments) ? prepare(withLists: sql) : prepare(sql)
    }

    /// Removes and returns the cached statement for this SQL. Compares bytes, because texts that
    /// Swift calls equal may mean different rows to SQLite.
    private func takeCached(_ sql: String) -> Statement? {
        var sql = sql
        let isOwn = restrictions.caller == .kraft
        let index = sql.withUTF8 { text in
            statements.lastIndex { $0.isOwn == isOwn && $0.has(text) }
        }
        return index.map { statements.remove(at: $0) }
    }

    private func bind(
        _ arguments: [any DatabaseValueConvertible], to statement: Statement, _ sql: String
    ) throws {
        let count = sqlite3_bind_parameter_count(statement.handle)
        guard arguments.count == count else {
            throw DatabaseError("\(arguments.count) arguments for \(count) parameters: \(sql)")
        }
        for (index, argument) in zip(Int32(1)..., arguments) {
            var value: DatabaseValue = argument.databaseValue
            let isAfterIn: Bool = statement.listParameters.contains(Int(index))
            if isAfterIn || value == .null {
                value = try self.value(ofPossibleList: argument, isAfterIn: isAfterIn, sql)
            }
            try check(statement.bind(value, at: index))
        }
    }

    /// Returns whether there is a row.
    func step(_ statement: Statement) throws -> Bool {
        if let failure { throw failure }
        // A short statement may end before SQLite calls the progress handler.
        if restrictions.caller == .query, pollInterruption() { throw Connection.interruption }
        if restrictions.caller == .migration { sequenceGuards = SequenceGuards() }
        let written: WrittenRows = restrictions.written
        let code = sqlite3_step(statement.handle)
        if code != SQLITE_ROW, code != SQLITE_DONE {
            // How far a failing statement gets depends on its plan.
            restrictions.written = written
            try check(code)
        }
        if code == SQLITE_DONE, restrictions.caller == .command, restrictions.owned == nil,
            !statement.isReadOnly
        {
            restrictions.written.add(UInt64(sqlite3_changes64(handle)))
        }
        if code == SQLITE_DONE, restrictions.caller == .migration,
            SequenceGuards.mayBeNeeded(by: sqlite3_sql(statement.handle))
        {
            try asKraft { try SequenceGuards.add(in: database) }
        }
        return code == SQLITE_ROW
    }

    // MARK: Columns

    /// Valid until the next step. Numbers are converted to text.
    func bytes(of statement: Statement, at column: Int32) throws -> UnsafeRawBufferPointer {
        guard let start = sqlite3_column_blob(statement.handle, column) else {
            if sqlite3_errcode(handle) == SQLITE_NOMEM { try check(SQLITE_NOMEM) }
            return UnsafeRawBufferPointer(start: nil, count: 0)
        }
        return .init(start: start, count: Int(sqlite3_column_bytes(statement.handle, column)))
    }

    func value(of statement: Statement, at column: Int32) throws -> DatabaseValue {
        switch sqlite3_column_type(statement.handle, column) {
        case SQLITE_INTEGER: .integer(sqlite3_column_int64(statement.handle, column))
        case SQLITE_FLOAT: .real(sqlite3_column_double(statement.handle, column))
        case SQLITE_TEXT:
            .text(String(decoding: try bytes(of: statement, at: column), as: UTF8.self))
        case SQLITE_BLOB: .blob(Array(try bytes(of: statement, at: column)))
        default: .null
        }
    }

    func row<each Column: DatabaseValueConvertible>(
        of statement: Statement
    ) throws -> (repeat each Column) {
        var count: Int32 = 0
        for _ in repeat (each Column).self { count += 1 }
        guard count == statement.columnCount else {
            throw DatabaseError("\(count) types for \(statement.columnCount) columns")
        }
        var column: Int32 = 0
        return (repeat try read((each Column).self, of: statement, at: &column))
    }

    private func read<Column: DatabaseValueConvertible>(
        _: Column.Type, of statement: Statement, at column: inout Int32
    ) throws -> Column {
        defer { column += 1 }
        let value = try value(of: statement, at: column)
        if let converted = Column(databaseValue: value) { return converted }
        throw statement.mismatch(of: value, at: column, Column.self)
    }
}
