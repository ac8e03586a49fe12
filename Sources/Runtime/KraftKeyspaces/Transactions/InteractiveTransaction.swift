import Synchronization

/// One run of a transaction's closure. It reads keys of any keyspaces, and collects the commands that
/// take effect if all those reads still hold. Get it from `transaction(timeout:isolation:_:)`.
public final class InteractiveTransaction: Sendable {
    /// The reply to a command. Return it from the closure, and read it after the commit.
    public struct PendingReply<Reply: BinaryCodable>: Sendable {
        fileprivate let step: SpanningTransaction.Step<Reply>
        fileprivate let transaction: InteractiveTransaction

        /// - Throws: `badRequest` unless the run that has added the command was committed.
        public func get() throws(KraftError) -> Reply {
            guard let replies = transaction.state.withLock({ $0.replies }) else {
                throw KraftError(
                    .badRequest, "a command has a reply only after its transaction is committed")
            }
            return try replies.reply(to: step)
        }
    }

    private struct State {
        var commands = SpanningTransaction()
        var reads: [SpanningTransaction.Command] = []
        var hasEnded: Bool = false
        var replies: SpanningTransaction.Replies?

        func checkOpen() throws(KraftError) {
            if hasEnded { throw KraftError(.badRequest, "the transaction's closure has returned") }
        }
    }

    private let state = Mutex(State())
    private let deadline: ContinuousClock.Instant
    /// The attempt under whose locks the closure runs, if any.
    private let locked: StaleAttempt?

    init(deadline: ContinuousClock.Instant, under locked: StaleAttempt?) {
        self.deadline = deadline
        self.locked = locked
        state.withLock { $0.commands.keyspaces = locked?.keyspaces ?? [] }
    }

    /// Answers a query about one key. Two answers may be from different moments, but such a run is repeated.
    ///
    /// - Throws: The errors of `Keyspace.read`. `badRequest` after a command on the same key or partition, because
    ///   commands run only at the commit. `tooLarge` for too many reads.
    public func read<Schema>(_ query: Schema.Query, in keyspace: Keyspace<Schema>)
        async throws(KraftError) -> Schema.Answer
    where Schema.Query: BinaryCodable, Schema.Answer: BinaryCodable {
        guard let key = Schema.key(of: query), (1...KeyBytes.sizeLimitBytes).contains(key.count)
        else {
            throw KraftError(
                .badRequest,
                "a query in a transaction needs a key of 1 to \(KeyBytes.sizeLimitBytes) bytes")
        }
        var writer = ByteWriter()
        query.encode(into: &writer)
        let seen: ReportedAnswer = try await ask(writer.bytes, on: key, in: keyspace.onLoop)
        guard let answer = ByteReader.value(Schema.Answer.self, of: seen.answer, as: .reply) else {
            throw KraftError(.badRequest, "the query's answer can't be decoded")
        }
        try note(writer.bytes, on: key, in: keyspace.onLoop, seen)
        return answer
    }

    private func ask(_ query: [UInt8], on key: [UInt8], in keyspace: LoopKeyspace)
        async throws(KraftError) -> ReportedAnswer
    {
        let closure = ClosureQuery(under: locked?.id, wantsReport: true, at: locked?.time)
        func ask(isLocal: Bool) async -> Result<ReportedAnswer, KraftError> {
            let call = AwaitedGroupCall()
            let timeout: Nanoseconds = call.readForClosure(
                query, closure, isLocal: isLocal, within: Nanoseconds(deadline.timeLeft))
            do throws(KraftError) {
                let reply: [UInt8] = try await call.reply(by: keyspace.caller) {
                    keyspace.caller.start(call, to: .key(key), in: keyspace.table, timeout: timeout)
                }
                guard let seen = reply.withUnsafeBytes({ ReportedAnswer(reply: $0) }) else {
                    return .failure(.oldNode)
                }
                return .success(seen)
            } catch { return .failure(error) }
        }
        guard locked?.mayReadLocally == true, case .success(let local) = await ask(isLocal: true),
            local.report.protection == .locked
        else { return try await ask(isLocal: false).get() }
        return local
    }

    private func note(
        _ query: [UInt8], on key: [UInt8], in keyspace: LoopKeyspace, _ seen: ReportedAnswer
    ) throws(KraftError) {
        try state.withLock { state throws(KraftError) in
            try state.checkOpen()
            let index: Int = state.commands.enter(keyspace)
            let partition: KeyPartition = keyspace.table.declaration.partition(of: key)
            guard
                !state.commands.commands.contains(where: {
                    $0.keyspace == index && partition.contains($0.key)
                })
            else {
                throw KraftError(
                    .badRequest,
                    "a read wouldn't see the transaction's command on its "
                        + (partition.isPrefix ? "partition \(partition)" : "key")
                        + ": read the key before you add the command"
                )
            }
            guard
                !state.reads.contains(where: {
                    $0.keyspace == index && $0.bytes == query && $0.seen?.answer == seen.answer
                })
            else { return }
            guard state.reads.count < Transaction.partLimit else { throw .tooManyParts }
            state.reads.append(.init(keyspace: index, key: key, bytes: query, seen: seen))
        }
    }

    /// Appends a command, which runs at the commit.
    ///
    /// - Throws: `badRequest` if the closure has returned.
    @discardableResult
    public func add<Schema>(_ command: Schema.Command, to keyspace: Keyspace<Schema>)
        throws(KraftError) -> PendingReply<Schema.Reply>
    {
        PendingReply(step: try withCommands { $0.add(command, to: keyspace) }, transaction: self)
    }

    /// Lets other modules append commands of their own.
    package func withCommands<Value: Sendable>(
        _ body: (inout SpanningTransaction) throws(KraftError) -> Value
    ) throws(KraftError) -> Value {
        try state.withLock { state throws(KraftError) in
            try state.checkOpen()
            return try body(&state.commands)
        }
    }

    /// Returns the commands, followed by the reads.
    func end(keepsCommands: Bool) -> (parts: SpanningTransaction, writes: Bool) {
        state.withLock { state in
            state.hasEnded = true
            var parts: SpanningTransaction = state.commands
            parts.commands = (keepsCommands ? parts.commands : []) + state.reads
            return (parts, parts.commands.count > state.reads.count)
        }
    }

    func wasCommitted(_ replies: SpanningTransaction.Replies) {
        state.withLock { $0.replies = replies }
    }
}

extension KraftError {
    static var tooManyParts: KraftError {
        KraftError(
            .tooLarge,
            "a transaction's closure has at most \(Transaction.partLimit - 1) reads and commands")
    }
}
