import KraftCalls
import KraftTestKit
import Testing

/// Balances by account.
struct CallAccounts: RecordStateMachine {
    struct Deposit: Codable, BinaryCodable {
        var account: String
        var amount = 1
    }

    enum Query: Codable, BinaryCodable {
        case balance(String)
        case total
    }

    var records = Records<Int>()

    static func key(of deposit: Deposit) -> String { deposit.account }

    static func key(of query: Query) -> String? {
        if case .balance(let account) = query { account } else { nil }
    }

    static func isRefusal(_ balance: Int) -> Bool { balance < 0 }

    /// Replies with the new balance. If that would be negative, nothing changes.
    mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
        let balance = records[deposit.account, default: 0] + deposit.amount
        if balance >= 0 { records[deposit.account] = balance }
        return balance
    }

    func answer(_ query: Query) -> Int {
        guard case .balance(let account) = query else { return records.reduce(0) { $0 + $1.value } }
        return records[account] ?? 0
    }
}

/// Three nodes without placement, on which only the faults happen that a scenario causes. Random faults are in `KraftSwarm`.
///
/// `accounts.1` owns the keys before "h", `accounts.2` those before "p", and `accounts.3` the rest. `debts` is a second
/// keyspace. All nodes vote in all groups.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class CallStage: @unchecked Sendable {
    typealias Accounts = Keyspace<CallAccounts>
    typealias Reply = SimulatedClient.Reply

    static let division = KeyspaceRouting.range(borders: ["h", "p"])
    static let lostAnswer = NodeAnswer(KraftError(.outcomeUnknown, "the answer was lost"))

    let cluster: SimulatedCluster
    /// Ends the scenario's loops.
    var isStopped = false
    /// Stands between the client and the nodes, for commands and queries only.
    var intercept: (KeyspaceRequest, _ send: (@escaping Reply) -> Void, @escaping Reply) -> Void = {
        _, send, reply in send(reply)
    }
    private var sent: [(node: NodeID, request: KeyspaceRequest)] = []

    private init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        cluster.client.intercept = { [self] node, request, send, reply in
            switch request.work {
            case .propose, .transact, .read:
                sent.append((node, request))
                intercept(request, send, reply)
            default: send(reply)
            }
        }
    }

    /// Runs a scenario once all groups have leaders and keep track of their keys.
    static func run(
        seed: UInt64 = 1, more: [KeyspaceDefinition] = [],
        sourceLocation: SourceLocation = #_sourceLocation,
        _ scenario: @escaping @Sendable (CallStage) async throws -> Void
    ) throws {
        var plan = KraftTestKit.Plan(seed: seed)
        (plan.nodes, plan.options.beginsWithOldestFormat) = (3, false)
        let keyspaces = [
            try KeyspaceDefinition("accounts", division) { CallAccounts() },
            try KeyspaceDefinition("debts", .hash(groups: 2)) { CallAccounts() },
        ]
        let stage = CallStage(SimulatedCluster(plan, keyspaces: keyspaces + more))
        let result = stage.cluster.run {
            for name in ["accounts", "debts"] {
                _ = try await stage.keyspace(name, on: 1).readAll(.total, timeout: .seconds(20))
            }
            await stage.cluster.sleep(for: .seconds(1))
            try await scenario(stage)
        }
        let problem = stage.simulation.violations.first?.description ?? "the scenario doesn't end"
        try #require(result != nil, "seed \(seed): \(problem)", sourceLocation: sourceLocation)
        try result?.get()
    }

    var simulation: Simulation<AnyMachine> { cluster.simulation }

    // MARK: Calls

    /// - Parameter node: Nil for the client outside the cluster.
    func keyspace<Schema>(_ name: String, of: Schema.Type = CallAccounts.self, on node: NodeID?)
        -> Keyspace<Schema>
    {
        let keyspace =
            node.map { cluster.process(of: $0).keyspace(name) } ?? cluster.clientKeyspace(name)
        return Keyspace(keyspace.table, keyspace.caller)
    }

    func accounts(on node: NodeID) -> Accounts { keyspace("accounts", on: node) }
    var client: Accounts { keyspace("accounts", on: nil) }

    /// The commands and queries that the client has sent since the last call.
    func takeSent() -> [(node: NodeID, request: KeyspaceRequest)] {
        defer { sent = [] }
        return sent
    }

    /// Nil if the call succeeds.
    func error<Value>(of call: () async throws -> Value) async -> KraftError? {
        do { _ = try await call() } catch { return error as? KraftError }
        return nil
    }

    // MARK: Groups

    /// Fails the run if the condition doesn't hold within 20 simulated seconds.
    func wait(until what: String, _ holds: () -> Bool) async {
        await cluster.wait(atMost: .seconds(20)) { holds() ? nil : "never: \(what)" }
    }

    /// Makes a node the leader of a group, and waits until the running members know it.
    func lead(_ group: String, by node: NodeID) async {
        simulation.transfer(group, to: node, on: node)
        await wait(until: "node \(node) leads \(group)") {
            simulation.members(of: group).filter(simulation.isRunning).allSatisfy {
                simulation.status(of: group, on: $0)?.leader == node
            }
        }
    }

    /// Gives keys to another group, or to a new one, and waits until all nodes have applied that.
    func move(_ part: KeyPart, from giver: String, to receiver: String) async throws {
        let name = try GroupName(checking: receiver)
        let epoch = try #require(simulation.owned(by: giver, on: 1)).epoch
        if simulation.groupNames.contains(name) {
            simulation.give(part, of: giver, at: epoch, to: receiver, on: 1)
        } else {
            simulation.allow(name)
            simulation.split(giver, off: part, into: receiver, at: epoch, on: 1)
        }
        await wait(until: "\(receiver) has the keys") {
            cluster.nodes.allSatisfy { node in
                simulation.status(of: giver, on: node)?.handsOver == nil
                    && simulation.owned(by: receiver, on: node).map { part.isSubset(of: $0.part) }
                        == true
            }
        }
    }

    /// The keys from `start` on and before `end`.
    func keys(_ start: String, _ end: String) throws -> KeyPart {
        try #require(KeyPart(.key, from: Array(start.utf8), to: Array(end.utf8)))
    }

    /// How many entries a group's log has had.
    func entryCount(of group: String) throws -> UInt64 {
        let leader = try #require(simulation.leader(of: group))
        return try #require(simulation.status(of: group, on: leader)).lastIndex.rawValue
    }
}

extension Transaction {
    /// Deposits 1 to each account.
    init(depositingTo accounts: [String]) throws {
        self.init()
        for account in accounts {
            let deposit = try #require(ByteWriter.bytes(of: CallAccounts.Deposit(account: account)))
            add(deposit, on: try #require(KeyBytes(account)))
        }
    }
}

extension Transaction.Outcome {
    var error: KraftError? { if case .failed(let error) = self { error } else { nil } }
}
