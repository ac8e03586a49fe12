import KraftCalls
import KraftTestKit
import Testing

@Suite("Calls find their group and its leader")
struct RoutingScenarios {
    @Test func `requests go to the leader, once somebody has named it`() throws {
        try CallStage.run { stage async throws in
            let accounts = stage.client
            await stage.lead("accounts.1", by: 3)
            for count in 1...4 { #expect(try await accounts.propose(.init(account: "a")) == count) }
            #expect(try await accounts.read(.balance("a")) == 4)
            #expect(stage.takeSent().map(\.node) == [3, 3, 3, 3, 3])
            await stage.lead("accounts.1", by: 2)
            stage.cluster.crash(3)
            for count in 5...6 { #expect(try await accounts.propose(.init(account: "a")) == count) }
            #expect(stage.takeSent().last?.node == 2)
        }
    }

    @Test func `a client leaves a leader that has lost the others before the time is up`() throws {
        try CallStage.run { stage async throws in
            let accounts = stage.client
            await stage.lead("accounts.1", by: 1)
            #expect(try await accounts.propose(.init(account: "a")) == 1)
            await stage.lead("accounts.1", by: 2)
            stage.cluster.partition([1])
            _ = stage.takeSent()
            for count in 2...3 {
                let balance = try await accounts.propose(.init(account: "a"), timeout: .seconds(20))
                #expect(balance == count)
            }
            let sent = stage.takeSent()
            #expect(sent.map(\.node) == [1, 2, 2])
            #expect(sent[0].request.timeoutMilliseconds <= 5_000)
        }
    }

    @Test(arguments: [nil, 1] as [NodeID?])
    func `a command waits for a group without a leader, until the deadline`(node: NodeID?) throws {
        try CallStage.run { stage async throws in
            let (cluster, accounts) = (stage.cluster, stage.keyspace("accounts", on: node))
            for other in [2, 3] as [NodeID] { cluster.crash(other) }
            await cluster.sleep(for: .seconds(3))
            let start = cluster.now
            let error = await stage.error {
                try await accounts.propose(.init(account: "a"), timeout: .milliseconds(300))
            }
            #expect(error?.code == .unavailable && cluster.now - start < .milliseconds(400))
            async let balance = accounts.propose(.init(account: "a"), timeout: .seconds(20))
            await cluster.sleep(for: .seconds(1))
            cluster.restart(2)
            #expect(try await balance == 1)
        }
    }

    @Test func `a client follows keys to another group`() throws {
        try CallStage.run { stage in
            let accounts = stage.client
            for key in ["a", "b", "x"] { _ = try await accounts.propose(.init(account: key)) }
            try await stage.move(stage.keys("", "b"), from: "accounts.1", to: "accounts.3")
            #expect(accounts.owner(of: "a").string == "accounts.1")
            #expect(try await accounts.propose(.init(account: "a")) == 2)
            #expect(
                ["a", "b"].map { accounts.owner(of: $0).string } == ["accounts.3", "accounts.1"])
            #expect(try await accounts.readAll(.total) == [3, 1, 0])
        }
    }

    @Test func `answers of all groups are merged, except of those without the keys`() throws {
        try CallStage.run { stage in
            let accounts = stage.client
            let results = await accounts.propose(
                ["a", "b", "x"].map { .init(account: $0, amount: 5) })
            #expect(results.map { try? $0.get() } == [5, 5, 5])
            #expect(try await accounts.readAll(.total, into: 0) { $0 += $1 } == 15)
            _ = stage.takeSent()
            let part = try stage.keys("q", "z")
            #expect(try await accounts.readAll(.total, in: part, into: 0) { $0 += $1 } == 5)
            #expect(stage.takeSent().count == 1)
        }
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `while keys move, each is counted once`(seed: UInt64) throws {
        try CallStage.run(seed: seed) { stage in
            _ = await stage.client.propose(
                "abcdefghijklmnopqrstuvwxyz".map { .init(account: "\($0)") })
            try await withThrowingTaskGroup { tasks in
                for accounts in stage.cluster.nodes.map(stage.accounts) + [stage.client] {
                    tasks.addTask {
                        while !stage.isStopped {
                            let totals = try await accounts.readAll(.total)
                            #expect(totals.reduce(0, +) == 26)
                            await stage.cluster.sleep(for: .milliseconds(1))
                        }
                    }
                }
                defer { stage.isStopped = true }
                for number in 0..<10 {
                    try await stage.move(
                        stage.keys("", "h"), from: "accounts.\(number % 2 + 1)",
                        to: "accounts.\(2 - number % 2)")
                }
                stage.isStopped = true
                try await tasks.waitForAll()
            }
        }
    }
}
