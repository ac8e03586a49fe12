import KraftRouting

/// Decides for a `TransactionCoordinator` whether all that a transaction has read still holds.
///
/// A read holds if its query gives the same answer while all keys are locked. It also holds if it was
/// made under the attempt's own locks, whatever the query answers.
struct ReadValidator: Hashable {
    enum Verdict {
        case valid
        /// The transaction has larger footprints now, and the groups must vote again.
        case widened
        case stale
        case unfit(KraftError)
    }

    private struct Read: Hashable {
        var key: KeyBytes
        var query: [UInt8]
    }

    /// How often the groups vote again in one attempt.
    private static let wideningLimit: Int = 4

    /// The reads whose keys were locked before the program ran again.
    private var held: [Read: Route] = [:]  // ordered: looked up only
    private var wideningCount: Int = 0
    private var hasResumed: Bool = false

    var mayVoteAgain: Bool { wideningCount <= Self.wideningLimit }
    /// An attempt keeps its locks for only one further run, because cleaners abort old attempts.
    var mayHold: Bool { !hasResumed }

    /// Call it when all parts have voted yes.
    mutating func judge(_ transaction: inout Transaction, by parts: [TransactionPiece]) -> Verdict {
        var isStale: Bool = false
        var isWidened: Bool = false
        for part in parts {
            for (position, index) in part.steps.enumerated() {
                let step: Transaction.Step = transaction.steps[index]
                guard let seen = step.seenAnswer else { continue }
                let vote: ReadVote =
                    part.replies?.dropFirst(position).first.flatMap(ReadVote.init(reply:))
                    ?? ReadVote(.refused)
                if vote.kind == .answer, vote.content == seen { continue }
                guard case (let read, var encoded)? = Self.read(in: step) else {
                    preconditionFailure("an answer has a query")
                }
                switch vote.kind {
                case .answer, .omitted:
                    if !vote.wasLocked || held[read] != part.route { isStale = true }
                case .refused: isStale = true
                case .unfit:
                    return .unfit(
                        KraftError(.badRequest, String(decoding: vote.content, as: UTF8.self)))
                case .wider:
                    encoded.footprint = vote.content
                    transaction.steps[index].command = encoded.command
                    held[read] = nil
                    isWidened = true
                }
            }
        }
        if isWidened { wideningCount += 1 }
        return isWidened ? .widened : isStale ? .stale : .valid
    }

    /// Returns the next run's transaction with all keys of the last, so that no lock keeps a stale effect.
    mutating func resume(_ last: Transaction, in parts: [TransactionPiece], with next: Transaction)
        -> Transaction
    {
        hasResumed = true
        var commands: [Read: [UInt8]] = [:]  // ordered: looked up only
        for part in parts {
            for (index, reply) in zip(part.steps, part.replies ?? []) {
                guard let (read, _) = Self.read(in: last.steps[index]),
                    ReadVote(reply: reply)?.kind != .refused
                else { continue }
                held[read] = part.route
                commands[read] = last.steps[index].command
            }
        }
        var whole: Transaction = next
        for (index, step) in next.steps.enumerated() {
            if let (read, _) = Self.read(in: step), let command = commands[read] {
                whole.steps[index].command = command
            }
        }
        let keys = Set(next.steps.map(\.key))  // ordered: looked up only
        for key in last.keys where !keys.contains(key) { whole.addLock(on: key) }
        return whole
    }

    private static func read(in step: Transaction.Step) -> (Read, ReadStep)? {
        guard let encoded = ReadStep(step), let query = encoded.query else { return nil }
        return (Read(key: step.key, query: query), encoded)
    }
}
