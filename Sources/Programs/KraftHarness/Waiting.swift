import Foundation

/// Why a test or tool that runs real node processes can't go on. The functions below are the small
/// helpers for polling and concurrency that such programs share.
package struct HarnessError: Error, CustomStringConvertible {
    package var description: String
    package init(description: String) { self.description = description }
}

/// Polls `ask` until it returns a value. Throws after `limit`, with `what` in the message.
package func eventually<R>(
    _ what: String, within limit: Duration = HangLimit.step,
    every pause: Duration = .milliseconds(20), _ ask: () async throws -> R?
) async throws -> R {
    let deadline = ContinuousClock.now + limit
    while true {
        if let found = try await ask() { return found }
        guard ContinuousClock.now < deadline else {
            throw HarnessError(description: "waited \(limit) in vain for \(what)")
        }
        try await Task.sleep(for: pause)
    }
}

/// Like `eventually`, for a condition.
package func waitFor(
    _ what: String, within limit: Duration = HangLimit.step,
    every pause: Duration = .milliseconds(20), until isTrue: () async throws -> Bool
) async throws {
    _ = try await eventually(what, within: limit, every: pause) { try await isTrue() ? true : nil }
}

/// Runs blocking work on a thread of its own, so that it doesn't stall Swift's task pool.
package func onThread<R: Sendable>(_ work: @escaping @Sendable () -> R) async -> R {
    await withCheckedContinuation { continuation in
        Thread.detachNewThread { continuation.resume(returning: work()) }
    }
}

/// Runs `count` tasks concurrently. The results are in the order in which the tasks end.
package func together<R: Sendable>(
    _ count: Int, _ task: @escaping @Sendable (_ number: Int) async -> R
) async -> [R] {
    await withTaskGroup { tasks in
        for number in 0..<count { tasks.addTask { await task(number) } }
        return await tasks.reduce(into: []) { $0.append($1) }
    }
}

/// Prints a line without buffering, so that a reader on a pipe sees it at once.
package func say(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }
