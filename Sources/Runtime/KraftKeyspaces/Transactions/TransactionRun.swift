/// Drives one transaction from its first attempt to its outcome. Loop-confined.
///
/// The two-phase commit itself is in `TransactionCoordinator`, a value that returns orders. This
/// class executes the orders: it sends commands through the `Caller`, feeds the answers back, backs
/// off between attempts, and draws an id for each attempt. It also chooses each command's session
/// and timeout.
///
/// The primary is the group that records the decision to commit or abort. The other groups are
/// participants.
///
/// Nothing stores a run. The callbacks of its pending calls and timers keep it alive.
///
/// `@unchecked Sendable`: a task only passes it back to the loop.
final class TransactionRun: @unchecked Sendable {
    /// After so many attempts in line, further ones insist.
    private static let patientAttemptLimit: Int = 3

    /// With more parts, an attempt that insists may need long to get all its locks.
    private static let narrowPartLimit: Int = 16

    let caller: Caller
    let span: KeyspaceSpan
    private let session: SessionTag?
    /// The reads for the steps that are fences, by those steps' commands.
    var fences: [(command: [UInt8], fence: Fence)] = []
    /// Nil unless this is a closure's transaction, and the closure has read something.
    @exclusivity(unchecked) var readCheck: ReadCheck?
    /// Is called instead of `then` if a read is stale, with the attempt and the time for the next run. It must lead
    /// to `resume` or `abandon`.
    var whenStale: ((TransactionRun, TransactionID, GroupTime) -> Void)?
    /// When the present attempt first had all its locks.
    var lockedSince: Instant?
    /// Is called if an attempt that doesn't queue meets a lock.
    var whenLocked: (() -> Void)?
    /// See `TransactionID.isSlow`.
    var isSlow: Bool = false
    /// Why the transaction is rejected before its first attempt; nil if it may start.
    private let rejection: KraftError?
    /// Unchecked: the coordinator only returns orders, so accesses can't overlap.
    @exclusivity(unchecked) var coordinator: TransactionCoordinator
    private(set) var deadline = Instant.zero
    private var keepsRetrying = false
    /// Bounds the random pause between attempts. Doubles with each pause.
    private var backoff: Backoff = Backoff(upTo: .milliseconds(64))
    /// Whether attempts queue for locks on the leaders (see `LockLine`) instead of failing. Most
    /// transactions meet no lock, and queueing costs a detour. So the first attempt
    /// usually doesn't queue.
    var waitsInLine = false
    /// When the first attempt in line began, and how many there were.
    private var lineStart: GroupTime?
    private var lineAttemptCount: Int = 0
    /// Whether the last attempt has found a line too long. If all such transactions insisted, they would deadlock.
    private var wasCrowdedOut: Bool = false
    /// The primary of the first attempt. It keeps the statistics of lock conflicts.
    private var firstPrimary: GroupContact?
    /// Why a group couldn't accept a command of this attempt. Reported in place of a less specific
    /// `unavailable`.
    private var blockingError: KraftError?
    var then: (Transaction.Outcome) -> Void = { _ in }
    /// Unchecked: accesses can't overlap.
    @exclusivity(unchecked) var trace: CallTrace = CallTrace()
    /// The context of its commands' spans. Some commands follow the outcome, and so the end of `trace`.
    private(set) var context: TraceContext?

    /// - Parameter tables: The transaction's keyspaces. Keys of all but the first keyspace are
    ///   qualified: see `KeyspaceSpan`.
    /// - Parameter isRepeated: Whether the transaction may have been submitted before with this
    ///   session tag.
    init(
        _ transaction: Transaction, in tables: some Collection<KeyspaceTable>, session: SessionTag?,
        isRepeated: Bool = false, by caller: Caller
    ) {
        (self.caller, self.session) = (caller, session)
        span = KeyspaceSpan(tables.lazy.map { caller.lane(of: $0) })
        coordinator = TransactionCoordinator(
            transaction, isInSession: session != nil, isRepeated: isRepeated)
        let rejection = caller.rejection(to: transaction, isWide: span.isWide)
        self.rejection = isRepeated ? rejection?.ofRepetition : rejection
    }

    /// Starts the first attempt.
    ///
    /// - Parameter keepsRetrying: Whether to retry unavailable or overloaded groups until the
    ///   deadline.
    /// - Parameter then: Called once. It is called before this method returns if the transaction is
    ///   empty or rejected.
    func start(
        timeout: Nanoseconds, keepsRetrying: Bool, under parent: TraceContext?,
        then: @escaping (Transaction.Outcome) -> Void
    ) {
        guard rejection == nil, coordinator.primary != nil else {
            let outcome = rejection.map { Transaction.Outcome.failed($0) }
            return then(outcome ?? .committed(replies: []))
        }
        guard readCheck != nil || !coordinator.isOfClosure else {
            let reason: String = "a command begins with the bytes that mark Kraft's own steps"
            return then(.failed(KraftError(.badRequest, reason)))
        }
        deadline = caller.network.now + timeout
        self.keepsRetrying = keepsRetrying
        self.then = then
        trace.parent = parent
        trace.begin("transaction", by: caller.observer, at: caller.network.now)
        context = trace.span?.context
        caller.transactions.count += 1
        firstPrimary = primary
        waitsInLine = waitsInLine || firstPrimary?.firstAttempts.skipsFirstAttempt() == true
        begin()
    }

    /// Keeps the age of an abandoned run of the same closure, and what that has learned.
    func succeed(_ earlier: TransactionRun) {
        guard earlier.caller === caller else { return }
        (lineStart, lineAttemptCount) = (earlier.lineStart, earlier.lineAttemptCount)
        earlier.noteSlowness()
        isSlow = earlier.isSlow
        waitsInLine = true
    }

    func abandon() {
        whenStale = nil
        trace.finish("transaction", at: firstPrimary, .conflict)
        perform(coordinator.abandon())
    }

    var hasTime: Bool {
        caller.network.errorBlockingCalls == nil && caller.network.now < deadline
    }

    /// The group that owns the primary key now. Nil for an empty transaction.
    private var primary: GroupContact? {
        coordinator.primary.map { key in
            let group = span.route(key.bytes).group
            return span.lane(of: group).contact(group)
        }
    }

    /// Starts an attempt with a fresh id. The id of an attempt that queues for locks includes its
    /// start time, which orders the queues.
    private func begin() {
        guard let primary else { return }
        let network = caller.network
        guard !coordinator.cut(by: span) else {
            return network.after(.zero) { [self] in begin() }
        }
        blockingError = nil
        trace.attemptCount += 1
        let time = max(network.time(of: primary), primary.time(at: network.now))
        // Only the id of an attempt in line can say that it is slow.
        if isSlow { waitsInLine = true }
        let lineTime: GroupTime? = waitsInLine ? network.clusterTime ?? time : nil
        if waitsInLine {
            lineStart = lineStart ?? (lineTime == .zero ? nil : lineTime)
            if !wasCrowdedOut || coordinator.partCount > Self.narrowPartLimit {
                lineAttemptCount += 1
            }
            wasCrowdedOut = false
        }
        // A client insists only in every second attempt, and always locks the primary's keys.
        let insists: Bool =
            lineAttemptCount > Self.patientAttemptLimit
            && (!network.isClient || lineAttemptCount.isMultiple(of: 2))
        let startTime: GroupTime? = insists ? lineStart ?? lineTime : lineTime
        if insists, coordinator.partCount > Self.narrowPartLimit,
            lineAttemptCount > Self.patientAttemptLimit + 1
        {
            isSlow = true
        }
        readCheck?.beginAttempt()
        lockedSince = nil
        func id() -> TransactionID {
            let id = TransactionID(process: network.randomNumber(), number: network.randomNumber())
            return startTime.map { id.inLine(since: $0, isSlow: isSlow, insists: insists) } ?? id
        }
        let maySkipLock: Bool = waitsInLine && !insists && !isSlow && !network.isClient
        perform(
            coordinator.begin(
                id(), at: time, span, extraTime: Duration(caller.extended(.zero)),
                maySkipLock: maySkipLock))
    }

    func perform(_ orders: [TransactionCoordinator.Order]) {
        var result: Transaction.Outcome?
        for order in orders {
            switch order {
            case .send(let number, _, .atomic(let share)) where number > 0:
                let reads: [Fence] = share.steps.compactMap { step in
                    fences.first { $0.command == step.command }?.fence
                }
                precondition(reads.count == share.partCount, "each fence has a read")
                caller.check(reads[...], until: min(deadline, caller.network.now + voteTimeout)) {
                    [self] in handle($0, for: number)
                }
            case .send(let number, let route, let command):
                guard !joinsRun(command, number: number, to: route) else { continue }
                let lane: Lane = span.lane(of: route.group)
                send(
                    span.payload(of: command, for: lane), number: number,
                    in: session(of: command), to: route, of: lane, timeout: timeout(of: command))
            case .withdraw(let route, let command):
                caller.send(command, to: route, of: span, waitsInLine: true) { _ in }
            case .answer(.failed(let error)) where error.code == .unavailable:
                result = traced(.failed(blockingError ?? error))
            case .answer(let outcome):
                if !waitsInLine { firstPrimary?.firstAttempts.note(hasMetLock: false) }
                result = traced(outcome)
            // An attempt in line waits where it needs to.
            case .pause where waitsInLine && lineAttemptCount == 0 && hasTime:
                trace.pause = .lock
                caller.network.beforeNextRound { [self] in begin() }
            case .pause: pause()
            case .settle(let head): caller.settle(head, in: span)
            }
        }
        // The caller's next command then follows those that unlock the keys.
        if let result { then(result) }
        if coordinator.awaitsOwner { return checkReads() }
        guard coordinator.isOver else { return }
        caller.transactions.count -= 1
        freeInSteps()
    }

    /// Adds a step to its group's `StepRun`. Returns false if it needs a call of its own: for a session, a span, a line
    /// or another timeout.
    private func joinsRun(_ command: TransactionCommand, number: Int, to route: Route) -> Bool {
        // A random id may look like one that waits in line, and the leader then takes it for one.
        guard !waitsInLine, context == nil, let id = coordinator.attempt, !id.isBulk,
            !id.waitsInLine
        else { return false }
        let isUrgent: Bool
        switch command {
        case .prepare, .decide:
            guard caller.network.now + caller.voteTimeout <= deadline else { return false }
            isUrgent = true
        // The clients of a server's ports may go on at another node, where a lock could spend a number of their session.
        case .finish(_, let isCommitted, _):
            isUrgent = !isCommitted || !keepsRetrying || session != nil
        case .atomic, .enlist, .conclude, .refuse, .settle, .seal: return false
        }
        return caller.join(
            command, to: route, of: span, isUrgent: isUrgent, for: self, number: number)
    }

    func send(
        _ payload: [UInt8], number: Int, in session: GroupCall.Session = .none, to route: Route,
        of lane: Lane, timeout: Nanoseconds
    ) {
        let sentAt: Instant = caller.network.now
        caller.send(
            payload, in: session, to: route, of: lane, timeout: timeout, isRepeated: keepsRetrying,
            waitsInLine: waitsInLine,
            keepsRetrying: keepsRetrying && coordinator.attempt?.insists == true, for: self
        ) { [self] answer in
            if case .reply(.done) = answer {
                coordinator.note(answerTime: Duration(caller.network.now - sentAt), for: number)
            }
            handle(answer, for: number)
        }
    }

    private func freeInSteps() {
        if coordinator.freeSome() { caller.network.after(.zero) { [self] in freeInSteps() } }
    }

    /// Ends the trace with the outcome.
    private func traced(_ outcome: Transaction.Outcome) -> Transaction.Outcome {
        let failure: KraftError.Code? =
            switch outcome {
            case .committed: nil
            case .refused: .conflict
            case .failed(let error): error.code
            }
        trace.finish("transaction", at: firstPrimary, failure)
        return outcome
    }

    private func pause() {
        trace.pause = waitsInLine ? .lock : .routing
        // Without jitter, two transactions could conflict again and again.
        let pause = 1 + caller.network.randomNumber() % backoff.next().wholeMilliseconds
        caller.network.after(.milliseconds(pause)) { [self] in
            if hasTime { begin() } else { perform(coordinator.giveUp()) }
        }
    }

    /// The session in which a command is sent. The caller's own session tags only the command that
    /// ends the transaction, so that the primary records the outcome under that tag.
    private func session(of command: TransactionCommand) -> GroupCall.Session {
        if let session { return command.endsTransaction ? .given(session) : .none }
        // A single-group transaction is retried in a pooled session, like any other command.
        if case .atomic = command { return keepsRetrying ? .pooled : .pooledIfForwarded }
        return .none
    }

    private func timeout(of command: TransactionCommand) -> Nanoseconds {
        let rest = deadline - caller.network.now
        return switch command {
        case .atomic, .refuse: rest
        case .prepare, .enlist, .decide, .conclude: min(rest, voteTimeout)
        case .finish, .settle, .seal: caller.endTimeout
        }
    }

    /// The timeout of a vote or decision. A client doesn't know its latency before its first
    /// answer, so it allows at least half of the transaction's remaining time.
    private var voteTimeout: Nanoseconds {
        let patience: UInt64 = coordinator.attempt?.patience ?? 1
        let least = caller.extended(.seconds(patience))
        guard caller.network.roundTime == nil else { return least }
        return max(least, Nanoseconds(Duration(deadline - caller.network.now) / 2))
    }

    /// Passes a group's answer to the coordinator, and executes the resulting orders.
    func handle(_ answer: TransactionCoordinator.Answer, for number: Int) {
        var answer = answer
        if case .reply(.locked) = answer, !waitsInLine {
            waitsInLine = true
            firstPrimary?.firstAttempts.note(hasMetLock: true)
            whenLocked?()
        }
        if case .reply(.aborted) = answer, lineAttemptCount > 0 { wasCrowdedOut = true }
        if case .failed(let error) = answer, keepsRetrying, hasTime, error.isSafeToRetry {
            // The command had no effect, so the coordinator may retry it as it would after a stale
            // route.
            blockingError = error.with(code: .unavailable)
            answer = .stale
        }
        let orders = coordinator.take(answer, for: number, span, hasTime: hasTime)
        if coordinator.primaryTime > .zero {
            primary?.learn(coordinator.primaryTime, at: caller.network.now)
        }
        perform(orders)
    }
}
