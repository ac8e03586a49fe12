import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls
import KraftTestKit
import Testing

@testable import KraftSwarm

private struct Counters: RecordStateMachine {
    struct Add: Codable, BinaryCodable { var key: String, amount: Int }
    var records = Records<Int>()

    static func key(of add: Add) -> String { add.key }
    static func key(of query: String) -> String? { query }
    func answer(_ key: String) -> Int { records[key] ?? 0 }

    mutating func apply(_ add: Add, at context: ApplyContext) -> Int {
        records[add.key, default: 0] += add.amount
        return records[add.key, default: 0]
    }
}

private let (low, high) = (KeyBytes(Array("a".utf8))!, KeyBytes(Array("z".utf8))!)

extension SimulatedCluster {
    /// The whole state in a backup, and how many transactions it had to end.
    fileprivate func backUp<Machine: SplittableStateMachine & TransactionalState & Sendable>(
        _ keyspace: String, _ make: @escaping @Sendable () -> Machine
    ) async throws -> (whole: Machine, openCount: Int) {
        let files = MemoryBackup()
        _ = try await ClusterBackup([(backupNodes(of: keyspace), files)], timeout: .seconds(30))
            .run()
        let contents = try files.contents(make)
        let whole = try #require(contents.loads(for: [KeyPart(allOf: .key)]).first?.machine)
        return (whole, contents.openTransactionCount)
    }

    /// Runs `body` after a backup's first look, and before its first pause. Loses the client's steps of
    /// transactions that `isLost` picks.
    fileprivate func beforePause(
        losing isLost: @escaping (TransactionCommand, _ group: String) -> Bool,
        _ body: @escaping @Sendable () async throws -> Void
    ) {
        nonisolated(unsafe) var waiting: [() -> Void]? = []
        client.intercept = { [unowned self] node, request, send, reply in
            if case .transact(let bytes, _, _, _) = request.work,
                let step = bytes.withUnsafeBytes({ TransactionCommand($0) }),
                isLost(step, request.group)
            {
                return simulation.after(.milliseconds(5)) {
                    reply(NodeAnswer(KraftError(.outcomeUnknown, "the command is lost")))
                }
            }
            guard case .backup(let bytes) = request.work,
                case .pause? = try? BackupRequest(encoded: bytes), waiting != nil
            else { return send(reply) }
            waiting?.append { self.client.ask(node, request, then: reply) }
            guard waiting?.count == 1 else { return }
            Environment.spawn {
                do { try await body() } catch { self.simulation.report((.liveness, "\(error)")) }
                for resend in waiting.take() ?? [] { resend() }
            }
        }
    }
}

@Suite struct BackupScenarios {
    private static let routing = KeyspaceRouting.range(borders: ["h", "p"])

    @Test(arguments: [false, true])
    func `a backup has all of a transaction that another keyspace decides`(isMoving: Bool) throws {
        try SimulatedCluster.run(plan: "1 nodes=3", timeLimit: .seconds(30)) { cluster in
            let accounts = try await cluster.keyspace("accounts", Self.routing) { Counters() }
            let rates = try await cluster.keyspace("rates", .hash(groups: 1)) { Counters() }
            _ = try await accounts.onClient.readAll("")
            cluster.beforePause { step, group in
                if case .finish(_, true, _) = step { group == "accounts.2" } else { false }
            } _: {
                try await rates.onClient.transaction { transaction in
                    // A group that is only read wouldn't decide.
                    try transaction.add(.init(key: "rate", amount: 1), to: rates.onClient)
                    try transaction.add(.init(key: "a", amount: -1), to: accounts.onClient)
                    try transaction.add(.init(key: "k", amount: 1), to: accounts.onClient)
                }
                guard isMoving else { return }
                let part = try #require(KeyPart(.key, from: Array("j".utf8)))
                    .subtracting(#require(KeyPart(.key, from: Array("p".utf8))))
                _ = try await cluster.node(1).move(part, from: "accounts.2", to: "accounts.3")
                while cluster.nodes.allSatisfy({
                    cluster.simulation.status(of: "accounts.2", on: $0)?.handsOver == nil
                }) { await cluster.sleep(for: .microseconds(100)) }
            }
            let saved = try await cluster.backUp("accounts") { TransactionalMachine(Counters()) }
            #expect(["a", "k"].map(saved.whole.machine.answer) == [-1, 1])
        }
    }

    @Test func `a slow transaction of the keyspace itself doesn't stop a backup`() throws {
        try SimulatedCluster.run(plan: "1 nodes=3", timeLimit: .seconds(30)) { cluster in
            let accounts = try await cluster.keyspace("accounts", Self.routing) { Counters() }
            _ = try await accounts.onClient.readAll("")
            cluster.beforePause { step, _ in
                if case .finish(_, true, _) = step { true } else { false }
            } _: {
                try await accounts.onClient.transaction([
                    .init(key: "a", amount: -1), .init(key: "k", amount: 1),
                ])
            }
            let saved = try await cluster.backUp("accounts") { TransactionalMachine(Counters()) }
            #expect(saved.openCount == 1)
            #expect(["a", "k"].map(saved.whole.machine.answer) == [-1, 1])
        }
    }

    private static func withStore(
        _ test: @escaping @Sendable (SimulatedCluster, LoopKeyspace) async throws -> Void
    ) throws {
        let store = try KeyspaceDefinition(adopting: "store", .range(borders: ["h"])) {
            KeyValueStore()
        }
        let cluster = SimulatedCluster(try #require(Plan(text: "1 nodes=3")), keyspaces: [store])
        let report = cluster.run(counting: Counts()) {
            await cluster.sleep(for: .seconds(3))
            try await test(cluster, cluster.process(of: 1).keyspace("store"))
        }
        #expect(report.violations.isEmpty)
    }

    private static func appendToBothGroups(of store: LoopKeyspace) async -> Bool {
        var transaction = Transaction()
        transaction.add(.append(low, value: [1]))
        transaction.add(.append(high, value: [1]))
        let outcome = await store.perform(transaction, in: nil, timeout: .seconds(5))
        return if case .committed = outcome { true } else { false }
    }

    @Test func `a backup fails no transaction, even of a caller that reports overload`() throws {
        try Self.withStore { cluster, store in
            async let failures = Array(0..<3).mapAtOnce { _ in
                var failures = 0
                for _ in 0..<15 where await !Self.appendToBothGroups(of: store) { failures += 1 }
                return failures
            }
            for _ in 0..<10 {
                let saved = try await cluster.backUp("store") { KeyValueStore() }.whole
                #expect(saved.value(of: low) == saved.value(of: high))
            }
            #expect(await failures == [0, 0, 0])
        }
    }

    @Test func `a backup has all of a flush or nothing`() throws {
        try Self.withStore { cluster, store in
            @Sendable func flush(_ step: FlushHold.Step, _ key: String) async {
                await withUnsafeContinuation { continuation in
                    store.execute {
                        store.propose(
                            step.command(id: 1, database: nil).bytes, on: Array(key.utf8),
                            timeout: .seconds(2), ClosureCall { _ in continuation.resume() })
                    }
                }
            }
            #expect(await Self.appendToBothGroups(of: store))
            await cluster.sleep(for: .milliseconds(100))
            for key in ["a", "z"] { await flush(.acquire, key) }
            await flush(.clear, "a")
            Environment.spawn {
                await cluster.sleep(for: .milliseconds(500))
                await flush(.clear, "z")
                for key in ["a", "z"] { await flush(.release, key) }
            }
            let saved = try await cluster.backUp("store") { KeyValueStore() }.whole
            #expect(saved.stateSize?.keyCount == 0)
        }
    }
}
