import Dispatch
import Kraft
import KraftCache
import Testing

/// Holds a thread until it is released.
private final class Hold: Sendable {
    private let (isReached, semaphore) = (Flag(), DispatchSemaphore(value: 0))

    func block() {
        isReached.set()
        semaphore.wait()
    }

    func reached() async throws { try await eventually("a thread is held") { isReached.isSet } }
    func release() { semaphore.signal() }
}

/// Runs tasks on threads that may block.
private final class BlockingExecutor: TaskExecutor {
    func enqueue(_ job: UnownedJob) {
        DispatchQueue(label: "reader").async {
            job.runSynchronously(on: self.asUnownedTaskExecutor())
        }
    }
}

private struct HeldCounts: RecordStateMachine {
    /// Only the reader's own task has it, so the loop is never held.
    @TaskLocal static var hold: Hold?
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Bool {
        records[key, default: 0] += 1
        return true
    }

    /// The count before and after the hold.
    func answer(_ key: String) -> [Int] {
        let before = records[key] ?? 0
        guard let hold = Self.hold else { return [before] }
        hold.block()
        return [before, records[key] ?? 0]
    }
}

@Suite(.hangLimit) struct ReplicaViewTests {
    @Test func `a reader that stands still holds up neither writes nor reads, and sees one state`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let counts = try await cluster.start(1).keyspace("c", .hash(groups: 1)) { HeldCounts() }
            _ = try await counts.propose("a")
            let hold = Hold()
            let reader = HeldCounts.$hold.withValue(hold) {
                Task(executorPreference: BlockingExecutor()) {
                    var answer: [Int] = []
                    while answer.count < 2 { answer = try await counts.read("a", .local) }
                    return answer
                }
            }
            try await hold.reached()
            for count in 2...4 {
                _ = try await counts.propose("a")
                #expect(try await counts.read("a", .local) == [count])
            }
            hold.release()
            #expect(try await reader.value == [1, 1])
            #expect(try await counts.read("a", .local) == [4])
            await cluster.stop(1)
            await #expect(throws: KraftError.self) { try await counts.read("a", .local) }
        }
    }

    @Test func `tasks that poll, on the loop too, see records and a cache grow and never shrink`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let accounts = try await kraft.keyspace("a", .hash(groups: 1)) { Balances() }
            let cache = try await kraft.cache("c", .hash(groups: 1))
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for executor in [nil, nil, kraft.taskExecutor] {
                    tasks.addTask(executorPreference: executor) {
                        var last = (0, 0)
                        while last != (20, 20) {
                            let balance = try await accounts.read("k", .local) ?? 0
                            let cached: Int = try await cache.get("k", .local) ?? 0
                            try #require(balance >= last.0 && cached >= last.1)
                            last = (balance, cached)
                        }
                    }
                }
                for round in 1...20 {
                    let keys = ["k"] + (1...30).map { "\($0)-\(round)" }
                    let values = Dictionary(uniqueKeysWithValues: keys.map { ($0, round) })
                    _ = await accounts.propose(keys.map { .init(account: $0, amount: 1) })
                    try await cache.put(values)
                    #expect(try await accounts.read("k", .local) == round)
                    #expect(try await cache.get(keys + ["missing"], .local) == values)
                }
                try await tasks.waitForAll()
            }
        }
    }
}
