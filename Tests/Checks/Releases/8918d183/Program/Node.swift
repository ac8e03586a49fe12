import Kraft
import KraftCache
import KraftKeyValueService
import KraftQueue
import KraftQueueService
import KraftSQLite
import KraftServer
import KraftVectorService
import KraftVectors

/// Starts the nodes 1 to `count` in this process. Their addresses need no ports.
func startNodes(_ count: UInt32, in folder: String, isPlaced: Bool = true) async throws
    -> [KraftMultiRaft]
{
    let peers = (1...count).map { (NodeID($0), "127.0.0.1:\(7000 + $0)") }
    return try await peers.each { node, address in
        var configuration = KraftConfiguration(
            node: node, dataDirectory: "\(folder)/\(node.rawValue)", listen: address,
            peers: Dictionary(uniqueKeysWithValues: peers))
        configuration.makeTransport = { Pipes() }
        configuration.clientListen = "127.0.0.1:0"
        configuration.placement = isPlaced ? .automatic : .manual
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
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        return kraft
    }
}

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
    private var task: Task<Void, any Error>?

    private init(_ kraft: KraftMultiRaft) async throws {
        self.kraft = kraft
        let node: any KraftClusterNode = kraft
        async let tally = kraft.createGroup("tally") { Tally<V>() }
        async let bank = node.keyspace("bank", KeyDivision.range(borders: ["m"])) { Bank<V>() }
        async let orders = node.keyspace("orders", KeyspaceRouting.range(borders: ["m"])) {
            SQLiteMachine(Orders<V>())
        }
        cache = try await node.cache("pages", .hash(groups: 2), whenFull: .refuse)
        (self.tally, self.bank, self.orders) = try await (tally, bank, orders)
        let order: KeyValueService.RedisOrder = V.number == 1 ? .key : .connection
        keyValueService = KeyValueService(cache, redis: "127.0.0.1:0", redisOrder: order)
        let server = KraftServer(
            kraft, http: "127.0.0.1:0", services: [keyValueService, queueService, vectorService])
        let (addresses, listening) = AsyncThrowingStream<String, any Error>.makeStream()
        task = Task {
            do { try await server.run { listening.yield($0) } } catch {
                listening.finish(throwing: error)
            }
        }
        _ = try await addresses.first { _ in true }
    }

    /// Returns when all groups have taken this version's steps.
    static func start(_ count: UInt32, in folder: String) async throws -> [Node] {
        let nodes = try await startNodes(count, in: folder).each { try await Node($0) }
        for name in V.number == 1 ? [] : ["tally", "bank", "orders"] {
            try await nodes[0].kraft.cluster.schemaPlan(of: name).wait(timeout: timeout)
        }
        return nodes
    }

    func stop() async {
        task?.cancel()
        _ = await task?.result
        await kraft.shutdown()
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

extension Keyspace {
    /// All records of a selection, read in pages.
    func all<Value: BinaryCodable>(
        _: Value.Type, in keys: KeySelection, from start: [UInt8]? = nil, limit: Int
    ) async throws -> [(key: ChangedKey, value: Value)] {
        let page: ScannedRecords<Value> = try await scan(
            of: Value.self, in: keys, from: start, limit: limit, timeout: timeout)
        try expect(page.records.count <= limit)
        guard let next = page.next else { return page.records }
        return page.records + (try await all(Value.self, in: keys, from: next, limit: limit))
    }
}
