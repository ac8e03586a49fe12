import Foundation
import KraftMultiRaft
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
