import Kraft
import KraftCache
import KraftKeyValue
import KraftMachines
import Synchronization
import Testing

private struct Page: Codable, BinaryCodable, CacheValue, Equatable {
    var title: String, visits: Int
}

private final class Count: Sendable {
    private let value = Atomic(0)
    var now: Int { value.load(ordering: .relaxed) }
    func raise() { value.add(1, ordering: .relaxed) }
}

@Suite(.hangLimit) struct CacheTests {
    private func code(_ body: () async throws -> Void) async -> KraftError.Code? {
        do { try await body() } catch { return (error as? KraftError)?.code }
        return nil
    }

    @Test func `a large batch is encoded piece by piece, and each piece is stored`() async throws {
        struct Large: CacheValue {
            static let encoded = Count()
            var cacheBytes: [UInt8] {
                Self.encoded.raise()
                return Array(repeating: 7, count: 1 << 20)
            }

            init(cacheBytes: [UInt8]) {}
        }
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let cache = try await kraft.cache("c", .hash(groups: 1))
            let values = Dictionary(
                uniqueKeysWithValues: (1...6).map { ("\($0)", Large(cacheBytes: [])) })
            // On the loop, nothing can be committed between the start of the call and this task's turn.
            try await withTaskExecutorPreference(kraft.taskExecutor) {
                async let put: Void = cache.put(values)
                while Large.encoded.now == 0 { await Task.yield() }
                #expect(Large.encoded.now == 4)
                try await put
            }
            #expect(try await cache.delete(Array(values.keys)) == 6)
        }
    }

    @Test
    func `typed values, conditions, scans and transactions work on any node, through a split`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            var caches: [Cache] = []
            // The third node has no replica.
            for node in nodes {
                caches.append(try await node.cache("pages", .hash(groups: 2), copies: 2))
            }
            let (near, far) = (caches[0], caches[2])
            let page = Page(title: "Über", visits: 1)
            let version = try await far.put("/about", page, if: .absent)
            for consistency in [ReadConsistency.linearizable, .lease, .bounded(.zero)] {
                #expect(try await near.get("/about", consistency) == page)
            }
            #expect(try await far.entry("/about", as: Page.self)?.version == version)
            #expect(await code { try await near.put("/about", page, if: .absent) } == .conflict)
            #expect(await code { try await near.increment("/about") } == .conflict)
            #expect(await code { _ = try await near.get("/about", as: Int.self) } == .badRequest)
            #expect(await code { try await near.put("", "x") } == .badRequest)
            #expect(await code { try await near.put("k", "x", ttl: .zero) } == .badRequest)
            #expect(
                await code { try await near.put("k", [UInt8](repeating: 0, count: 2 << 20)) }
                    == .tooLarge)
            #expect(try await far.delete("/about", if: .version(version)))
            #expect(await code { try await near.put(["": 1, "good": 2]) } == .badRequest)
            #expect(try await near.delete(["good", "missing"]) == 1)
            try await far.put("empty", "", ttl: .seconds(600))
            #expect(try await near.get("empty") == "")
            #expect(try await near.expire("empty", after: .milliseconds(20)))
            try await eventually("the key expires") {
                try await far.get("empty", as: String.self) == nil
            }

            let values = Dictionary(uniqueKeysWithValues: (10..<60).map { ("n/\($0)", $0) })
            try await far.put(values)
            try await near.put("other", "text")
            try await nodes[0].cluster.split("pages.1").wait(timeout: HangLimit.step)
            #expect(try await far.get(Array(values.keys) + ["missing"]) == values)
            var (scanned, cursor) = ([Int](), Cache.Cursor?.none)
            repeat {
                let found = try await far.scan(prefix: "n/", from: cursor, limit: 20, as: Int.self)
                (scanned, cursor) = (scanned + found.items.map(\.value), found.next)
            } while cursor != nil
            #expect(scanned == Array(10..<60))

            var accounts: [Keyspace<Balances>] = []
            for node in nodes {
                accounts.append(
                    try await node.keyspace("accounts", .hash(groups: 1)) { Balances() })
            }
            func order() async throws {
                try await far.transaction {
                    $0.require("order", .absent)
                    $0.put("order", "pears")
                    for key in values.keys { $0.increment(key, by: 100) }
                    $0.add(.init(account: "ada", amount: 5), to: accounts[2])
                }
            }
            try await order()
            #expect(await code(order) == .conflict)
            #expect(try await near.get(Array(values.keys)) == values.mapValues { $0 + 100 })
            #expect(try await accounts[0].read("ada") == 5)

            try await far.backup(to: cluster.folder + "/backup")
            var copies: [Cache] = []
            for node in nodes {
                copies.append(try await node.cache("copy", .prefix(["n/"]), whenFull: .refuse))
            }
            try await copies[1].restore(from: cluster.folder + "/backup")
            #expect(try await copies[0].delete(Array(values.keys) + ["missing"]) == 50)
            #expect(try await near.increment("n/10") == 111)
            #expect(
                await code { _ = try await nodes[0].cache("copy", .prefix(["n/"])) } == .conflict)
            #expect(
                await code { _ = try await nodes[0].cache("accounts", .hash(groups: 1)) }
                    == .conflict)
            #expect(await nodes[0].cluster.health().warnings.contains { $0.contains("two voters") })
        }
    }

    @Test func `a sealed store commits no transaction, also after a snapshot or a split`() throws {
        let context = ApplyContext(index: LogIndex(1), time: .zero)
        var (store, restored, write) = (KeyValueStore(), KeyValueStore(), Transaction())
        write.add(.increment(try #require(KeyBytes("a"))))
        #expect(store.applyOrSeal(.seal, at: context) == .finished)
        let isRestored = restored.unpack(store.packed())
        var child = restored.split(off: KeyPart(allOf: .key))
        #expect(isRestored && child.applyOrSeal(.atomic(write), at: context) == .locked)
    }

    @Test
    func `getOrPut computes once for all tasks and handles, and shares errors and cancellation`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { $0.placement = .automatic }
            let handles = [try await kraft.cache("pages"), try await kraft.cache("pages")]
            let (computed, mayEnd, isCancelled) = (Count(), Flag(), Flag())
            let tasks = (0..<50).map { number in
                Task {
                    try await handles[number % 2].getOrPut("slow", ttl: .seconds(600)) {
                        computed.raise()
                        try await eventually("the computation may end") { mayEnd.isSet }
                        return "value"
                    }
                }
            }
            try await eventually("all tasks have missed") {
                handles[0].counts.misses == 50 && computed.now > 0
            }
            mayEnd.set()
            for task in tasks { #expect(try await task.value == "value") }
            #expect(computed.now == 1)
            #expect(try await handles[0].getOrPut("slow") { "other" } == "value")

            let failure = KraftError(.forbidden, "no")
            #expect(
                await code { let _: Int = try await handles[0].getOrPut("key") { throw failure } }
                    == .forbidden)
            let abandoned = Task {
                try await handles[0].getOrPut("key") {
                    computed.raise()
                    defer { isCancelled.set() }
                    try await Task.sleep(for: .seconds(600))
                    return 1
                }
            }
            try await eventually("the computation begins") { computed.now == 2 }
            abandoned.cancel()
            #expect(await code { _ = try await abandoned.value } == .cancelled)
            try await eventually("the computation is cancelled") { isCancelled.isSet }
            #expect(try await handles[0].getOrPut("key") { 2 } == 2)

            try await kraft.deleteKeyspace("pages").wait(timeout: HangLimit.step)
            #expect(try await kraft.cache("pages").get("key", as: Int.self) == nil)
            #expect(await code { try await handles[0].put("key", 3) } == .notFound)
        }
    }
}
