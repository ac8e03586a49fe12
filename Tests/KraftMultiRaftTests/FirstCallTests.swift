import Kraft
import Testing

@Suite(.hangLimit) struct FirstCallTests {
    @Test func `a lock is a lone node's first call, also after a restart`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            var tokens: [UInt64] = []
            for _ in 1...2 {
                let kraft = try await cluster.start(1)
                tokens.append(try await kraft.withLock("job", wait: HangLimit.step) { $0.token })
                await cluster.stop(1)
            }
            #expect(tokens[0] < tokens[1])
        }
    }

    @Test func `a keyspace on demand is a lone node's first call`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let later = try await kraft.keyspace(onDemand: "later", .hash(groups: 2)) { Balances() }
            #expect(try await later.get().propose(.init(account: "ada", amount: 8)) == 8)
        }
    }

    @Test func `a running node outlives the program's reference to it`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            weak var released: KraftMultiRaft?
            func open() async throws -> Keyspace<Balances> {
                let kraft = try KraftMultiRaft(try cluster.configuration(1))
                released = kraft
                try await kraft.start()
                return try await kraft.keyspace("accounts", .hash(groups: 2)) { Balances() }
            }
            let accounts = try await open()
            #expect(try await accounts.propose(.init(account: "ada", amount: 8)) == 8)
            await released?.shutdown()
            try await eventually("the node is freed") { released == nil }
        }
    }
}
