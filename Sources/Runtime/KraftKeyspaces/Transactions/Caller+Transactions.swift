// The parts of a `Caller` (the router of one event loop's requests) that transactions use.
//
// A transaction is a two-phase commit over Raft groups, and may need several attempts. One group,
// the *primary*, records each attempt's decision. The *coordinator* runs at the caller. A *cleaner*
// finishes an attempt whose coordinator has died.

/// The state that all transactions of one `Caller` share.
struct TransactionsUnderWay {
    /// The number of transactions that have started and whose coordinators haven't finished.
    var count = 0
    /// Set when the node is about to shut down. Further transactions are rejected.
    var isDraining = false
    /// The reads that begin in the loop's next turn.
    var fenceReads: [FenceRead.Key: FenceRead] = [:]  // ordered: looked up only
    /// Finished attempts whose primaries haven't been told yet that they may drop the decision.
    fileprivate var settled: [(head: TransactionHead, span: KeyspaceSpan)] = []
}

/// Decides whether a transaction queues for locks from the start. Each group has one, for the
/// transactions whose primary it is.
///
/// An optimistic first attempt is cheaper, but under contention it is wasted. So it is skipped
/// after `lossLimit` consecutive first attempts have met a lock.
struct FirstAttempts {
    private static let lossLimit = 8
    /// While first attempts are skipped, one transaction in this many still makes one, to detect
    /// that the contention has ended.
    private static let probePeriod = 16

    /// How many consecutive first attempts have met a lock.
    private var lossCount = 0
    private var skipCount = 0

    mutating func note(hasMetLock: Bool) { lossCount = hasMetLock ? lossCount + 1 : 0 }

    mutating func skipsFirstAttempt() -> Bool {
        guard lossCount >= FirstAttempts.lossLimit else { return false }
        skipCount += 1
        return !skipCount.isMultiple(of: FirstAttempts.probePeriod)
    }
}

/// What coordinators and cleaners of transactions need of a `Caller`: admission, sending their
/// commands, and releasing finished decisions in batches.
extension Caller {
    /// The timeout of cleanup commands, which no caller waits for.
    var endTimeout: Nanoseconds { extended(.seconds(2)) }
    /// The timeout of a vote or decision. After it, the transaction starts another attempt.
    var voteTimeout: Nanoseconds { extended(.seconds(1)) }
    /// Delays an answer that may cause the command to be sent again.
    static let retryPause = Duration.milliseconds(10)
    /// Finished attempts are batched for this long, or until there are `settleLimit` of them.
    private static let settlePause = Duration.milliseconds(20)
    private static let settleLimit = 1_000
    /// The most transactions in flight on one loop. Further transactions fail with `overloaded`.
    private static let runningLimit = 16_384

    /// Returns why a transaction can't start, or nil if it can.
    ///
    /// - Parameter isWide: Whether the transaction spans several keyspaces. Only then may it have
    ///   qualified keys, which begin with their keyspace's name (see `KeyspaceSpan`).
    func rejection(to transaction: Transaction, isWide: Bool) -> KraftError? {
        if let blockingError = network.errorBlockingCalls { return blockingError }
        if transactions.isDraining { return KraftError(.unavailable, "the node is shutting down") }
        guard transactions.count < Caller.runningLimit else {
            return KraftError(
                .overloaded,
                "too many transactions are under way here: the limit is \(Caller.runningLimit)")
        }
        let (partLimit, sizeLimit) =
            transaction.allowsBulk
            ? (Transaction.bulkPartLimit, Transaction.bulkSizeLimitBytes)
            : (Transaction.partLimit, Transaction.sizeLimitBytes)
        guard transaction.partCount <= partLimit else {
            return KraftError(.tooLarge, "a transaction has at most \(partLimit) parts")
        }
        guard transaction.sizeBytes <= sizeLimit else {
            return KraftError(.tooLarge, "a transaction has at most \(sizeLimit) bytes")
        }
        let isQualified =
            transaction.conditions.contains(where: \.key.isQualified)
            || transaction.steps.contains(where: \.key.isQualified)
        return isQualified && !isWide ? KeyBytes.reservedKeyError : nil
    }

    /// Sends a transaction's command to a group, and passes the result to `then`. `then` is never
    /// called before this method returns.
    func send(
        _ command: TransactionCommand, to route: Route, of span: KeyspaceSpan,
        waitsInLine: Bool = false, keepsRetrying: Bool = false,
        then: @escaping (TransactionCoordinator.Answer) -> Void
    ) {
        let lane: Lane = span.lane(of: route.group)
        send(
            span.payload(of: command, for: lane), to: route, of: lane, timeout: endTimeout,
            waitsInLine: waitsInLine, keepsRetrying: keepsRetrying, then: then)
    }

    func send(
        _ payload: [UInt8], in session: GroupCall.Session = .none, to route: Route, of lane: Lane,
        timeout: Nanoseconds, isRepeated: Bool = false, waitsInLine: Bool = false,
        keepsRetrying: Bool = false, for whole: TransactionRun? = nil,
        then: @escaping (TransactionCoordinator.Answer) -> Void
    ) {
        var isStarting = true
        defer { isStarting = false }
        let call = ClosureCall { [network] outcome in
            let answer = TransactionCoordinator.Answer(outcome, group: route.group)
            guard answer.mayRecur || isStarting else { return then(answer) }
            network.after(Caller.retryPause) { then(answer) }
        }
        (call.attempt.work, call.attempt.payload) = (.transact, payload)
        (call.waitsForLocks, call.progress.waitsInLine) = (false, waitsInLine)
        call.keepsRetrying = keepsRetrying
        (call.trace.role, call.trace.parent) = (.part, whole?.context)
        if whole?.trace.isOpen == true { call.trace.whole = whole }
        start(
            call, to: .route(route), in: lane.table, session: session,
            timeout: timeout, isRepeated: isRepeated)
    }

    /// Queues a message that lets the primary drop the decision of a finished attempt. The messages
    /// are sent in batches.
    func settle(_ head: TransactionHead, in span: KeyspaceSpan) {
        if transactions.settled.isEmpty {
            network.after(Caller.settlePause) { [self] in sendSettled() }
        }
        transactions.settled.append((head, span))
        if transactions.settled.count == Caller.settleLimit { sendSettled() }
    }

    /// Sends one `settle` command to each primary that has finished attempts.
    private func sendSettled() {
        var primaries: [(route: Route, span: KeyspaceSpan, ids: [TransactionID])] = []
        var indexes: [Route: Int] = [:]
        for (head, span) in transactions.settled {
            let route = span.route(head.primary.bytes)
            let index = indexes[route] ?? primaries.count
            if index == primaries.count {
                indexes[route] = index
                primaries.append((route, span, []))
            }
            primaries[index].ids.append(head.id)
        }
        transactions.settled = []
        // A failure is harmless: the sweeper on the group's leader settles the attempts later.
        for primary in primaries {
            let command: TransactionCommand = .settle(primary.ids, isOver: true)
            if !join(command, to: primary.route, of: primary.span, isUrgent: false) {
                send(command, to: primary.route, of: primary.span) { _ in }
            }
        }
    }

    /// Resolves the locks or the decision that an attempt has left in a group, by running a
    /// `TransactionCleaner`. At the end, `then` is told whether all groups have answered.
    ///
    /// - Parameter tables: The group's keyspace, followed by the leftover's `otherKeyspaces`.
    package func clean(
        _ leftover: TransactionLeftover, in tables: [KeyspaceTable], then: @escaping (Bool) -> Void
    ) {
        let span = KeyspaceSpan(tables.map { lane(of: $0) })
        var cleaner = TransactionCleaner(leftover)
        var isAnswered: Bool = true
        func perform(_ orders: [TransactionCleaner.Order]) {
            for order in orders {
                // A sweep starts its cleaners together. If they gave up on an overloaded group, each
                // could lose one of its commands to the others, in every sweep.
                send(order.command, to: order.route, of: span, keepsRetrying: true) {
                    isAnswered = isAnswered && $0.groupReply != nil
                    perform(cleaner.take($0, span))
                }
            }
            if cleaner.isOver { then(isAnswered) }
        }
        perform(cleaner.begin(span))
    }

    /// Sends a cleaner's command to the groups that own its keys, which are all of this keyspace.
    /// `then` gets nil unless all these groups give the same reply.
    ///
    /// - Parameter firstEpoch: Routes at lower epochs lead to a deleted keyspace of the same name,
    ///   whose groups know nothing of the attempt.
    package func sendCleanup(
        _ command: TransactionCommand, about keys: [KeyBytes], in table: KeyspaceTable,
        from firstEpoch: Epoch, then: @escaping (TransactionReply?) -> Void
    ) {
        let span = KeyspaceSpan([lane(of: table)])
        var seen: Set<Route> = []
        let routes: [Route] = keys.map { span.route($0.bytes) }.filter { seen.insert($0).inserted }
        guard !routes.isEmpty, routes.allSatisfy({ $0.epoch >= firstEpoch }) else {
            refresh(lane(of: table))
            return then(nil)
        }
        var replies: [TransactionReply?] = []
        for route in routes {
            send(command, to: route, of: span, keepsRetrying: true) { answer in
                replies.append(answer.groupReply)
                guard replies.count == routes.count else { return }
                then(replies.allSatisfy { $0 == replies[0] } ? replies[0] : nil)
            }
        }
    }
}

extension TransactionCoordinator.Answer {
    fileprivate var groupReply: TransactionReply? {
        if case .reply(let reply) = self { reply } else { nil }
    }

    /// Whether the answer may lead to a retry while its cause persists. A pause then prevents a busy loop.
    var mayRecur: Bool {
        switch self {
        case .reply(.full), .stale, .failed, .unknown: true
        case .reply: false
        }
    }

    init(_ outcome: ClosureCall.Outcome, group: GroupName) {
        switch outcome {
        case .success((let bytes, _)):
            var reader = ByteReader(bytes)
            reader.content = .reply
            self =
                (try? TransactionReply(from: &reader)).map { .reply($0) }
                ?? .unknown(.unreadableReply(group))
        case .failure(let error) where error.code == .staleRoute: self = .stale
        case .failure(let error) where error.code == .outcomeUnknown: self = .unknown(error)
        case .failure(let error): self = .failed(error)
        }
    }
}

extension KeyBytes {
    /// The error for a user's key that looks like a qualified key: see `KeyspaceSpan`.
    static var reservedKeyError: KraftError {
        KraftError(.badRequest, "a key begins with the 16 bytes that transactions reserve")
    }
}
