import CKraftSQLite
import Foundation
import KraftMachines
import RaftCore

/// Records which SQLite has written a database, and repairs what is stale for another one.
///
/// A repair computes from the stored rows, as the restore of a snapshot does. The two differ only if
/// SQLite writes a stale entry even for a stored row.
extension Store {
    /// What the results of SQL functions depend on. `pow` and the like come from the C library.
    private static let libraries: String = {
        var name = [UInt8](repeating: 0, count: 64)
        #if canImport(Glibc)
            _ = name.withUnsafeMutableBytes {
                confstr(Int32(_CS_GNU_LIBC_VERSION), $0.baseAddress, $0.count)
            }
        #endif
        return String(cString: sqlite3_sourceid()) + String(decoding: name, as: UTF8.self)
    }()

    /// Includes the checkpoint, because a release that keeps no record may have written since.
    private static func stamp(at index: LogIndex) -> Int32 {
        var hash = StableHash(seed: index.rawValue)
        hash.combine(libraries)
        return Int32(truncatingIfNeeded: hash.value) | 1
    }

    func computedTables() throws -> [ComputedTable] {
        let tables: [ComputedTable] = try cachedComputedTables ?? ComputedTable.all(in: db)
        cachedComputedTables = tables
        return tables
    }

    // MARK: The record

    func recordSQLite(at index: LogIndex) throws {
        try connection.run(script: "PRAGMA user_version = \(sqlite3_libversion_number())")
        try connection.run(script: "PRAGMA application_id = \(Store.stamp(at: index))")
    }

    /// A snapshot whose rows break a rule is damaged, unless another SQLite may have computed other values for them.
    func restoreError(for error: DatabaseError) throws -> any Error {
        // `SQLITE_CONSTRAINT_PRIMARYKEY`: no column of a primary key is computed.
        let isOfPrimaryKey: Bool = error.code == SQLITE_CONSTRAINT | 6 << 8
        guard error.isConstraintViolation, !isOfPrimaryKey, try !computedTables().isEmpty else {
            return ByteReader.Malformed()
        }
        return DatabaseError(
            "SQLite \(String(cString: sqlite3_libversion())) can't hold these rows: \(error). "
                + "Restore them with the SQLite that wrote them, and correct them there",
            code: error.code)
    }

    // MARK: Repairs

    /// Call this right after opening. It writes to the disk only if something is stale, and changes
    /// nothing if it throws.
    func repairAfterOtherSQLite() throws {
        let stamp: Int? = try db.row("PRAGMA application_id", as: Int.self)
        guard let index = checkpoint?.index, stamp != Int(Store.stamp(at: index)) else { return }
        let number: Int = try db.row("PRAGMA user_version", as: Int.self) ?? 0
        let mayBeSameSQLite: Bool = number == 0 || number == sqlite3_libversion_number()
        var hasRepaired: Bool = false
        for table in try computedTables() {
            do {
                guard try isStale(table) else { continue }
                // Marked JSON is stale on the other replicas too, which keep it.
                if mayBeSameSQLite, try holdsJSONInputs(table) { continue }
                try repair(table)
                hasRepaired = true
            } catch let error as DatabaseError where error.isDeterministic {
                let writer: String =
                    "\(number / 1_000_000).\(number / 1_000 % 1_000).\(number % 1_000)"
                throw DatabaseError(
                    """
                    SQLite \(String(cString: sqlite3_libversion())) can't hold the rows of \(table.name): \
                    \(error). Go back to \(number == 0 ? "the SQLite that wrote them" : writer), and \
                    correct those rows first
                    """, code: error.code)
            }
        }
        try recordSQLite(at: index)
        if hasRepaired { try commit(nil) }
    }

    private func isStale(_ table: ComputedTable) throws -> Bool {
        if try !staleEntries(of: table.name, besides: table.indexes).isEmpty { return true }
        let name: String = SQLTokens.quoted(table.name)
        // SQLite's own check misses surplus entries of a partial index.
        let surpluses: [String] = table.indexes.compactMap { index in
            index.condition.map {
                """
                (SELECT count(*) FROM \(name) INDEXED BY \(SQLTokens.quoted(index.name)) WHERE \($0))
                <> (SELECT count(*) FROM \(name) NOT INDEXED WHERE (\($0)) IS TRUE)
                """
            }
        }
        let rows: String? = table.staleRows.map {
            "EXISTS (SELECT 1 FROM \(name) NOT INDEXED WHERE \($0))"
        }
        return try (surpluses + [rows ?? "0"]).contains { test in
            // If SQLite can't make a test, a repair does no harm.
            do { return try db.row("SELECT \(test)", as: Bool.self) ?? false } catch let error
                as DatabaseError where error.isDeterministic
            { return true }
        }
    }

    /// The positions, from 1, of the rows for which one of the `computed` indexes differs from its table.
    /// 0 stands for a difference without a row. Throws if a page or another index is damaged, because a
    /// repair would then hide a fault of the disk.
    func staleEntries(of table: String, besides computed: [ComputedTable.Index]) throws -> Set<Int>
    {
        let indexes: [String] = try db.rows(
            "SELECT name FROM pragma_index_list(?)", table, as: String.self)
        // SQLite gives its findings only as text. Broken checks and types are left out.
        try connection.run(script: "PRAGMA ignore_check_constraints = ON")
        defer { try? connection.run(script: "PRAGMA ignore_check_constraints = OFF") }
        var positions: Set<Int> = []
        func judge(_ finding: String) throws {
            let named: [String] = indexes.filter { (finding + " ").contains(" index \($0) ") }
            if computed.contains(where: { named.contains($0.name) }) {
                guard !finding.hasPrefix("non-unique") else { return }
                let words: [Substring] = finding.split(separator: " ")
                let position: Substring? = words.drop { $0 != "row" }.dropFirst().first
                positions.insert(position.flatMap { Int($0) } ?? 0)
            } else if !named.isEmpty || finding.hasPrefix("***") {
                throw DatabaseError("\(table) is damaged: \(finding)", code: SQLITE_CORRUPT)
            }
        }
        let findings: [String] = try db.rows(
            "PRAGMA integrity_check(\(SQLTokens.quoted(table)))", as: String.self)
        for finding in findings { try judge(finding) }
        // The check of one table ends at 100 findings. Only that of all tables takes another limit.
        if findings.count >= 100 {
            try db.forEachRow("PRAGMA integrity_check(\(Int32.max))", as: String.self) {
                try judge($0)
            }
        }
        return positions
    }

    func repair(_ table: ComputedTable) throws {
        try reindex(table)
        guard let rows = table.staleRows else { return }
        // Any update computes the stored columns again, but may skip their indexes.
        try rewrite(table) {
            "UPDATE OR ABORT \($0.name) NOT INDEXED SET \($0.key) = \($0.key) WHERE \(rows)"
        }
        try reindex(table)
    }

    func reindex(_ table: ComputedTable) throws {
        guard !table.indexes.isEmpty else { return }
        try rewrite(table) { "REINDEX main.\($0.name)" }
    }

    /// Runs a statement on a table, and lifts the rules that its rows break.
    private func rewrite(_ computed: ComputedTable, by statement: (Table) -> String) throws {
        guard let table = modelTables.first(where: { $0.plainName == computed.name }) else {
            preconditionFailure("\(computed.name) isn't among the model's tables")
        }
        try movingRows {
            while true {
                do { return try connection.run(script: statement(table)) } catch let error
                    as DatabaseError
                {
                    guard try lift(causeOf: error, in: table, keepsDuplicates: true) else {
                        throw error
                    }
                }
            }
        }
    }
}
