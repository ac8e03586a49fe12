import KraftMachines
import KraftRouting

@testable import KraftSQLite

/// A model whose schema a test chooses. A command is a key and a statement, and a query selects texts.
struct Scripted: SQLiteModel {
    @TaskLocal static var chosen = Schema(script: "", keyColumns: [:])

    static var schema: String { chosen.script }
    static var keyColumns: [String: String] { chosen.keyColumns }
    static var migrations: [SchemaMigration] { chosen.migrations }
    static let partitionKey = PartitionKey.wholeKeyspace

    /// After a statement, this gives it a new id as its argument.
    static let bindsID = "id"

    static func key(of command: [String]) -> String { command[0] }
    static func key(of query: String) -> String? { nil }

    func apply(_ command: [String], at context: ApplyContext, in db: Database) throws -> Int {
        guard command.last == Self.bindsID else { return try db.execute(command[1]) }
        return try db.execute(command[1], context.makeID())
    }

    func answer(_ sql: String, in db: Database) throws -> [String] {
        try db.rows(sql, as: String.self)
    }
}

extension SQLiteMachine<Scripted> {
    convenience init(owning part: KeyPart, at level: AuditLevel = .footprints) {
        self.init(Scripted())
        own(part, at: level)
    }

    func own(_ part: KeyPart, at level: AuditLevel = .footprints) {
        confine(to: KeyOwnership(part: part, isEnforced: true, auditLevel: level))
    }

    /// The keys that a feed lists.
    func keys(from start: String = "") -> [String] {
        var keys: [String] = []
        visitKeys(in: KeyInterval(start: Array(start.utf8), end: nil)) {
            keys.append(String(decoding: $0, as: UTF8.self))
            return true
        }
        return keys
    }
}
