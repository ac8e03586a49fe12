import KraftRouting

/// Does the job of a `ReadCheck` in a cluster of format 7, whose nodes send no `ReadReport`. A commit goes so:
///
/// 1. The transaction has the closure's commands, and a `ReadStep` with the answer of each read.
/// 2. The `TransactionCoordinator` prepares it in all its groups. Each group locks the keys, runs the
///    queries again, and votes with their answers (`ReadVote`).
/// 3. `judge` compares the answers. If all are the same, the transaction commits. If a query has touched
///    keys that its step didn't lock, the groups lock those too, and vote again.
/// 4. If an answer differs, the attempt keeps its locks, and the closure runs again. `resume` then makes
///    the transaction for another vote. A read that was made under those locks is valid whatever its
///    query answers, because nobody could write its keys meanwhile.
struct ReadValidator: Hashable {
    enum Verdict {
        case valid
        /// A query has touched more keys. Its step names them now, and the groups must vote again.
        case needsMoreLocks
        /// A read is out of date, so the closure must run again.
        case stale
        /// No transaction can have one of the queries, so another run wouldn't help.
        case unsupported(KraftError)
    }

    private struct Read: Hashable {
        var key: KeyBytes
        var query: [UInt8]
    }

    /// How often the groups vote again in one attempt.
    private static let revoteLimit: Int = 4

    /// The reads whose keys were locked before the closure ran again, and the group that has each lock.
    private var lockedReads: [Read: Route] = [:]  // ordered: looked up only
    private var revoteCount: Int = 0
    private var hasResumed: Bool = false

    var mayVoteAgain: Bool { revoteCount <= Self.revoteLimit }
    /// An attempt keeps its locks for only one further run, because cleaners abort old attempts.
    var mayKeepLocks: Bool { !hasResumed }

    /// Compares the groups' answers with those that the closure has seen. Call it when all parts have
    /// voted yes. For `needsMoreLocks`, it adds the further keys to `transaction`.
    mutating func judge(_ transaction: inout Transaction, by parts: [TransactionPiece]) -> Verdict {
        var isStale: Bool = false
        var needsMoreLocks: Bool = false
        for part in parts {
            for (position, index) in part.steps.enumerated() {
                let step: Transaction.Step = transaction.steps[index]
                guard let seen = step.seenAnswer else { continue }
                let vote: ReadVote =
                    part.replies?.dropFirst(position).first.flatMap(ReadVote.init(reply:))
                    ?? ReadVote(.refused)
                if vote.kind == .answer, vote.content == seen[...] { continue }
                guard case (let read, var encoded)? = Self.read(in: step) else {
                    preconditionFailure("an answer has a query")
                }
                switch vote.kind {
                case .answer, .omitted:
                    if !vote.wasLocked || lockedReads[read] != part.route { isStale = true }
                case .refused: isStale = true
                case .unsupported:
                    return .unsupported(
                        KraftError(.badRequest, String(decoding: vote.content, as: UTF8.self)))
                case .needsMoreLocks:
                    encoded.footprint = Array(vote.content)
                    transaction.steps[index].command = encoded.command
                    lockedReads[read] = nil
                    needsMoreLocks = true
                }
            }
        }
        if needsMoreLocks { revoteCount += 1 }
        return needsMoreLocks ? .needsMoreLocks : isStale ? .stale : .valid
    }

    /// Returns `next` with the footprints that the groups have named for the reads of `last`.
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
                lockedReads[read] = part.route
                commands[read] = last.steps[index].command
            }
        }
        var whole: Transaction = next
        for (index, step) in next.steps.enumerated() {
            if let (read, _) = Self.read(in: step), let command = commands[read] {
                whole.steps[index].command = command
            }
        }
        return whole
    }

    private static func read(in step: Transaction.Step) -> (Read, ReadStep)? {
        guard let encoded = ReadStep(step), let query = encoded.query else { return nil }
        return (Read(key: step.key, query: query), encoded)
    }
}
