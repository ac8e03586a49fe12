import CKraftSQLite
import KraftMachines

/// The keys whose rows commands have written since a feed last took them.
struct ChangedKeys {
    private static let limit: Int = 65_536

    /// In the order of the writes. A key may occur several times.
    private(set) var keys: [[UInt8]] = []
    /// Whether some of the keys may have no rows, because of a deletion or a statement that has failed.
    var mayHaveDeleted: Bool = false
    /// Whether rows of further keys may have changed.
    var isIncomplete: Bool = false

    mutating func add(_ key: UnsafeRawBufferPointer, isDeletion: Bool) {
        mayHaveDeleted = mayHaveDeleted || isDeletion
        guard keys.last?.elementsEqual(key) != true else { return }
        if keys.count < ChangedKeys.limit { keys.append([UInt8](key)) } else { isIncomplete = true }
    }

    /// Forgets all but the first keys, because the later writes were rolled back.
    mutating func undo(after count: Int) { keys.removeLast(keys.count - count) }

    mutating func removeAll() {
        keys.removeAll(keepingCapacity: keys.count < 64)
        (mayHaveDeleted, isIncomplete) = (false, false)
    }
}

/// Serves feeds of changes, for which a key is present if any table has a row of it.
extension Store {
    func noteChanges(in log: ChangeLog) throws {
        let changes: ChangedKeys = connection.restrictions.changes
        defer { connection.restrictions.changes.removeAll() }
        guard !changes.isIncomplete else { return log.markIncomplete() }
        let keys: [[UInt8]] =
            changes.keys.count < 2
            ? changes.keys : Set(changes.keys).sorted { $0.lexicographicallyPrecedes($1) }
        for key in keys {
            let isPresent: Bool = try !changes.mayHaveDeleted || hasRows(of: key)
            key.withUnsafeBytes { log.note($0, isPresent ? .init(start: nil, count: 0) : nil) }
        }
    }

    /// Visits the keys that have rows, in the order of their bytes, until `visit` returns false.
    func visitKeys(from start: [UInt8], _ visit: (UnsafeRawBufferPointer) -> Bool) throws {
        // A key column may hold numbers, texts and blobs, and SQLite sorts them separately.
        var sources: [KeySource] = try modelTables.map { try numbers(in: $0, from: start) }
        for table in tables.indices {
            for isText in [true, false] {
                sources.append { try self.firstKey(from: $0, in: (table, isText)) }
            }
        }
        var next: [[UInt8]?] = try sources.map { try $0(start) }
        while let key = next.compactMap(\.self).min(by: { $0.lexicographicallyPrecedes($1) }) {
            guard key.withUnsafeBytes(visit) else { return }
            for index in next.indices where next[index] == key {
                next[index] = try sources[index](key + [0])
            }
        }
    }

    /// Returns the next of some keys, which is the first from the given bytes on.
    private typealias KeySource = ([UInt8]) throws -> [UInt8]?

    /// The keys that are stored as numbers. They have to be sorted, because "10" precedes "9".
    private func numbers(in table: Table, from start: [UInt8]) throws -> KeySource {
        let condition: String = "\(table.exactKey) < '' AND \(table.keyBytes) >= ? ORDER BY 1"
        let statement: Statement = try connection.prepare(
            "SELECT DISTINCT \(table.keyBytes) FROM \(table.name) WHERE \(condition)")
        try connection.check(statement.bind(.blob(start), at: 1))
        return { [connection] _ in
            try connection.step(statement) ? Array(connection.bytes(of: statement, at: 0)) : nil
        }
    }

    private func hasRows(of key: [UInt8]) throws -> Bool {
        try tables.indices.contains { table in
            try [true, false].contains { try firstKey(from: key, in: (table, $0)) == key }
        } || hasRows(ofNumber: key)
    }

    private func hasRows(ofNumber key: [UInt8]) throws -> Bool {
        let text = String(decoding: key, as: UTF8.self)
        guard Double(text) != nil else { return false }
        // The text of a fraction may be rounded, so only an integer can be looked up.
        let integer: Int64? = Int64(text)
        return try modelTables.contains { table in
            let number: String = table.exactKey + (integer == nil ? " < ''" : " = ?1")
            return try db.row(
                "SELECT 1 FROM \(table.name) WHERE \(number) AND \(table.keyBytes) = ?2", integer,
                key, as: Int.self) != nil
        }
    }

    private func firstKey(from start: [UInt8], in column: (table: Int, isText: Bool)) throws
        -> [UInt8]?
    {
        let (name, key): (String, String) = (
            tables[column.table].name, tables[column.table].exactKey
        )
        let sql: String =
            "SELECT \(key) FROM \(name) WHERE \(key) >= ?"
            + (column.isText ? " AND \(key) < x''" : "")
            + (column.table < modelTables.count ? "" : " AND length(row) > 0")
            + " ORDER BY 1 LIMIT 1"
        return try connection.withStatement(sql, nil) { statement in
            try connection.check(
                start.withUnsafeBytes { statement.bind($0, isText: column.isText, at: 1) })
            guard try connection.step(statement) else { return nil }
            return [UInt8](try connection.bytes(of: statement, at: 0))
        }
    }
}
