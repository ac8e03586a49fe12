import KraftCache
import KraftMultiRaft
import Testing

@Suite("A node that restarts without the others")
struct LoneRestartTests {
    private func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<Accounts> {
        try await kraft.keyspace("accounts", .range(borders: ["m"])) { Accounts() }
    }

    @Test func `local reads show what the node had applied, from a log or a snapshot`() async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            for node in nodes {
                _ = try await open(node)
                _ = try await node.cache("pages")
            }
            let (accounts, pages) = (try await open(nodes[2]), try await nodes[2].cache("pages"))
            for round in 1...3 {
                for name in ["a", "z"] {
                    _ = try await accounts.propose(.init(account: name), timeout: HangLimit.step)
                    try await eventually("node 3 has applied the deposit") {
                        try await accounts.read(.balance(name), .local) == round
                    }
                }
                if round == 1 { _ = try await nodes[2].snapshot(of: "accounts.1") }
            }
            try await pages.put("home", "hello", timeout: HangLimit.step)
            try await eventually("node 3 has the page") {
                try await pages.get("home", .local) == "hello"
            }
            await cluster.stopAll()

            let alone = try await cluster.start(3)
            for (name, balance) in [("a", 3), ("z", 3), ("b", 0)] {
                #expect(try await open(alone).read(.balance(name), .local) == balance)
            }
            #expect(try await alone.cache("pages").get("home", .local) == "hello")
            await #expect(throws: KraftError.self) {
                try await open(alone).read(.balance("a"), timeout: .milliseconds(200))
            }
        }
    }
}
