import Dispatch

/// Reads and writes backup files on threads of its own. The threads of the loop's pool stay free
/// for the log, however slowly a backup is read.
enum BackupQueue {
    private static let queue = DispatchQueue(label: "kraft.backup", attributes: .concurrent)

    static func run<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withUnsafeContinuation { continuation in
            queue.async { continuation.resume(returning: body()) }
        }
    }
}
