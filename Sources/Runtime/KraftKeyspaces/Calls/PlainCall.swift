/// A call that the program makes by itself, and not through an `InteractiveTransaction`.
package enum PlainCall: Sendable {
    case read(ReadConsistency)
    /// A command or a transaction.
    case write

    /// Throws unless the running task may begin this call: it must not be cancelled, and a
    /// transaction's closure must not go around its transaction.
    ///
    /// A call that waits in a `SuspendedTask` learns of its cancellation there, and asks only
    /// `RunningClosure.current`.
    ///
    /// - Parameter mayBeRepeated: Whether an earlier call with the same number of a session may have
    ///   taken effect.
    package func admit(mayBeRepeated: Bool = false) async throws(KraftError) {
        try await RunningClosure.current?.admit(self)
        if Task.isCancelled { throw mayBeRepeated ? .cancelledRepetition : .cancelled() }
    }
}

/// Makes a call that gives something back, such as a job or a session, even in a cancelled task.
package func evenIfCancelled(_ call: @escaping @Sendable () async throws(KraftError) -> Void)
    async throws(KraftError)
{
    do throws(KraftError) { try await call() } catch {
        guard error.code == .cancelled else { throw error }
        let again: Task<KraftError?, Never> = Environment.spawn(staysInTrace: true) {
            do throws(KraftError) { try await call() } catch { return error }
            return nil
        }
        if let failure = await again.value { throw failure }
    }
}
