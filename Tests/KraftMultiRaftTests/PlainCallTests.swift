import Kraft
import KraftCache
import Testing

/// The calls that the simulator lacks: those of plain groups and of caches.
@Suite(.hangLimit)
struct PlainCallTests {
    private typealias Call = @Sendable () async throws -> Void

    private func codeIfCancelled(_ call: @escaping Call) async -> KraftError.Code? {
        await Task { () -> KraftError.Code? in
            withUnsafeCurrentTask { $0?.cancel() }
            do { try await call() } catch { return (error as? KraftError)?.code ?? .badRequest }
            return nil
        }.value
    }

    @Test func `groups and caches refuse calls in a closure and in a cancelled task`() async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) { _ in }
            let group = try await kraft.createGroup("g") { Counter() }
            let cache = try await kraft.cache("pages", .hash(groups: 1))
            let session = try await group.openSession()
            let calls: [Call] = [
                { _ = try await group.propose(1) },
                { _ = try await group.propose([1])[0].get() },
                { _ = try await group.propose(1, session: session) },
                { _ = try await group.read(.sum) },
                { try await cache.put("a", "1") },
                { try await cache.put(["a": "1"]) },
                { try await cache.transaction { $0.put("a", "1") } },
                { _ = try await cache.get("a", as: String.self) },
                { _ = try await cache.get(["a"], as: String.self) },
                { _ = try await cache.getOrPut("a", .local) { "1" } },
            ]
            for call in calls {
                let error = await #expect(throws: KraftError.self) {
                    try await kraft.transaction { _ in try await call() }
                }
                #expect(error?.message.contains("a transaction's closure") == true)
                #expect(await codeIfCancelled(call) == .cancelled)
            }
            #expect(try await group.read(.sum) == 0)
            #expect(try await cache.get("a", as: String.self) == nil)

            // A closure may open a keyspace, and ask for stale answers.
            try await kraft.transaction { transaction in
                let accounts = try await kraft.keyspace("accounts", .hash(groups: 1)) { Balances() }
                _ = try await group.read(.sum, .local)
                _ = try await cache.get("a", as: String.self, .bounded(.seconds(1)))
                try transaction.add(.init(account: "ada", amount: 1), to: accounts)
            }

            let repetition: KraftError.Code? = await codeIfCancelled {
                _ = try await group.proposeIndexed(1, session: session.id, sequence: 1)
            }
            #expect(repetition == .outcomeUnknown)
            #expect(await codeIfCancelled { try await session.close() } == nil)
            #expect(try await group.touchSessions([session.id]) == [session.id])
        }
    }
}
