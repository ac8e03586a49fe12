import KraftCalls
import KraftSQLite
import KraftTestKit
import Synchronization

/// Stands for `UUID()`: it never gives a number twice.
private let ticks = Atomic(0)

/// The commands of two machines that keep lists of orders, and can make the usual mistakes.
enum OrderCommand: Codable, BinaryCodable {
    /// Stores two orders under ids of the context, and replies with those.
    case place(String)
    /// Traps unless the customer has orders.
    case confirm(String)
    case storeTick(String)
    case replyTick(String)
    /// Its runs agree in pairs, three times out of four.
    case replyRarely(String)
    case listInHashOrder(String, Set<String>)

    var customer: String {
        switch self {
        case .place(let key), .confirm(let key), .storeTick(let key), .replyTick(let key),
            .replyRarely(let key),
            .listInHashOrder(let key, _):
            key
        }
    }

    /// Returns the reply, and the ids to store.
    func run(at context: ApplyContext, on stored: [String]) -> (reply: [String], added: [String]) {
        var tick: [String] { ["\(ticks.add(1, ordering: .relaxed).newValue)"] }
        switch self {
        case .place:
            let ids = [context.makeID(), context.makeID()]
            return (ids, ids)
        case .confirm:
            precondition(!stored.isEmpty, "a command has run before the one that it follows")
            return (stored, [])
        case .storeTick: return ([], tick)
        case .replyTick: return (tick, [])
        case .replyRarely:
            return (["\(tick.allSatisfy { Int($0)?.isMultiple(of: 8) == true })"], [])
        case .listInHashOrder(_, let names): return (Array(names), [])
        }
    }
}

struct RecordOrders: RecordStateMachine {
    var records = Records<[String]>()

    static func key(of command: OrderCommand) -> String { command.customer }
    mutating func apply(_ command: OrderCommand, at context: ApplyContext) -> [String] {
        let (reply, added) = command.run(at: context, on: answer(command.customer))
        records[command.customer, default: []] += added
        return reply
    }
    func answer(_ customer: String) -> [String] { (records[customer] ?? []).sorted() }
}

struct TableOrders: SQLiteModel {
    static let schema =
        "CREATE TABLE orders (customer TEXT, id TEXT, PRIMARY KEY (customer, id)) WITHOUT ROWID"
    static let keyColumns = ["orders": "customer"]

    static func key(of command: OrderCommand) -> String { command.customer }
    func apply(_ command: OrderCommand, at context: ApplyContext, in db: Database) throws
        -> [String]
    {
        let (reply, added) = command.run(at: context, on: try answer(command.customer, in: db))
        for id in added { try db.execute("INSERT INTO orders VALUES (?, ?)", command.customer, id) }
        return reply
    }
    func answer(_ customer: String, in db: Database) throws -> [String] {
        try db.rows(
            "SELECT id FROM orders WHERE customer = ? ORDER BY id", customer, as: String.self)
    }
}

/// A keyspace of either machine, with a border at "m", on a node or on the client.
struct OrderCaller: Sendable {
    let propose: @Sendable ([OrderCommand]) async -> [Result<[String], KraftError>]
    let transaction: @Sendable ([OrderCommand]) async throws -> [[String]]
    let read: @Sendable (String, ReadConsistency) async throws -> [String]

    /// Runs a scenario with the callers of nodes 1 to 3, and then that of the client.
    static func run(
        isSQL: Bool,
        _ scenario: @escaping @Sendable (SimulatedCluster, [OrderCaller]) async throws -> Void
    ) throws {
        try SimulatedCluster.run(
            plan: Tickets.calm, configure: { $0.beginsWithOldestFormat = false },
            { cluster in
                let callers =
                    isSQL
                    ? try await open(
                        on: cluster, { SQLiteMachine(TableOrders()) }, { try $0.get() })
                    : try await open(on: cluster, { RecordOrders() }, { $0 })
                try await scenario(cluster, callers)
            })
    }

    private static func open<Machine: KeyedStateMachine & Sendable>(
        on cluster: SimulatedCluster, _ make: @escaping @Sendable () -> Machine,
        _ ids: @escaping @Sendable (Machine.Answer) throws -> [String]
    ) async throws -> [OrderCaller]
    where Machine.Command == OrderCommand, Machine.Reply == [String], Machine.Query == String {
        let orders = try await cluster.keyspace("orders", .range(borders: ["m"]), make)
        return (cluster.nodes.map(orders.on) + [orders.onClient]).map { keyspace in
            OrderCaller(
                propose: { await keyspace.propose($0) },
                transaction: { try await keyspace.transaction($0) },
                read: { try ids(await keyspace.read($0, $1)) })
        }
    }
}
