import Synchronization

/// The task that waits for a call. It is resumed once, by the answer or by its cancellation,
/// whichever claims it first.
///
/// It is stored inside the call, and needs no lock and no allocation. Its owner must end each call
/// that has started.
package struct SuspendedTask: ~Copyable, Sendable {
    /// Not private: optimized code of other modules that destroys a call refers to this type.
    package enum Phase: UInt8, AtomicRepresentable { case created, waiting, ended }
    private typealias Continuation = UnsafeContinuation<Bool, Never>

    private let phase: Atomic<Phase> = Atomic(.created)
    /// The bits of the `Continuation`, which is one pointer. Threads that share a struct can change
    /// only its atomics. Valid from the phase `waiting` on, which publishes it.
    private let continuation: Atomic<UInt> = Atomic(0)

    package init() {}

    package var hasEnded: Bool { phase.load(ordering: .relaxed) == .ended }

    /// Runs `start`, and suspends until `resume`. Returns false without running `start` if the task
    /// is cancelled already.
    ///
    /// - Parameter onCancel: Must end the call soon, unless it has ended. It runs on any thread,
    ///   and may overtake `start`.
    @inline(__always)
    package func wait(start: () -> Void, onCancel: @Sendable () -> Void) async -> Bool {
        await withTaskCancellationHandler {
            await withUnsafeContinuation { (task: Continuation) in
                continuation.store(unsafeBitCast(task, to: UInt.self), ordering: .relaxed)
                if begin(.waiting) { start() } else { task.resume(returning: false) }
            }
        } onCancel: {
            if !begin(.ended) { onCancel() }
        }
    }

    /// Claims the right to end the call. Only one of all that try succeeds. It may write the
    /// result, and must then call `resume`. Until then the task doesn't touch the call.
    package func claim() -> Bool {
        phase.exchange(.ended, ordering: .acquiringAndReleasing) == .waiting
    }

    /// Requires a successful `claim`.
    package func resume() {
        unsafeBitCast(continuation.load(ordering: .relaxed), to: Continuation.self)
            .resume(returning: true)
    }

    /// Leaves the phase `created`. False if that has happened already.
    private func begin(_ next: Phase) -> Bool {
        phase.compareExchange(expected: .created, desired: next, ordering: .acquiringAndReleasing)
            .exchanged
    }
}
