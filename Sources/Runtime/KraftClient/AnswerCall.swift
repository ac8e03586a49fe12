import KraftKeyspaces
import Synchronization

/// A task that waits for a node's answer. Whoever ends the call first decides how it ends.
final class AnswerCall: Sendable {
    typealias Outcome = Result<NodeAnswer, KraftError>

    private enum State {
        case new
        case waiting(UnsafeContinuation<Outcome, Never>)
        case ended(Outcome)
    }

    private let state = Mutex(State.new)

    /// Calls `begin` and waits until the call has ended. Returns at once if the task is cancelled.
    func outcome(begin: () -> Void) async -> Outcome {
        await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                let early = state.withLock { state -> Outcome? in
                    if case .ended(let outcome) = state { return outcome }
                    state = .waiting(continuation)
                    return nil
                }
                guard let early else { return begin() }
                continuation.resume(returning: early)
            }
        } onCancel: {
            end(
                .failure(
                    KraftError(
                        .outcomeUnknown, "the task was cancelled while the request was in progress")
                ), before: .failure(.cancelled()))
        }
    }

    /// - `before`: the outcome if the request hasn't begun yet.
    func end(_ outcome: Outcome, before: Outcome? = nil) {
        let waiting = state.withLock { state -> UnsafeContinuation<Outcome, Never>? in
            switch state {
            case .new:
                state = .ended(before ?? outcome)
                return nil
            case .waiting(let continuation):
                state = .ended(outcome)
                return continuation
            case .ended: return nil
            }
        }
        waiting?.resume(returning: outcome)
    }
}
