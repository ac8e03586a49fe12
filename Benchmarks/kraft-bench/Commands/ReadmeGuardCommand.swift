import ArgumentParser
import Dispatch
import KraftHarness
import KraftMultiRaft

/// The case `readme-write` of scripts/bench-guard: deposits on one node, as in the README.
///
/// The count must not depend on the machine's load. So the node has no peers, whose heartbeats and
/// elections follow the clock. And the tasks run on its loop, so that the threads' timing doesn't
/// decide how many writes share a turn.
struct ReadmeGuardCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "readme-write")

    private static let taskCount: Int = 192
    private static let warmupRounds: Int = 3
    /// Callgrind on a busy machine is too slow for the default.
    private static let timeout: Duration = .seconds(120)

    @Argument var writes: Int

    func validate() throws { try require("writes", writes, Self.taskCount...1_000_000) }

    /// Blocks the main thread until the process exits. Valgrind 3.19 crashes in the `sigsuspend`
    /// with which Dispatch would park that thread.
    func run() {
        Task.detached {
            do { try await write() } catch { Self.exit(withError: error) }
            Self.exit()
        }
        DispatchSemaphore(value: 0).wait()
    }

    private func write() async throws {
        let remains = try Remains("kraft-bench")
        remains.endOnSignals()
        defer { remains.end() }
        var settings = KraftConfiguration(
            node: 1, dataDirectory: remains.folder, listen: "127.0.0.1:0")
        settings.requestTimeout = Self.timeout
        let kraft = try KraftMultiRaft(settings)
        try await kraft.start()
        let accounts = try await Accounts(kraft, count: Self.taskCount)
        let rounds: Int = writes / Self.taskCount
        try await withTaskExecutorPreference(kraft.taskExecutor) {
            try await deposit(accounts, from: 0, rounds: Self.warmupRounds)
            measured()
            try await deposit(accounts, from: Self.warmupRounds, rounds: rounds)
            afterwards(units: rounds * Self.taskCount)
        }
        await kraft.shutdown()
    }

    /// Each task deposits into its own account, which has `balance` at first, and checks the replies.
    private func deposit(_ accounts: Accounts, from balance: Int, rounds: Int) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for number in accounts.names.indices {
                tasks.addTask {
                    for expected in balance + 1...balance + rounds {
                        let found: Int = try await accounts.keyspace.propose(
                            accounts.deposit(1, into: number))
                        guard found == expected else {
                            throw BenchFailure("account \(number) has \(found), not \(expected)")
                        }
                    }
                }
            }
            try await tasks.waitForAll()
        }
    }
}

/// Callgrind counts all threads between the calls of these two functions, which it finds by name.
@inline(never)
func measured() { print("counting") }

@inline(never)
func afterwards(units: Int) { print("units", units) }
