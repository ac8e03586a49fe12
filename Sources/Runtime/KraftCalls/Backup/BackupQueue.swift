import Dispatch

/// Runs the blocking work of backups and restores, such as file IO, on threads of its own. So the
/// event loop's thread pool stays free for the Raft log, however slow a backup is.
package enum BackupQueue {
    private static let queue = DispatchQueue(label: "kraft.backup", attributes: .concurrent)

    package static func run<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value
    {
        // The simulator is deterministic, so it can't use other threads.
        guard Environment.simulated == nil else { return body() }
        return await withUnsafeContinuation { continuation in
            queue.async { continuation.resume(returning: body()) }
        }
    }
}
