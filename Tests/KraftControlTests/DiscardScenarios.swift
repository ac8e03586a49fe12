import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// A tenant can be discarded whatever has happened to its neighbours, and takes no other key with it.
@Suite struct DiscardScenarios {
    private static let tenants: [String] = ["t1", "t2", "t3"]

    @Test(arguments: [
        KeyspaceRouting.range(borders: []), .range(borders: ["t1", "t3"]), .prefix([]),
    ])
    func `a discarded tenant's range goes to no other tenant`(routing: KeyspaceRouting) throws {
        try SimulatedCluster.runPlainly { cluster in
            var shop = try await ModelledShop(routing, in: cluster)
            for order in [["t2", "t1", "t3"], ["t3", "t2", "t1"], ["t1", "t2", "t3"]] {
                for tenant in ["t2", "t1", "t3"] { try await shop.isolate(tenant) }
                for tenant in order {
                    try await shop.write(Self.tenants)
                    try await shop.discard(tenant)
                    for (prefix, group) in shop.tenants {
                        #expect(try shop.part(of: group) == KeyPart(prefix: Array(prefix.utf8)))
                    }
                }
            }
        }
    }

    @Test(arguments: [KeyspaceRouting.range(borders: []), .prefix([])])
    func `the range of a nested tenant returns to the tenant around it`(routing: KeyspaceRouting)
        throws
    {
        try SimulatedCluster.runPlainly { cluster in
            var shop = try await ModelledShop(routing, in: cluster)
            for tenant in ["t"] + Self.tenants { try await shop.isolate(tenant) }
            for tenant in ["t2", "t1", "t3"] { try await shop.discard(tenant) }
            #expect(
                try shop.part(of: #require(shop.tenants["t"])) == KeyPart(prefix: Array("t".utf8)))
        }
    }

    @Test(arguments: [
        KeyspaceRouting.range(borders: []), .range(borders: ["t1", "t2", "t3", "t4"]),
        .prefix(tenants),
    ])
    func `a tenant whose group has its neighbours' ranges loses only its own keys`(
        routing: KeyspaceRouting
    ) throws {
        try SimulatedCluster.runPlainly { cluster in
            var shop = try await ModelledShop(routing, in: cluster)
            for tenant in Self.tenants { try await shop.isolate(tenant) }
            let group: String = try #require(shop.tenants["t2"])
            for tenant in ["t1", "t3"] {
                try await shop.merge(#require(shop.tenants[tenant]), into: group)
            }
            try await shop.write(Self.tenants)
            try await shop.discard("t2")
            #expect(!shop.groups.contains(group))
            for prefix in Self.tenants {
                await expectRefusal(.notFound, naming: "isolate") {
                    try await shop.calls.discard(prefix: prefix, in: "shop")
                }
            }
            await shop.compare()
        }
    }

    @Test func `a tenant whose group is the last one loses only its own keys`() throws {
        try SimulatedCluster.runPlainly { cluster in
            var shop = try await ModelledShop(.range(borders: []), in: cluster)
            try await shop.isolate("t1")
            try await shop.merge("shop.1", into: #require(shop.tenants["t1"]))
            try await shop.write(Self.tenants)
            try await shop.discard("t1")
        }
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `drawn calls leave the keys that a plain model has`(seed: UInt64) throws {
        try SimulatedCluster.runPlainly(nodes: 4, seed: seed) { cluster in
            var random = SeededRandom(seed: seed)
            let routing: KeyspaceRouting = random.pick(
                .range(borders: []), .range(borders: ["t1", "t3"]), .prefix([]),
                .prefix(["t", "t2"]))
            var shop = try await ModelledShop(routing, in: cluster)
            for _ in 0..<40 {
                let prefix: String = random.pick(ModelledShop.prefixes)
                let (group, other) = (random.pick(shop.groups), random.pick(shop.groups))
                try await shop.write([prefix, random.pick(ModelledShop.prefixes)])
                switch random.below(10) {
                case 0...4: try await shop.isolate(prefix)
                case 5, 6:
                    try await shop.discard(random.element(shop.tenants.keys.sorted()) ?? prefix)
                case 7: try await shop.discard(prefix)
                case 8: try await shop.split(at: prefix + "/")
                default: if group != other { try await shop.merge(group, into: other) }
                }
            }
            while let tenant = random.element(shop.tenants.keys.sorted()) {
                try await shop.discard(tenant)
            }
        }
    }
}

/// A keyspace beside a plain model of its keys and tenants.
private struct ModelledShop {
    /// Some are adjacent, some are nested, and two have the first and the last of all keys.
    static let prefixes: [String] = ["\u{1}", "t", "t1", "t2", "t21", "t22", "t3", "t4", "u", "~"]
    private static let keys: [String] = prefixes.flatMap { [$0, $0 + "/ada"] }

    let calls: KraftCluster
    /// The prefixes that `discard` must accept, with their groups.
    private(set) var tenants: [String: String] = [:]
    private var counts: [String: Int] = [:]
    private let keyspace: Keyspace<Visits<Undeclared>>
    private let firstClaims: [Claim]
    private let cluster: SimulatedCluster

    init(_ routing: KeyspaceRouting, in cluster: SimulatedCluster) async throws {
        try await cluster.changePolicy { $0.isDividing = false }
        keyspace = try await cluster.keyspace("shop", routing) { Visits<Undeclared>() }.on(1)
        firstClaims = keyspace.groups
        calls = cluster.node(2).cluster
        self.cluster = cluster
    }

    private var claims: [Claim] { cluster.directory?.table.claims(of: GroupName("shop")!) ?? [] }
    var groups: [String] { claims.map(\.group.string) }

    func part(of group: String) throws -> KeyPart {
        try #require(claims.first { $0.group.string == group }).part
    }

    mutating func write(_ prefixes: [String]) async throws {
        for key in prefixes.flatMap({ [$0, $0 + "/ada"] }) {
            counts[key, default: 0] += 1
            #expect(try await keyspace.propose(.init(key)) == counts[key])
        }
    }

    mutating func isolate(_ prefix: String) async throws {
        let part = try #require(KeyPart(prefix: Array(prefix.utf8)))
        let coversGroup: Bool = claims.contains { $0.part != part && $0.part.isSubset(of: part) }
        do { tenants[prefix] = try await calls.isolate(prefix: prefix, in: "shop") } catch {
            guard error.code == .conflict, coversGroup else { throw error }
        }
    }

    mutating func discard(_ prefix: String) async throws {
        do {
            try await calls.discard(prefix: prefix, in: "shop")
            counts = counts.filter { !$0.key.hasPrefix(prefix) }
            tenants = tenants.filter { !$0.key.hasPrefix(prefix) }
        } catch {
            guard error.code == .notFound, tenants[prefix] == nil else { throw error }
        }
        await compare()
    }

    func split(at key: String) async throws {
        let owner = try #require(claims.first { $0.part.contains(Array(key.utf8)) })
        guard owner.part.borders.first != Array(key.utf8) else { return }
        try await cluster.split(owner.group.string, at: key)
    }

    /// The giver's tenant is no longer isolated. Nor is one that only had a fitting group by chance.
    mutating func merge(_ giver: String, into receiver: String) async throws {
        try await calls.merge(giver, into: receiver).wait(timeout: .seconds(60))
        tenants = tenants.filter { prefix, group in
            let isGivenByRouter: Bool = firstClaims.contains {
                $0.group.string == group && $0.part == KeyPart(prefix: Array(prefix.utf8))
            }
            let name: GroupName? = try? GroupName.isolating(prefix, in: "shop").name
            return group != giver && (group == name?.string || isGivenByRouter)
        }
    }

    func compare() async {
        #expect(await keyspace.counts(Self.keys) == Self.keys.map { counts[$0] ?? 0 })
    }
}
