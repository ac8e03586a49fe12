/// What a `Caller` knows about all its transactions.
struct TransactionsUnderWay {
    var count = 0
    /// The node is about to shut down.
    var isDraining = false
    /// Attempts that their homes may forget.
    fileprivate var settled: [(head: TransactionHead, span: KeyspaceSpan)] = []
}

/// Whether it is worth trying a transaction without waiting in line.
struct FirstAttempts {
    private static let lossLimit = 8
    /// One transaction in so many finds out whether things have changed.
    private static let probePeriod = 16

    /// In a row.
    private var lossCount = 0
    private var skipCount = 0

    mutating func note(hasMetLock: Bool) { lossCount = hasMetLock ? lossCount + 1 : 0 }

    mutating func skipsFirstAttempt() -> Bool {
        guard lossCount >= FirstAttempts.lossLimit else { return false }
        skipCount += 1
        return !skipCount.isMultiple(of: FirstAttempts.probePeriod)
    }
}

extension Caller {
    /// For commands that nobody waits for.
    var endTimeout: Nanoseconds { extended(.seconds(2)) }
    /// Before a command is sent again that a group couldn't take.
    private static let retryPause = Duration.milliseconds(10)
    private static let settlePause = Duration.milliseconds(20)
    private static let settleLimit = 1_000
    /// The limit of transactions under way on one loop. Further ones are refused.
    private static let runningLimit = 16_384

    func objection(to transaction: Transaction, isWide: Bool) -> KraftError? {
        if let obstacle = network.obstacleToCalls { return obstacle }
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
        return isQualified && !isWide ? KeyBytes.isReserved : nil
    }

    /// Sends a command to a group, and says what became of it, never before this call returns.
    func send(
        _ command: TransactionCommand, in session: GroupCall.Session = .none, to route: Route,
        of span: KeyspaceSpan, timeout: Nanoseconds? = nil, isRepeated: Bool = false,
        waitsInLine: Bool = false, then: @escaping (TransactionCoordinator.Answer) -> Void
    ) {
        var isStarting = true
        defer { isStarting = false }
        let call = ClosureCall { [network] outcome in
            let answer = TransactionCoordinator.Answer(outcome, group: route.group)
            if case .reply(let reply) = answer, reply != .full, !isStarting { return then(answer) }
            // The cause may last for a while, and the answer may lead to the next try.
            network.after(Caller.retryPause) { then(answer) }
        }
        let lane = span.lane(of: route.group)
        var writer = ByteWriter(capacity: 256)
        span.command(command, for: lane).encode(into: &writer)
        (call.attempt.work, call.attempt.payload) = (.transact, writer.bytes)
        (call.waitsForLocks, call.progress.waitsInLine) = (false, waitsInLine)
        start(
            call, to: .route(route), in: lane.table, session: session,
            timeout: timeout ?? endTimeout,
            isRepeated: isRepeated)
    }

    /// Tells home soon that it may forget an attempt, together with others.
    func settle(_ head: TransactionHead, in span: KeyspaceSpan) {
        if transactions.settled.isEmpty {
            network.after(Caller.settlePause) { [self] in sendSettled() }
        }
        transactions.settled.append((head, span))
        if transactions.settled.count == Caller.settleLimit { sendSettled() }
    }

    private func sendSettled() {
        var homes: [(route: Route, span: KeyspaceSpan, ids: [TransactionID])] = []
        var places: [Route: Int] = [:]
        for (head, span) in transactions.settled {
            let route = span.route(head.home.bytes)
            let place = places[route] ?? homes.count
            if place == homes.count {
                places[route] = place
                homes.append((route, span, []))
            }
            homes[place].ids.append(head.id)
        }
        transactions.settled = []
        // If it fails, the group's leader finds out that the attempts are over.
        for home in homes {
            send(.settle(home.ids, isOver: true), to: home.route, of: home.span) { _ in }
        }
    }

    /// Finishes what an attempt has left behind in a group, and calls `then`.
    ///
    /// - `tables`: the group's keyspace, and the leftover's `otherKeyspaces`.
    package func clean(
        _ leftover: TransactionLeftover, in tables: [KeyspaceTable], then: @escaping () -> Void
    ) {
        let span = KeyspaceSpan(tables.map { lane(of: $0) })
        var cleaner = TransactionCleaner(leftover)
        func carryOut(_ orders: [TransactionCleaner.Order]) {
            for order in orders {
                send(order.command, to: order.route, of: span) { carryOut(cleaner.take($0, span)) }
            }
            if cleaner.isOver { then() }
        }
        carryOut(cleaner.begin(span))
    }
}

extension TransactionCoordinator.Answer {
    fileprivate init(_ outcome: ClosureCall.Outcome, group: GroupName) {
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
    static var isReserved: KraftError {
        KraftError(.badRequest, "a key begins with the 16 bytes that transactions reserve")
    }
}
