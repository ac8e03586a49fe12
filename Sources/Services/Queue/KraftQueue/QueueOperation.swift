import KraftQueueMachine

/// The steps in a job's life, which the metrics time separately.
package enum QueueOperation: String, CaseIterable, Sendable {
    case enqueue, lease, ack, nack, extend

    /// Nil for a command that manages a queue. A batch counts as its first verdict.
    init?(_ action: QueueCommand.Action) {
        if case .enqueue = action {
            self = .enqueue
        } else if case .lease = action {
            self = .lease
        } else if case .settle(let settlements, _) = action, let first = settlements.first {
            switch first.verdict {
            case .ack: self = .ack
            case .nack, .release: self = .nack
            case .extend: self = .extend
            }
        } else {
            return nil
        }
    }
}
