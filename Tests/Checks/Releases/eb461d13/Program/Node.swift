import Kraft
import KraftCache
import KraftKeyValueService
import KraftQueue
import KraftQueueService
import KraftSQLite
import KraftServer
import KraftVectorService
import KraftVectors

/// A node in this process, with its keyspaces and its server.
struct Node: Sendable {
    let kraft: KraftMultiRaft
    let tally: Group<Tally>
    let bank: Keyspace<Balances>
    let tenants: Keyspace<Balances>
    let orders: Keyspace<SQLiteMachine<Orders>>
    let cache: Cache
    let keyValueService: KeyValueService
    private let queueService = QueueService()
    private let vectorService = VectorService()
    private(set) var http = ""
    private var task: Task<Void, any Error>?

    /// In a cluster of three, `bank` has witnesses, and `tenants` has read replicas.
    private init(_ configuration: KraftConfiguration) async throws {
        let kraft = try KraftMultiRaft(configuration)
        self.kraft = kraft
        try await kraft.start()
        tally = try await kraft.createGroup("tally") { Tally() }
        bank = try await kraft.keyspace(
            "bank", .prefix(["z"]), settings: KeyspaceSettings(copies: 2, witnesses: 1)
        ) { Balances() }
        tenants = try await kraft.keyspace(
            "tenants", .custom(groups: 2), settings: .init(copies: 1, readReplicas: ["*": 1])
        ) { Balances() }
        orders = try await kraft.keyspace("orders", .range(borders: ["m"])) {
            SQLiteMachine(Orders())
        }
        cache = try await kraft.cache("pages", .consistentHash(weights: [1, 2]), whenFull: .refuse)
        keyValueService = KeyValueService(cache, redis: "127.0.0.1:0", participants: [queueService])
        let server = KraftServer(
            kraft, http: "127.0.0.1:0",
            services: [keyValueService, LockService(), queueService, vectorService])
        let (addresses, listening) = AsyncThrowingStream<String, any Error>.makeStream()
        task = Task {
            do { try await server.run { listening.yield($0) } } catch {
                listening.finish(throwing: error)
            }
        }
        http = try await addresses.first { _ in true } ?? ""
    }

    static func start(_ count: UInt32, in folder: String) async throws -> [Node] {
        let peers = (1...count).map { (NodeID($0), "127.0.0.1:\(7000 + $0)") }
        let starts = peers.map { node, address in
            Task {
                var configuration = KraftConfiguration(
                    node: node, dataDirectory: "\(folder)/\(node.rawValue)", listen: address,
                    peers: Dictionary(uniqueKeysWithValues: peers))
                configuration.makeTransport = { Pipes() }
                configuration.clientListen = "127.0.0.1:0"
                configuration.placement = .automatic
                configuration.logger.logLevel = .error
                // On a busy machine, no leader should be lost by accident.
                configuration.timing.beatInterval = .milliseconds(100)
                configuration.timing.electionTimeout = .seconds(3)
                configuration.requestTimeout = timeout
                configuration.log.segmentSizeBytes = 1 << 20
                configuration.log.batchSizeBytes = 128 << 10
                configuration.limits.commandSizeBytes = 32 << 10
                configuration.limits.appendSizeBytes = 32 << 10
                configuration.changeHistoryBytes = 1 << 20
                configuration.slowRequestThreshold = .seconds(1)
                configuration.traceShare = 0
                return try await Node(configuration)
            }
        }
        var nodes: [Node] = []
        for start in starts { nodes.append(try await start.value) }
        return nodes
    }

    static func stop(_ nodes: [Node]) async {
        await withTaskGroup(of: Void.self) { tasks in
            for node in nodes {
                tasks.addTask {
                    node.task?.cancel()
                    _ = await node.task?.result
                    await node.kraft.shutdown()
                }
            }
        }
    }

    var vectors: VectorStore {
        var store = vectorService.store
        store.timeout = timeout
        return store
    }

    func queues() async throws -> TaskQueues {
        TaskQueues(try await queueService.keyspace(timeout: timeout), timeout: timeout)
    }

    func awaitMigrations() async throws {
        try await kraft.cluster.schemaPlan(of: "orders").wait(timeout: timeout)
    }
}
