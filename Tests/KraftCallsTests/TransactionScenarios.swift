import KraftCalls
import KraftTestKit
import Testing

@testable import KraftKeyspaces

@Suite("Transactions, their sessions and their locks")
struct TransactionScenarios {
    private func transfer(_ amount: Int, from: String, to: String) -> [CallAccounts.Deposit] {
        [.init(account: from, amount: -amount), .init(account: to, amount: amount)]
    }

    @Test func `a refused command is named, and the others have no effect`() throws {
        try CallStage.run { stage in
            let accounts = stage.accounts(on: 1)
            _ = try await accounts.propose(.init(account: "a", amount: 5))
            for (to, rest) in [("b", 3), ("z", 1)] {
                #expect(
                    try await accounts.transaction(transfer(2, from: "a", to: to)) == [rest, 2])
                let error = await stage.error {
                    try await accounts.transaction(transfer(3, from: to, to: "a"))
                }
                #expect(error?.code == .conflict && error?.message == "commands[0] was refused: -1")
            }
            #expect(try await accounts.readAll(.total) == [3, 0, 2])
            #expect(try await accounts.transaction([]) == [])
            let long = CallAccounts.Deposit(account: String(repeating: "x", count: 5_000))
            #expect(
                await stage.error { try await accounts.transaction([long]) }?.code == .badRequest)
        }
    }

    @Test func `the same key in two keyspaces is two keys, and all change or none`() throws {
        try CallStage.run { stage in
            let (cash, debts) = (stage.accounts(on: 1), stage.keyspace("debts", on: 1))
            var loan = SpanningTransaction()
            let first = loan.add(.init(account: "x", amount: 5), to: cash)
            let second = loan.add(.init(account: "x", amount: 7), to: debts)
            loan.add(.init(account: "a", amount: 1), to: cash)
            let replies = try await loan.commit()
            #expect(try [first, second].map { try replies.reply(to: $0) } == [5, 7])

            var payment = SpanningTransaction()
            for keyspace in [debts, cash] {
                payment.add(.init(account: "x", amount: -6), to: keyspace)
            }
            let error = await stage.error { try await payment.commit() }
            #expect(error?.code == .conflict && error?.message == "commands[1] was refused: -1")
            #expect(try await [cash.read(.balance("x")), debts.read(.balance("x"))] == [5, 7])

            var long = SpanningTransaction()
            long.add(.init(account: "x"), to: cash)
            long.add(.init(account: String(repeating: "x", count: 4_096)), to: debts)
            let refusal = await stage.error { try await long.commit() }
            #expect(refusal?.message == "commands[1]: its key must have 1 to 4074 bytes")
        }
    }

    // MARK: Sessions

    @Test func `within a session, a transaction takes effect once, however often it is made`()
        throws
    {
        try CallStage.run { stage in
            let accounts = stage.accounts(on: 1)
            _ = try await accounts.propose(.init(account: "a", amount: 3))
            let session = try await accounts.openSession()
            // In one group, and in several.
            for (number, rest, to) in [(1, 2, "b"), (2, 1, "z")] as [(UInt64, Int, String)] {
                for _ in 0..<3 {
                    let commands = transfer(1, from: "a", to: to)
                    #expect(try await session.transaction(commands, number: number) == [rest, 1])
                }
            }
            // The number belongs to the refusal, also when there is enough money.
            for _ in 0..<2 {
                let error = await stage.error {
                    try await session.transaction(transfer(2, from: "a", to: "z"), number: 3)
                }
                #expect(error?.code == .conflict)
                _ = try await accounts.propose(.init(account: "a", amount: 10))
            }
            #expect(try await accounts.readAll(.total) == [22, 0, 1])
        }
    }

    @Test func `a session refuses another transaction under a used number, in any group`() throws {
        try CallStage.run { stage in
            for accounts in [stage.accounts(on: 1), stage.client] {
                let session = try await accounts.openSession()
                // A transaction that isn't sent leaves its number free.
                let illegal = await stage.error {
                    try await session.transaction([.init(account: "")], number: 1)
                }
                #expect(illegal?.code == .badRequest)
                try await session.transaction([.init(account: "a")], number: 1)
                for (account, amount) in [("a", 2), ("z", 1)] {
                    let error = await stage.error {
                        try await session.transaction(
                            [.init(account: account, amount: amount)], number: 1)
                    }
                    #expect(error?.commandRefusal == .usedNumber)
                }
                try await session.transaction([.init(account: "a")], number: 1)
            }
            #expect(try await stage.client.readAll(.total) == [2, 0, 0])
        }
    }

    @Test func `a group refuses another transaction under a used number, also after a split`()
        throws
    {
        try CallStage.run { stage in
            let tag = SessionTag(session: SessionID(7), sequence: 1)
            let accounts = stage.accounts(on: 1)
            try await accounts.onLoop.change(
                .open(tag.session, ttlMilliseconds: 60_000), in: accounts.owner(of: "a"),
                timeout: .seconds(1))
            func deposit(_ keys: [String], by caller: LoopKeyspace) async throws -> KraftError? {
                await caller.perform(
                    try Transaction(depositingTo: keys), in: tag, timeout: .seconds(5)
                ).error
            }
            #expect(try await deposit(["a", "z"], by: accounts.onLoop) == nil)
            try await stage.move(stage.keys("a", "b"), from: "accounts.1", to: "accounts.4")
            for caller in [accounts.onLoop, stage.client.onLoop] {
                for keys in [["a"], ["a", "y"]] {
                    #expect(try await deposit(keys, by: caller)?.commandRefusal == .usedNumber)
                }
                #expect(try await deposit(["a", "z"], by: caller) == nil)
            }
            #expect(try await accounts.readAll(.total).reduce(0, +) == 2)
        }
    }

    @Test func `a transaction whose number has left the session's window is tried once`() throws {
        try CallStage.run { stage in
            let (accounts, id) = (stage.accounts(on: 1), SessionID(7))
            try await accounts.onLoop.change(
                .open(id, ttlMilliseconds: 60_000), in: accounts.owner(of: "a"),
                timeout: .seconds(1))
            func deposit(_ sequence: UInt64) async throws {
                let tag = SessionTag(session: id, sequence: sequence)
                _ = try await accounts.transaction([.init(account: "a")], in: tag, timeout: nil)
            }
            for sequence in 2...258 as ClosedRange<UInt64> { try await deposit(sequence) }
            let before = try stage.entryCount(of: "accounts.1")
            let error = await stage.error { try await deposit(1) }
            #expect(
                error?.code == .outcomeUnknown
                    && error?.message.contains("doesn't remember") == true)
            // As a server's port makes it.
            let outcome = await accounts.onLoop.perform(
                try Transaction(depositingTo: ["a"]), in: SessionTag(session: id, sequence: 1),
                timeout: .seconds(5))
            #expect(outcome.error?.code == .outcomeUnknown)
            #expect(try stage.entryCount(of: "accounts.1") - before < 10)
            #expect(try await accounts.read(.balance("a")) == 257)
        }
    }

    @Test func `writes take effect once although a group has no room for another session`() throws {
        try CallStage.run { stage in
            let accounts = stage.accounts(on: 1)
            @Sendable func open(_ id: UInt64) async -> KraftError.Code? {
                await stage.error {
                    try await accounts.onLoop.change(
                        .open(SessionID(id), ttlMilliseconds: 3_600_000),
                        in: accounts.owner(of: "a"), timeout: .seconds(5))
                }?.code
            }
            #expect(await Array(1...4_096).mapAtOnce(open).allSatisfy { $0 == nil })
            #expect(await open(5_000) == .overloaded)

            let deposit = CallAccounts.Deposit(account: "a")
            #expect(try await accounts.propose(deposit) == 1)
            #expect(try await accounts.transaction([deposit]) == [2])
            let session = try await accounts.openSession()
            for _ in 0..<2 {
                #expect(
                    try await session.transaction([deposit, .init(account: "x")], number: 1) == [
                        3, 1,
                    ])
            }
            // Each of these begins a session of its own, as a program does that has just started.
            for sum in 4..<24 {
                let fresh = CallStage.Accounts(stage.client.table, Caller(stage.cluster.client))
                #expect(try await fresh.propose(deposit) == sum)
            }
        }
    }

    // MARK: Locks

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `writes and queries of every node get their turn while transactions wait in line`(
        seed: UInt64
    ) throws {
        try CallStage.run(seed: seed) { stage in
            let (all, timeout) = (stage.cluster.nodes.map(stage.accounts), Duration.seconds(60))
            let counts = try await withThrowingTaskGroup(of: [Int].self) { tasks in
                for accounts in all + all + all + all {
                    tasks.addTask {
                        var seen: [Int] = []
                        while !stage.isStopped {
                            let balances = try await accounts.transaction(
                                ["a", "k", "z"].map { .init(account: $0) }, timeout: timeout)
                            #expect(balances[0] == balances[1])
                            seen.append(balances[0])
                        }
                        return seen
                    }
                }
                defer { stage.isStopped = true }
                for accounts in all {
                    let first = try await accounts.read(.balance("a"))
                    while try await accounts.read(.balance("a")) <= first + 10 {
                        await stage.cluster.sleep(for: .milliseconds(10))
                    }
                    _ = try await accounts.propose(.init(account: "z", amount: 1_000))
                    _ = try await accounts.readAll(.total)
                }
                stage.isStopped = true
                return try await tasks.reduce([], +)
            }
            #expect(counts.sorted() == Array(1...counts.count))
            #expect(
                try await all[0].readAll(.total) == [
                    counts.count, counts.count, counts.count + 3_000,
                ])
        }
    }

    @Test func `keys are soon free again if the group that decides has no leader`() throws {
        try CallStage.run { stage in
            let (simulation, accounts) = (stage.simulation, stage.accounts(on: 2))
            // Without node 3, the group of "a" has no majority. That of "x" has one.
            await stage.lead("accounts.1", by: 3)
            await stage.lead("accounts.3", by: 2)
            simulation.changeMembers(of: "accounts.1", MembershipChange(remove: [2]), on: 3)
            await stage.cluster.sleep(for: .seconds(1))
            stage.cluster.crash(3)
            await stage.cluster.sleep(for: .seconds(3))
            let deposits = try Transaction(depositingTo: ["a", "x"])
            async let outcome = stage.accounts(on: 1).onLoop.perform(
                deposits, in: nil, timeout: .seconds(6))
            await stage.cluster.sleep(for: .milliseconds(20))
            let locked = await stage.error {
                try await accounts.propose(.init(account: "x"), timeout: .milliseconds(100))
            }
            #expect(locked?.isOfLock == true)
            // It waits for this attempt, but not for the next ones.
            #expect(try await accounts.read(.balance("x"), timeout: .seconds(3)) == 0)
            #expect(await outcome.error?.code == .unavailable)
            #expect(try await accounts.propose(.init(account: "x")) == 1)
        }
    }

    /// A coordinator locks "x" in `debts`, perhaps commits in `accounts`, and is gone.
    @Test(arguments: [false, true])
    func `others soon end a transaction as the home keyspace has decided`(isCommitted: Bool) throws
    {
        try CallStage.run { stage in
            let tables = [stage.client.table, stage.keyspace("debts", on: nil).table]
            let caller = stage.client.onLoop.caller
            let own = try #require(KeyBytes("x"))
            let other = try #require(KeyBytes(KeyspaceSpan.qualified(own.bytes, by: "debts")))
            let head = TransactionHead(
                id: TransactionID(process: 1, number: 1), primary: own, deadline: .never)
            var share = Transaction()
            share.add(
                try #require(ByteWriter.bytes(of: CallAccounts.Deposit(account: "x"))), on: other)
            let steps: [(TransactionCommand, KeyBytes)] = [
                (.prepare(head, share), other),
                (.decide(head, others: [other], try Transaction(depositingTo: ["x"])), own),
            ]
            for (command, key) in steps.prefix(isCommitted ? 2 : 1) {
                let answer: TransactionCoordinator.Answer = await caller.onLoop(or: .stale) {
                    then in
                    let span = KeyspaceSpan(tables.map { caller.lane(of: $0) })
                    caller.send(command, to: span.route(key.bytes), of: span, then: then)
                }
                guard case .reply(.done) = answer else { throw KraftError(.conflict, "\(answer)") }
            }
            for name in ["debts", "accounts"] {
                let balance = try await stage.keyspace(name, on: 2).propose(
                    .init(account: "x", amount: 10), timeout: .milliseconds(1_500))
                #expect(balance == (isCommitted ? 11 : 10))
            }
        }
    }
}
