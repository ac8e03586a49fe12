/// A task that waits in `Group.propose` for one command to be committed and applied.
///
/// The event loop copies the reply's bytes into this object and wakes the task. The task decodes
/// them itself, so this class needn't know the type of the reply.
final class ProposeCall: AwaitedCall, @unchecked Sendable {
    /// The command's index in the log, if it succeeded.
    private(set) var index = LogIndex.zero
    /// Whether any retry would get the same answer.
    private(set) var isFinal = false
    /// Unchecked: `claim` keeps the loop and the caller from using it at the same time.
    @exclusivity(unchecked) private var bytes = ReplyBytes()

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard case .done(let index, _, _) = outcome else { return completed(outcome) }
        guard claim() else { return }
        self.index = index
        isFinal = true
        bytes.keep(reply)
        wake()
    }

    private func completed(_ outcome: Completion.Outcome) {
        guard claim() else { return }
        if case .forgotten = outcome { isFinal = true }
        wake(with: error(for: outcome))
    }

    /// The state machine's reply, or the error. For the caller, once the call has ended.
    func reply<Reply: BinaryCodable>() throws(KraftError) -> Reply {
        if let error { throw error }
        precondition(isFinal, "a proposal ended with nothing")
        return try bytes.withBytes { bytes throws(KraftError) in
            try Reply(reply: bytes, group: group)
        }
    }
}

/// Like `ProposeCall`, for a batch of commands. Wakes the task once, when all have ended.
final class ProposeManyCall: AwaitedCall, @unchecked Sendable {
    /// The end of each command in the submitted bytes.
    let ends: [Int]
    private var ended: [Ended]
    private var missing: Int
    /// The replies, in the order in which they arrived.
    private var bytes: [UInt8] = []
    private var errors: [KraftError] = []

    private enum Ended {
        case awaited
        case replied(start: Int, count: Int)
        /// The index of the error in `errors`.
        case failed(Int)
    }

    init(group: GroupName?, ends: [Int]) {
        self.ends = ends
        missing = ends.count
        ended = Array(repeating: .awaited, count: ends.count)
        super.init(group: group)
    }

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard case .awaited = ended[position] else {
            preconditionFailure("a proposal was completed twice")
        }
        if case .done = outcome {
            ended[position] = .replied(start: bytes.count, count: reply.count)
            if reply.count > 0 { bytes.append(contentsOf: reply) }
        } else if let error = error(for: outcome) {
            ended[position] = .failed(errors.count)
            errors.append(error)
        }
        missing -= 1
        if missing == 0, claim() { wake() }
    }

    /// One result for each command, in order. For the caller, once the call has ended.
    func replies<Reply: BinaryCodable>() -> [Result<Reply, KraftError>] {
        if let error { return Array(repeating: .failure(error), count: ends.count) }
        var results: [Result<Reply, KraftError>] = []
        results.reserveCapacity(ended.count)
        bytes.withUnsafeBytes { bytes in
            for end in ended {
                switch end {
                case .awaited: preconditionFailure("a proposal ended with nothing")
                case .replied(let start, let count):
                    let reply = UnsafeRawBufferPointer(rebasing: bytes[start..<start + count])
                    do throws(KraftError) {
                        results.append(.success(try Reply(reply: reply, group: group)))
                    } catch {
                        results.append(.failure(error))
                    }
                case .failed(let index): results.append(.failure(errors[index]))
                }
            }
        }
        return results
    }
}

extension BinaryCodable {
    /// Decodes a state machine's reply. Throws if the reply is the marker which says that a
    /// transaction had locked the command's key.
    init(reply: UnsafeRawBufferPointer, group: GroupName?) throws(KraftError) {
        if TransactionMark.begins(reply), !(Self.self is any MarkedReply.Type) {
            throw .locked(group)
        }
        var reader = ByteReader(reply)
        reader.content = .reply
        do throws(ByteReader.Malformed) {
            try self.init(from: &reader)
        } catch {
            // The command has been applied, so no other code would be correct.
            throw KraftError(.outcomeUnknown, "applied, but its reply can't be read", group: group)
        }
    }
}
