import KraftCalls
import KraftQueue
import KraftQueueMachine
import KraftTestKit
import Testing

/// Accounts, and the queue `mail`.
private struct Shop {
    static let timeout: Duration = .seconds(20)

    let stage: CallStage

    static func run(_ scenario: @escaping @Sendable (Shop) async throws -> Void) throws {
        let queues = try KeyspaceDefinition("queues", .hash(groups: 2)) { QueueShard() }
        try CallStage.run(more: [queues]) {
            try await scenario(Shop(stage: $0))
        }
    }

    /// - Parameter node: Nil for the client outside the cluster.
    func queues(on node: NodeID?) -> Keyspace<QueueShard> {
        stage.keyspace("queues", of: QueueShard.self, on: node)
    }

    func configure(_ change: (inout QueueSettings) -> Void) async throws {
        var settings = QueueSettings()
        change(&settings)
        try await KeyspaceQueues(queues(on: 1)).configure("mail", Shop.timeout) { _ in settings }
    }

    /// Deposits to an account, and enqueues jobs. Returns nil if that is committed.
    func order(
        _ account: String, amount: Int = 1, jobCount: Int = 1, key: String? = nil,
        reads: Bool = false, on node: NodeID? = 1
    ) async -> KraftError? {
        let accounts: CallStage.Accounts = stage.keyspace("accounts", on: node)
        return await stage.error {
            try await accounts.transaction(timeout: Shop.timeout) { transaction in
                if reads { _ = try await transaction.read(.balance(account), in: accounts) }
                try transaction.add(.init(account: account, amount: amount), to: accounts)
                for _ in 0..<jobCount {
                    try transaction.enqueue(
                        JobRequest(0, idempotencyKey: key), to: "mail", in: queues(on: node))
                }
            }
        }
    }

    /// The payloads in the queue, once all transactions have unlocked their keys.
    func payloads() async throws -> [String] {
        await stage.cluster.sleep(for: .milliseconds(100))
        let answer: QueueAnswer = try await queues(on: 1).read(.jobs("mail", from: 0, limit: 100))
        guard case .jobs(let jobs) = answer else { return [] }
        return jobs.map { JobContent($0.job.content).payload }
    }

    func money() async throws -> Int { try await stage.client.readAll(.total).reduce(0, +) }
}

@Suite struct ClosureJobScenarios {
    @Test(arguments: [1, nil] as [NodeID?])
    func `only the job of the run that commits exists`(node: NodeID?) throws {
        try Shop.run { shop in
            let accounts: CallStage.Accounts = shop.stage.keyspace("accounts", on: node)
            try await shop.configure { $0.rateLimit = .init(capacity: 1, refillRate: 0) }
            #expect(await shop.order("ada", amount: -1, on: node)?.code == .conflict)
            var runs: Int = 0
            try await accounts.transaction { transaction in
                runs += 1
                let balance: Int = try await transaction.read(.balance("ada"), in: accounts)
                if runs == 1 {
                    try await asRival {
                        _ = try await accounts.propose(.init(account: "ada", amount: 7))
                    }
                }
                try transaction.enqueue(JobRequest(balance), to: "mail", in: shop.queues(on: node))
            }
            #expect(runs == 2)
            #expect(try await shop.payloads() == ["7"])
        }
    }

    @Test(arguments: [true, false], [true, false])
    func `closures at once fill a queue exactly to its limit`(limitsRate: Bool, reads: Bool) throws
    {
        try Shop.run { shop in
            try await shop.configure {
                // An empty queue has 512 bytes, and each of these jobs has 134.
                if !limitsRate { $0.sizeLimitBytes = 512 + 5 * 134 }
                if limitsRate { $0.rateLimit = .init(capacity: 5, refillRate: 0) }
            }
            let errors: [KraftError] = await Array(0..<16).mapAtOnce { number in
                let node: NodeID? = [1, 2, 3, nil][number % 4]
                return await shop.order("user\(number)", reads: reads, on: node)
            }.compactMap(\.self)
            #expect(errors.map(\.code) == Array(repeating: .overloaded, count: 11))
            let cause: String = limitsRate ? "the rate limit of mail" : "the queue mail is full"
            #expect(errors.allSatisfy { $0.message.contains(cause) }, "\(errors)")
            #expect(try await shop.payloads().count == 5)
            #expect(try await shop.money() == 5)
        }
    }

    @Test func `a closure's jobs count together, and a duplicate doesn't count`() throws {
        try Shop.run { shop in
            try await shop.configure { $0.rateLimit = .init(capacity: 2, refillRate: 0) }
            #expect(await shop.order("ada", key: "once") == nil)
            #expect(await shop.order("ada", jobCount: 2)?.code == .overloaded)
            #expect(await shop.order("ada") == nil)
            #expect(await shop.order("ada", key: "once") == nil)
            #expect(try await shop.payloads().count == 2)
            #expect(try await shop.money() == 3)
        }
    }

    @Test func `a FIFO queue refuses a closure's job without a key`() throws {
        try Shop.run { shop in
            try await shop.configure { $0.isFIFO = true }
            #expect(await shop.order("ada")?.code == .badRequest)
            #expect(try await shop.money() == 0)
        }
    }

    @Test(arguments: [1, nil] as [NodeID?])
    func `a list of commands obeys the queue's limits`(node: NodeID?) throws {
        try Shop.run { shop in
            try await shop.configure { $0.rateLimit = .init(capacity: 3, refillRate: 0) }
            func enqueue(count: Int) async -> KraftError? {
                await shop.stage.error {
                    var transaction = SpanningTransaction()
                    for _ in 0..<count {
                        try transaction.enqueue(
                            JobRequest(1), to: "mail", in: shop.queues(on: node))
                    }
                    try await transaction.commit()
                }
            }
            #expect(await enqueue(count: 2) == nil)
            #expect(await enqueue(count: 2)?.code == .overloaded)
            #expect(await enqueue(count: 1) == nil)
            #expect(try await shop.payloads().count == 3)
        }
    }
}
