import Synchronization

/// Counts what each of several clients has done, so that a test can wait for work instead of time.
final class WorkCounts: Sendable {
    private let clientCount: Int
    private let counts: Mutex<[String: Int]> = Mutex([:])

    init(clients: Int) { clientCount = clients }

    func add(_ client: some CustomStringConvertible) {
        counts.withLock { $0[client.description, default: 0] += 1 }
    }

    /// Waits until each client has done `count` more operations.
    func waitForEach(_ count: Int) async throws {
        counts.withLock { $0 = [:] }
        try await waitFor("\(count) more operations of each of \(clientCount) clients") {
            counts.withLock { $0.values.count { $0 >= count } } == clientCount
        }
    }
}
