import KraftTestKit

/// The size and the datacenters of a cluster that a seed has drawn.
struct ClusterShape: CustomStringConvertible {
    /// By node, from node 1 on.
    var datacenters: [String]
    var groupCount: Int
    var copies: Int

    var description: String {
        "\(groupCount) groups with \(copies) copies on \(datacenters.count) nodes in \(datacenters.joined())"
    }
}

extension ClusterShape {
    /// Every 250th seed has the largest cluster.
    init(seed: UInt64) {
        var random = SeededRandom(seed: seed, stream: 8_900)
        let isLargest: Bool = seed.isMultiple(of: 250)
        let nodeCount: Int = isLargest ? 50 : random.number(in: 4...random.pick(8, 12, 12, 20, 50))
        groupCount = nodeCount * (isLargest ? 100 : random.pick(1, 2, 4, 8))
        copies = nodeCount >= 7 && !isLargest && random.chance(300) ? 5 : 3
        let names: [String] = Array(["a", "b", "c", "d"].prefix(random.pick(1, 2, 3, 3, 3, 4)))
        let lots: [String] = names.flatMap { Array(repeating: $0, count: random.pick(1, 1, 2, 5)) }
        datacenters = names + (names.count..<nodeCount).map { _ in random.pick(lots) }
        if random.chance(500) { datacenters.sort() }
    }

    /// The datacenter with a majority of these voters, if the usable nodes would allow none.
    func needlessMajority(of voters: [NodeID], usable: [NodeID]) -> String? {
        func counts(_ nodes: [NodeID]) -> [String: Int] {
            nodes.reduce(into: [:]) { $0[datacenters[Int($1.rawValue) - 1], default: 0] += 1 }
        }
        guard counts(usable).values.reduce(0, { $0 + min($1, voters.count / 2) }) >= voters.count
        else { return nil }
        return counts(voters).first { 2 * $0.value > voters.count }?.key
    }
}
