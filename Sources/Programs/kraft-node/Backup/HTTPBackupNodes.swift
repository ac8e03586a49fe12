import KraftBodies
import KraftHTTPClient
import KraftMultiRaft

/// The transport of `kraft-node backup`, `restore` and `reassign`. It posts the binary requests of
/// the library's backup protocol to the route `/v1/cluster/backup` of a given node.
struct HTTPBackupNodes: BackupNodes {
    private let clients: [UInt32: NodeClient]
    /// The query parameter that names the keyspace; empty for the key-value store.
    private let parameter: String

    init(_ cluster: ClusterClient) {
        let left = Set(cluster.info.members.filter { $0.status == "left" }.map(\.id))
        var clients = cluster.members.filter { !left.contains($0.key) }
        clients[cluster.info.localId] = cluster.entry
        self.clients = clients
        parameter = cluster.otherKeyspace.map { "&keyspace=\(PercentCoding.encode($0.utf8))" } ?? ""
    }

    func all() async -> [NodeID] { clients.keys.sorted().map { NodeID($0) } }

    func send(
        _ request: [UInt8], to node: NodeID, timeout: Duration
    ) async throws(KraftError) -> KeyspaceAnswer {
        guard let client = clients[node.rawValue] else {
            throw KraftError(.unavailable, "the HTTP port of node \(node) isn't known")
        }
        let url = client.url
        let path = "/v1/cluster/backup?timeout_ms=\(max(1, timeout.wholeMilliseconds))" + parameter
        let status: Int
        let body: [UInt8]
        do {
            let response = try await HTTPClient.shared.send(
                HTTPClientRequest(
                    .post, url + path, body: .bytes(request), credentials: client.credentials),
                timeout: timeout + .milliseconds(500))
            (status, body) = (response.status, response.body)
        } catch {
            throw KraftError(.unavailable, "\(url) can't be reached: \(error)")
        }
        if [401, 403].contains(status), let refusal = try? ErrorInfo(answer: body).error {
            throw KraftError(.init(rawValue: refusal.code), refusal.message)
        }
        guard status == 200,
            let answer = ByteReader.value(KeyspaceAnswer.self, of: body, as: .reply)
        else { throw KraftError(.unavailable, "\(url) answers with status \(status)") }
        return answer
    }
}
