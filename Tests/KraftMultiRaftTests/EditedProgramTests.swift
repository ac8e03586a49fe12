import Foundation
import Kraft
import KraftCache
import Testing

/// Programs that open a keyspace with other arguments than it was created with.
@Suite(.hangLimit) struct EditedProgramTests {
    private func open(
        _ kraft: KraftMultiRaft, _ borders: [String] = ["h", "p"], copies: Int? = nil
    ) async throws -> Keyspace<Balances> {
        try await kraft.keyspace(
            "accounts", KeyspaceRouting.range(borders: borders), copies: copies
        ) { Balances() }
    }

    private func restart(_ node: NodeID, of cluster: TestCluster) async throws -> KraftMultiRaft {
        await cluster.stop(node)
        return try await cluster.start(node)
    }

    private func groups(of kraft: KraftMultiRaft) async -> [String] {
        await kraft.status().groups.map(\.name.string).sorted()
    }

    private func code(_ body: () async throws -> Void) async -> KraftError.Code? {
        do { try await body() } catch { return (error as? KraftError)?.code }
        return nil
    }

    @Test func `other borders and other numbers of groups are refused`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1)
            _ = try await open(kraft).propose(.init(account: "m", amount: 3))
            _ = try await kraft.cache("pages", .hash(groups: 1)).increment("visits")
            _ = try await kraft.keyspace(onDemand: "later", .hash(groups: 1)) { Balances() }.get()
            let created = await groups(of: kraft)
            for (round, borders) in [["h", "p", "t"], ["h"], ["c", "k"]].enumerated() {
                kraft = try await restart(1, of: cluster)
                let refusals = [
                    await code { _ = try await open(kraft, borders) },
                    await code { _ = try await kraft.cache("pages", .hash(groups: round + 2)) },
                    await code {
                        _ = try await kraft.keyspace(onDemand: "later", .hash(groups: 3)) {
                            Balances()
                        }
                    },
                ]
                #expect(refusals == [.conflict, .conflict, .conflict])
                #expect(await groups(of: kraft) == created)
            }
            kraft = try await restart(1, of: cluster)
            let hashed = await code {
                _ = try await kraft.keyspace("accounts", .hash(groups: 3)) { Balances() }
            }
            #expect(hashed == .conflict)
            #expect(try await open(kraft).read("m") == 3)
        }
    }

    @Test(arguments: [["h", "p", "t"], ["h", "k"], ["h"]])
    func `without a description, other borders are refused before they change anything`(
        borders: [String]
    ) async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1)
            // The last group stays unused, so it hasn't recorded its keys.
            _ = try await open(kraft).propose(.init(account: "m", amount: 100))
            try cluster.removeDescriptions(of: 1)
            kraft = try await restart(1, of: cluster)
            let refusal = await code {
                let accounts = try await open(kraft, borders)
                _ = try await accounts.propose(.init(account: "q", amount: 1), timeout: .seconds(3))
            }
            #expect(refusal == .conflict || refusal == .unavailable)
            #expect(await groups(of: kraft) == ["accounts.1", "accounts.2", "accounts.3"])

            kraft = try await restart(1, of: cluster)
            let accounts = try await open(kraft)
            #expect(try await accounts.read("m") == 100)
            #expect(try await accounts.propose(.init(account: "q", amount: 1)) == 1)
            // That has confirmed the borders.
            kraft = try await restart(1, of: cluster)
            #expect(await code { _ = try await open(kraft, borders) } == .conflict)
            #expect(try await open(kraft).read("q") == 1)
        }
    }

    @Test(arguments: [["h", "k"], ["h", "t"]])
    func `without a description, a group that was split still refutes a border`(borders: [String])
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            _ = try await open(kraft).propose(.init(account: "q", amount: 100))
            try await kraft.beginSplit("accounts.3", at: "s").finished()
            try cluster.removeDescriptions(of: 1)
            let edited = try await open(try await restart(1, of: cluster), borders)
            let refusal = await code {
                _ = try await edited.propose(.init(account: "i", amount: 1), timeout: .seconds(3))
            }
            #expect(refusal == .unavailable)
            let accounts = try await open(try await restart(1, of: cluster))
            #expect(try await accounts.propose(.init(account: "m", amount: 1)) == 1)
            #expect(try await accounts.read("q") == 100)
        }
    }

    @Test func `a creation that was interrupted is completed`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            _ = try await open(try await cluster.start(1), ["h"])
            try cluster.removeDescriptions(of: 1)
            let accounts = try await open(try await restart(1, of: cluster))
            #expect(try await accounts.propose(.init(account: "m", amount: 1)) == 1)
            #expect(try await accounts.propose(.init(account: "zoe", amount: 1)) == 1)
        }
    }

    @Test(arguments: [true, false])
    func `more copies found no second group`(hasDescriptions: Bool) async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var all: [Keyspace<Balances>] = []
            for node in try await cluster.startAll() { all.append(try await open(node, copies: 1)) }
            _ = try await all[0].propose(.init(account: "ada", amount: 100))
            // Release 0.8.0 keeps no arguments, so a node can't see an edit that comes with the upgrade.
            for node in cluster.addresses.keys {
                try FileManager.default.removeItem(atPath: "\(cluster.folder)/\(node)/arguments")
            }
            if hasDescriptions {
                // Each node knows by itself, while the one with the data is down.
                await cluster.stopAll()
            } else {
                for node in cluster.addresses.keys { try cluster.removeDescriptions(of: node) }
            }
            all = []
            for id: NodeID in [3, 2, 1] {
                let kraft = try await restart(id, of: cluster)
                try await eventually("the running nodes are connected") {
                    await kraft.peers().allSatisfy { $0.isAlive || hasDescriptions }
                }
                all.append(try await open(kraft, copies: 3))
                #expect(await groups(of: kraft).count == (id == 1 ? 3 : 0))
            }
            for accounts in all { #expect(try await accounts.read("ada") == 100) }
        }
    }

    @Test func `createGroup with more voters founds no second group`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            let visits = try await nodes[0].createGroup("visits", voters: [1]) { Tally() }
            _ = try await visits.propose(7)
            for node in nodes {
                try await eventually("all are connected") {
                    await node.peers().count(where: \.isAlive) == 2
                }
            }
            let single = await code { _ = try await nodes[1].createGroup("visits") { Tally() } }
            let several = await code {
                _ = try await nodes[2].createGroups(["other", "visits"]) { _ in Tally() }
            }
            #expect(single == .conflict && several == .conflict)
            for node in nodes[1...] { #expect(await groups(of: node) == []) }
            #expect(try await nodes[0].createGroup("visits") { Tally() }.propose(1) == 8)

            _ = try await nodes[0].beginChange(of: "visits", add: [.init(2, .voter)])
            let added = try await nodes[1].createGroup("visits") { Tally() }
            #expect(added.id == visits.id)
            try await eventually("the replica has the data") {
                (try? await added.read(.sum)) == 8
            }
            // A node that the group doesn't need may go on calling, as long as it does no harm.
            let pair = try await nodes[0].createGroup("pair", voters: [1, 2]) { Tally() }
            _ = try await nodes[1].createGroup("pair", voters: [1, 2]) { Tally() }.propose(1)
            _ = try await nodes[2].createGroup("pair") { Tally() }
            #expect(try await pair.propose(1) == 2)
            let separate = await code {
                _ = try await nodes[2].createGroup("visits", voters: [3]) { Tally() }
            }
            #expect(separate == .conflict)
            var options = GroupOptions()
            options.acceptsLoss = true
            let meant = try await nodes[2].createGroup("visits", voters: [3], options: options) {
                Tally()
            }
            #expect(try await meant.propose(1) == 1)
        }
    }

    @Test func `a node that opens a keyspace late needs the borders of the others`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            let accounts = try await open(nodes[0])
            _ = try await open(nodes[1])
            #expect(try await accounts.propose(.init(account: "f", amount: 1)) == 1)
            try await eventually("node 3 is connected") {
                await nodes[2].peers().allSatisfy(\.isAlive)
            }
            #expect(await code { _ = try await open(nodes[2], ["e", "p", "t"]) } == .conflict)
            let late = try await open(nodes[2])
            #expect(try await late.propose(.init(account: "f", amount: 1)) == 2)
            #expect(await groups(of: nodes[2]).count == 3)
        }
    }

    @Test func `borders that a node was given by mistake, while alone, can be corrected`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            _ = try await open(try await cluster.start(3), ["e", "p"])
            await cluster.stop(3)
            let first = try await cluster.start(1)
            try await first.initializeCluster()
            let accounts = try await open(first)
            _ = try await open(try await cluster.start(2))
            #expect(try await accounts.propose(.init(account: "f", amount: 1)) == 1)
            func start(with borders: [String]) async throws -> Keyspace<Balances> {
                let kraft = try await restart(3, of: cluster)
                try await eventually("node 3 is connected") {
                    await kraft.peers().allSatisfy(\.isAlive)
                }
                return try await open(kraft, borders)
            }
            let mistaken = await code {
                _ = try await start(with: ["e", "p"]).propose(.init(account: "a", amount: 1))
            }
            #expect(mistaken == .conflict)
            #expect(try await start(with: ["h", "p"]).propose(.init(account: "f", amount: 1)) == 2)
        }
    }

    @Test func `a damaged description, and voters that don't exist, aren't believed`() async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1)
            let routing = KeyspaceRouting.range(borders: ["h", "p"])
            _ = try await kraft.keyspace("accounts", routing, voters: [9]) { Balances() }
            kraft = try await restart(1, of: cluster)
            _ = try await open(kraft).propose(.init(account: "zoe", amount: 100))

            let file = URL(filePath: "\(cluster.folder)/1/keyspaces/accounts")
            var bytes = try Data(contentsOf: file)
            bytes[try #require(bytes.firstRange(of: Data("ap".utf8))).upperBound - 1] += 1
            try bytes.write(to: file)
            #expect(try await open(try await restart(1, of: cluster)).read("zoe") == 100)
        }
    }
}
