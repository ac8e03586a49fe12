import Kraft
import KraftSQLite

extension Format7 {
    /// One entry of a discard deletes 500 keys.
    private static let leavers = (100..<620).map { "gone/\($0)" }

    static func write(to folder: String) async throws {
        try await writeLastingPasses(to: folder)
        let survivor = try await writeRebuiltDirectory(to: folder + "/rebuilt")
        let nodes = try await Node.start(3, in: folder + "/nodes")
        let node = nodes[0]
        try await node.kraft.cluster.schemaPlan(of: "passes").wait(timeout: timeout)
        try await node.till.openSession(session, ttl: day)
        try await writeOnce(through: node)
        try await write(half: 0, through: node)
        try await deleteKeyspaces(nodes.map(\.kraft))
        try await nodes[1].kraft.takeSnapshots(of: groups(of: nodes[1]))
        try await write(half: 1, through: nodes[1])
        try await writeTenants(through: node)
        try await node.kraft.takeSnapshots(
            of: groups(of: node).filter { !["shop.1", "shop.2"].contains($0) })

        _ = try await node.shop.propose(.hold("acme/soon", milliseconds: 5_000, .refund))
        try await node.kraft.backup(of: node.shop, to: folder + "/shop", timeout: timeout)
        try await node.kraft.backup(of: node.ledger, to: folder + "/ledger", timeout: timeout)
        try await node.kraft.backup(of: node.tenants, to: folder + "/tenants", timeout: timeout)
        try await node.kraft.backup(of: node.passes, to: folder + "/passes", timeout: timeout)
        try await node.kraft.backup(of: node.boxes, to: folder + "/boxes", timeout: timeout)
        // A node writes its replay notes half a second after the last command.
        try await Task.sleep(for: .seconds(2))
        try await leaveClosureOpen(on: node)
        try await node.kraft.takeSnapshots(of: ["shop.1", "shop.2"])
        try await writeLateRows(through: node)
        withExtendedLifetime(survivor) {}
    }

    private static func groups(of node: Node) async -> [String] {
        await node.kraft.status().groups.map(\.name.string)
    }

    private static func writeLastingPasses(to folder: String) async throws {
        let nodes = try await startNodes(3, in: folder + "/nodes")
        let passes = try await nodes.each {
            try await $0.keyspace("passes", .range(borders: [])) { LastingPasses() }
        }
        try await nodes[0].keepGroupsInPlace()
        for name in ["short", "long"] { _ = try await passes[0].propose(name) }
        try expect(try await passes[0].read("short"), is: true)
        try await nodes.each { await $0.shutdown() }
    }

    private static func writeOnce(through node: Node) async throws {
        _ = try await node.shop.propose(.add("acme/seats", 100))
        try expect(try await node.shop.read(.both("the/one", "the/other")), is: 0)
        _ = try await node.ledger.propose(Payment(account: "acme/base", cents: 100))
        _ = try await node.alarms.propose("alarm")
        _ = try await node.boxes.propose(.set("box/bad", -1))
        try await eventually { try await node.boxes.read("box/bad", .local) == -1 }
        // The first snapshot fails, and sets the record aside.
        try await node.kraft.takeSnapshots(of: ["boxes.1"])
    }

    private static func write(half: Int, through node: Node) async throws {
        let (shop, ledger) = (node.shop, node.ledger)
        try await checkSession(node, half: half)

        _ = try await shop.propose(.add("ada", 4))
        try expect(try await transferAfterStaleRead(from: "ada", to: "zoe", in: shop), is: 5)
        try await node.kraft.transaction { transaction in
            let sum = try await transaction.read(.sum(prefix: "acme/"), in: shop)
            try transaction.add(.add("sum \(half)", sum), to: shop)
        }
        try await expect(.badRequest) { try await shop.propose(.copy("ada", from: "zoe")) }
        try await expect(.conflict) {
            try await shop.transaction([.add("zoe", 1), .add("ada", -1)])
        }

        let never = Int(millennium.components.seconds) * 1_000
        _ = try await shop.propose(.hold("acme/never \(half)", milliseconds: never, .refund))
        // From then on, the sum of the prefix is refused.
        for number in 0..<2 where half == 1 {
            _ = try await shop.propose(.hold("acme/stuck \(number)", milliseconds: 1, .failure))
        }
        _ = try await shop.propose(.hold("acme/brief", milliseconds: 1, .renewal))
        try await eventually { try await shop.read(.count("acme/brief")) == 0 }

        try await overtakeQueries(in: shop)

        try await pay("ada", theCountOf: "zoe", through: node)
        _ = try await ledger.transaction([
            Payment(account: "acme/match", cents: 1, matching: "acme/base"),
            Payment(account: "zoe", cents: 1),
        ])
        try await expect(.badRequest) {
            try await ledger.propose(Payment(account: "zoe", cents: -99))
        }
        try await expect(.badRequest) {
            try await ledger.propose(Payment(account: "zoe", cents: 1, matching: "ada"))
        }

        for name in ["short \(half)", "long \(half)"] { _ = try await node.passes.propose(name) }
        _ = try await node.boxes.propose(.set("box/first \(half)", 1))
        _ = try await node.boxes.propose(.share("box/second \(half)", from: "box/first \(half)"))
        _ = try await node.boxes.propose(.raise("box/second \(half)"))
        try await expect(.badRequest) { try await node.boxes.propose(.set("box/worse", -1)) }
    }

    /// Transactions lock two keys in turn, so that queries of both keys must reserve them.
    private static func overtakeQueries(in shop: Keyspace<Shop>) async throws {
        let reader = Task {
            while !Task.isCancelled { _ = try await shop.read(.both("busy/a", "busy/b")) }
        }
        defer { reader.cancel() }
        try await ["busy/a", "busy/b", "busy/a", "busy/b"].each { key in
            for _ in 0..<10 {
                _ = try await shop.transaction([.add(key, 1), .add("with " + key, 1)])
            }
        }
    }

    /// SQLite's files lack these commands, so each node replays them. Together they change no sum.
    private static func writeLateRows(through node: Node) async throws {
        try await expect(.badRequest) {
            try await node.ledger.propose(Payment(account: "zoe", cents: 1, matching: "ada"))
        }
        try await node.kraft.transaction { transaction in
            let base = try await transaction.read("acme/base", in: node.ledger).get()
            try transaction.add(
                Payment(account: "acme/late", cents: 0, matching: "acme/base"), to: node.ledger)
            try transaction.add(Payment(account: "acme/base", cents: -base), to: node.ledger)
            try transaction.add(Payment(account: "zoe", cents: 0), to: node.ledger)
        }
    }

    private static func writeTenants(through node: Node) async throws {
        let (tenants, cluster) = (node.tenants, node.kraft.cluster)
        try await (leavers + ["back/old", "kept/a", "other"]).each {
            try await tenants.propose(.add($0, 1))
        }
        for prefix in ["back/", "gone/", "kept/"] {
            try await cluster.isolate(prefix: prefix, in: "tenants", timeout: timeout)
        }
        for prefix in ["back/", "gone/"] {
            try await cluster.discard(prefix: prefix, in: "tenants", timeout: timeout)
        }
        try await cluster.isolate(prefix: "back/", in: "tenants", timeout: timeout)
        _ = try await tenants.propose(.add("back/new", 1))
    }

    private static func deleteKeyspaces(_ nodes: [KraftMultiRaft]) async throws {
        for name in ["deleted", "discarded", "reused"] {
            _ = try await nodes.each { try await $0.smallShop(name) }[0].propose(.add("old", 1))
            if name == "discarded" {
                try await nodes.each { try await $0.discardKeyspace(name) }
            } else {
                try await nodes[0].deleteKeyspace(name).wait(timeout: timeout)
            }
            for node in nodes {
                try await eventually {
                    await !node.status().groups.contains { $0.name.string == name + ".1" }
                }
            }
        }
        _ = try await nodes.each { try await $0.smallShop("reused") }[0].propose(.add("new", 1))
    }

    /// Leaves a closure in its second run, which has locks and a hold on a range.
    private static func leaveClosureOpen(on node: Node) async throws {
        let shop = node.shop
        let (runs, run) = AsyncStream<Void>.makeStream()
        Task {
            var isFirstRun = true
            try await shop.transaction { transaction in
                let sum = try await transaction.read(.sum(prefix: "open/"), in: shop)
                if isFirstRun {
                    _ = try await Task.detached { try await shop.propose(.add("open/stale", 1)) }
                        .value
                } else {
                    run.yield()
                    try await Task.sleep(for: day)
                }
                isFirstRun = false
                try transaction.add(.add("ada", 1_000 + sum), to: shop)
                try transaction.add(.add("open/locked", 1_000), to: shop)
            }
        }
        _ = await runs.first { _ in true }
        // This node may be a follower, which applies the locks later.
        try await Task.sleep(for: .milliseconds(300))
    }

    /// Loses two nodes of three for good, and with them the directory. Returns the node that is
    /// left.
    private static func rebuildDirectory(in folder: String) async throws -> (
        node: KraftMultiRaft, shop: Keyspace<Shop>
    ) {
        let nodes = try await startNodes(3, in: folder, ports: 7100)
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

    /// The lost nodes leave, and the rebuilt directory carries out a plan. Returns the running
    /// node.
    private static func writeRebuiltDirectory(to folder: String) async throws -> KraftMultiRaft {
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
}
