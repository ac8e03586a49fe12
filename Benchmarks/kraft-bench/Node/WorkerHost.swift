import KraftMultiRaft
import KraftSQLite

/// Carries out the orders about machines that run on workers, on one node.
struct WorkerHost: Sendable {
    /// The groups of a `WaitingMachine` and of `BenchRows`.
    static let (slow, rows) = ("bench-slow", "bench-rows")

    private static let timeLimit: Duration = .seconds(280)
    /// How many rows are written with one command, and how many commands at once.
    private static let (fillBatch, fillCalls) = (64, 16)

    private let kraft: KraftMultiRaft

    init(_ kraft: KraftMultiRaft) { self.kraft = kraft }

    private var slowGroup: Group<WaitingMachine> {
        get throws { try kraft.group(WorkerHost.slow, of: WaitingMachine.self) }
    }

    private var rowsGroup: Group<SQLiteMachine<BenchRows>> {
        get throws { try kraft.group(WorkerHost.rows, of: SQLiteMachine<BenchRows>.self) }
    }

    func open(_ name: String) async throws {
        if name == WorkerHost.slow {
            _ = try await kraft.createGroup(name) { WaitingMachine() }
        } else {
            _ = try await kraft.createGroup(name) { SQLiteMachine(BenchRows()) }
        }
    }

    func begin(_ name: String, tasks: Int) throws -> AsyncClients {
        let clients = AsyncClients(executor: nil)
        if name == WorkerHost.slow {
            let group = try slowGroup
            clients.start(tasks, on: name, commandCount: 1) { sequence throws(KraftError) in
                _ = try await group.propose(sequence)
            }
        } else {
            let group = try rowsGroup
            clients.start(tasks, on: name, commandCount: 1) { sequence throws(KraftError) in
                _ = try await group.propose(
                    .init(first: sequence, count: 1, sizeBytes: BenchRows.smallSizeBytes))
            }
        }
        return clients
    }

    func fill(_ numbers: Range<Int>) async throws {
        let group = try rowsGroup
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            let starts = stride(
                from: numbers.lowerBound, to: numbers.upperBound, by: Self.fillBatch)
            for (call, start) in starts.enumerated() {
                if call >= WorkerHost.fillCalls { _ = try await tasks.next() }
                let insert = BenchRows.Insert(
                    first: UInt64(start), count: min(Self.fillBatch, numbers.upperBound - start),
                    sizeBytes: BenchRows.largeSizeBytes)
                tasks.addTask { _ = try await repeating { try await group.propose(insert) } }
            }
            try await tasks.waitForAll()
        }
    }

    /// Returns when this replica has applied all that was committed before the call.
    func readRow() async throws {
        let group = try rowsGroup
        _ = try await repeating { try await group.read(1) }.get()
    }

    func look(_ name: String) async throws -> ReplicaTally {
        let applied = try await repeating {
            name == WorkerHost.slow
                ? try await slowGroup.read((), .local)
                : try await rowsGroup.read(.max, .local, timeout: WorkerHost.timeLimit).get()
        }
        let (digest, index) = try await kraft.digest(of: name)
        return ReplicaTally(
            group: name, applied: applied, damagedCount: 0, digest: digest,
            appliedIndex: index.rawValue)
    }

    /// For calls that may take effect twice. They fail while a replica opens, or a leader changes.
    private func repeating<Value>(_ call: () async throws -> Value) async throws -> Value {
        let deadline = ContinuousClock.now + WorkerHost.timeLimit
        while true {
            do { return try await call() } catch let error as KraftError {
                guard error.code != .badRequest, ContinuousClock.now < deadline else { throw error }
                try await Task.sleep(for: .milliseconds(2))
            }
        }
    }
}
