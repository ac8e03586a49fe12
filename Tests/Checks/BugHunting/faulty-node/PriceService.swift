import CKraftSQLite
import Kraft
import KraftSQLite
import KraftServer

/// Stores prices that SQLite 3.40 rounds to 2.98, and versions from 3.45 on to 2.97.
struct Prices: SQLiteModel {
    static let schema = "CREATE TABLE prices (item TEXT PRIMARY KEY, gross REAL) WITHOUT ROWID"
    static let keyColumns = ["prices": "item"]
    static func key(of item: String) -> String { item }
    static func key(of query: Query) -> String? { nil }

    enum Query: Codable, BinaryCodable { case rowCount, price }

    func apply(_ item: String, at context: ApplyContext, in db: Database) throws -> Int {
        try db.execute("REPLACE INTO prices VALUES (?, round(? * 1.19, 2))", item, 2.5)
    }

    func answer(_ query: Query, in db: Database) throws -> Double {
        let sql: String =
            query == .price ? "SELECT round(2.5 * 1.19, 2)" : "SELECT total(1) FROM prices"
        return try db.row(sql, as: Double.self) ?? 0
    }
}

/// Serves the SQL group `prices`.
struct PriceService: KraftService {
    private struct Library: Encodable { var version: String, price: Double }
    private struct Replica: Encodable { var rows: Double, digest: String }

    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let kraft: KraftMultiRaft = server.kraft
        let group: Group<SQLiteMachine<Prices>> = try await kraft.createGroup("prices") {
            SQLiteMachine(Prices())
        }
        let library = Library(
            version: String(cString: sqlite3_libversion()),
            price: try SQLiteMachine(Prices()).answer(.price).get())
        return [
            HTTPRoute("PUT", "/prices/{item}", needs: .write) { request in
                _ = try await group.propose(request.text(at: 0), timeout: request.timeout)
                return .json(true)
            },
            HTTPRoute("GET", "/sqlite", needs: .read) { _ in .json(try JSON(encoding: library)) },
            // What this node's replica holds.
            HTTPRoute("GET", "/replica", needs: .read) { _ in
                let rows: Double = try await group.read(.rowCount, .local).get()
                let digest: UInt64 = try await kraft.digest(of: "prices").digest
                return .json(try JSON(encoding: Replica(rows: rows, digest: "\(digest)")))
            },
        ]
    }
}
