import Kraft
import KraftCache
import KraftClient
import Testing

/// Balances whose commands run on a worker.
private struct SlowBalances: RecordStateMachine {
    static var appliesOffLoop: Bool { true }
    var records = Records<Int>()

    static func key(of deposit: Balances.Deposit) -> String { deposit.account }
    mutating func apply(_ deposit: Balances.Deposit, at context: ApplyContext) -> Int {
        records[deposit.account, default: 0] += deposit.amount
        return records[deposit.account, default: 0]
    }
    func answer(_ account: String) -> Int? { records[account] }
}

/// The next events of a feed, without their versions.
private func next<Value>(_ count: Int, of feed: inout ChangeFeed<Value>.AsyncIterator) async throws
    -> [String]
{
    var lines: [String] = []
    while lines.count < count, let batch = try await feed.next() {
        lines += batch.events.map {
            switch $0 {
            case .put(let key, let value, _): "\(key)=\(value)"
            case .delete(let key, _): "-\(key)"
            case .reset, .synced: "\($0)"
            }
        }
    }
    return lines
}

/// Feeds and locks on real nodes. What they decide is tested in the simulator.
@Suite(.hangLimit) struct CoordinationTests {
    @Test func `a client follows records on workers through a split, and a cache shows expiry`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { $0.clientListen = "127.0.0.1:0" }
            let accounts = try await kraft.keyspace("accounts", .range(borders: [])) {
                SlowBalances()
            }
            for name in ["a1", "a9", "b"] {
                _ = try await accounts.propose(.init(account: name, amount: 1))
            }
            let client = try KraftClient(seeds: [try #require(kraft.clientAddress)])
            let outside = try await client.keyspace("accounts", of: SlowBalances.self)
            var feed = outside.changes(of: Int.self, in: .prefix("a")).makeAsyncIterator()
            #expect(try await next(4, of: &feed) == ["reset", "a1=1", "a9=1", "synced"])
            _ = try await accounts.propose(.init(account: "a9", amount: 1))
            try await kraft.beginSplit("accounts.1", at: "a5").finished()
            _ = try await accounts.propose(.init(account: "a9", amount: 1))
            #expect(try await next(2, of: &feed) == ["a9=2", "a9=3"])
            #expect(
                try await outside.scan(of: Int.self, in: .prefix("a")).records.map(\.value) == [
                    1, 3,
                ])

            let cursor = try await accounts.changes(prefix: "a").first { _ in true }?.cursor
            let wrong = await #expect(throws: KraftError.self) {
                try await accounts.changes(prefix: "b", after: cursor).first { _ in true }
            }
            #expect(wrong?.code == .badRequest)
            let plain = try await kraft.keyspace("plain", .hash(groups: 1)) { Accounts() }
            let unfollowed = await #expect(throws: KraftError.self) {
                try await plain.changes(of: Int.self).first { _ in true }
            }
            #expect(unfollowed?.code == .notImplemented)

            let cache = try await kraft.cache("pages", .hash(groups: 2))
            var pages = cache.changes(as: String.self, after: .now).makeAsyncIterator()
            #expect(try await pages.next()?.events == [])
            try await cache.put("p", "x", ttl: .milliseconds(20))
            #expect(try await next(2, of: &pages) == ["p=x", "-p"])
        }
    }

    @Test func `a reader is reset when its keyspace was deleted and created again`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { $0.placement = .automatic }
            let old = try await kraft.keyspace("accounts", .hash(groups: 1)) { Balances() }
            _ = try await old.propose(.init(account: "a", amount: 1))
            let cursor = try await old.changes(after: .now).first { _ in true }?.cursor
            try await kraft.deleteKeyspace("accounts").wait()
            let accounts = try await kraft.keyspace("accounts", .hash(groups: 1)) { Balances() }
            _ = try await accounts.propose(.init(account: "b", amount: 2))
            var feed = accounts.changes(after: cursor).makeAsyncIterator()
            #expect(try await next(3, of: &feed) == ["reset", "b=2", "synced"])
        }
    }

    @Test func `a key that other keyspaces can't name may be fenced, but can't decide for them`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { _ in }
            let cache = try await kraft.cache("pages", .hash(groups: 1))
            let accounts = try await kraft.keyspace("accounts", .hash(groups: 1)) { Balances() }
            let key = String(repeating: "k", count: 4_096)
            try await kraft.withLock("pages") { lock in
                try await cache.transaction {
                    $0.require(lock)
                    $0.put(key, "fenced")
                }
            }
            let refusal = await #expect(throws: KraftError.self) {
                try await cache.transaction {
                    $0.put(key, "paid")
                    $0.add(.init(account: "ada", amount: 1), to: accounts)
                }
            }
            #expect(refusal?.message.contains("at most 4074 bytes") == true)
            #expect(try await cache.get(key, as: String.self) == "fenced")
        }
    }

    @Test(arguments: [KraftConfiguration.Placement.manual, .automatic])
    func `one of the processes that offer a job runs it, and a lock fences writes`(
        placement: KraftConfiguration.Placement
    ) async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var nodes: [KraftMultiRaft] = []
            for node: NodeID in [1, 2, 3] {
                nodes.append(
                    try await cluster.start(node) {
                        ($0.clientListen, $0.placement) = ("127.0.0.1:0", placement)
                    })
            }
            // The other nodes' programs make no call for locks.
            let first = try await nodes[0].withLock("billing", owner: "first") { [nodes] lock in
                let busy = await #expect(throws: KraftError.self) {
                    try await nodes[0].withLock("billing", wait: .milliseconds(50)) { _ in }
                }
                #expect(busy?.code == .conflict && lock.isHeld)
                return lock
            }
            let all = try await withThrowingTaskGroup { tasks in
                for node in nodes {
                    tasks.addTask {
                        try await node.keyspace("accounts", .hash(groups: 1)) { Balances() }
                    }
                }
                return try await tasks.reduce(into: []) { $0.append($1) }
            }
            let accounts = try await nodes[0].keyspace("accounts", .hash(groups: 1)) { Balances() }
            var late = SpanningTransaction()
            late.add(.init(account: "ada", amount: 1), to: accounts)
            late.require(first)
            let fenced: SpanningTransaction = late
            let refusal = await #expect(throws: KraftError.self) { try await fenced.commit() }
            #expect(refusal?.message.contains("the token doesn't have the lock") == true)
            #expect(try await all[0].read("ada") == nil)

            let client = try KraftClient(seeds: nodes.compactMap(\.clientAddress))
            let providers: [any LockProvider] = [nodes[1], client]
            let candidates = providers.enumerated().map { index, provider in
                Task {
                    try await Election("billing", on: provider, owner: "\(index)") { _ in
                        try await Task.sleep(for: .seconds(3_600))
                    }.run()
                }
            }
            defer { for candidate in candidates { candidate.cancel() } }
            let leader = try #require(await nodes[2].locks.holder(of: "billing", after: nil))
            #expect(leader.token > first.token)
            candidates[try #require(Int(leader.owner))].cancel()
            var found = try await client.locks.holder(of: "billing", after: leader)
            // The lock is free for a moment if the other candidate wasn't in the queue yet.
            if found == nil { found = try await client.locks.holder(of: "billing", after: nil) }
            let successor = try #require(found)
            #expect(successor.owner != leader.owner && successor.token > leader.token)
        }
    }
}
