import Kraft
import Testing

/// The calls of `KraftCluster` on real nodes. What placement decides is tested in the simulator.
@Suite("A cluster of a program's own")
struct PlacementTests {
    private func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<Balances> {
        try await kraft.keyspace("accounts", .range(borders: ["m"]), copies: 2) { Balances() }
    }

    @Test func `a keyspace's first write waits for no election timeout`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var nodes: [KraftMultiRaft] = []
            for node: NodeID in [1, 2, 3] {
                nodes.append(
                    try await cluster.start(node) {
                        ($0.placement, $0.requestTimeout) = (.automatic, HangLimit.step)
                        $0.timing.electionTimeout = .seconds(3_600)
                    })
            }
            try await eventually("the directory has a leader") { [nodes] in
                guard let directory = try? await nodes[0].status(of: "kraft.directory") else {
                    return false
                }
                guard directory.leader.isNone else { return true }
                try await nodes[0].forceElection("kraft.directory")
                try await Task.sleep(for: .milliseconds(500))
                return false
            }
            let openings = nodes.map { node in Task { try await open(node) } }
            for (number, opening) in openings.enumerated() {
                for name in ["ada", "sam"] {
                    let balance = try await opening.value.propose(.init(account: name, amount: 1))
                    #expect(balance == number + 1)
                }
            }
        }
    }

    @Test(
        "gives a node that joins its keyspaces and groups, drains another, and deletes a keyspace")
    func automatic() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let first = cluster.addresses.filter { $0.key != 3 }
            func start(_ node: NodeID) async throws -> KraftMultiRaft {
                try await cluster.start(node) {
                    ($0.peers, $0.join) = node == 3 ? ([:], Array(first.values)) : (first, [])
                    $0.placement = .automatic
                }
            }
            let (one, two) = (try await start(1), try await start(2))
            async let other = open(two)
            let (accounts, _) = try await (open(one), other)
            for name in ["ada", "sam"] {
                _ = try await accounts.propose(.init(account: name, amount: 5))
            }
            for node in [one, two] {
                _ = try await node.createGroup("visits") { Tally() }
                try await node.cluster.place("visits", copies: 2) { Tally() }
            }
            _ = try await one.group("visits", of: Tally.self).propose(7)

            // It has no replica of the directory, so its calls go to other nodes.
            let three = try await start(3)
            try await three.cluster.place("visits", copies: 2) { Tally() }
            let joined = try await open(three)
            #expect(try await joined.read("sam") == 5)
            let drain = try await three.cluster.drain(1)
            var last: ClusterPlan.Status?
            for await status in drain.progress { last = status }
            #expect(last?.state == .done && last?.kind == "leave")
            #expect(await two.cluster.plans().contains { $0.id == drain.id })
            await cluster.stop(1)
            for group in ["accounts.1", "accounts.2", "visits"] {
                #expect(try await three.status(of: group).voters == [2, 3])
            }
            #expect(try await joined.read("ada") == 5)
            #expect(try await three.group("visits", of: Tally.self).read(.sum) == 7)

            try await three.deleteKeyspace("accounts").wait(timeout: HangLimit.step)
            async let again = open(two)
            let (empty, _) = try await (open(three), again)
            #expect(try await empty.read("ada") == nil)
            await #expect { try await joined.read("ada") } throws: {
                ($0 as? KraftError)?.code == .notFound
            }
        }
    }

    @Test("a node that was down while its keyspace was deleted takes no write into the old group")
    func missedDeletion() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            func start(_ node: NodeID) async throws -> KraftMultiRaft {
                try await cluster.start(node) { $0.placement = .automatic }
            }
            func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<Balances> {
                try await kraft.keyspace("drafts", .range(borders: []), copies: 1) { Balances() }
            }
            let timeLimit = HangLimit.step
            let (one, two, _) = (try await start(1), try await start(2), try await start(3))
            _ = try await open(one).propose(.init(account: "ada", amount: 5), timeout: timeLimit)
            await cluster.stop(1)
            await #expect { try await two.deleteKeyspace("drafts", timeout: timeLimit) } throws: {
                ($0 as? KraftError)?.message.contains("isn't open on this node") == true
            }
            try await two.deleteKeyspace("drafts", force: true, timeout: timeLimit)
                .wait(timeout: timeLimit)

            let again = try await cluster.start(1) {
                ($0.placement, $0.requestTimeout) = (.automatic, timeLimit)
            }
            let drafts = try await open(again)
            #expect(try await drafts.propose(.init(account: "ada", amount: 1)) == 1)
        }
    }

    @Test("has the same plans without placement, through a node that has none of the groups")
    func manual() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            var accounts: [Keyspace<Balances>] = []
            for node in nodes { accounts.append(try await open(node)) }
            _ = try await accounts[2].propose(.init(account: "sam", amount: 5))
            let asked = nodes[2].cluster
            #expect(await nodes[2].status().groups.isEmpty)

            let split = try await asked.split("accounts.2", at: "s")
            try await split.wait(timeout: HangLimit.step)
            let merge = try await asked.merge(try #require(split.newGroup), into: "accounts.1")
            try await merge.wait(timeout: HangLimit.step)
            let change = try await asked.changeMembers(of: "accounts.1", add: [.init(3, .voter)])
            try await change.wait(timeout: HangLimit.step)
            for (plan, kind) in [(split, "split"), (merge, "merge"), (change, "members")] {
                let id = try #require(ClusterPlan.ID(plan.id.description))
                #expect(try await nodes[0].cluster.plan(id).status().kind == kind)
            }
            #expect(try await accounts[2].read("sam") == 5)
            await #expect { try await asked.rebalance() } throws: {
                ($0 as? KraftError)?.code == .notImplemented
            }
            await #expect { try await asked.split("nope") } throws: {
                ($0 as? KraftError)?.code == .notFound
            }
        }
    }
}
