import Foundation
import Kraft
import KraftSQLite

// `write` makes the same calls twice, once for each half. Node 1 has snapshots from the very end,
// and node 2 from between the halves. Node 3 replays both halves. All have replay notes.
//
//     till     a plain group whose session remembers typed refusals
//     shop     closures, refused footprints, links by a command and by a query, reserved keys, holds that have
//              expired, fail to expire, are due soon or never are, and a closure that has locks
//     ledger   SQL in closures, patches of commands that read other keys, and refusals
//     tenants  isolated prefixes, of which one was discarded, and one discarded and isolated again
//     passes   records that expire from a migration on
//     alarms   an advance that is undone
//     boxes    objects that two keys don't share, and a record that is set aside
//     deleted, discarded, reused    keyspaces that were deleted
//     rebuilt  another cluster, whose directory was rebuilt
//
// No result depends on the date: a deadline is either seconds or a thousand years away.

private let session = SessionID(7)
/// One entry of a discard deletes 500 keys.
private let leavers = (100..<620).map { "gone/\($0)" }

// MARK: Writing

func write(to folder: String) async throws {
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

private func groups(of node: Node) async -> [String] {
    await node.kraft.status().groups.map(\.name.string)
}

private func writeLastingPasses(to folder: String) async throws {
    let nodes = try await startNodes(3, in: folder + "/nodes", ports: 7000)
    let passes = try await nodes.each {
        try await $0.keyspace("passes", KeyDivision.range(borders: [])) { LastingPasses() }
    }
    try await nodes[0].keepGroupsInPlace()
    for name in ["short", "long"] { _ = try await passes[0].propose(name) }
    try expect(try await passes[0].read("short"), is: true)
    try await nodes.each { await $0.shutdown() }
}

private func writeOnce(through node: Node) async throws {
    _ = try await node.shop.propose(.add("acme/seats", 100))
    try expect(try await node.shop.read(.both("the/one", "the/other")), is: 0)
    _ = try await node.ledger.propose(Payment(account: "acme/base", cents: 100))
    _ = try await node.alarms.propose("alarm")
    _ = try await node.boxes.propose(.set("box/bad", -1))
    try await eventually { try await node.boxes.read("box/bad", .local) == -1 }
    // The first snapshot fails, and sets the record aside.
    try await node.kraft.takeSnapshots(of: ["boxes.1"])
}

private func write(half: Int, through node: Node) async throws {
    let (shop, ledger) = (node.shop, node.ledger)
    try await checkSession(node, half: half)

    _ = try await shop.propose(.add("ada", 4))
    try expect(try await transferAfterStaleRead(from: "ada", to: "zoe", in: shop), is: 5)
    try await node.kraft.transaction { transaction in
        let sum = try await transaction.read(.sum(prefix: "acme/"), in: shop)
        try transaction.add(.add("sum \(half)", sum), to: shop)
    }
    try await expect(.badRequest) { try await shop.propose(.copy("ada", from: "zoe")) }
    try await expect(.conflict) { try await shop.transaction([.add("zoe", 1), .add("ada", -1)]) }

    let never = Int(millennium.components.seconds) * 1_000
    _ = try await shop.propose(.hold("acme/never \(half)", milliseconds: never, .refund))
    _ = try await shop.propose(.hold("acme/stuck \(half)", milliseconds: 1, .failure))
    _ = try await shop.propose(.hold("acme/brief", milliseconds: 1, .renewal))
    try await eventually { try await shop.read(.count("acme/brief")) == 0 }

    try await overtakeQueries(in: shop)

    try await pay("ada", theCountOf: "zoe", through: node)
    _ = try await ledger.transaction([
        Payment(account: "acme/match", cents: 1, matching: "acme/base"),
        Payment(account: "zoe", cents: 1),
    ])
    try await expect(.badRequest) { try await ledger.propose(Payment(account: "zoe", cents: -99)) }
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
private func overtakeQueries(in shop: Keyspace<Shop>) async throws {
    let reader = Task {
        while !Task.isCancelled { _ = try await shop.read(.both("busy/a", "busy/b")) }
    }
    defer { reader.cancel() }
    try await ["busy/a", "busy/b", "busy/a", "busy/b"].each { key in
        for _ in 0..<10 { _ = try await shop.transaction([.add(key, 1), .add("with " + key, 1)]) }
    }
}

/// SQLite's files lack these commands, so each node replays them. Together they change no sum.
private func writeLateRows(through node: Node) async throws {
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

private func writeTenants(through node: Node) async throws {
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

private func deleteKeyspaces(_ nodes: [KraftMultiRaft]) async throws {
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
private func leaveClosureOpen(on node: Node) async throws {
    let shop = node.shop
    let (runs, run) = AsyncStream<Void>.makeStream()
    Task {
        var isFirstRun = true
        try await shop.transaction { transaction in
            let sum = try await transaction.read(.sum(prefix: "open/"), in: shop)
            if isFirstRun {
                _ = try await shop.propose(.add("open/stale", 1))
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

// MARK: Checking

func check(_ folder: String) async throws {
    async let folders: Void = checkFolders(folder)
    async let backups: Void = checkBackups(folder)
    async let rebuilt: Void = checkRebuiltDirectory(in: folder + "/rebuilt")
    _ = try await (folders, backups, rebuilt)
}

private func checkFolders(_ folder: String) async throws {
    let first = try await Node.start(3, in: folder + "/nodes")
    try await checkReplicas(first)
    try await checkLinks(first[0])
    try await checkDeletedKeyspaces(first.map(\.kraft))
    try await first.each { await $0.kraft.shutdown() }

    // This start reads what the first one has left.
    let second = try await Node.start(3, in: folder + "/nodes")
    try await checkReplicas(second)
    try await checkChanges(second[2])
    try await second.each { await $0.kraft.shutdown() }
}

private func checkBackups(_ folder: String) async throws {
    let node = try await Node.start(1, in: folder + "/restored", ports: 7200)[0]
    _ = try await node.kraft.restore(node.shop, from: folder + "/shop", timeout: timeout)
    _ = try await node.kraft.restore(node.ledger, from: folder + "/ledger", timeout: timeout)
    _ = try await node.kraft.restore(node.tenants, from: folder + "/tenants", timeout: timeout)
    _ = try await node.kraft.restore(node.passes, from: folder + "/passes", timeout: timeout)
    _ = try await node.kraft.restore(node.boxes, from: folder + "/boxes", timeout: timeout)
    try await eventually { try await node.shop.read(.count("acme/soon")) == 0 }
    try await checkKeyspaces(node, .linearizable)
    try await checkLinks(node)
    try await node.kraft.cluster.isolate(prefix: "kept/", in: "tenants", timeout: timeout)
    try await checkChanges(node)
    await node.kraft.shutdown()
}

/// Each node must have come to the same state, from its own snapshots and log.
private func checkReplicas(_ nodes: [Node]) async throws {
    try await eventually { try await nodes[0].shop.read(.count("acme/soon")) == 0 }
    try await checkKeyspaces(nodes[0], .linearizable)
    try await nodes[0].shop.has(["open/stale": 1, "open/locked": 0])
    for half in 0..<2 { try await checkSession(nodes[half], half: half) }
    try expect(try await nodes[0].till.read(.count("cash")), is: 10)
    try expect(
        try await nodes[0].alarms.read(["alarm", "rung"]).map { try $0.get() }, is: [true, false])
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
private func checkSession(_ node: Node, half: Int) async throws {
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

private func checkKeyspaces(_ node: Node, _ consistency: ReadConsistency) async throws {
    try await node.shop.has(
        [
            "ada": 0, "zoe": 10, "sum 0": 100, "sum 1": 101, "acme/seats": 96, "acme/soon": 0,
            "acme/never 0": 1, "acme/never 1": 1, "acme/stuck 0": 1, "acme/stuck 1": 1,
            "acme/brief": 0, "acme/brief-renewals": 2, "busy/a": 40, "busy/b": 40,
            "with busy/a": 40, "with busy/b": 40,
        ], consistency)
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

private func checkLinks(_ node: Node) async throws {
    for (group, key) in [("shop.1", "acme/p"), ("shop.2", "the/ot"), ("ledger.1", "acme/c")] {
        let error = try await thrown {
            try await node.kraft.cluster.split(group, at: key).wait(timeout: timeout)
        }
        try expect(error.code, is: .conflict)
    }
}

private func checkDeletedKeyspaces(_ nodes: [KraftMultiRaft]) async throws {
    try await ["deleted", "discarded", "reused"].each { name in
        let shop = try await nodes.each { try await $0.smallShop(name) }[0]
        try await shop.has(["old": 0, "new": name == "reused" ? 1 : 0])
    }
}

/// The data takes further calls of each kind.
private func checkChanges(_ node: Node) async throws {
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
