import Testing

@testable import KraftKeyspaces
@testable import KraftMultiRaft

@Suite("Transactions of a keyspace")
struct TransactionTests {
    private func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<Accounts> {
        try await kraft.keyspace("accounts", .range(borders: ["h", "p"])) { Accounts() }
    }

    @Test("a session remembers that a key was locked, so the command needs another number")
    func lockedInSession() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let own = try await kraft.createGroup("g") { Accounts() }
            let group = try kraft.group("g", of: TransactionalMachine<Accounts>.self)
            let key = try #require(KeyBytes("a"))
            let head = TransactionHead(
                id: TransactionID(process: 1, number: 1), primary: try #require(KeyBytes("home")),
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
                id: TransactionID(process: 1, number: 1), primary: try #require(KeyBytes("a")),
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
