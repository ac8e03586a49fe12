import ArgumentParser
import Dispatch
import KraftHarness
import KraftMultiRaft

/// The cases `readme-…` of scripts/bench-guard: the README's calls on one node.
///
/// The count must not depend on the machine's load. So the node has no peers, whose heartbeats and
/// elections follow the clock. And the tasks run on its loop, so that the threads' timing doesn't
/// decide how many writes share a turn.
struct ReadmeGuardCommand: ParsableCommand {
    enum Call: String, ExpressibleByArgument {
        case write = "readme-write"
        case read = "readme-read"
        case transfer = "readme-transfer"
        case closure = "readme-closure"
        case oneKey = "readme-one-key"
        case twoKeys = "readme-two-keys"
    }

    private static let warmupRounds: Int = 3
    /// Callgrind on a busy machine is too slow for the default.
    private static let timeout: Duration = .seconds(120)

    @Argument var call: Call
    @Argument var calls: Int

    /// Under callgrind, more closures would keep their locks so long that cleaners end them.
    private var taskCount: Int { call == .closure ? 12 : 192 }

    /// How far a task's account numbers advance in each round. A closure that reused accounts
    /// would repeat its reads until their locks are gone, so its count would depend on the disk.
    private var accountStep: Int { call == .closure ? 2 * taskCount : 0 }

    func validate() throws { try require("calls", calls, taskCount...1_000_000) }

    /// Blocks the main thread until the process exits. Valgrind 3.19 crashes in the `sigsuspend`
    /// with which Dispatch would park that thread.
    func run() {
        Task.detached {
            do { try await measure() } catch { Self.exit(withError: error) }
            Self.exit()
        }
        DispatchSemaphore(value: 0).wait()
    }

    private func measure() async throws {
        let remains = try Remains("kraft-bench")
        remains.endOnSignals()
        defer { remains.end() }
        var settings = KraftConfiguration(
            node: 1, dataDirectory: remains.folder, listen: "127.0.0.1:0")
        settings.requestTimeout = Self.timeout
        let kraft = try KraftMultiRaft(settings)
        try await kraft.start()
        let rounds: Int = calls / taskCount
        let makeRounds: (_ made: Int, _ rounds: Int) async throws -> Void
        var closureAccounts: Accounts?
        if call == .oneKey || call == .twoKeys {
            let tallies = try await kraft.keyspace("tallies", .range(borders: [])) { Tallies() }
            makeRounds = { try await sendBatches(to: tallies, from: $0, rounds: $1) }
        } else {
            let count: Int = 2 * taskCount + accountStep * (Self.warmupRounds + rounds - 1)
            let accounts = try await Accounts(kraft, count: count)
            makeRounds = { try await makeCalls(accounts, from: $0, rounds: $1) }
            if call == .closure { closureAccounts = accounts }
        }
        try await withTaskExecutorPreference(kraft.taskExecutor) {
            try await makeRounds(0, Self.warmupRounds)
            measured()
            try await makeRounds(Self.warmupRounds, rounds)
            afterwards(units: rounds * taskCount)
        }
        if let closureAccounts { try await checkTransfers(in: closureAccounts) }
        await kraft.shutdown()
    }

    /// No closure reads what another has written, so their writes are checked after the count.
    private func checkTransfers(in accounts: Accounts) async throws {
        for (number, name) in accounts.names.enumerated() {
            let found: Int = try await accounts.keyspace.read(name) ?? 0
            let expected: Int = number.isMultiple(of: 2) ? 1 : -1
            guard found == expected else {
                throw BenchFailure("account \(number) has \(found), not \(expected)")
            }
        }
    }

    /// Commands go in batches, so that the cost of a call doesn't hide that of their keys.
    private func sendBatches(to tallies: Keyspace<Tallies>, from made: Int, rounds: Int)
        async throws
    {
        let commands: [Tallies.Add] = (0..<taskCount).map {
            Tallies.Add(key: "t\($0)/issues", other: call == .twoKeys ? "t\($0)/total" : "")
        }
        for round in made + 1...made + rounds {
            for result in await tallies.propose(commands) where try result.get() != round {
                throw BenchFailure("a counter isn't at \(round)")
            }
        }
    }

    /// Each task has accounts of its own, in different groups, and has made `made` calls before.
    private func makeCalls(_ accounts: Accounts, from made: Int, rounds: Int) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for first in stride(from: 0, to: 2 * taskCount, by: 2) {
                tasks.addTask {
                    for round in made + 1...made + rounds {
                        let number: Int = first + accountStep * (round - 1)
                        let found: Int = try await makeCall(on: number, of: accounts)
                        let expected: Int = call == .read ? 0 : call == .closure ? 1 : round
                        guard found == expected else {
                            throw BenchFailure("account \(number) has \(found), not \(expected)")
                        }
                    }
                }
            }
            try await tasks.waitForAll()
        }
    }

    /// Returns the account's balance.
    @inline(__always)
    private func makeCall(on number: Int, of accounts: Accounts) async throws -> Int {
        switch call {
        case .write, .oneKey, .twoKeys:
            try await accounts.keyspace.propose(accounts.deposit(1, into: number))
        case .read: try await accounts.keyspace.read(accounts.names[number]) ?? 0
        case .transfer:
            try await accounts.keyspace.transaction([
                accounts.deposit(1, into: number), accounts.deposit(-1, into: number + 1),
            ])[0]
        case .closure: try await accounts.readAndTransfer(from: number + 1, to: number) + 1
        }
    }
}

/// Callgrind counts all threads between the calls of these two functions, which it finds by name.
@inline(never)
func measured() { print("counting") }

@inline(never)
func afterwards(units: Int) { print("units", units) }
