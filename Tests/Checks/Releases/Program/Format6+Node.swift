import Kraft
import KraftCache
import KraftKeyValueService
import KraftQueue
import KraftQueueService
import KraftSQLite
import KraftVectorService
import KraftVectors

extension Format6 {
    /// A node that runs one version of the program, with its keyspaces and its server.
    struct Node<V: Version>: Sendable {
        let kraft: KraftMultiRaft
        let tally: Group<Tally<V>>
        let bank: Keyspace<Bank<V>>
        let orders: Keyspace<SQLiteMachine<Orders<V>>>
        let cache: Cache
        private let keyValueService: KeyValueService
        private let queueService = QueueService()
        private let vectorService = VectorService()
        let server: RunningServer

        private init(_ kraft: KraftMultiRaft) async throws {
            self.kraft = kraft
            async let tally = kraft.createGroup("tally") { Tally<V>() }
            async let bank = kraft.keyspace("bank", .range(borders: ["m"])) { Bank<V>() }
            async let orders = kraft.keyspace("orders", .range(borders: ["m"])) {
                SQLiteMachine(Orders<V>())
            }
            cache = try await kraft.cache("pages", .hash(groups: 2), whenFull: .refuse)
            (self.tally, self.bank, self.orders) = try await (tally, bank, orders)
            keyValueService = KeyValueService(cache, redis: "127.0.0.1:0", redisOrder: .connection)
            server = try await RunningServer(kraft, [keyValueService, queueService, vectorService])
        }

        /// Returns when all groups have taken this version's steps, and `orders` has one group.
        static func start(_ count: UInt32, in folder: String) async throws -> [Node] {
            let nodes = try await startNodes(count, in: folder).each { try await Node($0) }
            for name in ["tally", "bank", "orders"] {
                try await nodes[0].kraft.cluster.schemaPlan(of: name).wait(timeout: timeout)
            }
            try await eventually {
                let groups: [String] = nodes[0].orders.groups.map(\.group.string)
                guard groups.count > 1 else { return true }
                try await nodes[0].kraft.cluster.merge(groups[1], into: groups[0])
                    .wait(timeout: timeout)
                return false
            }
            return nodes
        }

        var vectors: VectorStore {
            var store = vectorService.store
            store.timeout = timeout
            return store
        }

        func queues() async throws -> TaskQueues {
            TaskQueues(try await queueService.keyspace(timeout: timeout), timeout: timeout)
        }

        /// Sends commands to the Redis port until it gives these replies. A slow machine can make a
        /// command time out, so they must be idempotent together.
        func redis(
            _ commands: [String], replies: [String], file: String = #fileID, line: Int = #line
        ) async throws {
            try await eventually(file: file, line: line) {
                guard let port = await keyValueService.redisAddress() else { return false }
                let text = try await exchange(
                    (commands + ["QUIT\r\n"]).joined(separator: "\r\n"), with: port)
                try expect(text, is: (replies + ["+OK\r\n"]).joined(separator: "\r\n"))
                return true
            }
        }
    }
}

extension Keyspace {
    /// All records of a selection, read in pages.
    func all<Value: BinaryCodable>(
        _: Value.Type, in keys: KeySelection, from start: [UInt8]? = nil, limit: Int
    ) async throws -> [(key: ChangedKey, value: Value)] {
        let page = try await scan(
            of: Value.self, in: keys, from: start, limit: limit, timeout: timeout)
        try expect(page.records.count <= limit)
        guard let next = page.next else { return page.records }
        return page.records + (try await all(Value.self, in: keys, from: next, limit: limit))
    }
}
