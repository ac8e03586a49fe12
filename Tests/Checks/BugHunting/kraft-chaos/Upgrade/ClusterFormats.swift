import Foundation
import KraftHarness

/// Which format a cluster uses, and which ones its nodes can read, as one node sees it.
struct ClusterFormats: Decodable, CustomStringConvertible {
    struct Member: Decodable {
        var id: Int
        var version: String?
        /// Nil if the node hasn't been heard.
        var format: Int?
    }

    var format: Int
    var members: [Member]

    init(of cluster: ChaosCluster, seenBy node: Int) async throws {
        let body = try await cluster.ask(.get, "/v1/cluster/info", of: node).body
        guard let formats = try? JSONDecoder().decode(Self.self, from: Data(body.utf8)) else {
            throw HarnessError(description: "node \(node) names no format: \(body)")
        }
        self = formats
    }

    func format(of node: Int) -> Int? { members.first { $0.id == node }?.format }

    var description: String {
        let nodes = members.sorted { $0.id < $1.id }.map { member in
            "node \(member.id) reads \(member.format.map { "\($0)" } ?? "?")"
                + (member.version.map { " (\($0))" } ?? "")
        }
        return "the cluster uses format \(format); \(nodes.joined(separator: ", "))"
    }
}
