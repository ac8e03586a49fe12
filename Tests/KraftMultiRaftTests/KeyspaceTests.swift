import KraftMultiRaft
import Testing

@Suite struct KeyspaceTests {
    private static let routing = KeyspaceRouting.range(borders: ["h", "p"])
    /// Until all is well again, on a slow machine, too.
    private static let timeLimit = HangLimit.step

    private func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<Accounts> {
        try await kraft.keyspace("accounts", KeyspaceTests.routing) { Accounts() }
    }

    @Test func `every command takes effect once while groups split, merge, move and lose leaders`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            // The second node loses its connections again and again, and with them the outcomes of commands.
            let transport = CutTransport()
            var nodes = [
                try await cluster.start(1),
                try await cluster.start(2) { $0.makeTransport = { transport } },
                try await cluster.start(3),
            ]
            var accounts: [Keyspace<Accounts>] = []
            for node in nodes { accounts.append(try await open(node)) }
            let cuts = Task {
                // On a slow machine, the node needs longer between two cuts to catch up at all.
                var pause: Duration = .milliseconds(100)
                while !Task.isCancelled {
                    try await Task.sleep(for: pause)
                    pause += pause / 25
                    transport.cut()
                }
            }
            defer { cuts.cancel() }
            let end = Flag()
            let total = try await withThrowingTaskGroup(of: Int.self) { tasks in
                // These accounts are in all groups, now and later.
                func addClients(_ accounts: Keyspace<Accounts>, _ mark: String) {
                    for letter in ["a", "d", "k", "m", "q", "x"] {
                        tasks.addTask {
                            try await deposit(to: letter + mark, in: accounts, until: end)
                        }
                    }
                }
                addClients(accounts[0], "-1")
                addClients(accounts[1], "-2")
                // A group's own leader is told to split it: if another node is asked, a cut may leave
                // the outcome unknown.
                try await nodes[0].transferLeadership(of: "accounts.1", to: 1)
                try await nodes[0].beginSplit("accounts.1", at: "c").finished()

                try await nodes[0].transferLeadership(of: "accounts.2", to: 3)
                await cluster.stop(3)
                try await nodes[0].transferLeadership(of: "accounts.2", to: 1)
                try await nodes[0].beginSplit("accounts.2", at: "l").finished()
                nodes[2] = try await cluster.start(3)
                accounts[2] = try await open(nodes[2])
                addClients(accounts[2], "-3")

                try await nodes[0].merge("accounts.3", into: "accounts.2").finished()
                try await nodes[0].forceElection("accounts.2")
                let some = try #require(KeyPart(.key, from: Array("a".utf8), to: Array("b".utf8)))
                try await nodes[0].move(some, from: "accounts.1", to: "accounts.3").finished()
                try await nodes[1].forceElection("accounts.3")
                for place in 0..<3 {
                    _ = try await accounts[place].read(
                        .balance("a-1"), timeout: KeyspaceTests.timeLimit)
                }
                end.set()
                return try await tasks.reduce(0, +)
            }
            for place in 0..<3 {
                let totals = try await accounts[place].readAll(
                    .total, timeout: KeyspaceTests.timeLimit)
                #expect(totals.reduce(0, +) == total)
                #expect(try await accounts[place].readAll(.count).reduce(0, +) == 18)
                #expect(accounts[place].owner(of: "a-1").string == "accounts.3")
                #expect(accounts[place].owner(of: "q-1").string == "accounts.2")
            }

            // After a restart the nodes find the groups that were split off.
            await cluster.stopAll()
            accounts = []
            for node in try await cluster.startAll() { accounts.append(try await open(node)) }
            for accounts in accounts {
                let totals = try await accounts.readAll(
                    .total, timeout: KeyspaceTests.timeLimit)
                #expect(totals.count == 5 && totals.reduce(0, +) == total)
            }
        }
    }

    @Test func `a node without replicas asks others`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            var all: [Keyspace<Accounts>] = []
            for node in nodes {
                all.append(
                    try await node.keyspace("accounts", .hash(groups: 2), voters: [1, 2]) {
                        Accounts()
                    })
            }
            let accounts = all[2]
            await #expect(throws: KraftError.self) { try await nodes[2].status(of: "accounts.1") }
            let end = Flag()
            let counts = try await withThrowingTaskGroup(of: Int.self) { tasks in
                for number in 0..<16 {
                    tasks.addTask {
                        try await deposit(to: "account \(number)", in: accounts, until: end)
                    }
                }
                try await eventually("all accounts are in use") {
                    try await all[0].readAll(.count).reduce(0, +) == 16
                }
                try await nodes[0].beginSplit("accounts.1").finished()
                try await nodes[0].merge("accounts.2", into: "accounts.1").finished()
                for name in ["accounts.1", "accounts.2"] { try await nodes[0].forceElection(name) }
                end.set()
                return try await tasks.reduce(into: []) { $0.append($1) }
            }
            let totals = try await accounts.readAll(
                .total, timeout: KeyspaceTests.timeLimit)
            #expect(totals.count == 2 && totals.reduce(0, +) == counts.reduce(0, +))
            #expect(try await accounts.read(.balance("account 16")) == 0)
        }
    }

    @Test func `a keyspace that couldn't be opened at first takes in groups like any other`()
        async throws
    {
        try await TestCluster.with(nodes: 2) { cluster in
            func enter(_ kraft: KraftMultiRaft) async throws -> Keyspace<Accounts> {
                try await kraft.keyspace("accounts", .hash(groups: 1), voters: [1]) { Accounts() }
            }
            let taken = try #require(try await TestCluster.freeAddresses(1)[1])
            var first = try await cluster.start(1) { $0.clientListen = taken }
            _ = try await enter(first)
            let second = try await cluster.start(2) { $0.clientListen = taken }
            let error = await #expect(throws: KraftError.self) { try await enter(second) }
            #expect(error?.code == .configuration)
            await cluster.stop(1)
            _ = try await enter(second)
            #expect(second.clientAddress == taken)

            first = try await cluster.start(1)
            #expect(try await enter(first).propose(.init(account: "a")) == 1)
            _ = try await first.beginChange(of: "accounts.1", add: [.init(2, .voter)])
            try await eventually("node 2 has a state machine for the group") {
                (try? second.group("accounts.1", of: Accounts.self)) != nil
            }
        }
    }

    @Test func `bad names, borders and split keys are refused`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let impossible: [(String, KeyspaceRouting)] = [
                ("a.b", .hash(groups: 1)), ("a b", .hash(groups: 1)), ("a", .hash(groups: 0)),
                ("a", .range(borders: ["p", "h"])), ("a", .range(borders: [""])),
            ]
            for (name, routing) in impossible {
                let error = await #expect(throws: KraftError.self) {
                    try await kraft.keyspace(name, routing) { Accounts() }
                }
                #expect(error?.code == .badRequest, "\(name) \(routing)")
            }
            let accounts = try await open(kraft)
            let whole = await #expect(throws: KraftError.self) { try await accounts.read(.total) }
            #expect(whole?.code == .badRequest)
            _ = try await accounts.propose(.init(account: "a"))
            for key in ["x", ""] {
                let error = await #expect(throws: KraftError.self) {
                    try await kraft.beginSplit("accounts.1", at: key)
                }
                #expect(error?.code == (key == "x" ? .badRequest : .conflict))
            }
            // Only the groups with some of the keys are asked.
            let part = try #require(KeyPart(.key, from: Array("i".utf8), to: Array("q".utf8)))
            #expect(try await accounts.readAll(.count, in: part) == [0, 0])
            await kraft.shutdown()
            let late = await #expect(throws: KraftError.self) {
                try await accounts.propose(.init(account: "a"))
            }
            #expect(late?.code == .unavailable)
        }
    }

    @Test func `a shutdown right after a transaction leaves no key locked`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            try await open(try await cluster.start(1)).transaction(
                [.init(account: "a"), .init(account: "x")], timeout: KeyspaceTests.timeLimit)
            await cluster.stop(1)
            let accounts = try await open(try await cluster.start(1))
            _ = try await accounts.read(.balance("y"), timeout: KeyspaceTests.timeLimit)
            #expect(try await accounts.read(.balance("x"), .local) == 1)
        }
    }

    @Test func `without a quorum a command ends by its deadline`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let accounts = try await open(try await cluster.start(1))
            let error = await #expect(throws: KraftError.self) {
                try await accounts.propose(.init(account: "a"), timeout: .milliseconds(300))
            }
            #expect(error?.code == .unavailable)
        }
    }
}
