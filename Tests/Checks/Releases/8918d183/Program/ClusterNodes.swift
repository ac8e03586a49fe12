import Kraft
import KraftKeyValue

/// Manages three nodes without placement, through the protocol that real and simulated nodes share.
func useClusterNodes(in folder: String) async throws {
    let real = try await startNodes(3, in: folder, isPlaced: false)
    let nodes: [any KraftClusterNode] = real
    try await real.each { try await $0.createGroup("tally") { Tally<First>() } }
    try await real.each { try await $0.createGroup("whole") { KeyValueStore() } }
    try await real.each { try await $0.createGroup("kv") { KeyValueStore() } }
    try expect(try await !nodes[0].initializeCluster())
    try await useKeyspaces(nodes)
    try await useParts(nodes)
    try await useMembers(nodes)
    try await real.each { await $0.shutdown() }
}

private func useKeyspaces(_ nodes: [any KraftClusterNode]) async throws {
    let division = KeyDivision.range(borders: ["m"])
    let banks = try await nodes.each { node in
        [
            try await node.keyspace("a", division, copies: 3) { Bank<First>() },
            try await node.keyspace("b", division, settings: KeyspaceSettings()) { Bank<First>() },
        ]
    }
    let lazy = try await nodes.each {
        try await $0.keyspace(onDemand: "c", .hash(groups: 1)) { Bank<First>() }
    }
    try expect(lazy[0].current == nil)
    for bank in banks[0] {
        try expect(
            try await bank.transaction([deposit(1, to: "ada"), deposit(2, to: "zoe")]), is: [1, 2])
    }
    try await nodes[0].split("a.2", at: "t").finished()
    let tail = KeyPart(.key, from: Array("p".utf8), to: Array("t".utf8))!
    try await eventually {
        try await nodes[0].move(tail, from: "a.2", to: "a.1").finished()
        return true
    }
    try await eventually {
        try await nodes[0].merge("a.2", into: "a.1").finished()
        return true
    }
    try expect(
        try await banks[1][0].all(Int.self, in: .prefix(""), limit: 9).map(\.value), is: [1, 2])
    try await expect(.notImplemented) { try await nodes[0].deleteKeyspace("b") }
    try await nodes.each { try await $0.discardKeyspace("b") }
    try await expect(.notFound) { try await nodes[0].status(of: "b.1") }

    let router = try Router.hash(groups: [GroupName("kv")!])
    try await nodes.each {
        _ = try await $0.adoptKeyspace("kv", first: router, of: KeyValueStore.self)
    }
}

private func useParts(_ nodes: [any KraftClusterNode]) async throws {
    let (all, upper) = (KeyPart(allOf: .key), KeyPart(.key, from: Array("m".utf8))!)
    try await nodes[0].own(all, by: "whole")
    try expect(try await nodes[0].middle(of: all, in: "whole"), is: nil)
    try await nodes[0].split("whole", off: upper, into: "upper", at: .first)
    try await eventually {
        await nodes[1].claims().contains { $0.group.string == "upper" && $0.part == upper }
    }
}

private func useMembers(_ nodes: [any KraftClusterNode]) async throws {
    let node = nodes[0]
    try expect(await node.status().format, is: .newest)
    try expect(await node.metrics().keys.contains { $0.string == "tally" })
    try await node.limitMigrations(bytesPerSecond: 64 << 20)
    try await nodes[1].setInfo("second")
    try await eventually { await node.peers().contains { $0.node == 2 && $0.info == "second" } }

    // Node 9 never runs, so it doesn't catch up.
    try await node.join(9, address: "127.0.0.1:7009")
    var started: ChangeID?
    try await eventually {
        started = try await node.changeMembers(of: "tally", add: [.init(9, .voter)])
        return true
    }
    let change = started!
    try expect(try await node.status(of: change).id, is: change)
    try expect(await node.changes().contains { $0.id == change })
    try await eventually {
        // Only the leader can cancel.
        for other in nodes { try? await other.cancel(change) }
        return try await node.state(of: change) == .abandoned
    }
    try await node.leave(9)

    try await eventually {
        try await node.transferLeadership(of: "tally", to: 2)
        return true
    }
    let term = try await node.status(of: "tally").term
    try await nodes[1].stepDown("tally")
    try await eventually {
        if try await node.status(of: "tally").term > term { return true }
        try await node.forceElection("tally")
        return false
    }
    try await node.removeGroup("tally")
    try await expect(.notFound) { try await node.status(of: "tally") }
}
