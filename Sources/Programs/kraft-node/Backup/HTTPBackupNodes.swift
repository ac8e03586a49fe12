import KraftBodies
import KraftHTTPClient
import KraftMultiRaft

/// The transport of `kraft-node backup`, `restore` and `reassign`. It posts the binary requests of
/// the library's backup protocol to the route `/v1/cluster/backup` of a given node.
///
/// If the node can't be reached directly, the request goes to the address that the user gave, and
/// whichever node gets it there forwards it.
struct HTTPBackupNodes: BackupNodes {
    /// Forwarded data shares the connections between the nodes with Raft, and their queues are
    /// bounded. So only a few chunks are in flight, however many groups and keyspaces there are.
    private static let forwardedChunks = ConcurrencyLimit(4)

    private let cluster: ClusterClient
    /// Whether the keyspace is only being looked for, so that nodes may lack it.
    private let isSearch: Bool
    /// The query parameter that names the keyspace; empty for the key-value store.
    private let parameter: String

    init(_ cluster: ClusterClient, keyspace: String? = nil) {
        (self.cluster, isSearch) = (cluster, keyspace != nil)
        let name: String? = keyspace ?? cluster.otherKeyspace
        parameter = name.map { "&keyspace=\(PercentCoding.encode($0.utf8))" } ?? ""
    }

    func all() async -> [NodeID] { cluster.nodes.map { NodeID($0) } }

    func send(
        _ request: [UInt8], to node: NodeID, timeout: Duration
    ) async throws(KraftError) -> KeyspaceAnswer {
        switch cluster.direct[node.rawValue] == nil ? try BackupRequest(encoded: request) : nil {
        case .read?, .load?:
            return try await HTTPBackupNodes.forwardedChunks.run { () async throws(KraftError) in
                try await deliver(request, to: node, deadline: .now + timeout)
            }
        default: return try await deliver(request, to: node, deadline: .now + timeout)
        }
    }

    private func deliver(
        _ body: [UInt8], to node: NodeID, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> KeyspaceAnswer {
        let client: NodeClient = cluster.direct[node.rawValue] ?? cluster.entry
        let timeout: Duration = deadline.timeLeft
        let query: String = "timeout_ms=\(max(1, timeout.wholeMilliseconds))\(parameter)"
        let request = HTTPClientRequest(
            .post, "\(client.url)/v1/cluster/backup?\(query)",
            fields: [("Kraft-For-Node", "\(node)")], body: .bytes(body),
            credentials: client.credentials)
        let response: HTTPClientAnswer
        do {
            response = try await HTTPClient.shared.send(
                request, timeout: timeout + .milliseconds(500))
        } catch {
            throw KraftError(.unavailable, "\(client.url) can't be reached: \(error)")
        }
        return try answer(in: response, from: client.url)
    }

    private func answer(in response: HTTPClientAnswer, from url: String) throws(KraftError)
        -> KeyspaceAnswer
    {
        if response.status == 200,
            let answer = ByteReader.value(KeyspaceAnswer.self, of: response.body, as: .reply)
        {
            return answer
        }
        if isSearch, response.status == 404 { return .done([String]().encoded) }
        let refusal = try? ErrorInfo(answer: response.body).error
        if [401, 403].contains(response.status), let refusal {
            throw KraftError(.init(rawValue: refusal.code), refusal.message)
        }
        let reason: String = refusal.map { ": \($0.message)" } ?? ""
        throw KraftError(.unavailable, "\(url) answers with status \(response.status)\(reason)")
    }
}
