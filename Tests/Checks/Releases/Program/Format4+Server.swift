import Foundation
import Kraft
import KraftQueue
import KraftQueueService
import KraftSQLite
import KraftTokens
import KraftVectorService
import KraftVectors

extension Format4 {
    static let adminToken = "the-admin-token-of-this-program"

    /// A node's server, with all services.
    struct Server: Sendable {
        let kraft: KraftMultiRaft
        let tokens: AccessTokens
        let votes: Keyspace<Votes>
        let orders: Keyspace<SQLiteMachine<Orders>>
        let queueService: QueueService
        let vectorService = VectorService()
        let running: RunningServer

        init(_ kraft: KraftMultiRaft, _ tokens: AccessTokens) async throws {
            (self.kraft, self.tokens) = (kraft, tokens)
            votes = try await kraft.keyspace("votes", .range(borders: ["m"])) { Votes() }
            orders = try await kraft.keyspace("orders", .range(borders: ["m"]), copies: 3) {
                SQLiteMachine(Orders())
            }
            queueService = QueueService(tokens: tokens)
            running = try await RunningServer(kraft, [tokens, queueService, vectorService])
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

        /// The status of the answer to an acknowledgement over HTTP.
        func acknowledge(_ job: String, lease: String) async throws -> Int? {
            let body = #"{"job_id": "\#(job)", "lease_id": "\#(lease)"}"#
            let lines = [
                "POST /v1/ack?timeout_ms=60000 HTTP/1.1", "Host: \(running.http)",
                "Connection: close",
                "Authorization: Bearer \(adminToken)", "Content-Length: \(body.utf8.count)", "",
                body,
            ]
            let answer = try await exchange(lines.joined(separator: "\r\n"), with: running.http)
            return Int(answer.dropFirst("HTTP/1.1 ".count).prefix(3))
        }
    }

    static func start(in folder: String, count: UInt32) async throws -> [Server] {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        try adminToken.write(toFile: folder + "/admin-token", atomically: true, encoding: .utf8)
        let tokens = try (1...count).map { _ in
            try AccessTokens(adminTokenFile: folder + "/admin-token")
        }
        let nodes = try await startNodes(count, in: folder, ports: 7200) {
            Format3.configure(&$0)
            $0.gate = tokens[Int($0.node.rawValue) - 1].gate()
        }
        return try await Array(zip(nodes, tokens)).each { try await Server($0, $1) }
    }
}
