import CKraftSQLite
import KraftMachines
import KraftRouting

/// Keeps the SQL of a `SQLiteModel` deterministic, and keeps it from ending the SQLite transaction
/// that all commands since the last checkpoint share. Each `Connection` has one.
///
/// It installs an authorizer that denies transactions, pragmas, schema changes and internal tables.
/// It replaces functions such as `random()` whose results differ between replicas. It also defines
/// SQL functions with which Kraft notes written rows, and tests which group their keys belong to.
///
/// It guards against mistakes, not against a hostile model.
final class Restrictions {
    /// Who has written a statement: Kraft itself, or the model.
    enum Caller { case kraft, schema, migration, command, query }

    /// Functions that differ between replicas. They are replaced by ones that fail, because the
    /// authorizer doesn't see a function in a column's `DEFAULT`.
    static let varyingFunctions = [
        "random", "randomblob", "current_time", "current_date", "current_timestamp", "changes",
        "total_changes", "last_insert_rowid", "sqlite_version", "sqlite_source_id", "sqlite_offset",
        "sqlite_compileoption_get", "sqlite_compileoption_used",
    ]
    /// Functions that differ between replicas only with arguments such as `now`: see `computeTime`.
    static let timeFunctions = [
        "date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff",
    ]
    /// The name prefix of the triggers that call `kraft_check_key`.
    static let keyTriggerPrefix = "kraft_key_"
    private static let hiddenPrefixes = ["kraft_", "sqlite_", "pragma_", "dbstat"]

    /// Whose statement is running. Unchecked: it is only read and set, many times for each command.
    @exclusivity(unchecked) var caller = Caller.kraft
    /// The keys for which the SQL function `kraft_is_in_part` is true.
    var part = KeyPart(noneOf: .key)
    /// The keys whose rows a command may write; nil for all.
    var owned: KeyPart?
    /// Whether a command may not delete rows outside `owned` either.
    var confinesDeletions: Bool = false
    @exclusivity(unchecked) var changes: ChangedKeys = ChangedKeys()
    /// Is told the key of each row that the command writes.
    @exclusivity(unchecked) var audit: KeyAudit?
    /// Set while a call runs that must keep to its partition.
    @exclusivity(unchecked) var binding: PartitionBinding?
    /// The first row outside `owned` that the command has written.
    var foreignRow: (table: String, key: String)?
    /// Whether some table has row ids.
    var hidesRowIDs: Bool = false
    /// See `EntryRules.collatesKeys`.
    var collatesKeys: Bool = false
    /// Set when a migration drops a table, which SQLite doesn't count as a change of rows.
    var hasDroppedTable: Bool = false
    /// Whether the running migration may not create anything in the database `temp`.
    var refusesTemp: Bool = false
    @exclusivity(unchecked) var written = WrittenRows()
    /// Is told the SQL of the model before it is prepared.
    var observer: ((String) -> Void)?
    private var denial: String?
    /// A connection that still has SQLite's own time functions.
    private var calendar: OpaquePointer?

    deinit { sqlite3_close_v2(calendar) }

    /// Why the last statement was denied, in better words than SQLite's.
    func takeDenial() -> String? { denial.take() }

    /// Rejects SQL that contains the keyword `ROLLBACK` anywhere, because the authorizer doesn't
    /// see `OR ROLLBACK`, `ON CONFLICT ROLLBACK` and `RAISE(ROLLBACK)`.
    func check(statement sql: String) throws {
        observer?(sql)
        let words: [String] = ["%rollback%", "%rowid%", "%oid%"]
        guard words.contains(where: { sqlite3_strlike($0, sql, 0) == 0 }) else { return }
        let tokens: [String] = SQLTokens.of(sql)
        if hidesRowIDs { try Restrictions.checkRowIDs(in: tokens) }
        guard tokens.contains("ROLLBACK") else { return }
        throw DatabaseError(
            "ROLLBACK would undo other commands too: use ABORT, or throw", code: SQLITE_AUTH)
    }

    /// Rejects the names of the row id. The authorizer misses them in `INSERT`, `RETURNING` and `CHECK`.
    static func checkRowIDs(in tokens: [String]) throws {
        // Where only names can stand, SQLite takes a text as a name too.
        var isInNames: Bool = false
        for index in tokens.indices.dropFirst() where tokens[index - 1] != "WITHOUT" {
            let (token, previous): (String, String) = (tokens[index], tokens[index - 1])
            if ["INTO", "SET"].contains(previous) { isInNames = true }
            if ["VALUES", "SELECT", "=", ")", ";"].contains(token) { isInNames = false }
            let isAssigned: Bool = previous == "," && tokens.dropFirst(index + 1).first == "="
            let isQuoted: Bool =
                ["\"", "`", "["].contains(token.first)
                || token.first == "'" && (isInNames || isAssigned || previous == ".")
            let name: String = isQuoted ? token.dropFirst().dropLast().uppercased() : token
            guard ["ROWID", "OID", "_ROWID_"].contains(name) else { continue }
            throw DatabaseError(
                "\(name) names a row id, which differs between replicas: use the primary key, "
                    + "or declare all tables WITHOUT ROWID", code: SQLITE_AUTH)
        }
    }

    /// The key column as ranges of rows compare it.
    func comparedKey(of table: Table) -> String { collatesKeys ? table.key : table.exactKey }

    /// Installs the functions and the authorizer, and returns a result code. The connection must
    /// keep this object alive.
    func install(on handle: OpaquePointer) -> Int32 {
        typealias Body =
            @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void
        var codes: [Int32] = []
        func define(_ name: String, flags: Int32, _ body: Body) {
            let function = Unmanaged.passRetained(Function(name: name, owner: self)).toOpaque()
            let code = sqlite3_create_function_v2(
                handle, name, -1, SQLITE_UTF8 | SQLITE_INNOCUOUS | flags, function, body, nil, nil
            ) { $0.map { Unmanaged<Function>.fromOpaque($0).release() } }
            codes.append(code)
        }
        for name in Restrictions.varyingFunctions {
            define(name, flags: 0) { call, _, _ in
                let message = "\(Function.of(call).name)() differs between replicas"
                sqlite3_result_error(call, "\(message): put the value into the command", -1)
            }
        }
        for name in Restrictions.timeFunctions {
            define(name, flags: SQLITE_DETERMINISTIC) { call, count, values in
                let function = Function.of(call)
                let arguments = UnsafeBufferPointer(start: values, count: Int(count))
                function.owner.computeTime(function.name, Array(arguments), for: call)
            }
        }
        define("kraft_note_row", flags: 0) { call, count, values in
            let owner = Function.of(call).owner
            guard owner.caller == .command, count > 0 else { return }
            owner.written.note(UnsafeBufferPointer(start: values, count: Int(count)))
        }
        define("kraft_is_in_part", flags: 0) { call, _, values in
            let start = sqlite3_value_blob(values?[0])
            let count = Int(sqlite3_value_bytes(values?[0]))
            guard start != nil || count == 0 else { return sqlite3_result_error_nomem(call) }
            let key = UnsafeRawBufferPointer(start: start, count: count)
            sqlite3_result_int(call, Function.of(call).owner.part.contains(key) ? 1 : 0)
        }
        define("kraft_check_key", flags: 0) { call, _, values in
            let owner = Function.of(call).owner
            guard owner.caller == .command, owner.foreignRow == nil, let owned = owner.owned else {
                return
            }
            let isDeletion: Bool = sqlite3_value_int(values?[2]) == 1
            if !isDeletion, let reason = owner.rejection(toKey: values?[0]) {
                return sqlite3_result_error(call, reason, -1)
            }
            let start = sqlite3_value_blob(values?[0])
            let count = Int(sqlite3_value_bytes(values?[0]))
            guard start != nil || count == 0 else { return sqlite3_result_error_nomem(call) }
            let key = UnsafeRawBufferPointer(start: start, count: count)
            // A default may have replaced the key that `ReadTriggers` have seen.
            if let refusal = owner.binding?.refusal(toWrite: key, table: values?[1]) {
                return sqlite3_result_error(call, refusal, -1)
            }
            owner.binding?.noteWrite(to: key)
            owner.changes.add(key, isDeletion: isDeletion)
            if sqlite3_value_int(values?[2]) == 2 { owner.audit?.noteAddition(of: key) }
            owner.audit?.noteRow(of: key, isDeletion: isDeletion)
            guard !isDeletion || owner.confinesDeletions, !owned.contains(key) else { return }
            let table = sqlite3_value_text(values?[1]).map { String(cString: $0) } ?? ""
            owner.foreignRow = (table, String(decoding: key.prefix(100), as: UTF8.self))
        }
        if let code = codes.first(where: { $0 != SQLITE_OK }) { return code }
        return sqlite3_set_authorizer(
            handle,
            { context, action, first, second, database, trigger in
                guard let context else { return SQLITE_DENY }
                let owner = Unmanaged<Restrictions>.fromOpaque(context).takeUnretainedValue()
                guard owner.caller != .kraft else { return SQLITE_OK }
                if let trigger, String(cString: trigger).hasPrefix(Restrictions.keyTriggerPrefix) {
                    return SQLITE_OK
                }
                let isSecond: Bool = action == SQLITE_FUNCTION || action == SQLITE_ALTER_TABLE
                let name = (isSecond ? second : first).map { String(cString: $0) }
                guard
                    let reason = owner.rejection(to: action, in: database)
                        ?? owner.rejection(to: action, on: name?.lowercased() ?? "")
                else { return SQLITE_OK }
                owner.denial = reason
                return SQLITE_DENY
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// 1 and 1.0 are routed as two keys, but are one to SQLite, so a merge would drop one of their
    /// rows. Audited commands and the attempts of transactions may not write the latter.
    private func rejection(toKey key: OpaquePointer?) -> String? {
        guard sqlite3_value_type(key) == SQLITE_FLOAT,
            audit != nil || confinesDeletions && !collatesKeys,
            let whole = Int64(exactly: sqlite3_value_double(key))
        else { return nil }
        return
            "the key \(whole).0 would clash with the key \(whole): write it as a text or an integer"
    }

    /// SQLite reports `CREATE TABLE temp.x` as the creation of an ordinary table, but any creation
    /// inserts into the schema of its database.
    private func rejection(to action: Int32, in database: UnsafePointer<CChar>?) -> String? {
        guard refusesTemp, action == SQLITE_INSERT,
            let database, strcmp(database, "temp") == 0
        else { return nil }
        return
            "the database temp isn't replicated: create ordinary tables, none temporary, and drop them"
    }

    /// Why the model may not take this action on the named table or function; nil if it may.
    private func rejection(to action: Int32, on name: String) -> String? {
        let isHidden = Restrictions.hiddenPrefixes.contains { name.hasPrefix($0) }
        // SQLite alters tables by statements on its own tables, and checks their rows by a pragma.
        switch action {
        case SQLITE_ALTER_TABLE, SQLITE_CREATE_TABLE, SQLITE_CREATE_INDEX, SQLITE_CREATE_VIEW,
            SQLITE_CREATE_TRIGGER, SQLITE_DROP_TABLE, SQLITE_DROP_INDEX, SQLITE_DROP_VIEW,
            SQLITE_DROP_TRIGGER, SQLITE_REINDEX, SQLITE_READ, SQLITE_INSERT, SQLITE_UPDATE,
            SQLITE_DELETE:
            guard caller == .migration else { break }
            if action == SQLITE_DROP_TABLE { hasDroppedTable = true }
            return name.hasPrefix("kraft_") ? "the name \(name) is reserved" : nil
        case SQLITE_PRAGMA where caller == .migration && name == "quick_check": return nil
        default: break
        }
        switch action {
        case SQLITE_SELECT, SQLITE_RECURSIVE: return nil
        case SQLITE_FUNCTION where Connection.listFunctions.contains(name): return nil
        case SQLITE_FUNCTION: return name.hasPrefix("kraft_") ? "\(name)() is Kraft's own" : nil
        case SQLITE_TRANSACTION, SQLITE_SAVEPOINT:
            return "Kraft begins and ends transactions: a command is atomic, and throws to undo"
        case SQLITE_ATTACH, SQLITE_DETACH: return "other databases aren't replicated: no ATTACH"
        case SQLITE_PRAGMA where caller == .migration && name == "foreign_keys":
            return "remove the PRAGMA: foreign keys are off during a step, and checked at its end"
        case SQLITE_PRAGMA: return "PRAGMA isn't allowed: Kraft configures the database"
        case SQLITE_READ where caller == .schema: return nil
        case SQLITE_INSERT where caller == .schema, SQLITE_UPDATE where caller == .schema:
            // CREATE writes to SQLite's own table.
            return isHidden ? nil : "the schema writes to \(name): rows must come from commands"
        case SQLITE_READ, SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE:
            return isHidden ? "\(name) isn't part of the replicated state" : nil
        case SQLITE_CREATE_TABLE, SQLITE_CREATE_INDEX, SQLITE_CREATE_VIEW, SQLITE_CREATE_TRIGGER,
            SQLITE_REINDEX:
            if caller != .schema { fallthrough }
            return isHidden && action == SQLITE_CREATE_TABLE ? "the name \(name) is reserved" : nil
        default:
            return caller == .schema || caller == .migration
                ? "a schema only creates tables, indexes, views and triggers, none temporary or virtual"
                : "commands and queries can't change the schema"
        }
    }

    /// Whether a time function needs the clock or the time zone for these lower-case arguments.
    static func needsClock(_ name: String, _ arguments: [String]) -> Bool {
        let times: ArraySlice<String> = arguments.dropFirst(name == "strftime" ? 1 : 0)
        // Without a time, these functions mean now.
        let isNow: Bool = times.first.map { $0.hasPrefix("subsec") } ?? true
        return isNow || times.contains(where: ["now", "localtime", "utc"].contains)
    }

    /// Stands in for a time function. Fails if the arguments need this node's clock or time zone,
    /// and otherwise evaluates SQLite's own function on the `calendar` connection.
    private func computeTime(
        _ name: String, _ arguments: [OpaquePointer?], for call: OpaquePointer?
    ) {
        let texts: [String] = arguments.map { value in
            sqlite3_value_text(value).map { String(cString: $0).lowercased() } ?? ""
        }
        guard !Restrictions.needsClock(name, texts) else {
            let message = "\(name)() would use this node's clock or time zone"
            return sqlite3_result_error(call, "\(message): put the time into the command", -1)
        }
        if calendar == nil, sqlite3_open(":memory:", &calendar) != SQLITE_OK {
            return sqlite3_result_error_nomem(call)
        }
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        let sql = "SELECT \(name)(\(arguments.map { _ in "?" }.joined(separator: ",")))"
        var code = sqlite3_prepare_v2(calendar, sql, -1, &statement, nil)
        for (index, value) in zip(Int32(1)..., arguments) where code == SQLITE_OK {
            code = sqlite3_bind_value(statement, index, value)
        }
        if code == SQLITE_OK { code = sqlite3_step(statement) }
        guard code == SQLITE_ROW else {
            sqlite3_result_error(call, sqlite3_errmsg(calendar), -1)
            return sqlite3_result_error_code(call, code)
        }
        sqlite3_result_value(call, sqlite3_column_value(statement, 0))
    }
}

/// What the C callback of a SQL function gets to know.
private final class Function {
    let name: String
    let owner: Restrictions

    init(name: String, owner: Restrictions) { (self.name, self.owner) = (name, owner) }

    static func of(_ call: OpaquePointer?) -> Function {
        Unmanaged.fromOpaque(sqlite3_user_data(call)).takeUnretainedValue()
    }
}
