import KraftControl
import KraftTestKit
import Testing

/// Three nodes without placement, whose folders release 0.5.0 has left with a second group for some
/// keys.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class DamagedFolders: @unchecked Sendable {
    typealias Accounts = Keyspace<CallAccounts>

    let cluster: SimulatedCluster

    init(seed: UInt64) {
        var plan = KraftTestKit.Plan(seed: seed)
        plan.nodes = 3
        cluster = SimulatedCluster(plan, isPlaced: false)
    }

    func run(_ scenario: @escaping @Sendable (DamagedFolders) async throws -> Void) throws {
        let result = cluster.run { try await scenario(self) }
        try #require(result != nil, "\(cluster.simulation.violations)")
        try result?.get()
    }

    /// Opens the keyspace on these nodes at the same time.
    @discardableResult
    func open(_ borders: [String], copies: Int = 3, on nodes: [NodeID] = [1, 2, 3]) async throws
        -> [Accounts]
    {
        try await nodes.mapAtOnce { [cluster] node -> Result<Accounts, KraftError> in
            do throws(KraftError) {
                return .success(
                    try await cluster.node(node).keyspace(
                        "accounts", .range(borders: borders), copies: copies
                    ) { CallAccounts() })
            } catch { return .failure(error) }
        }.map { try $0.get() }
    }

    func restart(_ nodes: [NodeID] = [1, 2, 3]) {
        for node in nodes { cluster.crash(node) }
        for node in nodes { cluster.restart(node) }
    }

    /// Founds a group without any check, as release 0.5.0 did.
    func found(_ name: String, on nodes: [NodeID]) async throws {
        for node in nodes {
            _ = try await cluster.node(node).openReplica(
                GroupName(checking: name), [1, 2, 3], GroupOptions()
            ) { CallAccounts() }
        }
        for process in cluster.allProcesses { process.removeDescriptions() }
    }

    /// Lets a group take the keys from `start` on, and deposits 1 to zoe's account there.
    func use(_ name: String, from start: String, on node: NodeID) async throws {
        let part = try #require(KeyPart(.key, from: Array(start.utf8)))
        try await cluster.node(node).own(part, by: name, timeout: .seconds(20))
        let request = cluster.simulation.propose(
            on: node, group: name, .init(CallAccounts.Deposit(account: "zoe")), route: .first)
        await cluster.wait(atMost: .seconds(20)) {
            cluster.simulation.isDone(request) ? nil : "the deposit isn't done"
        }
    }

    func balance(in group: String, on node: NodeID) -> Int? {
        cluster.simulation.machine(of: group, on: node)?
            .value(as: TransactionalMachine<CallAccounts>.self)?.machine.records["zoe"]
    }

    /// Retries for a while, because a repair goes on after the keyspace has opened.
    func balance(in accounts: Accounts) async throws -> Int {
        for _ in 0..<100 {
            if let balance = try? await accounts.read(.balance("zoe")) { return balance }
            await cluster.sleep(for: .milliseconds(200))
        }
        return try await accounts.read(.balance("zoe"))
    }
}

@Suite struct EditedProgramScenarios {
    private static let deposit = CallAccounts.Deposit(account: "zoe", amount: 100)

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `a group for one more border is set aside, and keeps its records`(seed: UInt64) throws {
        try DamagedFolders(seed: seed).run { folders in
            _ = try await folders.open(["h", "p"])[0].propose(Self.deposit, timeout: .seconds(20))
            try await folders.found("accounts.4", on: [1, 2, 3])
            try await folders.use("accounts.4", from: "t", on: 1)
            for balance in [100, 200] {
                folders.restart()
                if balance > 100 {
                    await #expect(throws: KraftError.self) {
                        try await folders.open(["h", "p", "t"])
                    }
                }
                let all = try await folders.open(["h", "p"])
                for accounts in all { #expect(try await folders.balance(in: accounts) == balance) }
                #expect(try await all[1].readAll(.total).reduce(0, +) == balance)
                #expect(try await all[2].propose(Self.deposit) == balance + 100)
                await folders.cluster.sleep(for: .seconds(3))
                #expect(folders.balance(in: "accounts.4", on: 2) == 1)
                let health = await folders.cluster.node(2).cluster.health()
                #expect(health.reasons.contains { $0.hasPrefix("group accounts.4 is set aside") })
                let findings = try await folders.cluster.node(1).cluster.explain().findings
                #expect(findings.contains { $0.code == .setAside && $0.group == "accounts.4" })
            }
            for node in folders.cluster.nodes {
                try await folders.cluster.node(node).removeGroup("accounts.4")
            }
            #expect(await folders.cluster.node(2).cluster.health().verdict == .healthy)
        }
    }

    @Test func `an extra group with most of the records isn't set aside`() throws {
        try DamagedFolders(seed: 1).run { folders in
            _ = try await folders.open(["h"])[0].read(.balance("zoe"), timeout: .seconds(20))
            try await folders.found("accounts.3", on: [1, 2, 3])
            try await folders.use("accounts.3", from: "t", on: 1)
            folders.restart()
            await #expect(throws: KraftError.self) {
                try await folders.balance(in: folders.open(["h"])[0])
            }
        }
    }

    @Test func `a first group that the program has lost its border for isn't set aside`() throws {
        try DamagedFolders(seed: 1).run { folders in
            _ = try await folders.open(["h", "t"])[0].propose(Self.deposit, timeout: .seconds(20))
            for process in folders.cluster.allProcesses { process.removeDescriptions() }
            folders.restart()
            if let accounts = try? await folders.open(["h"])[0] {
                await #expect(throws: KraftError.self) { try await folders.balance(in: accounts) }
            }
            folders.restart()
            #expect(try await folders.balance(in: folders.open(["h", "t"])[0]) == 100)
        }
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `an unused second group of a name is removed`(seed: UInt64) throws {
        try DamagedFolders(seed: seed).run { folders in
            let first = try await folders.open([], copies: 1)[0]
            _ = try await first.propose(Self.deposit, timeout: .seconds(20))
            try await folders.found("accounts.1", on: [2, 3])
            await folders.cluster.wait(atMost: .seconds(20)) {
                folders.cluster.simulation.status(of: "accounts.1", on: 1)?.state == .divided
                    ? nil : "the two groups don't meet"
            }
            var all: [DamagedFolders.Accounts] = []
            for node in seed == 1 ? [1, 2, 3] : [3, 2, 1] as [NodeID] {
                folders.restart([node])
                all += try await folders.open([], copies: seed == 3 ? 3 : 1, on: [node])
                await folders.cluster.sleep(for: .seconds(2))
            }
            for accounts in all { #expect(try await folders.balance(in: accounts) == 100) }
            // The nodes don't found it again, not even while they miss the first group.
            folders.cluster.crash(1)
            folders.restart([2, 3])
            let second = try await folders.open([], copies: 3, on: [2, 3])[0]
            await #expect(throws: KraftError.self) { try await second.read(.balance("zoe")) }
            folders.restart([1])
            try await folders.open([], copies: seed == 3 ? 3 : 1, on: [1])
            await folders.cluster.sleep(for: .seconds(5))
            try await folders.cluster.node(1).cluster.changeMembers(
                of: "accounts.1", add: [.init(2, .voter), .init(3, .voter)]
            ).wait(timeout: .seconds(30))
            await folders.cluster.sleep(for: .seconds(1))
            #expect(folders.balance(in: "accounts.1", on: 3) == 100)
        }
    }

    @Test func `two used groups of a name both stay`() throws {
        try DamagedFolders(seed: 1).run { folders in
            let first = try await folders.open([], copies: 1)[0]
            _ = try await first.propose(Self.deposit, timeout: .seconds(20))
            folders.cluster.crash(1)
            try await folders.found("accounts.1", on: [2, 3])
            try await folders.use("accounts.1", from: "", on: 2)
            folders.restart()
            try await folders.open([], copies: 1)
            await folders.cluster.sleep(for: .seconds(30))
            #expect(folders.balance(in: "accounts.1", on: 1) == 100)
            #expect(folders.balance(in: "accounts.1", on: 3) == 1)
            #expect(await folders.cluster.node(1).cluster.health().verdict == .critical)
        }
    }
}
