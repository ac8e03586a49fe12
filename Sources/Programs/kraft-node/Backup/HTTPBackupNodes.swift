import KraftBodies
import KraftHTTPClient
import KraftMultiRaft

/// Reaches the nodes of a cluster at their HTTP ports.
struct HTTPBackupNodes: BackupNodes {
    private let urls: [UInt32: String]
    private let parameter: String

    init(_ cluster: ClusterClient) {
        let left = Set(cluster.info.members.filter { $0.status == "left" }.map(\.id))
        var urls = cluster.urls.filter { !left.contains($0.key) }
        urls[cluster.info.localId] = cluster.entry.url
        self.urls = urls
        parameter = cluster.otherKeyspace.map { "&keyspace=\(PercentCoding.encode($0.utf8))" } ?? ""
    }

    func all() async -> [NodeID] { urls.keys.sorted().map { NodeID($0) } }

    func send(
        _ request: [UInt8], to node: NodeID, timeout: Duration
    ) async throws(KraftError) -> KeyspaceAnswer {
        guard let url = urls[node.rawValue] else {
            throw KraftError(.unavailable, "the HTTP port of node \(node) isn't known")
        }
        let path = "/v1/cluster/backup?timeout_ms=\(max(1, timeout.wholeMilliseconds))" + parameter
        let status: Int
        let body: [UInt8]
        do {
            let response = try await HTTPClient.shared.send(
                HTTPClientRequest(.post, url + path, body: .bytes(request)),
                timeout: timeout + .milliseconds(500))
            (status, body) = (response.status, response.body)
        } catch {
            throw KraftError(.unavailable, "\(url) can't be reached: \(error)")
        }
        guard status == 200,
            let answer = ByteReader.value(KeyspaceAnswer.self, of: body, as: .reply)
        else { throw KraftError(.unavailable, "\(url) answers with status \(status)") }
        return answer
    }
}
