import CKraftSQLite
import Foundation
import KraftMachines

/// Collects which rows are inserted, updated or deleted, so that a `RowPatch` reads only those.
///
/// SQLite's pre-update hook names them. Triggers would miss the rows that `REPLACE` deletes. A row
/// whose change is rolled back stays in the list, which does no harm.
final class TouchedRows {
    /// At the limit, the list is given up.
    private static let limit: Int = 1 << 20
    /// The hook of some versions turns an integer into a fraction, which is exact only below this.
    private static let exactIntegerLimit: Double = 0x1p53

    /// Whether this build of SQLite has the hook.
    static var isAvailable: Bool { Hook.found != nil }

    private let connection: Connection
    private let tables: [Table]
    /// For each table, its rows' ids or primary keys, encoded as the values of `RowCursor`. Nil if
    /// some are missing.
    private var identities: [Set<[UInt8]>]?

    /// Collects until `stop`, which must be called.
    init(in tables: [Table], on connection: Connection) {
        self.connection = connection
        self.tables = tables
        guard let hook = Hook.found else { return }
        identities = tables.map { _ in [] }
        _ = hook.install(
            connection.handle,
            { context, _, operation, _, table, oldID, newID in
                guard let context, let table else { return }
                let rows: TouchedRows = Unmanaged.fromOpaque(context).takeUnretainedValue()
                if operation != SQLITE_INSERT { rows.note(in: table, id: oldID, isOld: true) }
                if operation != SQLITE_DELETE { rows.note(in: table, id: newID, isOld: false) }
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    func stop() { _ = Hook.found?.install(connection.handle, nil, nil) }

    /// Treats all rows as touched.
    func giveUp() { identities = nil }

    private func note(in name: UnsafePointer<CChar>, id: Int64, isOld: Bool) {
        guard identities != nil else { return }
        guard let number = tables.firstIndex(where: { strcmp($0.plainName, name) == 0 }),
            identities?[number].count ?? 0 < Self.limit,
            let identity = identity(in: tables[number], id: id, isOld: isOld)
        else { return giveUp() }
        identities?[number].insert(identity)
    }

    /// Nil if the hook can't be trusted with it.
    private func identity(in table: Table, id: Int64, isOld: Bool) -> [UInt8]? {
        var writer = ByteWriter()
        if table.hasRowIDs {
            writer.write(UInt8(SQLITE_INTEGER))
            writer.write(id)
            return writer.bytes
        }
        guard let read = isOld ? Hook.found?.old : Hook.found?.new else { return nil }
        for part in table.primaryIndex {
            var value: OpaquePointer?
            // Some versions miscount the columns after a virtual one.
            guard !part.followsVirtualColumn,
                read(connection.handle, part.number, &value) == SQLITE_OK
            else { return nil }
            let type: Int32 = sqlite3_value_type(value)
            writer.write(UInt8(type))
            switch type {
            case SQLITE_NULL: return nil
            case SQLITE_INTEGER: writer.write(sqlite3_value_int64(value))
            case SQLITE_FLOAT:
                guard abs(sqlite3_value_double(value)) < Self.exactIntegerLimit else { return nil }
                writer.write(sqlite3_value_double(value).bitPattern)
            default:
                let count = Int(sqlite3_value_bytes(value))
                let start: UnsafeRawPointer? = sqlite3_value_blob(value)
                guard start != nil || count == 0 else { return nil }
                writer.write(UInt32(count))
                writer.write(raw: UnsafeRawBufferPointer(start: start, count: count))
            }
        }
        return writer.bytes
    }

    /// For each key, the touched rows that exist now, in the order of `Store.rows(of:)`. Nil unless
    /// all touched rows are known.
    func read(of keys: [[UInt8]]) throws -> [[[UInt8]]]? {
        guard let identities else { return nil }
        var found: [[UInt8]: Set<Found>] = Dictionary(keys.map { ($0, []) }) { first, _ in first }
        for (number, table) in tables.enumerated() where !identities[number].isEmpty {
            let names: [String] = table.primaryIndex.map(\.name)
            let condition: String =
                table.hasRowIDs ? "rowid = ?" : table.conditionOnPrimaryKey(among: names)
            let statement: Statement = try connection.prepare(
                "SELECT \(table.columns.joined(separator: ",")) FROM \(table.name) WHERE \(condition)"
            )
            for identity in identities[number] {
                defer { statement.reset() }
                let id: Int64 = try identity.withUnsafeBytes { bytes in
                    var reader = ByteReader(bytes)
                    try RowCursor.bindValues(from: &reader, to: statement, on: connection)
                    reader = ByteReader(bytes)
                    _ = try reader.read(UInt8.self)
                    return table.hasRowIDs ? try reader.read(Int64.self) : 0
                }
                guard try connection.step(statement) else { continue }
                // SQLite sorts numbers before texts, and those before blobs.
                let kind: Int32 = max(sqlite3_column_type(statement.handle, 0), SQLITE_FLOAT)
                var row = ByteWriter()
                try RowCursor.encode(statement, table: number, on: connection, into: &row)
                found[Array(try connection.bytes(of: statement, at: 0))]?.insert(
                    Found(
                        order: table.hasRowIDs ? [Int64(number), Int64(kind), id] : [.max],
                        row: row.bytes))
            }
        }
        return keys.map { found[$0, default: []].sorted().map(\.row) }
    }
}

private struct Found: Hashable, Comparable {
    let order: [Int64]
    let row: [UInt8]

    static func < (a: Found, b: Found) -> Bool {
        a.order == b.order
            ? a.row.lexicographicallyPrecedes(b.row) : a.order.lexicographicallyPrecedes(b.order)
    }
}

/// The functions of the pre-update hook. They are looked up by name, because they are an option of
/// SQLite's build, and a program must start without them.
private struct Hook {
    typealias Callback =
        @convention(c) (
            UnsafeMutableRawPointer?, OpaquePointer?, Int32, UnsafePointer<CChar>?,
            UnsafePointer<CChar>?, Int64, Int64
        ) -> Void
    typealias Install =
        @convention(c) (OpaquePointer?, Callback?, UnsafeMutableRawPointer?) ->
        UnsafeMutableRawPointer?
    typealias Read =
        @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Int32

    let install: Install
    let old: Read
    let new: Read

    static let found: Hook? = {
        func function<Function>(_ name: String) -> Function? {
            dlsym(dlopen(nil, RTLD_LAZY), name).map { unsafeBitCast($0, to: Function.self) }
        }
        // The program may have a second copy of SQLite.
        let version: (@convention(c) () -> UnsafePointer<CChar>?)? = function("sqlite3_libversion")
        guard sqlite3_compileoption_used("SQLITE_ENABLE_PREUPDATE_HOOK") != 0,
            version?() == sqlite3_libversion(),
            let install: Install = function("sqlite3_preupdate_hook"),
            let old: Read = function("sqlite3_preupdate_old"),
            let new: Read = function("sqlite3_preupdate_new")
        else { return nil }
        return Hook(install: install, old: old, new: new)
    }()
}
