import Foundation
import KraftHTTPClient

/// Which groups own which keys, as a node sees it.
struct Sharding: Decodable {
    struct Share: Decodable {
        var name: String
        var start: String
        /// Nil: no end.
        var end: String?
        var leader: Int?
        /// The nodes that hold the group.
        var replicas: [Int]
        /// The keys of the whole group, on the node that was asked if it holds the group.
        var keys: Int
    }

    var groups: [Share]

    /// The groups that own keys, each once.
    var owners: [String] { Set(groups.map(\.name)).sorted() }

    /// The part that belongs to groups on a node.
    func held(by node: Int) -> Sharding {
        Sharding(groups: groups.filter { $0.replicas.contains(node) })
    }

    func hasSameOwners(as other: Sharding) -> Bool {
        groups.count == other.groups.count
            && zip(groups, other.groups).allSatisfy {
                ($0.name, $0.start, $0.end) == ($1.name, $1.start, $1.end)
            }
    }

    /// Whether each key belongs to exactly one range.
    var isWhole: Bool {
        groups.first?.start == "" && groups.last?.end == nil
            && zip(groups, groups.dropFirst()).allSatisfy { $0.end == $1.start }
    }
}

extension ChaosCluster {
    /// Nil if the node doesn't answer.
    func sharding(seenBy node: Int) async -> Sharding? {
        guard let (status, body) = try? await ask(.get, "/v1/cluster/sharding", of: node),
            status == 200
        else { return nil }
        return try? JSONDecoder().decode(Sharding.self, from: Data(body.utf8))
    }
}
