import CKraftSQLite
import Foundation
import KraftMachines
import RaftCore

/// Records which SQLite has written a database, and repairs what is stale for another one.
///
/// A repaired database equals one that has restored a snapshot of the same rows.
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
        try recordVersion(mayHaveDuplicates: mayHaveDuplicates())
        try connection.run(script: "PRAGMA application_id = \(Store.stamp(at: index))")
    }

    /// Whether rows were let in that are equal in a unique index. See `LiftedRules`.
    func mayHaveDuplicates() throws -> Bool {
        try db.row("PRAGMA user_version", as: Int.self) ?? 0 < 0
    }

    func recordVersion(mayHaveDuplicates: Bool) throws {
        let number: Int32 = sqlite3_libversion_number() * (mayHaveDuplicates ? -1 : 1)
        try connection.run(script: "PRAGMA user_version = \(number)")
    }

    // MARK: Repairs

    /// Call this right after opening. It writes to the disk only if something is stale, and changes
    /// nothing if it throws.
    func repairAfterOtherSQLite() throws {
        let stamp: Int? = try db.row("PRAGMA application_id", as: Int.self)
        guard let index = checkpoint?.index, stamp != Int(Store.stamp(at: index)) else { return }
        var hasRepaired: Bool = false
        for table in try computedTables() {
            do {
                guard try isStale(table) else { continue }
                try repair(table)
                hasRepaired = true
            } catch let error as DatabaseError where error.isDeterministic {
                let number: Int = abs(try db.row("PRAGMA user_version", as: Int.self) ?? 0)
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
        if try hasStaleIndex(table.name, besides: table.indexes) { return true }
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

    /// Whether one of the `computed` indexes differs from its table. Throws if a page or another index
    /// is damaged, because a repair would then hide a fault of the disk.
    func hasStaleIndex(_ table: String, besides computed: [ComputedTable.Index]) throws -> Bool {
        let indexes: [String] = try db.rows(
            "SELECT name FROM pragma_index_list(?)", table, as: String.self)
        // SQLite gives its findings only as text. Broken checks and types are left out.
        try connection.run(script: "PRAGMA ignore_check_constraints = ON")
        defer { try? connection.run(script: "PRAGMA ignore_check_constraints = OFF") }
        let findings: [String] = try db.rows(
            "PRAGMA integrity_check(\(SQLTokens.quoted(table)))", as: String.self)
        var isStale: Bool = false
        for finding in findings {
            let named: [String] = indexes.filter { (finding + " ").contains(" index \($0) ") }
            if computed.contains(where: { named.contains($0.name) }) {
                isStale = isStale || !finding.hasPrefix("non-unique")
            } else if !named.isEmpty || finding.hasPrefix("***") {
                throw DatabaseError("\(table) is damaged: \(finding)", code: SQLITE_CORRUPT)
            }
        }
        return isStale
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
