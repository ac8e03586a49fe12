import KraftMachines
import KraftRouting
import RaftCore

@testable import KraftSQLite

/// A model whose calls are a key, a statement and its arguments. An argument such as `[a,b]` is a list.
protocol ShopModel: SQLiteModel
where Command == [String], Reply == String, Query == [String], Answer == String {
    init()
}

/// A model with many ways to other keys.
struct Shop: ShopModel {
    static let schema: String = """
        CREATE TABLE t (k TEXT PRIMARY KEY, v INTEGER CHECK (v >= 0)) WITHOUT ROWID;
        CREATE TABLE u (
            k TEXT REFERENCES t ON DELETE CASCADE, n INTEGER, end TEXT,
            PRIMARY KEY (k, n), UNIQUE (end, k)) STRICT;
        CREATE INDEX by_n ON u (n);
        CREATE VIEW totals (owner, total) AS SELECT k, sum(n) FROM u GROUP BY k;
        CREATE VIEW joined AS SELECT * FROM t LEFT JOIN u USING (k);
        CREATE VIEW pair AS SELECT k, v FROM t WHERE k IN ('a', 'a/1', 'p');
        CREATE VIEW early AS SELECT k, v FROM t WHERE k BETWEEN 'a' AND 'q';
        CREATE TRIGGER counting AFTER INSERT ON u BEGIN UPDATE t SET v = v + 1 WHERE k = new.k; END;
        CREATE TRIGGER "che""cking" BEFORE INSERT ON u FOR EACH ROW WHEN new.n > 99 BEGIN
            SELECT RAISE(IGNORE) FROM t WHERE k = new.end;
        END;
        CREATE TRIGGER IF NOT EXISTS main.clearing INSTEAD OF DELETE ON totals BEGIN
            DELETE FROM u WHERE k = old.owner || '/old';
        END
        """
    static let keyColumns: [String: String] = ["t": "k", "u": "k"]
    static let migrations: [SchemaMigration] = [
        SchemaMigration("double", sql: "ALTER TABLE t ADD w; UPDATE t SET v = 2 * v")
    ]

    static func key(of call: [String]) -> String { call[0] }
    static func key(of call: [String]) -> String? { call[0] }

    func apply(_ call: [String], at context: ApplyContext, in db: Database) throws -> String {
        try answer(call, in: db)
    }

    func answer(_ call: [String], in db: Database) throws -> String {
        let arguments: [any DatabaseValueConvertible] = call[2...].map { text in
            guard text.first == "[" else { return text }
            return DatabaseList(text.dropFirst().dropLast().split(separator: ",").map(String.init))
        }
        return try db.connection.withStatement(call[1], arguments) { statement in
            var rows: [String] = []
            while try db.connection.step(statement) {
                let values: [String] = try (0..<statement.columnCount).map {
                    String(decoding: try db.connection.bytes(of: statement, at: $0), as: UTF8.self)
                }
                rows.append(values.joined(separator: "="))
            }
            return rows.sorted().joined(separator: " ")
        }
    }
}

/// A `Shop` with a partition key, which does its best to hide errors. A call may have further statements
/// after `;;`, which get no arguments. The statement `throw` throws.
struct TenantShop: ShopModel {
    static let schema: String =
        Shop.schema + """
            ;
            CREATE TABLE w (k TEXT DEFAULT 'z/1' PRIMARY KEY, like INTEGER) WITHOUT ROWID;
            CREATE TABLE bytes (k BLOB PRIMARY KEY) WITHOUT ROWID;
            CREATE TRIGGER ranking AFTER UPDATE ON w BEGIN SELECT count(*) FROM t; END
            """
    static let keyColumns: [String: String] = ["t": "k", "u": "k", "w": "k", "bytes": "k"]
    static let migrations: [SchemaMigration] = Shop.migrations
    static let partitionKey = PartitionKey.components(1, separator: "/")

    static func key(of call: [String]) -> String { call[0] }
    static func key(of call: [String]) -> String? { call[0] }

    func apply(_ call: [String], at context: ApplyContext, in db: Database) throws -> String {
        try answer(call, in: db)
    }

    func reply(to call: [String], refusedWith error: any Error) -> String? { "thrown: \(error)" }

    func answer(_ call: [String], in db: Database) throws -> String {
        try call[1].split(separator: ";;").enumerated().map { index, sql in
            if sql == "throw" { throw DatabaseError("as asked") }
            let arguments: ArraySlice<String> = index == 0 ? call[2...] : []
            do { return try Shop().answer(["", String(sql)] + arguments, in: db) } catch {
                return "caught: \(error)"
            }
        }.joined(separator: ";")
    }
}

typealias ShopGroup = SQLGroup<Shop>

/// Applies entries to a model as a node does.
final class SQLGroup<Model: ShopModel> {
    typealias Machine = TransactionalMachine<SQLiteMachine<Model>>

    var state = Machine(SQLiteMachine(Model()))
    var owned = KeyPart(allOf: .key)
    var format: Int = Model.partitionKey.isDeclared ? 8 : 7
    /// What the group's log declares.
    var loggedKey: PartitionKey = Model.partitionKey
    var milliseconds: UInt64 = 1

    /// The keys a, b and p have the values 1, 2 and 10.
    static func filled(format: Int = 7) -> SQLGroup {
        let group = SQLGroup()
        group.format = format
        for (key, value) in ["a": "1", "b": "2", "p": "10"] {
            group.run(key, "INSERT INTO t VALUES (?, ?)", key, value)
        }
        return group
    }

    private static func key(_ text: String) -> KeyBytes {
        guard let key = KeyBytes(text) else { preconditionFailure("a test's key isn't empty") }
        return key
    }

    private static func encoding(_ value: some BinaryCodable) -> [UInt8] {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.bytes
    }

    /// Returns the reply, "locked", "done" for a transaction, or the reason of a refusal.
    @discardableResult
    func apply(_ entry: [UInt8]) -> String {
        let ownership = KeyOwnership(
            part: owned, isEnforced: true,
            auditLevel: [.writes, .footprints, .partitions, .positions][format - 6],
            partitionKey: loggedKey)
        state.machine.confine(to: ownership)
        state.follow(ownership)
        let context = ApplyContext(index: LogIndex(1), time: GroupTime(milliseconds: milliseconds))
        var replies = ReplyBuffer()
        entry.withUnsafeBytes {
            [CommittedBatch.Entry(context: context, bytes: $0)].withUnsafeBufferPointer {
                state.apply(CommittedBatch($0), replies: &replies)
            }
        }
        if let failure = state.failure { return "\(failure)" }
        return replies.writer.bytes[replies.reply(0)].withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return switch replies.isRefusal(0) ? nil : try? Machine.Reply(from: &reader) {
            case .own(let text): text
            case .locked, .transaction(.locked): "locked"
            case .transaction(.done): "done"
            case .transaction(.refused), nil: String(decoding: bytes, as: UTF8.self)
            case .transaction(let reply): "\(reply)"
            }
        }
    }

    @discardableResult
    func run(_ call: String...) -> String { apply(Self.encoding(call)) }

    func read(_ call: String...) -> String { answer(call, owning: owned) }

    /// Answers as for `readAll`.
    func readAll(_ sql: String) -> String { answer(["", sql], owning: nil) }

    private func answer(_ call: [String], owning owned: KeyPart?) -> String {
        var query = Machine.Query(call)
        query.owned = owned
        return switch state.answer(query, at: .zero) {
        case .own(let answer), .reported(let answer, _):
            (try? answer.get()) ?? "\(answer)"
        case .locked, .overtaken: "locked"
        case .forbidden: "forbidden"
        case .refused(let reason), .stalled(let reason): reason
        }
    }

    var values: String { readAll("SELECT k, v FROM t") }

    private func send(_ command: TransactionCommand) -> String {
        apply(Self.encoding(Machine.Command.transaction(command)))
    }

    private func share(_ calls: [[String]]) -> Transaction {
        calls.reduce(into: Transaction()) { $0.add(Self.encoding($1), on: Self.key($1[0])) }
    }

    func atomic(_ calls: [String]...) -> String { send(.atomic(share(calls))) }

    @discardableResult
    func prepare(_ number: UInt64, _ calls: [String]...) -> String {
        let head = TransactionHead(
            id: TransactionID(process: 1, number: number), primary: Self.key("~"), deadline: .never)
        return send(.prepare(head, share(calls)))
    }

    /// Prepares a closure's commands, or renews that.
    func prepare(_ number: UInt64, _ call: [String], as lock: ReadStep.Lock) -> String {
        let head = TransactionHead(
            id: TransactionID(process: 1, number: number), primary: Self.key("~"), deadline: .never)
        var share: Transaction = share([call])
        share.add(ReadStep(lock).command, on: Self.key(call[0]))
        return send(.prepare(head, share))
    }

    func finish(_ number: UInt64, _ keys: String..., commits: Bool = true) {
        _ = send(
            .finish(
                TransactionID(process: 1, number: number), isCommitted: commits, keys.map(Self.key))
        )
    }

    func split(off key: String) -> SQLGroup {
        let other = SQLGroup()
        (other.format, other.loggedKey) = (format, loggedKey)
        other.owned = KeyPart(only: [Array(key.utf8)])
        other.state = state.split(off: other.owned)
        owned = owned.subtracting(other.owned)
        return other
    }

    /// Takes the step, even if keys stay locked.
    func migrate() {
        for _ in 0..<2 {
            apply(MigrationCommand.bytes(step: 1, of: Machine.migrationSteps))
            milliseconds += 4_000
        }
    }

    /// Replaces the state by a copy from its snapshot.
    func restart() -> Bool {
        let bytes: [UInt8] = state.packed()
        state = Machine(SQLiteMachine(Model()))
        return state.unpack(bytes)
    }
}
