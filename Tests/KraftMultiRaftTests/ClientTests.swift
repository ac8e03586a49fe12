import KraftClient
import KraftMultiRaft
import Testing

/// What programs outside the cluster know about `Accounts`.
private enum AccountRequests: KeyspaceSchema {
    typealias Command = Accounts.Deposit
    typealias Reply = Int
    typealias Query = Accounts.Query
    typealias Answer = Int

    static func key(of deposit: Accounts.Deposit) -> [UInt8] { Accounts.key(of: deposit) }
    static func key(of query: Accounts.Query) -> [UInt8]? { Accounts.key(of: query) }
}

/// An older version, with another idea of a deposit's key.
private enum OldRequests: KeyspaceSchema {
    typealias Command = Accounts.Deposit
    typealias Reply = Int
    typealias Query = Accounts.Query
    typealias Answer = Int

    static func key(of deposit: Accounts.Deposit) -> [UInt8] { Array("x/\(deposit.account)".utf8) }
    static func key(of query: Accounts.Query) -> [UInt8]? { Accounts.key(of: query) }
}

@Suite(.hangLimit) struct ClientTests {
    /// Until all is well again, on a slow machine, too.
    private static let timeLimit = HangLimit.step

    /// Starts a node that clients can reach, with the keyspace `accounts`.
    private func start(
        _ node: NodeID, of cluster: TestCluster, at address: String = "127.0.0.1:0"
    ) async throws -> KraftMultiRaft {
        let kraft = try await cluster.start(node) { $0.clientListen = address }
        let _: Keyspace<Accounts> = try await kraft.keyspace(
            "accounts", .range(borders: ["h", "p"])
        ) { Accounts() }
        return kraft
    }

    @Test func `commands from outside take effect once while nodes restart and keys move`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            let ports = try await TestCluster.freeAddresses(3)
            var nodes: [KraftMultiRaft] = []
            for node in 1...3 as ClosedRange<UInt32> {
                let address = try #require(ports[NodeID(node)])
                nodes.append(try await start(NodeID(node), of: cluster, at: address))
            }
            // It finds the other nodes by itself.
            let client = try KraftClient(
                seeds: [try #require(nodes[0].clientAddress)],
                requestTimeout: ClientTests.timeLimit)
            let accounts = try await client.keyspace("accounts", of: AccountRequests.self)
            let end = Flag()
            let total = try await withThrowingTaskGroup(of: Int.self) { tasks in
                for account in ["a", "d", "k", "m", "q", "x"] {
                    tasks.addTask { try await deposit(to: account, in: accounts, until: end) }
                }
                try await nodes[0].beginSplit("accounts.1", at: "c").finished()
                for place in 0..<3 {
                    let node = NodeID(UInt32(place + 1))
                    await cluster.stop(node)
                    nodes[place] = try await start(
                        node, of: cluster, at: try #require(ports[node]))
                }
                try await nodes[0].merge("accounts.3", into: "accounts.2").finished()
                end.set()
                return try await tasks.reduce(0, +)
            }
            #expect(try await accounts.readAll(.total, into: 0) { $0 += $1 } == total)
            #expect(try await accounts.readAll(.count, into: 0) { $0 += $1 } == 6)
            #expect(try await accounts.read(.balance("nobody"), .local) == 0)

            client.close()
            let late = await #expect(throws: KraftError.self) {
                try await accounts.propose(.init(account: "a"))
            }
            #expect(late?.code == .unavailable)
        }
    }

    @Test func `unknown keyspaces, other clusters and wrong ports are errors`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let address = try #require(try await start(1, of: cluster).clientAddress)
            func error(
                _ name: String, cluster clusterID: String, at address: String
            ) async throws -> KraftError? {
                let client = try KraftClient(seeds: [address], clusterID: clusterID)
                return await #expect(throws: KraftError.self) {
                    try await client.keyspace(
                        name, of: AccountRequests.self, timeout: .milliseconds(300))
                }
            }
            // On a busy machine an attempt may end before the node has answered.
            try await eventually("an unknown keyspace isn't found") {
                try await error("nothing", cluster: "kraft", at: address)?.code == .notFound
            }
            try await eventually("a node of another cluster says so") {
                let stranger = try await error("accounts", cluster: "other", at: address)
                return stranger?.code == .unavailable
                    && stranger?.message.contains("belongs to the cluster kraft") == true
            }
            // The port for other nodes isn't for clients.
            let peer = try #require(cluster.addresses[1])
            let wrong = try await error("accounts", cluster: "kraft", at: peer)
            #expect(wrong?.code == .unavailable)
            #expect(throws: KraftError.self) { try KraftClient(seeds: ["nowhere"]) }
        }
    }

    @Test func `a refused command doesn't disturb the others of its client`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let address = try #require(try await start(1, of: cluster).clientAddress)
            let client = try KraftClient(seeds: [address], requestTimeout: ClientTests.timeLimit)
            let accounts = try await client.keyspace("accounts", of: AccountRequests.self)
            let end = Flag()
            async let count = deposit(to: "a", in: accounts, until: end)
            let long = String(repeating: "b", count: 2 << 20)
            for _ in 0..<3 {
                let error = await #expect(throws: KraftError.self) {
                    try await accounts.propose(.init(account: long))
                }
                #expect(error?.code == .tooLarge)
            }
            let old = try await client.keyspace("accounts", of: OldRequests.self)
            let stray = await #expect(throws: KraftError.self) {
                try await old.propose(.init(account: "a"))
            }
            #expect(stray?.code == .badRequest)
            #expect(try await old.propose(.init(account: "x")) == 1)
            end.set()
            let deposits = try await count
            #expect(try await accounts.readAll(.total, into: 0) { $0 += $1 } == deposits + 1)
            client.close()
        }
    }

    @Test func `without an address for them, no client gets in`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let _: Keyspace<Accounts> = try await kraft.keyspace("accounts", .hash(groups: 1)) {
                Accounts()
            }
            #expect(kraft.clientAddress == nil)
        }
    }
}
