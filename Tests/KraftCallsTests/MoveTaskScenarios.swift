import KraftCalls
import KraftQueue
import KraftQueueMachine
import KraftTestKit
import Testing

/// The FIFO queue `dead`, and two queues that have it as their dead-letter queue.
private struct Letters {
    static let timeout: Duration = .seconds(20)

    let stage: CallStage
    let queues: KeyspaceQueues

    static func run(
        seed: UInt64 = 1, _ scenario: @escaping @Sendable (Letters) async throws -> Void
    ) throws {
        let definition = try KeyspaceDefinition("queues", .hash(groups: 8)) { QueueShard() }
        try CallStage.run(seed: seed, more: [definition]) { stage in
            let queues = KeyspaceQueues(stage.keyspace("queues", of: QueueShard.self, on: 1))
            for name in ["dead", "alpha", "work"] {
                var settings = QueueSettings()
                (settings.followsSQS, settings.isFIFO) = (true, true)
                if name != "dead" { settings.redrive = .init(queue: "dead", deliveryLimit: 1) }
                try await queues.configure(name, timeout) { _ in settings }
            }
            try await scenario(Letters(stage: stage, queues: queues))
        }
    }

    /// Adds dead letters. The first character of a text is its job group.
    func add(_ texts: [String], from source: String?) async throws {
        let notes: [(name: String, value: [UInt8])] =
            source.map { [("id", Array("\($0):1".utf8)), ("source", Array($0.utf8))] } ?? []
        let jobs: [NewJob] = texts.map { text in
            var job = NewJob(content: JobContent(text: text, notes: notes).bytes)
            (job.key, job.group) = (JobKey(text), JobKey("\(text.prefix(1))").group)
            return job
        }
        // A simulated node takes commands of 32 KiB.
        for start in stride(from: 0, to: jobs.count, by: 100) {
            _ = try await queues.enqueue(
                Array(jobs[start...].prefix(100)), to: "dead", creates: false, Letters.timeout)
        }
    }

    /// Runs a task on one node. No other node takes it up.
    func sendBack() async throws -> Redriven {
        try await queues.redrive("dead", to: nil, Letters.timeout) { _ in }
    }

    func texts(in queue: String) async throws -> [String] {
        let answer = try await queues.keyspace.read(
            .jobs(queue, from: 0, limit: 1_000), timeout: Letters.timeout)
        guard case .jobs(let jobs) = answer else { return [] }
        return jobs.map { JobContent($0.job.content).payload }
    }
}

@Suite struct MoveTaskScenarios {
    @Test(arguments: [nil, "gone"] as [String?])
    func `a letter that stays holds back the rest of its group`(source: String?) throws {
        try Letters.run { letters in
            try await letters.add(["a1"], from: "work")
            try await letters.add(["b1"], from: source)
            try await letters.add(["b2", "a2"], from: "work")
            let result: Redriven = try await letters.sendBack()
            #expect(result.movedCount == 2 && result.failure != nil && !result.isRunning)
            #expect(try await letters.texts(in: "work") == ["a1", "a2"])
            #expect(try await letters.texts(in: "dead") == ["b1", "b2"])
        }
    }

    @Test(arguments: ["alpha", "work"], [1, 2, 3] as [UInt64])
    func `a task doesn't stall, whichever queue commits first`(source: String, seed: UInt64) throws
    {
        try Letters.run(seed: seed) { letters in
            let texts: [String] = (0..<1_000).map { "a\($0)" }
            try await letters.add(texts, from: source)
            let result: Redriven = try await letters.sendBack()
            #expect(result.movedCount == texts.count && !result.isRunning)
            #expect(try await letters.texts(in: source) == texts)
        }
    }

    @Test func `a silent group doesn't make a dead-letter queue an ordinary one`() throws {
        try Letters.run { letters in
            let stage: CallStage = letters.stage
            let sources: [UInt8] = try #require(
                ByteWriter.bytes(of: QueueQuery.sources(of: "dead")))
            stage.intercept = { request, send, reply in
                guard case .read(let query, _, _) = request.work,
                    query.firstRange(of: sources) != nil
                else { return send(reply) }
                reply(NodeAnswer(KraftError(.unavailable, "no leader")))
            }
            let client = KeyspaceQueues(stage.keyspace("queues", of: QueueShard.self, on: nil))
            let error: KraftError? = await stage.error {
                try await client.redrive("dead", to: "work", .seconds(2)) { _ in }
            }
            #expect(error?.code == .unavailable)
        }
    }
}
