import Foundation
import Kraft
import Testing

@Suite("Programs whose folders are unused, or lack a part", .hangLimit)
struct FolderTests {
    @Test func `groups are created only after one node was told to begin`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var nodes: [KraftMultiRaft] = []
            for id in [NodeID(1), 2, 3] {
                nodes.append(try await cluster.start(id) { $0.awaitsInitialization = true })
            }
            let creations = nodes.map { node in
                Task { try await node.createGroup("g") { Counter() } }
            }
            try await eventually("the nodes have met") {
                await nodes[0].status().peers.count(where: \.isConnected) == 2
            }
            for node in nodes {
                let status = await node.status()
                #expect(status.awaitsInitialization && status.groups.isEmpty)
            }
            #expect(try await nodes[1].initializeCluster())
            for (place, creation) in creations.enumerated() {
                #expect(try await creation.value.propose(1) == Int64(place + 1))
            }
            #expect(try await !nodes[2].initializeCluster())
        }
    }

    @Test(arguments: [false, true])
    func `a program opens its nodes one after another`(awaitsInitialization: Bool) async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var opened: [(KraftMultiRaft, Keyspace<Balances>)] = []
            var groups: [Group<Counter>] = []
            for id in [NodeID(1), 2, 3] {
                if id == 3 {
                    let error = await #expect(throws: KraftError.self) {
                        try await opened[0].1.read("ada", timeout: .milliseconds(300))
                    }
                    #expect(error?.message.contains("hasn't met node 3") == true)
                    for group in groups {
                        let error = await #expect(throws: KraftError.self) {
                            try await group.propose(1, timeout: .milliseconds(300))
                        }
                        #expect(error?.message.contains("hasn't met node 3") == true)
                        await #expect(throws: KraftError.self) {
                            try await group.read(.sum, .local)
                        }
                    }
                }
                let node = try await cluster.start(id) {
                    $0.awaitsInitialization = awaitsInitialization
                }
                opened.append((node, try await node.keyspace("a", .hash(groups: 2)) { Balances() }))
                if !awaitsInitialization {
                    groups.append(try await node.createGroup("g") { Counter() })
                }
            }
            #expect(try await opened[2].0.initializeCluster() == awaitsInitialization)
            #expect(try await opened[0].1.propose(.init(account: "ada", amount: 5)) == 5)
            if let group = groups.first { #expect(try await group.propose(1) == 1) }
        }
    }

    @Test func `a node that joins serves no keyspace of its own before it is let in`() async throws
    {
        try await TestCluster.with(nodes: 2) { cluster in
            let seed = try #require(cluster.addresses[1])
            let second = try await cluster.start(2) { ($0.peers, $0.join) = ([:], [seed]) }
            let joined = try await second.keyspace("a", .hash(groups: 1)) { Balances() }
            let error = await #expect(throws: KraftError.self) {
                try await joined.read("ada", timeout: .milliseconds(300))
            }
            #expect(error?.message.contains("let it in") == true)
            #expect(await second.status().groups.isEmpty)
        }
    }

    @Test(arguments: [
        ["wal"], ["snapshots"], ["wal", "snapshots"], ["adapters"], ["adapters/orders/wal"],
    ])
    func `a node doesn't start without a part of its folder`(parts: [String]) async throws {
        try await AdapterCluster.with(nodes: 1) { cluster in
            let configuration = try cluster.configuration(1)
            func sum(adding number: Int64) async throws -> Int64 {
                let node = try KraftMultiRaft(configuration)
                try await node.start()
                try await cluster.openGroups(on: node)
                let sum = try await node.group("apart", of: Counter.self).propose(number)
                await node.shutdown()
                return sum
            }
            func move(isBack: Bool) throws {
                for (place, part) in parts.enumerated() {
                    let here = "\(configuration.dataDirectory)/\(part)"
                    let away = "\(configuration.dataDirectory)/away-\(place)"
                    try FileManager.default.moveItem(
                        atPath: isBack ? away : here, toPath: isBack ? here : away)
                }
            }
            #expect(try await sum(adding: 5) == 5)
            try move(isBack: false)
            let error = await #expect(throws: KraftError.self) { try await sum(adding: 100) }
            #expect(error?.code == .storage && error?.message.contains("missing") == true)
            try move(isBack: true)
            #expect(try await sum(adding: 1) == 6)
        }
    }
}
