import KraftMachines
import KraftRouting

/// The tables of a service, and what its commands and queries do with them. `SQLiteMachine` turns
/// the model into a replicated state machine.
///
/// A call with a key uses only the rows of that key, because others may be in other groups. With a
/// `partitionKey`, it may use all rows of its partition. SQL that could reach further is refused. All state is in
/// the database: the model's properties must be constants.
///
/// ```swift
/// struct Visits: SQLiteModel {
///     static let schema =
///         "CREATE TABLE visits (page TEXT PRIMARY KEY, count INTEGER) WITHOUT ROWID"
///     static let keyColumns = ["visits": "page"]
///     struct Visit: Codable, BinaryCodable { var page: String }
///
///     static func key(of visit: Visit) -> String { visit.page }
///     func apply(_ visit: Visit, at context: ApplyContext, in db: Database) throws -> Int {
///         try db.execute(
///             "INSERT INTO visits VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1",
///             visit.page)
///         return try answer(visit.page, in: db)
///     }
///     func answer(_ page: String, in db: Database) throws -> Int {
///         try db.row("SELECT count FROM visits WHERE page = ?", page, as: Int.self) ?? 0
///     }
/// }
/// ```
public protocol SQLiteModel: Sendable {
    /// A request that changes the database. It is stored in the log.
    associatedtype Command: BinaryCodable
    /// The result of a command.
    associatedtype Reply: BinaryCodable
    /// A request that only reads the database.
    associatedtype Query: Sendable
    /// The result of a query.
    associatedtype Answer: Sendable
    /// `String` or `[UInt8]`.
    associatedtype CommandKey: RecordKey

    /// The statements that create tables, indexes, views and triggers. Only comments and spacing
    /// may change once a group has data. Later changes are `migrations`.
    ///
    /// Each table's primary key begins with its key column, and allows no `NULL`: its columns are
    /// `NOT NULL`, or the table is `STRICT` or `WITHOUT ROWID`. Unique indexes and foreign keys
    /// include the key column.
    static var schema: String { get }

    /// For each table, the `TEXT` or `BLOB` column that holds the key to which a row belongs. Other
    /// types of text, such as `VARCHAR(36)`, work too.
    ///
    /// Name the tables that migrations add as well. The model is then refused unless their primary
    /// key begins with that column after the last migration.
    static var keyColumns: [String: String] { get }

    /// Which keys belong together, so that one call may use the rows of them all. By default, a call may
    /// use only the rows of its own key. See docs/guides/choosing-keys.md.
    static var partitionKey: PartitionKey { get }

    /// The changes of the schema, in their order. Each group takes a step once all nodes know it, also
    /// a group that has just been created. None by default.
    static var migrations: [SchemaMigration] { get }

    /// See `StateMachine.typeName`. By default the name of the type.
    static var typeName: String { get }

    /// The key by which the command is routed. In a transaction, it changes only rows of this key's
    /// partition, or only those of this key if no partition key is declared.
    static func key(of command: Command) -> CommandKey

    /// The key that the query is about. Nil if it is about several: then only `Keyspace.readAll`
    /// answers it. By default, a query that has the type of keys is the key.
    static func key(of query: Query) -> CommandKey?

    /// See `StateMachine.addsData`. True by default.
    static func addsData(_ command: Command) -> Bool

    /// See `KeyedStateMachine.isRefusal`. A command that throws refuses its transaction in any case.
    static func isRefusal(_ reply: Reply) -> Bool

    /// Executes a committed command. It must do the same on every replica. If it throws, it has no
    /// effect.
    func apply(_ command: Command, at context: ApplyContext, in db: Database) throws -> Reply

    /// The reply to a command that has thrown and was rolled back. With nil, the default, the
    /// proposer gets `badRequest` with the error's description. Never called for errors of the disk,
    /// or for SQL that leaves its partition.
    func reply(to command: Command, refusedWith error: any Error) -> Reply?

    /// Answers a query. It can't write. If it throws, `SQLiteAnswer.get` throws `badRequest`.
    func answer(_ query: Query, in db: Database) throws -> Answer
}

extension SQLiteModel {
    public static var typeName: String { "\(Self.self)" }
    public static var partitionKey: PartitionKey { .undeclared }
    public static var migrations: [SchemaMigration] { [] }
    public static func addsData(_ command: Command) -> Bool { true }
    public static func isRefusal(_ reply: Reply) -> Bool { false }
    public func reply(to command: Command, refusedWith error: any Error) -> Reply? { nil }
}

extension SQLiteModel where Query == CommandKey {
    public static func key(of query: Query) -> CommandKey? { query }
}
