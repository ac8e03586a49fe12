import KraftControl
import KraftCoordination
import KraftKeyspaces
import KraftQueue
import KraftQueueMachine
import KraftTestKit
import Testing

/// Calls in a transaction's closure, and in a cancelled task.
@Suite struct PlainCallScenarios {
    private typealias Call = @Sendable () async throws -> Void

    /// All ways to write a ticket.
    private static func writes(by caller: Keyspace<Tickets>) async throws -> [Call] {
        let (add, session) = (Tickets.Add(key: "a"), try await caller.openSession())
        return [
            { _ = try await caller.propose(add) },
            { _ = try await caller.propose([add])[0].get() },
            { try await caller.transaction([add, .init(key: "z")]) },
            { try await caller.transaction { _ = try $0.add(add, to: caller) } },
            { try await session.transaction([add], number: 1) },
            {
                var spanning = SpanningTransaction(beside: caller.onLoop)
                spanning.add(add, to: caller)
                let outcome = await spanning.commit(
                    after: Transaction(), in: nil, timeout: .seconds(5))
                if let error = outcome.error { throw error }
            },
        ]
    }

    /// The error with which the call ends in a cancelled task.
    private static func errorIfCancelled(_ call: @escaping Call) async -> KraftError? {
        await Environment.spawn { () -> KraftError? in
            withUnsafeCurrentTask { $0?.cancel() }
            do { try await call() } catch {
                return error as? KraftError ?? KraftError(.badRequest, "\(error)")
            }
            return nil
        }.value
    }

    private static func queues(_ cluster: SimulatedCluster) async throws -> TaskQueues {
        TaskQueues(try await cluster.keyspace("queues", .hash(groups: 1)) { QueueShard() }.on(1))
    }

    @Test(arguments: [false, true])
    func `a plain call fails its closure at once, even if the closure catches the error`(
        isOnClient: Bool
    ) throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            let caller = isOnClient ? tickets.onClient : tickets.on(2)
            let (queues, locks) = (try await Self.queues(cluster), cluster.node(1).locks)
            let reads: [Call] = [
                { _ = try await caller.read("a") },
                { _ = try await caller.read("a", .lease) },
                { _ = try await caller.read(["a", "z"])[0].get() },
                { _ = try await caller.readAll("") },
                { _ = try await caller.report("") },
                { _ = try await caller.scan(of: Tickets.Ticket.self) },
            ]
            let writes: [Call] =
                try await Self.writes(by: caller) + [
                    { try await queues.enqueue(JobRequest(1), to: "mail") },
                    { _ = try await queues.lease(from: "mail", wait: .seconds(3)) },
                    { try await locks.withLock("billing") { _ in } },
                ]
            let start = cluster.now
            for (calls, remedy) in [(reads, "transaction.read"), (writes, "transaction.add")] {
                for call in calls {
                    let error = await #expect(throws: KraftError.self) {
                        try await caller.transaction {
                            try? await call()
                            try $0.add(.init(key: "k"), to: caller)
                        }
                    }
                    #expect(error?.code == .badRequest && error?.message.contains(remedy) == true)
                }
            }
            #expect(cluster.now - start < .seconds(1))
            #expect(try await caller.readAll("") == [0, 0, 0])
            #expect(try await queues.names() == [])
        }
    }

    @Test(arguments: [false, true])
    func `a closure may ask for stale answers, which don't wait for its own locks`(
        isOnClient: Bool
    ) throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            let caller = isOnClient ? tickets.onClient : tickets.on(2)
            try await caller.transaction([.init(key: "b"), .init(key: "z")])
            let start = cluster.now
            var runs = 0
            try await caller.transaction {
                runs += 1
                let seen = try await $0.read("a", in: caller)
                if runs == 1 { try await asRival { _ = try await caller.propose(.init(key: "a")) } }
                #expect(try await caller.read("a", .local) <= 1)
                #expect(try await caller.read("a", .bounded(.milliseconds(1))) <= 1)
                try $0.add(.init(key: "a", amount: seen), to: caller)
            }
            #expect(cluster.now - start < .milliseconds(100))
            #expect(try await caller.read("a") == 2 && runs == 2)
        }
    }

    @Test func `a task of a closure is refused only if the closure waits for it`() throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            let caller = tickets.on(1)
            let outliving: Task<Int?, Never> = try await caller.transaction {
                let task = Task(executorPreference: Environment.simulated) {
                    try? await caller.propose(.init(key: "a"))
                }
                await cluster.sleep(for: .milliseconds(50))
                try $0.add(.init(key: "z"), to: caller)
                return task
            }
            #expect(await outliving.value == 1)
            let error = await #expect(throws: KraftError.self) {
                try await caller.transaction(timeout: .seconds(1)) {
                    async let seen: Int = caller.read("a")
                    try $0.add(.init(key: "z", amount: try await seen), to: caller)
                }
            }
            #expect(error?.code == .badRequest)
            #expect(try await caller.read("z") == 1)
        }
    }

    @Test(arguments: [false, true])
    func `no write begins in a cancelled task`(isOnClient: Bool) throws {
        try Tickets.run(plan: Tickets.calm) { _, tickets in
            let caller = isOnClient ? tickets.onClient : tickets.on(2)
            for write in try await Self.writes(by: caller) {
                #expect(await Self.errorIfCancelled(write)?.code == .cancelled)
            }
            #expect(try await caller.readAll("") == [0, 0, 0])
        }
    }

    @Test func `a repetition in a cancelled task has an unknown outcome`() throws {
        try Tickets.run(plan: Tickets.calm) { _, tickets in
            let session = try await tickets.on(1).openSession()
            let write: Call = { try await session.transaction([.init(key: "a")], number: 1) }
            try await write()
            #expect(await Self.errorIfCancelled(write)?.code == .outcomeUnknown)
            try await write()
            #expect(try await tickets.on(1).read("a") == 1)
        }
    }

    @Test func `a cancelled task gives its jobs back, and enqueues none for a waiting worker`()
        throws
    {
        try SimulatedCluster.run(plan: Tickets.calm) { cluster in
            let queues = try await Self.queues(cluster)
            try await queues.enqueue([JobRequest(1), JobRequest(2)], to: "mail")
            let jobs = try await queues.lease(from: "mail", count: 2)
            #expect(await Self.errorIfCancelled { try await queues.ack([jobs[0]]) } == nil)
            #expect(await Self.errorIfCancelled { try await queues.nack([jobs[1]]) } == nil)
            #expect(try await queues.stats(of: "mail").leased == 0)

            let worker = Environment.spawn {
                try? await queues.lease(from: "other", wait: .seconds(1))
            }
            await cluster.sleep(for: .milliseconds(100))
            let error = await Self.errorIfCancelled {
                try await queues.enqueue(JobRequest(3), to: "other")
            }
            #expect(error?.code == .cancelled)
            #expect(await worker.value?.count == 0)
        }
    }
}
