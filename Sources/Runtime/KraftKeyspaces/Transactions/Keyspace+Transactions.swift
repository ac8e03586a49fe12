extension Keyspace {
    /// Carries out commands on any keys together: in order, at one moment, and all of them or none. Nobody sees some
    /// of the changes without the others. The keys may be in different groups. For keys in several keyspaces, use a
    /// `SpanningTransaction`.
    ///
    /// Returns the replies, in order. If the state machine refuses a command (`KeyedStateMachine.isRefusal`), throws
    /// `conflict`. The message names the command, for example `commands[1]`.
    ///
    /// - `timeout`: for all attempts together; nil means the configuration's `requestTimeout`. A cancelled task waits
    ///   for the outcome as well.
    @discardableResult
    public func transaction(
        _ commands: [Schema.Command], timeout: Duration? = nil
    ) async throws(KraftError) -> [Schema.Reply] {
        try await transaction(commands, in: nil, timeout: timeout)
    }

    /// - `session`: if it isn't nil, the transaction takes effect once however often it is made.
    /// - `isRepeated`: whether it may have been made before.
    func transaction(
        _ commands: [Schema.Command], in session: SessionTag?, isRepeated: Bool = false,
        timeout: Duration?
    ) async throws(KraftError) -> [Schema.Reply] {
        var transaction = SpanningTransaction()
        let steps = commands.map { transaction.add($0, to: self) }
        let replies = try await transaction.commit(
            in: session, isRepeated: isRepeated, timeout: timeout)
        return try steps.map { step throws(KraftError) in try replies.reply(to: step) }
    }
}

/// Commands on keys of several keyspaces that take effect together: in order, at one moment, and all of them or none.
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
/// The keyspaces must be from the same node or client. Each node that has groups of one must have opened the others too,
/// or it can't finish a transaction whose caller has died.
public struct SpanningTransaction: Sendable {
    /// Stands for the reply to one command.
    public struct Step<Reply: BinaryCodable>: Sendable {
        fileprivate let place: Int
    }

    /// The replies of a transaction that has taken effect.
    public struct Replies: Sendable {
        fileprivate let all: [[UInt8]]

        /// Throws `outcomeUnknown` if the reply can't be read, although the transaction has taken effect.
        public func reply<Reply>(to step: Step<Reply>) throws(KraftError) -> Reply {
            guard all.indices.contains(step.place) else { throw .unreadableReply(nil) }
            return try Reply(reply: all[step.place], of: nil)
        }
    }

    private struct Command {
        var keyspace: Int
        var key: [UInt8]
        var bytes: [UInt8]
        var describe: @Sendable (_ reply: [UInt8]) -> String?
    }

    private var keyspaces: [LoopKeyspace] = []
    private var commands: [Command] = []

    public init() {}

    /// One that is going to be carried out together with a `Transaction` of this keyspace.
    public init(beside keyspace: LoopKeyspace) { keyspaces = [keyspace] }

    @discardableResult
    public mutating func add<Schema>(
        _ command: Schema.Command, to keyspace: Keyspace<Schema>
    ) -> Step<Schema.Reply> {
        let place = keyspaces.firstIndex { $0.table === keyspace.table } ?? keyspaces.count
        if place == keyspaces.count { keyspaces.append(keyspace.onLoop) }
        var writer = ByteWriter()
        command.encode(into: &writer)
        commands.append(
            Command(keyspace: place, key: Schema.key(of: command), bytes: writer.bytes) { reply in
                (try? Schema.Reply(reply: reply, of: nil)).map { "\($0)" }
            })
        return Step(place: commands.count - 1)
    }

    /// Carries the commands out, like `Keyspace.transaction`. Several keyspaces need a cluster in format 4.
    @discardableResult
    public func commit(timeout: Duration? = nil) async throws(KraftError) -> Replies {
        try await commit(in: nil, isRepeated: false, timeout: timeout)
    }

    /// Carries out `first`, on the keyspace that `init(beside:)` was given, and then these commands: all or none. The
    /// outcome counts the steps of `first` first.
    ///
    /// - `session`: must be open in that keyspace, and `first` must have a key.
    public func commit(
        after first: Transaction, in session: SessionTag?, timeout: Duration
    ) async -> Transaction.Outcome {
        do throws(KraftError) {
            guard !first.keys.contains(where: \.isQualified) else { throw KeyBytes.isReserved }
            return try await outcome(of: encoded(after: first), session, isRepeated: false, timeout)
        } catch {
            return .failed(error)
        }
    }

    private func outcome(
        of transaction: Transaction, _ session: SessionTag?, isRepeated: Bool, _ timeout: Duration?
    ) async throws(KraftError) -> Transaction.Outcome {
        guard let caller = keyspaces.first?.caller else { return .committed(replies: []) }
        let tables = keyspaces.map(\.table)
        let deadline = Environment.now + (timeout ?? caller.network.requestTimeout)
        if tables.count > 1 { try await checkCluster(deadline: deadline) }
        let rest = Nanoseconds(deadline.timeLeft)
        return await caller.onLoop(or: .failed(.loopHasEnded)) { then in
            TransactionRun(
                transaction, in: tables, session: session, isRepeated: isRepeated, by: caller
            ).start(timeout: rest, isPatient: true, then: then)
        }
    }

    fileprivate func commit(
        in session: SessionTag?, isRepeated: Bool, timeout: Duration?
    ) async throws(KraftError) -> Replies {
        switch try await outcome(
            of: encoded(after: Transaction()), session, isRepeated: isRepeated, timeout)
        {
        case .committed(let replies): return Replies(all: replies)
        case .refused(.step(let place, let reply)):
            let reason = commands.indices.contains(place) ? commands[place].describe(reply) : nil
            throw KraftError(
                .conflict, "commands[\(place)] was refused" + (reason.map { ": \($0)" } ?? ""))
        case .refused(.condition): preconditionFailure("a keyspace's keys have no versions")
        case .failed(let error):
            throw isRepeated && error == .loopHasEnded ? error.ofRepetition : error
        }
    }

    /// Throws `badRequest` if a command's key is too long, `tooLarge` if there are too many commands.
    private func encoded(after first: Transaction) throws(KraftError) -> Transaction {
        var transaction = first
        for (place, command) in commands.enumerated() {
            let qualified =
                keyspaces.count == 1
                ? command.key
                : KeyspaceSpan.qualified(command.key, by: keyspaces[command.keyspace].table.name)
            guard let key = KeyBytes(command.key), let name = KeyBytes(qualified) else {
                let limit = KeyBytes.sizeLimitBytes - (qualified.count - command.key.count)
                throw KraftError(
                    .badRequest, "commands[\(place)]: its key must have 1 to \(limit) bytes")
            }
            guard !key.isQualified else { throw KeyBytes.isReserved }
            transaction.add(command.bytes, on: command.keyspace == 0 ? key : name)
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

    /// A node of format 3 would look for the keys of another keyspace in its own, and undo what is committed. Only
    /// clusters in format 4 have brief sessions, and the format never goes back.
    private func checkCluster(deadline: ContinuousClock.Instant) async throws(KraftError) {
        let first = keyspaces[0]
        guard keyspaces.allSatisfy({ $0.table.owner === first.table.owner }) else {
            throw KraftError(.badRequest, "the keyspaces must be from the same node or client")
        }
        if first.table.maySpan { return }
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            if !first.table.maySpan, await first.sessionBirth(deadline: deadline) == nil {
                let reason: String =
                    "a transaction over several keyspaces needs a reachable cluster in format 4"
                return .retry(after: KraftError(.unavailable, reason))
            }
            return .done(first.table.allowSpanning())
        }
    }
}
