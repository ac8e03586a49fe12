/// A request to the event loop whose caller is a suspended task.
///
/// The caller submits the call and suspends in `ended`. The loop's answer, a deadline and the
/// task's cancellation may race to end the call. Whoever wins `claim` stores the result and wakes
/// the caller. The driver's `CallTable` ensures that every call ends.
///
/// All calls use the same non-generic type of continuation, so that the loop needs no type lookup
/// for each call. A subclass keeps the result until the resumed caller takes it.
class AwaitedCall: Call, @unchecked Sendable {
    private let task: SuspendedTask = SuspendedTask()
    /// Why the call could not be served. Belongs to the caller once it is resumed.
    private(set) final var error: KraftError?

    final override var hasEnded: Bool { task.hasEnded }

    /// Whether the request may take effect although nobody waits for it any more. Reads have no
    /// effect.
    var mayTakeEffect: Bool { true }

    /// Takes the sole right to end the call; false if that right is gone. Whoever succeeds must
    /// `wake` the caller.
    @inline(__always)
    final func claim() -> Bool { task.claim() }

    @inline(__always)
    final func wake() { task.resume() }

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
        fail(.shutDown(mayTakeEffect ? .outcomeUnknown : .unavailable, group))
    }

    /// Like `ended(submit:)`, for a command or a query of the program, in a span under the task's.
    final func ended(as call: PlainCall, submit: () -> KraftError?) async {
        do throws(KraftError) { try await RunningClosure.current?.admit(call) } catch {
            self.error = error
            return
        }
        let span: TraceSpan? = TraceContext.current?.startSpan(
            mayTakeEffect ? "kraft.propose" : "kraft.read")
        await ended(submit: submit)
        if let group { span?.set("kraft.group", group.string) }
        span?.end(error?.code)
    }

    /// Submits the call with `submit` and waits until it ends. Returns at once if the task is
    /// cancelled.
    final func ended(submit: () -> KraftError?) async {
        let hasStarted: Bool = await task.wait {
            if let refusal = submit() { fail(refusal) }
        } onCancel: {
            fail(mayTakeEffect ? .cancelledInFlight(group) : .cancelled(group))
        }
        if !hasStarted { error = .cancelled(group) }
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
