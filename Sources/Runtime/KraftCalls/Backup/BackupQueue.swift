import Dispatch

/// Reads and writes backup files on threads of its own. The threads of the loop's pool stay free
/// for the log, however slowly a backup is read.
package enum BackupQueue {
    private static let queue = DispatchQueue(label: "kraft.backup", attributes: .concurrent)

    package static func run<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value
    {
        guard Environment.simulated == nil else { return body() }
        return await withUnsafeContinuation { continuation in
            queue.async { continuation.resume(returning: body()) }
        }
    }
}
