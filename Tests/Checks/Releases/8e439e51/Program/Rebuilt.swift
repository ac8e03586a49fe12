import Kraft

private let ports: UInt32 = 7100

/// Loses two nodes of three for good, and with them the directory. Returns the node that is left.
func rebuildDirectory(in folder: String) async throws -> (
    node: KraftMultiRaft, shop: Keyspace<Shop>
) {
    let nodes = try await startNodes(3, in: folder, ports: ports)
    let survivor = nodes[0]
    try await survivor.keepGroupsInPlace()
    let shop = try await openShop(on: survivor)
    _ = try await shop.propose(.add("acme/before", 1))
    try await eventually {
        try await survivor.status(of: "kraft.directory").voters.count == 3
    }
    try await Array(nodes[1...]).each { await $0.shutdown() }

    try await eventually {
        try await survivor.cluster.rebuildDirectory(lost: [2, 3], timeout: timeout)
    }
    try expect(try await survivor.cluster.policy().isBalancing, is: false)
    try await shop.has(["acme/before": 1])
    return (survivor, shop)
}

/// The lost nodes leave, and the rebuilt directory carries out a plan. Returns the running node.
func writeRebuiltDirectory(to folder: String) async throws -> KraftMultiRaft {
    let (survivor, shop) = try await rebuildDirectory(in: folder)
    for lost: NodeID in [2, 3] {
        try await eventually {
            _ = try await survivor.cluster.leave(lost)
            return true
        }
    }
    try await survivor.cluster.isolate(prefix: "acme/", in: "shop", timeout: timeout)
    _ = try await shop.transaction([.add("acme/after", 2), .add("zoe", 3)])
    return survivor
}

/// The directory has its settings and its groups, and carries out plans.
func checkRebuiltDirectory(in folder: String) async throws {
    let node = try await startNodes(3, only: 1, in: folder, ports: ports)[0]
    let shop = try await openShop(on: node)
    try await shop.has(["acme/before": 1, "acme/after": 2, "zoe": 3])
    try expect(try await node.cluster.policy().isBalancing, is: false)
    try await node.cluster.discard(prefix: "acme/", in: "shop", timeout: timeout)
    try await shop.has(["acme/before": 0, "acme/after": 0, "zoe": 3])
    await node.shutdown()
}

/// Its only replica is on the node that survives.
private func openShop(on node: KraftMultiRaft) async throws -> Keyspace<Shop> {
    try await node.keyspace("shop", KeyDivision.range(borders: []), copies: 1) { Shop() }
}
