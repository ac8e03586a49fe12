/// The `async` interface of transactions. It encodes the commands, and hands them to a
/// `TransactionRun`, which drives the two-phase commit on the event loop.
extension Keyspace {
    /// Executes commands atomically and in order: either all take effect, or none does. No reader
    /// sees only some of the changes. The keys may be in different groups. For keys in several
    /// keyspaces, use a `SpanningTransaction`.
    ///
    /// A cancelled task begins no transaction, and gets `cancelled`. Once the transaction has begun,
    /// the call waits for its outcome, even if the task is cancelled.
    ///
    /// - Parameter commands: The commands, in the order in which they execute.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: One reply for each command, in order.
    /// - Throws: `conflict` if the state machine refuses a command (`KeyedStateMachine.isRefusal`).
    ///   The message names the command, for example `commands[1]`. `badRequest` for an illegal key,
    ///   and `tooLarge` for too many commands or bytes. After any error but `outcomeUnknown`,
    ///   nothing took effect.
    @discardableResult
    public func transaction(
        _ commands: [Schema.Command], timeout: Duration? = nil
    ) async throws(KraftError) -> [Schema.Reply] {
        try await transaction(commands, in: nil, timeout: timeout)
    }

    /// - Parameter session: If set, the transaction takes effect at most once for this tag.
    /// - Parameter isRepeated: Whether the transaction may have been submitted before with this
    ///   tag.
    func transaction(
        _ commands: [Schema.Command], in session: SessionTag?, isRepeated: Bool = false,
        timeout: Duration?
    ) async throws(KraftError) -> [Schema.Reply] {
        var transaction = SpanningTransaction()
        transaction.commands.reserveCapacity(commands.count)
        for command in commands { transaction.add(command, to: self) }
        let replies = try await transaction.commit(
            in: session, isRepeated: isRepeated, timeout: timeout)
        // Where it isn't specialized, `map` allocates for each element.
        var decoded: [Schema.Reply] = []
        decoded.reserveCapacity(commands.count)
        for index in 0..<commands.count {
            decoded.append(try replies.reply(to: SpanningTransaction.Step(index: index)))
        }
        return decoded
    }
}

/// A transaction over several keyspaces. Its commands execute atomically and in order: either all
/// take effect, or none does.
///
/// <!-- snippet:
/// func use<Accounts: KeyspaceSchema, Orders: KeyspaceSchema>(
///     _ accounts: Keyspace<Accounts>, _ payment: Accounts.Command,
///     _ orders: Keyspace<Orders>, _ order: Orders.Command
/// ) async throws {
///     …
/// }
/// -->
/// ```swift
/// var purchase = SpanningTransaction()
/// let paid = purchase.add(payment, to: accounts)
/// purchase.add(order, to: orders)
/// let balance = try await purchase.commit().reply(to: paid)
/// ```
///
/// All keyspaces must come from the same node or client. A node that hosts groups of one of these
/// keyspaces must have opened the other keyspaces too. Otherwise it can't finish a transaction
/// whose caller has died.
public struct SpanningTransaction: Sendable {
    /// Identifies one command of the transaction. Pass it to `Replies.reply(to:)` to get that
    /// command's reply.
    public struct Step<Reply: BinaryCodable>: Sendable {
        fileprivate let index: Int
    }

    /// The replies of a transaction that has taken effect.
    public struct Replies: Sendable {
        let all: [[UInt8]]

        /// Returns the reply to one command.
        ///
        /// - Parameter step: What `add` returned for the command.
        /// - Throws: `outcomeUnknown` if the reply can't be decoded. The transaction has still
        ///   taken effect.
        public func reply<Reply>(to step: Step<Reply>) throws(KraftError) -> Reply {
            guard all.indices.contains(step.index) else { throw .unreadableReply(nil) }
            return try Reply(reply: all[step.index], of: nil)
        }
    }

    struct Command {
        /// An index into `keyspaces`.
        var keyspace: Int
        var key: [UInt8]
        /// The encoded command, or the query of a read.
        var bytes: [UInt8]
        /// For the message of a `conflict` error. Nil for a read.
        var replyType: (any (BinaryCodable & Sendable).Type)?
        var fence: Fence?
        /// What the closure has seen, if this is a read.
        var seen: ReportedAnswer?
    }

    var keyspaces: [LoopKeyspace] = []
    var commands: [Command] = []
    /// Is checked before the first attempt. A transaction in a session skips it, because an earlier
    /// submission may have committed.
    package var admission: (any TransactionAdmission)?

    /// Creates an empty transaction.
    public init() {}

    /// Creates an empty transaction that `commit(after:in:timeout:)` will combine with a
    /// `Transaction` on this keyspace.
    public init(beside keyspace: LoopKeyspace) { keyspaces = [keyspace] }

    /// Appends a command. Nothing is sent before `commit`.
    ///
    /// - Parameter command: The command. It executes after those that were added earlier.
    /// - Parameter keyspace: The keyspace that has the command's key.
    /// - Returns: The handle for the command's reply.
    @discardableResult
    public mutating func add<Schema>(
        _ command: Schema.Command, to keyspace: Keyspace<Schema>
    ) -> Step<Schema.Reply> {
        let keyspaceIndex: Int = enter(keyspace.onLoop)
        var writer = ByteWriter(capacity: 96)
        command.encode(into: &writer)
        commands.append(
            Command(
                keyspace: keyspaceIndex, key: Schema.key(of: command), bytes: writer.bytes,
                replyType: Schema.Reply.self))
        return Step(index: commands.count - 1)
    }

    /// Returns the keyspace's index in `keyspaces`.
    mutating func enter(_ keyspace: LoopKeyspace) -> Int {
        let keyspace: LoopKeyspace = keyspace.beside(keyspaces.first)
        if let index = keyspaces.firstIndex(where: { $0.table === keyspace.table }) { return index }
        keyspaces.append(keyspace)
        return keyspaces.count - 1
    }

    /// Appends a command that is a fence (`Transaction.Step.isFence`).
    ///
    /// - Parameter query: Is read in place of the command, unless the transaction has only one group.
    /// - Parameter judge: Returns what the command would reply, and whether the fence holds.
    package mutating func add<Schema>(
        fence command: Schema.Command, to keyspace: Keyspace<Schema>, reading query: Schema.Query,
        judge: @escaping @Sendable (Schema.Answer) -> (holds: Bool, reply: Schema.Reply)
    ) where Schema.Query: BinaryCodable {
        let index: Int = add(command, to: keyspace).index
        var writer = ByteWriter()
        query.encode(into: &writer)
        commands[index].fence = Fence(
            table: keyspace.table, key: commands[index].key, query: writer.bytes
        ) { bytes in
            ByteReader.value(Schema.Answer.self, of: bytes, as: .reply).map(judge).map { verdict in
                var writer = ByteWriter()
                verdict.reply.encode(into: &writer)
                return (verdict.holds, writer.bytes)
            }
        }
    }

    /// Executes the commands, like `Keyspace.transaction`.
    ///
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Returns: The replies to all commands.
    /// - Throws: The errors of `Keyspace.transaction`. Also `badRequest` if the keyspaces come from
    ///   different nodes or clients.
    @discardableResult
    public func commit(timeout: Duration? = nil) async throws(KraftError) -> Replies {
        try await commit(in: nil, isRepeated: false, timeout: timeout)
    }

    /// Executes `first` and then this transaction's commands, as one atomic transaction.
    ///
    /// - Parameter first: A transaction on the keyspace that was passed to `init(beside:)`.
    /// - Parameter session: If set, the session must be open in that keyspace, and `first` must
    ///   have a key. Only `first` is compared with an earlier transaction of that number, because a
    ///   service may draw new commands and keys for each submission.
    /// - Parameter timeout: The time for all attempts together.
    /// - Returns: The outcome. Its replies and step indexes count the steps of `first` before the
    ///   commands.
    public func commit(
        after first: Transaction, in session: SessionTag?, timeout: Duration
    ) async -> Transaction.Outcome {
        do throws(KraftError) {
            try await PlainCall.write.admit(mayBeRepeated: session != nil)
            return try await outcome(
                of: encoded(after: first), session?.covering(first), isRepeated: false,
                timeout)
        } catch {
            return .failed(error)
        }
    }

    /// Like `commit(after:in:timeout:)`, on the event loop. Returns false, and does nothing, if the
    /// transaction needs a task.
    package func commit(
        onLoopAfter first: Transaction, in session: SessionTag?, timeout: Nanoseconds,
        then: @escaping (Transaction.Outcome) -> Void
    ) -> Bool {
        guard !keyspaces.isEmpty, hasOneOwner,
            let transaction = try? encoded(after: first)
        else { return false }
        makeRun(transaction, session?.covering(first), isRepeated: false)
            .start(timeout: timeout, keepsRetrying: true, under: nil, then: then)
        return true
    }

    private var hasOneOwner: Bool {
        keyspaces.allSatisfy { $0.table.owner === keyspaces[0].table.owner }
    }

    func makeRun(_ transaction: Transaction, _ session: SessionTag?, isRepeated: Bool)
        -> TransactionRun
    {
        let run = TransactionRun(
            transaction, in: keyspaces.lazy.map { $0.table }, session: session,
            isRepeated: isRepeated,
            by: keyspaces[0].caller)
        run.fences = fences
        return run
    }

    var fences: [(command: [UInt8], fence: Fence)] {
        commands.compactMap { command in command.fence.map { (command.bytes, $0) } }
    }

    private func outcome(
        of transaction: Transaction, _ session: SessionTag?, isRepeated: Bool, _ timeout: Duration?
    ) async throws(KraftError) -> Transaction.Outcome {
        guard let caller = keyspaces.first?.caller else { return .committed(replies: []) }
        let deadline = Environment.now + (timeout ?? caller.network.requestTimeout)
        try checkOwner()
        if session == nil { try await admission?.check(until: deadline) }
        let rest = Nanoseconds(deadline.timeLeft)
        return await caller.onLoop(or: .failed(.loopHasEnded)) {
            [parent = TraceContext.current] then in
            makeRun(transaction, session, isRepeated: isRepeated)
                .start(timeout: rest, keepsRetrying: true, under: parent, then: then)
        }
    }

    fileprivate func commit(
        in session: SessionTag?, isRepeated: Bool, timeout: Duration?
    ) async throws(KraftError) -> Replies {
        try await PlainCall.write.admit(mayBeRepeated: isRepeated)
        return try replies(
            of: await outcome(
                of: encoded(after: Transaction()), session, isRepeated: isRepeated, timeout),
            isRepeated: isRepeated)
    }

    func replies(of outcome: Transaction.Outcome, isRepeated: Bool = false) throws(KraftError)
        -> Replies
    {
        switch outcome {
        case .committed(let replies): return Replies(all: replies)
        case .refused(.step(let index, let reply)):
            throw KraftError(
                .conflict, "commands[\(index)] was refused" + reason(forRefusing: index, reply)
            )
            .with(refusal(of: index, reply) ?? .unexplained, commandIndex: index)
        case .refused(.condition): preconditionFailure("a keyspace's keys have no versions")
        case .failed(let error):
            throw isRepeated && error.reason == .closed ? error.ofRepetition : error
        }
    }

    /// A colon and a command's reply in words; empty if the reply can't be decoded.
    package func reason(forRefusing index: Int, _ reply: [UInt8]) -> String {
        refusal(of: index, reply).map { ": \($0.text)" } ?? ""
    }

    private func refusal(of index: Int, _ reply: [UInt8]) -> CommandRefusal? {
        guard commands.indices.contains(index) else { return nil }
        func describe<Reply: BinaryCodable & Sendable>(_: Reply.Type) -> CommandRefusal? {
            (try? Reply(reply: reply, of: nil)).map { CommandRefusal("\($0)", value: $0) }
        }
        return TransactionMark.refusal(in: reply)
            ?? commands[index].replyType.flatMap { describe($0) }
    }

    /// Appends the commands to `first`. Keys of all keyspaces but the first are qualified, which
    /// means prefixed with their keyspace's name (see `KeyspaceSpan`). Throws `badRequest` for an
    /// illegal key, and `tooLarge` for too many commands or bytes.
    func encoded(after first: Transaction) throws(KraftError) -> Transaction {
        try check(keysOf: first)
        var transaction = first
        transaction.steps.reserveCapacity(first.steps.count + commands.count)
        // An attempt ends when its keys are unlocked. So fences that guard nothing are plain steps.
        let guardsKeys: Bool = !first.isEmpty || commands.contains { $0.fence == nil }
        for (index, command) in commands.enumerated() {
            let qualified =
                keyspaces.count == 1
                ? command.key
                : KeyspaceSpan.qualified(command.key, by: keyspaces[command.keyspace].table.name)
            guard let key = KeyBytes(command.key), let name = KeyBytes(qualified) else {
                let limit = KeyBytes.sizeLimitBytes - (qualified.count - command.key.count)
                throw KraftError(
                    .badRequest, "commands[\(index)]: its key must have 1 to \(limit) bytes")
            }
            guard !key.isQualified else { throw KeyBytes.reservedKeyError }
            transaction.add(
                command.bytes, on: command.keyspace == 0 ? key : name,
                isFence: guardsKeys && command.fence != nil)
        }
        guard commands.count <= Transaction.partLimit,
            transaction.sizeBytes <= Transaction.sizeLimitBytes
        else {
            throw KraftError(
                .tooLarge,
                "a transaction has at most \(Transaction.partLimit) commands and "
                    + "\(Transaction.sizeLimitBytes) bytes")
        }
        return transaction
    }

    private func check(keysOf first: Transaction) throws(KraftError) {
        let keys: [KeyBytes] = first.keys
        guard !keys.contains(where: \.isQualified) else { throw KeyBytes.reservedKeyError }
        // Locks in other keyspaces name the smallest key, because its group has the decision.
        guard let primary = keys.first,
            commands.contains(where: { $0.keyspace > 0 && $0.fence == nil })
        else { return }
        let limit: Int =
            KeyBytes.sizeLimitBytes - KeyspaceSpan.qualified([], by: keyspaces[0].table.name).count
        guard primary.bytes.count <= limit else {
            throw KraftError(
                .badRequest,
                "the smallest key of a transaction over several keyspaces must have at most \(limit) bytes"
            )
        }
    }

    /// Throws `badRequest` unless the keyspaces share a node or client.
    func checkOwner() throws(KraftError) {
        guard keyspaces.count <= 1 || hasOneOwner else {
            throw KraftError(.badRequest, "the keyspaces must be from the same node or client")
        }
    }
}
