import CSQLite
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

    func visitKeys(in interval: KeyInterval, _ visit: (UnsafeRawBufferPointer) -> Bool) throws {
        // A key column may hold texts and blobs, and SQLite sorts them separately.
        let columns: [(table: Int, isText: Bool)] = tables.indices.flatMap {
            [($0, true), ($0, false)]
        }
        var next: [[UInt8]?] = try columns.map { try firstKey(from: interval.start, in: $0) }
        while let key = next.compactMap(\.self).min(by: { $0.lexicographicallyPrecedes($1) }) {
            guard key.withUnsafeBytes({ interval.contains($0) && visit($0) }) else { return }
            for index in next.indices where next[index] == key {
                next[index] = try firstKey(from: key + [0], in: columns[index])
            }
        }
    }

    private func hasRows(of key: [UInt8]) throws -> Bool {
        try tables.indices.contains { table in
            try [true, false].contains { try firstKey(from: key, in: (table, $0)) == key }
        }
    }

    private func firstKey(from start: [UInt8], in column: (table: Int, isText: Bool)) throws
        -> [UInt8]?
    {
        let (name, key): (String, String) = (tables[column.table].name, tables[column.table].key)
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
