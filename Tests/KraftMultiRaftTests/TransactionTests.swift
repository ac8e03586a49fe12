import Testing

@testable import KraftKeyspaces
@testable import KraftMultiRaft

@Suite("Transactions of a keyspace")
struct TransactionTests {
    /// Until all is well again, on a slow machine, too.
    private static let patience = Duration.seconds(60)

    private func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<Accounts> {
        try await kraft.keyspace("accounts", .range(borders: ["h", "p"])) { Accounts() }
    }

    private func transfer(
        _ amount: Int, from: String, to: String
    ) -> [Accounts.Deposit] {
        [.init(account: from, amount: -amount), .init(account: to, amount: amount)]
    }

    /// Moves money at random, until told to stop. Returns how often it did.
    private func moveMoney(
        between names: [String], of accounts: Keyspace<Accounts>, until end: Flag
    ) async throws -> Int {
        var count = 0
        while !end.isSet {
            let some = names.shuffled()
            do throws(KraftError) {
                let balances = try await accounts.transaction(
                    transfer(.random(in: 1...60), from: some[0], to: some[1]),
                    timeout: TransactionTests.patience)
                #expect(balances.count == 2 && balances.allSatisfy { $0 >= 0 })
                count += 1
            } catch {
                // There wasn't enough money.
                #expect(error.code == .conflict, "\(error)")
                #expect(error.message.contains("commands[0]"))
            }
            // Other tests need the processor, too.
            try await Task.sleep(for: .milliseconds(1))
        }
        return count
    }

    @Test("money moves while groups split, merge, move and lose leaders, and none is lost or made")
    func bank() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            var accounts: [Keyspace<Accounts>] = []
            for node in nodes { accounts.append(try await open(node)) }
            // These are in all groups, now and later.
            let names = ["a", "d", "k", "m", "q", "x"]
            for name in names {
                _ = try await accounts[0].propose(.init(account: name, amount: 100))
            }
            let end = Flag()
            let count = try await withThrowingTaskGroup(of: Int.self) { tasks in
                for accounts in accounts {
                    tasks.addTask { try await moveMoney(between: names, of: accounts, until: end) }
                }
                try await nodes[0].split("accounts.1", at: "c").finished()
                // Returns when the new leader is there. A split during an election may have an unknown
                // outcome.
                try await nodes[1].transferLeadership(of: "accounts.2", to: 2)
                try await nodes[0].split("accounts.2", at: "l").finished()
                try await nodes[0].merge("accounts.3", into: "accounts.2").finished()
                let some = try #require(KeyPart(.key, from: Array("a".utf8), to: Array("b".utf8)))
                try await nodes[0].move(some, from: "accounts.1", to: "accounts.3").finished()
                try await nodes[2].forceElection("accounts.3")
                // Reads wait for transactions, but not forever.
                for accounts in accounts {
                    _ = try await accounts.readAll(.total, timeout: TransactionTests.patience)
                }
                end.set()
                return try await tasks.reduce(0, +)
            }
            #expect(count > 0)
            for accounts in accounts {
                let totals = try await accounts.readAll(.total, timeout: TransactionTests.patience)
                #expect(totals.reduce(0, +) == 600)
            }
        }
    }

    @Test(
        "writes and queries of every node get their turn at keys for which transactions wait in line"
    )
    func hotKeys() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            var accounts: [Keyspace<Accounts>] = []
            for node in try await cluster.startAll() { accounts.append(try await open(node)) }
            let (end, patience) = (Flag(), TransactionTests.patience)
            let counts = try await withThrowingTaskGroup(of: [Int].self) { tasks in
                for accounts in accounts + accounts + accounts + accounts {
                    tasks.addTask {
                        var seen: [Int] = []
                        while !end.isSet {
                            let balances = try await accounts.transaction(
                                ["a", "k", "z"].map { .init(account: $0) }, timeout: patience)
                            #expect(balances[0] == balances[1])
                            seen.append(balances[0])
                        }
                        return seen
                    }
                }
                defer { end.set() }
                for accounts in accounts {
                    let first = try await accounts.read(.balance("a"), timeout: patience)
                    try await eventually("the transactions are under way") {
                        try await accounts.read(.balance("a"), timeout: patience) > first + 10
                    }
                    _ = try await accounts.propose(
                        .init(account: "z", amount: 1_000), timeout: patience)
                    _ = try await accounts.readAll(.total, timeout: patience)
                }
                end.set()
                return try await tasks.reduce([], +)
            }
            #expect(counts.sorted() == Array(1...counts.count))
            let totals = try await accounts[0].readAll(.total, timeout: patience)
            #expect(totals == [counts.count, counts.count, counts.count + 3_000])
        }
    }

    @Test("a refused command is named, and the others have no effect")
    func refusal() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let accounts = try await open(try await cluster.start(1))
            _ = try await accounts.propose(.init(account: "a", amount: 5))
            for (to, rest) in [("b", 3), ("z", 1)] {
                let balances = try await accounts.transaction(transfer(2, from: "a", to: to))
                #expect(balances == [rest, 2])
                let error = await #expect(throws: KraftError.self) {
                    try await accounts.transaction(transfer(3, from: to, to: "a"))
                }
                #expect(error?.code == .conflict)
                #expect(error?.message.contains("commands[0]") == true)
            }
            #expect(try await accounts.readAll(.total) == [3, 0, 2])
            #expect(try await accounts.transaction([]) == [])
            let long = String(repeating: "x", count: 5_000)
            let error = await #expect(throws: KraftError.self) {
                try await accounts.transaction([.init(account: long)])
            }
            #expect(error?.code == .badRequest)
        }
    }

    @Test("within a session, a transaction takes effect once, however often it is made")
    func session() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let accounts = try await open(try await cluster.start(1))
            _ = try await accounts.propose(.init(account: "a", amount: 3))
            let session = try await accounts.openSession()
            var number: UInt64 = 0
            // In one group, and in several.
            for (rest, to) in [(2, "b"), (1, "z")] {
                let commands = transfer(1, from: "a", to: to)
                // A coordinator that is held up for half a second is taken for dead. That uses up the
                // number, without an effect.
                try await eventually("a first attempt isn't aborted") {
                    number += 1
                    do throws(KraftError) {
                        let balances = try await session.transaction(commands, number: number)
                        #expect(balances == [rest, 1])
                        return true
                    } catch {
                        guard error.message.contains("was in the way") else { throw error }
                        return false
                    }
                }
                for _ in 0..<2 {
                    #expect(try await session.transaction(commands, number: number) == [rest, 1])
                }
            }
            number += 1
            // The number belongs to the refusal, also when there is enough money.
            for _ in 0..<2 {
                let error = await #expect(throws: KraftError.self) {
                    try await session.transaction(transfer(2, from: "a", to: "z"), number: number)
                }
                #expect(error?.code == .conflict)
                _ = try await accounts.propose(.init(account: "a", amount: 10))
            }
            #expect(try await accounts.readAll(.total) == [22, 0, 1])
        }
    }

    @Test("a session remembers that a key was locked, so the command needs another number")
    func lockedInSession() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let own = try await kraft.createGroup("g") { Accounts() }
            let group = try kraft.group("g", of: TransactionalMachine<Accounts>.self)
            let key = try #require(KeyBytes("a"))
            let head = TransactionHead(
                id: TransactionID(process: 1, number: 1), home: try #require(KeyBytes("home")),
                deadline: .never)
            var share = Transaction()
            var writer = ByteWriter()
            Accounts.Deposit(account: "a").encode(into: &writer)
            share.add(writer.bytes, on: key)
            let vote = try await group.propose(.transaction(.prepare(head, share)))
            guard case .transaction(.done) = vote else {
                Issue.record("the key isn't locked")
                return
            }
            let id = SessionID.random()
            try await own.openSession(id, ttl: .seconds(60))
            for _ in 0..<2 {
                let error = await #expect(throws: KraftError.self) {
                    try await own.proposeIndexed(.init(account: "a"), session: id, sequence: 1)
                }
                #expect(error?.code == .conflict)
                _ = try await group.propose(
                    .transaction(.finish(head.id, isCommitted: true, [key])))
            }
            let next = try await own.proposeIndexed(
                .init(account: "a"), session: id, sequence: 2)
            #expect(next.reply == 2)
        }
    }

    @Test("a transaction whose number has left the session's window isn't sent again and again")
    func forgotten() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let accounts = try await open(kraft)
            let own = try kraft.group("accounts.1", of: Accounts.self)
            let id = SessionID.random()
            try await own.openSession(id, ttl: .seconds(60))
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for sequence in 2...258 as ClosedRange<UInt64> {
                    tasks.addTask {
                        _ = try await own.proposeIndexed(
                            .init(account: "a"), session: id, sequence: sequence)
                    }
                }
                try await tasks.waitForAll()
            }
            let error = await #expect(throws: KraftError.self) {
                try await accounts.transaction(
                    [.init(account: "a")], in: SessionTag(session: id, sequence: 1),
                    timeout: TransactionTests.patience)
            }
            #expect(error?.code == .outcomeUnknown)
            #expect(error?.message.contains("doesn't remember") == true)
        }
    }

    @Test("what a dead coordinator has locked is soon free again")
    func deadCoordinator() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            var accounts: [Keyspace<Accounts>] = []
            for node in nodes { accounts.append(try await open(node)) }
            _ = try await accounts[0].propose(.init(account: "z", amount: 5))
            try await eventually("this node's replica knows its keys") {
                try await nodes[0].status(of: "accounts.3").owned != nil
            }
            let owner = try #require(accounts[0].groups.first { $0.group.string == "accounts.3" })
            var share = Transaction()
            var writer = ByteWriter()
            Accounts.Deposit(account: "z", amount: 7).encode(into: &writer)
            share.add(writer.bytes, on: try #require(KeyBytes("z")))
            let time = try #require(await nodes[0].onDriver { $0.clusterTime })
            let head = TransactionHead(
                id: TransactionID(process: 1, number: 1), home: try #require(KeyBytes("a")),
                deadline: time + .seconds(10))
            let group = try nodes[0].group(
                "accounts.3", of: TransactionalMachine<Accounts>.self)
            let vote = try await group.propose(
                .transaction(.prepare(head, share)), route: owner.epoch)
            guard case .transaction(.done) = vote else {
                Issue.record("the key isn't locked: \(vote)")
                return
            }
            // Nobody decides. The group can still be used by the type of its own machine.
            let own = try nodes[0].group("accounts.3", of: Accounts.self)
            #expect(try await own.read(.balance("z"), .local) == 5)
            #expect(try await accounts[1].propose(.init(account: "z")) == 6)
            #expect(try await accounts[2].read(.balance("z")) == 6)
            #expect(try await own.read(.balance("z"), route: owner.epoch) == 6)
        }
    }
}
