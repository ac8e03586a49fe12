import Kraft
import KraftCache
import KraftKeyValueService
import KraftQueue
import KraftQueueService
import KraftSQLite
import KraftServer
import KraftVectorService
import KraftVectors

extension Format5 {
    /// A node in this process, with its keyspaces and its server.
    struct Node: Sendable {
        let kraft: KraftMultiRaft
        let tally: Group<Tally>
        let bank: Keyspace<Balances>
        let tenants: Keyspace<Balances>
        let orders: Keyspace<SQLiteMachine<Orders>>
        let cache: Cache
        private let queueService = QueueService()
        private let vectorService = VectorService()
        let server: RunningServer

        /// In a cluster of three, `bank` has witnesses, and `tenants` has read replicas.
        private init(_ kraft: KraftMultiRaft) async throws {
            self.kraft = kraft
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
            cache = try await kraft.cache(
                "pages", .consistentHash(weights: [1, 2]), whenFull: .refuse)
            server = try await RunningServer(kraft, [LockService(), queueService, vectorService])
        }

        static func start(_ count: UInt32, in folder: String) async throws -> [Node] {
            try await startNodes(count, in: folder).each { try await Node($0) }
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
}
