import KraftControl
import KraftTestKit

/// Calls a `Ledger` on each node as that node's version does, and checks that it serves what was
/// acknowledged (I19).
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class LedgerClients: @unchecked Sendable {
    static let accounts: [String] = ["a", "e", "i", "n", "r", "z"]

    /// The keyspace that is called.
    var name: String = "ledger"
    /// Whether all nodes run the same version, and will go on doing so.
    var isSettled: Bool = true
    /// What `act` deposits.
    var amounts: [Int] = [1, 1, FirstLedger.largeAmount]
    var counts = Counts(["deposits", "transactions", "reads"])
    private let cluster: SimulatedCluster
    private let edit: ProgramEdit
    private var random: SeededRandom
    /// The least and the most that each account may hold.
    private var bounds: [String: (least: Int, most: Int)] = [:]

    init(_ cluster: SimulatedCluster, _ edit: ProgramEdit) {
        (self.cluster, self.edit) = (cluster, edit)
        random = SeededRandom(seed: cluster.seed, stream: 5_801)
    }

    func report(_ fault: String) {
        cluster.simulation.report(
            (.acknowledgement, Violation.editedPrograms + "\(edit.name): \(fault)"))
    }

    private func program(on node: NodeID) -> (
        version: any LedgerSource.Type, keyspace: LoopKeyspace
    ) {
        let process: SimulatedProcess = cluster.process(of: node)
        let machine: Any.Type? = process.definition(of: name)?.machine
        let edited: [any LedgerSource.Type] = [edit.new, edit.bridge ?? edit.new]
        return (edited.first { $0.machine == machine } ?? edit.old, process.keyspace(name))
    }

    /// Makes one random call, which may fail.
    func act() async {
        var accounts: [String] = LedgerClients.accounts
        random.shuffle(&accounts)
        guard random.chance(700) else {
            return (try? await read(accounts[0], on: cluster.anyNode, timeout: .seconds(1))) ?? ()
        }
        try? await deposit(
            random.pick(amounts),
            to: Array(accounts.prefix(random.pick(1, 1, 2))),
            on: cluster.anyNode, timeout: .seconds(1))
    }

    /// Makes a transaction of all accounts, and a large deposit to each.
    func writeAll() async throws(KraftError) {
        try await deposit(1, to: LedgerClients.accounts, on: cluster.anyNode, timeout: .seconds(30))
        for account in LedgerClients.accounts {
            try await deposit(
                FirstLedger.largeAmount, to: [account], on: cluster.anyNode, timeout: .seconds(30))
        }
    }

    func readAll() async throws(KraftError) {
        for node in cluster.nodes {
            for account in LedgerClients.accounts {
                try await read(account, on: node, timeout: .seconds(30))
            }
        }
    }

    private func deposit(_ amount: Int, to accounts: [String], on node: NodeID, timeout: Duration)
        async throws(KraftError)
    {
        let (version, keyspace) = program(on: node)
        func settle(_ credits: [Int]) {
            for (account, credit) in zip(accounts, credits) {
                bounds[account]?.least += credit
                bounds[account]?.most -= amount - credit
            }
        }
        for account in accounts { bounds[account, default: (0, 0)].most += amount }
        do throws(KraftError) {
            settle(
                try await version.deposit(
                    amount, to: accounts, in: keyspace, isEverywhere: isSettled, timeout: timeout))
            counts.count(accounts.count > 1 ? "transactions" : "deposits")
        } catch {
            cluster.simulation.note("a deposit to \(accounts) fails on node \(node): \(error)")
            if error.code != .outcomeUnknown { settle(accounts.map { _ in 0 }) }
            throw error
        }
    }

    private func read(_ account: String, on node: NodeID, timeout: Duration)
        async throws(KraftError)
    {
        let (version, keyspace) = program(on: node)
        let least: Int = bounds[account]?.least ?? 0
        let balance: Int = try await version.balance(of: account, in: keyspace, timeout: timeout)
        let most: Int = bounds[account]?.most ?? 0
        counts.count("reads")
        guard balance < least || balance > most else { return }
        report("account \(account) has \(balance) on node \(node), not \(least) to \(most)")
    }
}
