import Foundation
import Kraft
import KraftQueueService
import KraftSQLite
import KraftServer
import KraftTokens
import KraftVectorService

/// The machine of the server's guide.
struct Votes: RecordStateMachine {
    struct Vote: Codable, BinaryCodable { var name: String, count: Int }
    var records = Records<Int>()

    static func key(of vote: Vote) -> String { vote.name }
    mutating func apply(_ vote: Vote, at context: ApplyContext) -> Int {
        records[vote.name, default: 0] += vote.count
        return records[vote.name, default: 0]
    }
    func answer(_ name: String) -> Int? { records[name] }
}

private struct Poll: KraftService {
    let keyspaces = ["votes", "orders"]
    let votes: Keyspace<Votes>

    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let needs = Permission.write.keys(of: "votes") {
            [.one(try $0.decode(Votes.Vote.self).name)]
        }
        return [
            HTTPRoute("POST", "/votes", needs: needs) { request in
                let vote = try request.decode(Votes.Vote.self)
                let sum = try await votes.propose(vote, timeout: request.timeout)
                return .json(try JSON(encoding: ["sum": sum]))
            },
            HTTPRoute("GET", "/votes/{name}", needs: .read.pathKey(of: "votes")) { request in
                guard let sum = try await votes.read(request.text(at: 0)) else {
                    throw HTTPFault.notFound("no votes")
                }
                return .json(try JSON(encoding: ["sum": sum]))
            },
            HTTPRoute("GET", "/echo/{word}", needs: .nothing) { request in
                guard let word = request.withPlainPart({ Array($0) }) else { return false }
                request.answer(body: word) { $0.add("Content-Type", "text/plain") }
                return true
            } answer: { request in
                HTTPAnswer(body: request.bytes(at: 0) ?? [])
            },
        ]
    }

    func metrics() async -> [ServiceMetric] {
        [ServiceMetric("polls", help: "Open polls.", label: "name", values: [("votes", 1)])]
    }
}

let adminToken = "the-admin-token-of-this-program"
/// For calls whose default is too short on a busy machine.
let timeout = Duration.seconds(60)

/// A node's server, with all services.
struct Server: Sendable {
    let kraft: KraftMultiRaft
    let tokens: AccessTokens
    let votes: Keyspace<Votes>
    let orders: Keyspace<SQLiteMachine<Orders>>
    let queueService: QueueService
    let vectorService = VectorService()
    private(set) var http = ""
    private var task: Task<Void, any Error>?

    init(_ kraft: KraftMultiRaft, _ tokens: AccessTokens) async throws {
        (self.kraft, self.tokens) = (kraft, tokens)
        votes = try await kraft.keyspace("votes", .range(borders: ["m"])) { Votes() }
        orders = try await kraft.keyspace("orders", .range(borders: ["m"]), copies: 3) {
            SQLiteMachine(Orders())
        }
        queueService = QueueService(tokens: tokens)
        let server = KraftServer(
            kraft, http: "127.0.0.1:0",
            services: [tokens, Poll(votes: votes), queueService, vectorService])
        let (addresses, listening) = AsyncThrowingStream<String, any Error>.makeStream()
        task = Task {
            do { try await server.run { listening.yield($0) } } catch {
                listening.finish(throwing: error)
            }
        }
        for try await address in addresses {
            http = address
            break
        }
    }

    var vectors: VectorStore {
        var store = vectorService.store
        store.timeout = timeout
        return store
    }

    func jobs() async throws -> Keyspace<QueueShard> {
        try await queueService.keyspace(timeout: timeout)
    }

    func queues() async throws -> TaskQueues { TaskQueues(try await jobs(), timeout: timeout) }

    func stop() async {
        task?.cancel()
        _ = await task?.result
        await kraft.shutdown()
    }
}

/// Starts a cluster with automatic placement and tokens.
func startServers(
    in folder: String, peers: [NodeID: String], _ change: (inout KraftConfiguration) -> Void
) async throws -> [Server] {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    try adminToken.write(toFile: folder + "/admin-token", atomically: true, encoding: .utf8)
    let tokens = try peers.mapValues { _ in
        try AccessTokens(adminTokenFile: folder + "/admin-token")
    }
    let cluster = try await Cluster(in: folder, peers: peers) {
        $0.placement = .automatic
        $0.gate = tokens[$0.node]!.gate { identity, request in
            request.keyspace != "votes" || !identity.name.hasPrefix("guest")
        }
        change(&$0)
    }
    let starts = cluster.nodes.map { kraft in
        Task { try await Server(kraft, tokens[kraft.node]!) }
    }
    var servers: [Server] = []
    for start in starts { servers.append(try await start.value) }
    return servers
}

func stop(_ servers: [Server]) async {
    await withTaskGroup(of: Void.self) { tasks in
        for server in servers { tasks.addTask { await server.stop() } }
    }
}
