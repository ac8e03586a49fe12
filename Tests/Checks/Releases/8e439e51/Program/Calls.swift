import Kraft
import KraftClient
import KraftSQLite

func useCalls(in folder: String) async throws {
    let nodes = try await Node.start(3, in: folder)
    let node = nodes[0]
    try await node.kraft.keepGroupsInPlace()
    try await useClosures(node)
    try await useRefusals(node)
    try await useFootprints(node)
    try await useDeadlines(node)
    try await useTenants(node)
    try await expect(.conflict) { try await node.kraft.cluster.rebuildDirectory() }
    try await nodes.each { await $0.kraft.shutdown() }
    try expect(try await thrown { try await node.shop.read(.count("ada")) }.reason, is: .closed)
}

private func useClosures(_ node: Node) async throws {
    let (shop, ledger) = (node.shop, node.ledger)
    _ = try await shop.propose(.add("ada", 10))
    let reply: InteractiveTransaction.PendingReply<Int> = try await node.kraft.transaction {
        (transaction: InteractiveTransaction) in
        let half = try await transaction.read(.count("ada"), in: shop) / 2
        try transaction.add(.add("ada", -half), to: shop)
        return try transaction.add(.add("zoe", half), to: shop)
    }
    try expect(try reply.get(), is: 5)
    try expect(try await transferAfterStaleRead(from: "ada", to: "zoe", in: shop), is: 6)
    try await shop.has(["ada": 0, "zoe": 11])

    try await expect(.badRequest) {
        try await shop.transaction(timeout: timeout) { transaction in
            try transaction.add(.add("ada", 1), to: shop)
            return try await transaction.read(.count("ada"), in: shop)
        }
    }

    let client = try KraftClient(seeds: [node.kraft.clientAddress!], requestTimeout: timeout)
    defer { client.close() }
    let outside = try await client.keyspace("shop", of: Shop.self)
    try await client.transaction { transaction in
        let count = try await transaction.read(.count("zoe"), in: outside)
        try transaction.add(.add("bob", count), to: outside)
    }
    try expect(try await outside.report(.total), is: [11, 11])

    try await pay("ada", theCountOf: "zoe", through: node)
    try expect(
        try await ledger.report(nil, timeout: timeout).map { try $0.get() }.sorted(), is: [0, 11])
}

/// Moves all of a counter, which is raised by one after the closure's first read. Returns the amount.
func transferAfterStaleRead(from source: String, to target: String, in shop: Keyspace<Shop>)
    async throws -> Int
{
    var isFirstRun = true
    return try await shop.transaction { transaction in
        let count = try await transaction.read(.count(source), in: shop)
        if isFirstRun { _ = try await shop.propose(.add(source, 1)) }
        isFirstRun = false
        try transaction.add(.add(source, -count), to: shop)
        try transaction.add(.add(target, count), to: shop)
        return count
    }
}

/// One closure reads records and SQL, and writes SQL.
func pay(_ account: String, theCountOf key: String, through node: Node) async throws {
    try await node.kraft.transaction { transaction in
        let count = try await transaction.read(.count(key), in: node.shop)
        _ = try await transaction.read("zoe", in: node.ledger).get()
        try transaction.add(Payment(account: account, cents: count), to: node.ledger)
    }
}

private func useRefusals(_ node: Node) async throws {
    let alone = try await thrown { try await node.shop.propose(.add("zoe", -99)) }
    try expect(alone.code == .badRequest && alone.reason == .refused && alone.commandIndex == nil)
    try expect(alone.refusal(as: Refusal.self), is: .soldOut(left: 11))
    try expect(alone.refusal(as: Int.self), is: nil)

    let second = try await thrown {
        try await node.shop.transaction([.add("ada", 1), .add("zoe", -99)])
    }
    try expect(second.code == .conflict && second.commandIndex == 1)
    try expect(second.refusal(as: Refusal.self), is: .soldOut(left: 11))

    let sql = try await thrown {
        try await node.ledger.propose(Payment(account: "ada", cents: -99))
    }
    try expect(sql.refusal(as: Refusal.self), is: .soldOut(left: 11))
}

private func useFootprints(_ node: Node) async throws {
    try await expect(.badRequest) { try await node.shop.propose(.copy("ada", from: "zoe")) }
    try await expect(.badRequest) { try await node.shop.read(.both("ada", "zoe")) }
    try await expect(.badRequest) {
        try await node.ledger.propose(Payment(account: "ada", cents: 0, matching: "zoe"))
    }
    _ = try await node.shop.propose(.copy("the/one", from: "the/other"))
    try await expect(.conflict) {
        try await node.kraft.cluster.split("shop.2", at: "the/ot").wait(timeout: timeout)
    }
    try expect(try await node.alarms.propose("alarm"), is: true)
    try await node.finds(.advanceRefused)
}

private func useDeadlines(_ node: Node) async throws {
    _ = try await node.shop.propose(.add("acme/seats", 5))
    try expect(try await node.shop.propose(.hold("acme/ada", milliseconds: 1, .renewal)), is: 4)
    try await eventually { try await node.shop.read(.count("acme/seats")) == 5 }
    try await node.shop.has(["acme/ada": 0, "acme/ada-renewals": 1])
    try expect(try await node.shop.read(.sum(prefix: "acme/")), is: 6)
}

private func useTenants(_ node: Node) async throws {
    let cluster = node.kraft.cluster
    _ = try await node.tenants.transaction([.add("acme/a", 1), .add("globex/a", 2)])
    try await expect(.notFound) { try await cluster.discard(prefix: "acme/", in: "tenants") }
    try await cluster.isolate(prefix: "acme/", in: "tenants", timeout: timeout)
    try await cluster.discard(prefix: "acme/", in: "tenants", timeout: timeout)
    try await node.tenants.has(["acme/a": 0, "globex/a": 2])
}
