import Foundation
import Kraft
import KraftCache
import KraftClient
import KraftKeyValueService
import KraftSQLite

/// The longest lease of a lock.
let day = Duration.seconds(86_400)

/// One node, and its clients.
func useNode() async throws {
    let folder = NSTemporaryDirectory() + "/kraft-release-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    installTracer()
    let node = try await Node.start(1, in: folder)[0]
    let client = try KraftClient(seeds: [node.kraft.clientAddress!], requestTimeout: timeout)
    try await useFeeds(try await client.keyspace("bank", of: Balances.self))
    try await useLocks(node, rival: client)
    client.close()
    try await useCache(node.cache)
    try await usePorts(node)
    try await useOrders(node)
    try await useTraces(node)
    await Node.stop([node])
}

private func useLocks(_ node: Node, rival: KraftClient) async throws {
    @Sendable func pay(with lock: HeldLock, to bank: Keyspace<Balances>) async throws {
        var transaction = SpanningTransaction()
        transaction.require(lock)
        transaction.add(deposit(1, to: "lee"), to: bank)
        try await transaction.commit()
    }
    let first = try await node.kraft.withLock("job", owner: "ada", ttl: day) { lock in
        let holder = try await rival.locks.holder(of: lock.name, after: nil)
        try expect(lock.isHeld && holder?.owner == "ada" && holder?.token == lock.token)
        try await expect(.conflict) { try await rival.withLock("job", wait: .zero) { $0.token } }
        try await pay(with: lock, to: node.bank)
        return lock
    }
    try await Election("job", on: rival, ttl: day) { lock in
        try expect(lock.token > first.token && !first.isHeld)
        try await expect(.conflict) { try await pay(with: first, to: node.bank) }
        try await pay(with: lock, to: rival.keyspace("bank"))
    }.run()
    try expect(try await node.bank.read("lee"), is: 2)
}

private func useCache(_ cache: Cache) async throws {
    let version = try await cache.put("page", "old", ttl: day, if: .absent)
    try await expect(.conflict) { try await cache.put("page", "other", if: .absent) }
    try await cache.put("page", "text", if: .version(version))
    try expect(try await cache.getOrPut("page") { "computed" }, is: "text")
    try expect(try await cache.getOrPut("missing") { "computed" }, is: "computed")
    try await expect(.badRequest) { try await cache.get("page", as: Int.self) }
    try expect(try await cache.expire("missing", after: .milliseconds(1)))
    try await eventually { try await cache.get("missing", as: String.self) == nil }

    try await cache.put(["n1": 1, "n2": 2])
    try expect(try await cache.increment("n2", by: 3), is: 5)
    try expect(try await cache.get(["n1", "n2", "n3"], as: Int.self), is: ["n1": 1, "n2": 5])
    let page = try await cache.scan(prefix: "n", limit: 1, as: Int.self)
    let rest = try await cache.scan(prefix: "n", from: page.next, as: Int.self)
    try expect((page.items + rest.items).map(\.key), is: ["n1", "n2"])
    try expect(try await cache.delete(["n1", "n3"]), is: 1)
    try expect(cache.counts.hits > 0 && cache.counts.misses > 0 && cache.counts.evictions == 0)
}

private func usePorts(_ node: Node) async throws {
    try await KeyValueClient(nodes: [node.http], requestTimeout: timeout)
        .changes(in: .key("n2"), timeout: timeout).delivers(["reset", "n2 [53]", "synced"])
    let commands = "GET n2\r\nOBJECT ENCODING page\r\nWAIT 0 0\r\nSLOWLOG RESET\r\nACL WHOAMI\r\n"
    try await eventually {
        guard let port = await node.keyValueService.redisAddress() else { return false }
        try expect(
            try await exchange(commands + "QUIT\r\n", with: port),
            is: "$1\r\n5\r\n$3\r\nraw\r\n:0\r\n+OK\r\n$7\r\ndefault\r\n+OK\r\n")
        return true
    }
    try await node.kraft.withLock("port", owner: "ada", ttl: day) { _ in
        let request =
            "GET /v1/locks/port HTTP/1.1\r\nHost: \(node.http)\r\nConnection: close\r\n\r\n"
        try await eventually { try await exchange(request, with: node.http).contains(#""ada""#) }
    }
}

private func useOrders(_ node: Node) async throws {
    try await node.awaitMigrations()
    func order(_ cents: Int) async throws -> [Int] {
        try await node.orders.transaction([
            .init(customer: "ada", cents: 5), .init(customer: "zoe", cents: cents),
        ])
    }
    for cents in [0, 1_000] { try await expect(.conflict) { try await order(cents) } }
    try expect(try await order(7), is: [3, 3])
    // The read also waits until the group has applied the commit, which a feed doesn't.
    try expect(try await node.orders.read("zoe").get(), is: ["7 eur"])
    try await node.orders.changedKeys(in: .key("zoe"), timeout: timeout)
        .delivers(["reset", "zoe ()", "synced"])
}
