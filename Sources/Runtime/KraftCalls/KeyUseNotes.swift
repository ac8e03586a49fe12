import Synchronization

/// Carries a replica's `KeyUse` to the loop. Calls also run on workers and on the threads that read views,
/// and a query changes nothing that would make the `TransactionSweeper` look at the replica.
///
/// It keeps only the most severe use since the last `take`, and tells of a harmless one only once.
final class KeyUseNotes: Sendable {
    private struct State {
        var use: KeyUse?
        var wake: (@Sendable () -> Void)?
    }

    /// A use up to this severity is dropped, without the lock. It changes only under the lock.
    private let knownSeverity: Atomic<Int> = Atomic(0)
    private let state: Mutex<State> = Mutex(State())

    func add(_ use: KeyUse) {
        guard use.severity > knownSeverity.load(ordering: .relaxed) else { return }
        let wake: (@Sendable () -> Void)? = state.withLock { state in
            guard use.severity > knownSeverity.load(ordering: .relaxed) else { return nil }
            knownSeverity.store(use.severity, ordering: .relaxed)
            state.use = use
            return state.wake.take()
        }
        wake?()
    }

    /// - Parameter wake: Is called once, on any thread, when there is a further use to take.
    func take(wake: @escaping @Sendable () -> Void) -> KeyUse? {
        state.withLock { state in
            state.wake = wake
            if state.use != nil { knownSeverity.store(1, ordering: .relaxed) }
            return state.use.take()
        }
    }
}
