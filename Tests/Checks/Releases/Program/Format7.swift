import Kraft
import KraftSQLite

/// Reads closures, deadlines and deletions, as the releases from format 7 on have stored them. The
/// writer makes the same calls twice, once for each half. Node 1 has snapshots from the very end,
/// and node 2 from between the halves. Node 3 replays both halves.
///
///     till     a plain group whose session remembers typed refusals
///     shop     closures, refused footprints, links by a command and by a query, reserved keys,
///              holds that have expired, fail to expire, are due soon or never are, and a
///              closure that has locks
///     ledger   SQL in closures, patches of commands that read other keys, and refusals
///     tenants  isolated prefixes, of which one was discarded, and one discarded and isolated again
///     passes   records that expire from a migration on
///     alarms   an advance that is undone
///     boxes    objects that two keys don't share, and a record that is set aside
///     deleted, discarded, reused    keyspaces that were deleted
///     rebuilt  another cluster, whose directory was rebuilt
///
/// Up to 0.8.0, the writer declared no partition key. `Shop`, `Ledger` and `Boxes` declare theirs in
/// place.
///
/// No result depends on the date: a deadline is either seconds or a thousand years away.
enum Format7 {
    static let session = SessionID(7)

    static func check(_ folder: String) async throws {
        async let folders: Void = checkFolders(folder)
        async let backups: Void = checkBackups(folder)
        async let rebuilt: Void = checkRebuiltDirectory(in: folder + "/rebuilt")
        _ = try await (folders, backups, rebuilt)
    }

    private static func checkFolders(_ folder: String) async throws {
        let first = try await Node.start(3, in: folder + "/nodes")
        try await checkReplicas(first)
        try await checkPartitions(first[0])
        try await checkDeletedKeyspaces(first.map(\.kraft))
        try await first.each { await $0.kraft.shutdown() }

        // This start reads what the first one has left.
        let second = try await Node.start(3, in: folder + "/nodes")
        try await checkReplicas(second)
        try await checkChanges(second[2])
        try await second.each { await $0.kraft.shutdown() }
    }

    private static func checkBackups(_ folder: String) async throws {
        let node = try await Node.start(1, in: folder + "/restored", ports: 7200)[0]
        _ = try await node.kraft.restore(node.shop, from: folder + "/shop", timeout: timeout)
        _ = try await node.kraft.restore(node.ledger, from: folder + "/ledger", timeout: timeout)
        _ = try await node.kraft.restore(node.tenants, from: folder + "/tenants", timeout: timeout)
        _ = try await node.kraft.restore(node.passes, from: folder + "/passes", timeout: timeout)
        _ = try await node.kraft.restore(node.boxes, from: folder + "/boxes", timeout: timeout)
        try await eventually { try await node.shop.read(.count("acme/soon")) == 0 }
        try await checkKeyspaces(node, .linearizable)
        try await checkPartitions(node)
        try await node.kraft.cluster.isolate(prefix: "kept/", in: "tenants", timeout: timeout)
        try await checkChanges(node)
        await node.kraft.shutdown()
    }

    /// Each node must have come to the same state, from its own snapshots and log.
    private static func checkReplicas(_ nodes: [Node]) async throws {
        try await eventually { try await nodes[0].shop.read(.count("acme/soon")) == 0 }
        try await checkKeyspaces(nodes[0], .linearizable)
        try await nodes[0].shop.has(["open/stale": 1, "open/locked": 0])
        for half in 0..<2 { try await checkSession(nodes[half], half: half) }
        try expect(try await nodes[0].till.read(.count("cash")), is: 10)
        try expect(
            try await nodes[0].alarms.read(["alarm", "rung"]).map { try $0.get() },
            is: [true, false])
        for node in nodes {
            try await eventually {
                try await checkKeyspaces(node, .local)
                try expect(try await node.ledger.read("acme/late", .local).get(), is: 100)
                return true
            }
            let groups = await node.kraft.status().groups
            try expect(groups.filter { $0.halt != nil || $0.divergence != nil }.map(\.name), is: [])
        }
    }

    /// Sends the two commands of a half, which have no effect if the session remembers them.
    static func checkSession(_ node: Node, half: Int) async throws {
        let (sequence, cash) = (UInt64(2 * half + 1), 5 * (half + 1))
        let sale = try await node.till.proposeIndexed(
            .add("cash", 5), session: session, sequence: sequence)
        try expect(sale.reply, is: cash)
        let error = try await thrown {
            try await node.till.proposeIndexed(
                .add("cash", -cash - 1), session: session, sequence: sequence + 1)
        }
        try expect(error.refusal(as: Refusal.self), is: .soldOut(left: cash))
    }

    private static func checkKeyspaces(_ node: Node, _ consistency: ReadConsistency) async throws {
        try await node.shop.has(
            [
                "ada": 0, "zoe": 10, "sum 0": 100, "sum 1": 101, "acme/seats": 96, "acme/soon": 0,
                "acme/never 0": 1, "acme/never 1": 1, "acme/brief": 0, "acme/brief-renewals": 2,
                "busy/a": 40, "busy/b": 40, "with busy/a": 40, "with busy/b": 40,
            ], consistency)
        // The holds that fail to expire are still there, so reading them is refused.
        for key in ["acme/stuck 0", "acme/stuck 1"] where consistency == .linearizable {
            let error = try await thrown { try await node.shop.read(.count(key)) }
            try expect(error.code == .badRequest && error.message.contains(key))
        }
        try await node.tenants.has(["back/new": 1, "kept/a": 1, "other": 1], consistency)
        try expect(try await node.tenants.readAll(.total, consistency).reduce(0, +), is: 3)

        let accounts = await node.ledger.read(["ada", "acme/match", "zoe"], consistency)
        try expect(try accounts.map { try $0.get().get() }, is: [15, 202, 2])
        let names = ["short", "short 0", "short 1", "long", "long 0", "long 1"]
        let passes = await node.passes.read(names, consistency)
        try expect(try passes.map { try $0.get() }, is: names.map { $0.hasPrefix("long") })
        let keys = ["box/first 0", "box/second 0", "box/first 1", "box/second 1", "box/worse"]
        let boxes = await node.boxes.read(keys, consistency)
        try expect(try boxes.map { try $0.get() }, is: [1, 2, 1, 2, nil])
        try await expect(.badRequest) { try await node.boxes.read("box/bad", consistency) }
    }

    /// No split parts the keys that calls have used together.
    private static func checkPartitions(_ node: Node) async throws {
        for (group, key) in [("shop.1", "acme/p"), ("shop.2", "the/ot"), ("ledger.1", "acme/c")] {
            let error = try await thrown {
                try await node.kraft.cluster.split(group, at: key).wait(timeout: timeout)
            }
            try expect(error.code, is: .conflict)
        }
    }

    private static func checkDeletedKeyspaces(_ nodes: [KraftMultiRaft]) async throws {
        try await ["deleted", "discarded", "reused"].each { name in
            let shop = try await nodes.each { try await $0.smallShop(name) }[0]
            try await shop.has(["old": 0, "new": name == "reused" ? 1 : 0])
        }
    }

    /// The data takes further calls of each kind.
    private static func checkChanges(_ node: Node) async throws {
        try expect(try await transferAfterStaleRead(from: "zoe", to: "ada", in: node.shop), is: 11)
        try await pay("zoe", theCountOf: "ada", through: node)
        try expect(try await node.ledger.report(nil).map { try $0.get() }.sorted(), is: [13, 317])
        _ = try await node.shop.propose(.remove("acme/stuck 0"))
        _ = try await node.shop.propose(.hold("acme/brief", milliseconds: 1, .refund))
        try await eventually { try await node.shop.read(.count("acme/brief")) == 0 }
        try await node.shop.has(["acme/seats": 96, "acme/stuck 0": 0])

        try await expect(.badRequest) { try await node.boxes.propose(.set("box/worse", -1)) }
        _ = try await node.boxes.propose(.set("box/bad", 3))
        try expect(try await node.boxes.read("box/bad"), is: 3)
        try await node.kraft.cluster.discard(prefix: "kept/", in: "tenants", timeout: timeout)
        try expect(try await node.tenants.report(.total).reduce(0, +), is: 2)
    }

    /// The directory has its settings and its groups, and carries out plans.
    private static func checkRebuiltDirectory(in folder: String) async throws {
        let node = try await startNodes(3, only: [1], in: folder, ports: 7100)[0]
        let shop = try await openShop(on: node)
        try await shop.has(["acme/before": 1, "acme/after": 2, "zoe": 3])
        try expect(try await node.cluster.policy().isBalancing, is: false)
        try await node.cluster.discard(prefix: "acme/", in: "shop", timeout: timeout)
        try await shop.has(["acme/before": 0, "acme/after": 0, "zoe": 3])
        await node.shutdown()
    }

    /// Its only replica is on the node that survives.
    static func openShop(on node: KraftMultiRaft) async throws -> Keyspace<Shop> {
        try await node.keyspace("shop", .range(borders: []), copies: 1) { Shop() }
    }
}
