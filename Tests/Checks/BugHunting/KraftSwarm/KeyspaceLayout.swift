import KraftCalls
import KraftDirectory
import KraftTestKit

/// Places accounts by a hash that gives two neighbouring letters the same position.
enum ByHash: KeyPositioning, DeclaredKeys {
    static let keyFunction = KeyFunction.hashed("pair") { "\(($0.utf8.first ?? 0) / 2)" }
}

/// Places accounts in the reverse order of their first letters.
enum ByOrder: KeyPositioning, DeclaredKeys {
    static let keyFunction = KeyFunction.ordered("reverse") { UInt64(255 - ($0.utf8.first ?? 0)) }
}

/// A keyspace's router and settings, drawn from a seed, and the members that its groups must come to have.
struct KeyspaceLayout {
    let name: String
    let router: String
    let routing: KeyspaceRouting
    let settings: KeyspaceSettings

    init(_ name: String, _ function: KeyFunction, nodeCount: Int, _ random: inout SeededRandom) {
        self.name = name
        let custom: (String, KeyspaceRouting) =
            function.placement.isOrderedFunction
            ? ("an ordered function", .custom(borders: [153, 157]))
            : ("a hashed function", .custom(groups: 2))
        (router, routing) = random.pick(
            ("ranges", .range(borders: ["c"])), ("hashes", .hash(groups: 2)),
            ("prefixes", .prefix(["b", "f"])),
            ("a ring", .consistentHash(weights: [1, 2], virtualNodes: 8)),
            custom, custom)
        settings = random.pick(
            KeyspaceSettings(copies: 2), KeyspaceSettings(copies: 2, readReplicas: ["*": 1]),
            KeyspaceSettings(copies: 3, readReplicas: ["*": 2]),
            KeyspaceSettings(copies: 3, readReplicas: ["dc0": 1]),
            KeyspaceSettings(copies: 3, witnesses: nodeCount > 4 ? 2 : 0))
    }

    /// Describes a group that lacks a leader, or the members that the running nodes allow; nil if none does.
    func unmetWish(in cluster: SimulatedCluster, without lost: [NodeID]) -> String? {
        guard let directory = cluster.directory else {
            return "the directory has no leader"
        }
        if let plan = directory.plans.first(where: \.isRunning) {
            return "the plan to \(plan.goal) doesn't end"
        }
        // Copies get the nodes first, then witnesses, then read replicas.
        let nodeCount: Int = cluster.nodes.count - lost.count
        let copies: Int = min(settings.copies ?? 3, nodeCount)
        let witnesses: Int = min(
            settings.witnesses ?? (settings.copies == 2 ? 1 : 0), nodeCount - copies)
        let anywhere: Int = min(settings.readReplicas?["*"] ?? 0, nodeCount - copies - witnesses)
        for group in directory.table.groups where group.keyspace?.string == name {
            let members = cluster.simulation.kinds(of: group.name.string).filter {
                !lost.contains($0.node)
            }
            func count(_ kind: MemberKind) -> Int { members.count { $0.kind == kind } }
            guard count(.voter) == copies, count(.witness) == witnesses,
                (anywhere...settings.readReplicaCount).contains(count(.learner)),
                cluster.simulation.leader(of: group.name.string) != nil,
                !cluster.simulation.isChanging(group.name.string),
                cluster.simulation.isInStep(group.name.string, without: lost)
            else { return "\(group.name) doesn't settle with \(settings): it has \(members)" }
        }
        return nil
    }
}
