import Synchronization

/// Whoever changes a call's phase from `waiting` to `ended` ends the call.
private enum Phase {
    static let created: UInt8 = 0
    static let waiting: UInt8 = 1
    static let ended: UInt8 = 2
}

/// A call whose caller is a suspended task.
///
/// All calls use the same, non-generic type of continuation, so that the loop needs no type lookup
/// for each call. A subclass keeps the result until the resumed caller takes it.
///
/// The continuation is unsafe: `phase` ensures that it is resumed only once, and the call table
/// that every call ends.
class AwaitedCall: Call, @unchecked Sendable {
    private let phase = Atomic(Phase.created)
    private var continuation: UnsafeContinuation<Void, Never>?
    /// Why the call could not be served. Belongs to the caller once it is resumed.
    private(set) final var error: KraftError?

    final override var hasEnded: Bool { phase.load(ordering: .relaxed) == Phase.ended }

    /// Whether the request may take effect although nobody waits for it any more. Reads have no
    /// effect.
    var mayTakeEffect: Bool { true }

    /// Claims the right to end the call. Only one of all that try succeeds. It may write the
    /// result, and must then `wake` the caller. Until then the caller doesn't touch the call.
    @inline(__always)
    final func claim() -> Bool {
        phase.exchange(Phase.ended, ordering: .acquiringAndReleasing) == Phase.waiting
    }

    @inline(__always)
    final func wake() { continuation?.resume() }

    final override func fail(_ error: KraftError) {
        guard claim() else { return }
        wake(with: error)
    }

    /// Like `wake`, and tells the caller why.
    final func wake(with error: KraftError?) {
        self.error = error
        wake()
    }

    final override func abandon() {
        fail(
            KraftError(
                mayTakeEffect ? .outcomeUnknown : .unavailable,
                "the node shut down while the request was in progress", group: group))
    }

    /// Submits the call with `submit` and waits until it ends. Returns at once if the task is
    /// cancelled.
    final func ended(submit: () -> KraftError?) async {
        await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                self.continuation = continuation
                let (isWaiting, _) = phase.compareExchange(
                    expected: Phase.created, desired: Phase.waiting,
                    ordering: .acquiringAndReleasing)
                guard isWaiting else {
                    error = .cancelled(group)
                    return continuation.resume()
                }
                if let refusal = submit() { fail(refusal) }
            }
        } onCancel: {
            fail(
                mayTakeEffect
                    ? KraftError(
                        .outcomeUnknown, "the task was cancelled while the request was in progress",
                        group: group)
                    : .cancelled(group))
        }
    }
}

/// A call that ends with one value. For requests that are rare enough to afford a generic type.
class WaitingCall<Value: Sendable>: AwaitedCall, @unchecked Sendable {
    private var value: Value?

    /// What the caller gets if the whole call failed.
    func value(for error: KraftError) -> Value { preconditionFailure("abstract") }

    final func resume(_ value: Value) {
        guard claim() else { return }
        self.value = value
        wake()
    }

    /// Like `ended`, and returns the value.
    final func value(submit: () -> KraftError?) async -> Value {
        await ended(submit: submit)
        if let error { return value(for: error) }
        guard let value else { preconditionFailure("a call ended without a result") }
        return value
    }
}
