import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// A caller dies in a transaction. Only node 1 opens `cash`, which has the primary, and only node 2
/// opens `loans`.
@Suite struct AbandonedLockScenarios {
    @Test(arguments: [false, true], [false, true])
    func `a transaction ends as decided although no node has both keyspaces`(
        isPlaced: Bool, isCommitted: Bool
    ) throws {
        try SimulatedCluster.runQuietly(isPlaced: isPlaced) { cluster in
            let (cash, loans) = try await (
                cluster.open("cash", on: 1), cluster.open("loans", on: 2)
            )
            try await cluster.abandonTransaction(isCommitted: isCommitted)
            await cluster.expectHealthSoon()
            #expect(try await cash.read("ada") == (isCommitted ? 5 : nil))
            for key in ["eve", "sam"] {
                #expect(try await loans.read(key) == (isCommitted ? 5 : nil))
            }
            // This waits until the primary has settled its decision.
            if isPlaced { try await cluster.node(1).deleteKeyspace("cash").wait() }
        }
    }

    @Test(arguments: [false, true], [false, true])
    func `a transaction ends as decided although its primary is deleted`(
        isCommitted: Bool, isCreatedAgain: Bool
    ) throws {
        try SimulatedCluster.runQuietly(isPlaced: true) { cluster in
            _ = try await cluster.open("cash", on: 1)
            let loans = try await cluster.open("loans", on: 2)
            try await cluster.abandonTransaction(isCommitted: isCommitted)
            // The locks must outlast the keyspace, unless its deletion waits for them.
            if !isCommitted { cluster.partition([2]) }
            await cluster.sleep(for: .seconds(isCommitted ? 0 : 3))
            try await cluster.node(1).deleteKeyspace("cash", timeout: .seconds(20)).wait()
            if isCreatedAgain { _ = try await cluster.open("cash", on: 3) }
            cluster.heal()
            await cluster.expectHealthSoon()
            for key in ["eve", "sam"] {
                #expect(try await loans.read(key) == (isCommitted ? 5 : nil))
            }
        }
    }

    @Test(arguments: [false, true])
    func `health names the keys that wait for a keyspace which no node has open`(isPlaced: Bool)
        throws
    {
        try SimulatedCluster.runQuietly(isPlaced: isPlaced) { cluster in
            _ = try await cluster.open("cash", on: 1)
            let loans = try await cluster.open("loans", on: 2)
            try await cluster.abandonTransaction(isCommitted: true)
            cluster.crash(1)
            await cluster.sleep(for: .seconds(10))
            // The only replica of `cash` is down, which the directory's table tells the other nodes.
            try await cluster.expectAlert(
                .keysLocked, of: "loans.1", naming: #""eve""#,
                verdict: isPlaced ? .critical : .degraded)
            cluster.restart(1)
            await cluster.sleep(for: .seconds(5))
            #expect(
                await cluster.node(3).cluster.health().reasons.joined().contains("keyspace cash"))

            _ = try await cluster.open("cash", on: 1)
            await cluster.expectHealthSoon()
            #expect(try await loans.read("eve") == 5)
        }
    }

    @Test func `opening a discarded keyspace on another node frees the keys that wait for it`()
        throws
    {
        try SimulatedCluster.runQuietly(isPlaced: false) { cluster in
            _ = try await cluster.open("cash", on: 1)
            let loans = try await cluster.open("loans", on: 2)
            try await cluster.abandonTransaction(isCommitted: false)
            try await cluster.node(1).discardKeyspace("cash")
            await cluster.sleep(for: .seconds(10))
            try await cluster.expectAlert(.keysLocked, of: "loans.1", naming: #""eve""#)

            _ = try await cluster.open("cash", on: 3)
            await cluster.expectHealthSoon()
            #expect(try await loans.read("eve") == nil)
        }
    }
}

extension SimulatedCluster {
    private static let routing: KeyspaceRouting = .range(borders: ["m"])

    fileprivate func open(_ name: String, on id: NodeID) async throws -> Keyspace<Balances> {
        let settings = KeyspaceSettings(copies: 1, isDividing: false)
        return try await node(id).keyspace(name, Self.routing, settings: settings, voters: [id]) {
            Balances()
        }
    }

    /// Returns when a client has locked two keys of `loans`, and has fallen silent.
    fileprivate func abandonTransaction(isCommitted: Bool) async throws {
        var transaction = SpanningTransaction()
        for (name, key) in [("cash", "ada"), ("loans", "eve"), ("loans", "sam")] {
            let definition = try KeyspaceDefinition(name, Self.routing) {
                Balances()
            }
            let opened: LoopKeyspace = clientKeyspace(name, definition)
            transaction.add(
                .init(account: key, amount: 5), to: Keyspace<Balances>(opened.table, opened.caller))
        }
        var isDead: Bool = false
        client.intercept = { _, request, send, reply in
            if case .transact(let bytes, _, _, _) = request.work {
                switch ByteReader.value(TransactionCommand.self, of: bytes, as: .command) {
                case .decide?:
                    #expect(request.group == "cash.1")
                    isDead = isDead || !isCommitted
                case .finish(_, true, _)?: isDead = true
                default: break
                }
            }
            if !isDead { send(reply) }
        }
        Environment.spawn { [transaction] in _ = try? await transaction.commit() }
        while !isDead { await sleep(for: .milliseconds(1)) }
    }
}
