import KraftBodies
import KraftHTTPClient
import KraftMultiRaft

extension ClusterInfo {
    /// Why this program can't work with the cluster, and what to do. Nil if its format is recent enough.
    var reasonTooOld: String? {
        let oldest: FormatVersion = .oldest
        guard format ?? 0 < Int(oldest.rawValue) else { return nil }
        let used: String = format.map { "format \($0)" } ?? "an old format"
        return "the cluster uses \(used), and this program needs format \(oldest). "
            + KraftError.upgradeRemedies
    }
}

extension NodeClient {
    /// Asks a node that hasn't understood a request whether its cluster's format is the cause.
    static func reasonTooOld(of node: Node) async -> String? {
        let request = HTTPClientRequest(
            .get, "\(node.url)/v1/cluster/info", credentials: node.credentials)
        guard let answer = try? await HTTPClient.shared.send(request, timeout: .seconds(1)),
            answer.status == 200
        else { return nil }
        return (try? answer.json(ClusterInfo.self))?.reasonTooOld
    }
}
