import Testing

@testable import KraftKeyspaces
@testable import KraftMultiRaft

@Suite("Transactions over several keyspaces")
struct SpanningTransactionTests {
    private static let timeLimit = HangLimit.step

    private func open(
        _ kraft: KraftMultiRaft
    ) async throws -> (cash: Keyspace<Accounts>, debts: Keyspace<Accounts>) {
        (
            try await kraft.keyspace("cash", .range(borders: ["m"])) { Accounts() },
            try await kraft.keyspace("debts", .hash(groups: 2)) { Accounts() }
        )
    }

    private func balance(_ name: String, _ keyspace: Keyspace<Accounts>) async throws -> Int {
        try await keyspace.read(.balance(name), timeout: Self.timeLimit)
    }

    @Test func `a transaction that is repeated while its node shuts down ends`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let (cash, _) = try await open(try await cluster.start(1))
            let end = Flag()
            await withTaskGroup { tasks in
                for _ in 0..<4 {
                    tasks.addTask {
                        while !end.isSet {
                            _ = try? await cash.transaction([.init(account: "x")])
                            // Once the node has ended, a call fails without giving the thread up.
                            try? await Task.sleep(for: .microseconds(100))
                        }
                    }
                }
                await cluster.stop(1)
                end.set()
            }
            let error = await #expect(throws: KraftError.self) {
                try await cash.transaction([.init(account: "x")])
            }
            #expect(error?.code == .unavailable)
        }
    }

    /// A coordinator locks `x` in `debts`, commits in `cash`, and dies.
    private func abandon(_ cash: Keyspace<Accounts>, _ debts: Keyspace<Accounts>) async throws {
        for keyspace in [cash, debts] { _ = try await balance("x", keyspace) }
        let caller = cash.onLoop.caller
        let own = try #require(KeyBytes("x"))
        let other = try #require(KeyBytes(KeyspaceSpan.qualified(own.bytes, by: "debts")))
        let head = TransactionHead(
            id: TransactionID(process: 1, number: 1), primary: own, deadline: .never)
        func share(_ key: KeyBytes) -> Transaction {
            var share = Transaction()
            share.add(ByteWriter.bytes(of: Accounts.Deposit(account: "x")) ?? [], on: key)
            return share
        }
        let steps: [(TransactionCommand, KeyBytes)] = [
            (.prepare(head, share(other)), other),
            (.decide(head, others: [other], share(own)), own),
        ]
        for (command, key) in steps {
            let answer: TransactionCoordinator.Answer = await caller.onLoop(or: .stale) { then in
                let span = KeyspaceSpan([cash, debts].map { caller.lane(of: $0.table) })
                caller.send(command, to: span.route(key.bytes), of: span, then: then)
            }
            guard case .reply(.done) = answer else { throw KraftError(.conflict, "\(answer)") }
        }
    }

    @Test func `deleting the home keyspace loses no change to the other`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) {
                ($0.placement, $0.requestTimeout) = (.automatic, Self.timeLimit)
            }
            let (cash, debts) = try await open(kraft)
            _ = try await debts.readAll(.total)
            try await abandon(cash, debts)
            let plan = try await kraft.deleteKeyspace("cash")
            // The lock is gone when the call returns. A local read wouldn't wait for it.
            #expect(try await debts.read(.balance("x"), .local) == 1)
            try await plan.wait(timeout: Self.timeLimit)
        }
    }

    @Test func `a sealed keyspace takes no writes, but its backup does`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let (cash, debts) = try await open(kraft)
            _ = try await cash.propose(.init(account: "x"), timeout: Self.timeLimit)
            try await cash.onLoop.seal(deadline: .now + Self.timeLimit)
            var loan = SpanningTransaction()
            for keyspace in [cash, debts] { loan.add(.init(account: "x"), to: keyspace) }
            await #expect(throws: KraftError.self) { try await loan.commit(timeout: .seconds(1)) }
            await #expect(throws: KraftError.self) {
                try await cash.propose(.init(account: "x"), timeout: .milliseconds(200))
            }
            #expect(try await [balance("x", cash), balance("x", debts)] == [1, 0])
            try await kraft.backup(of: cash, to: "\(cluster.folder)/backup")
            let copy = try await kraft.keyspace("copy", .hash(groups: 1)) { Accounts() }
            try await kraft.restore(copy, from: "\(cluster.folder)/backup")
            #expect(try await copy.propose(.init(account: "x"), timeout: Self.timeLimit) == 2)
        }
    }

    @Test func `a backup of one keyspace has what was committed in the other`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let (cash, debts) = try await open(kraft)
            _ = try await debts.readAll(.total, timeout: Self.timeLimit)
            try await abandon(cash, debts)
            try await kraft.backup(of: debts, to: "\(cluster.folder)/backup")
            let copy = try await kraft.keyspace("copy", .hash(groups: 1)) { Accounts() }
            try await kraft.restore(copy, from: "\(cluster.folder)/backup")
            #expect(try await balance("x", copy) == 1)
        }
    }
}
