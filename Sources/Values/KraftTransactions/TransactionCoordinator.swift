import KraftRouting
import RaftCore

/// Runs two-phase commit for one transaction, over the groups that own its keys.
///
/// The coordinator is a value without IO. Its owner calls `begin`, executes the `Order`s that it
/// gets back, and passes the result of each command to `take`, until `isOver`. The owner also keeps
/// time and generates the ids. Each run of the protocol is an *attempt* with its own id. An attempt
/// that meets a lock or a stale route is aborted, and the owner may begin another.
///
/// If one group owns all keys, the transaction is a single `atomic` command and locks nothing.
/// Otherwise the group that owns the primary key (the smallest key, see `primary`) is the
/// *primary*, the other groups are *participants*, and an attempt has these steps:
///
/// 1. Each participant gets `prepare` with its share of the conditions and steps. It locks the keys
///    and votes.
/// 2. If all vote yes, the primary gets `decide`. That one log entry executes the primary's share
///    and records the decision. This is the commit point, and the caller gets the outcome.
/// 3. Each participant gets `finish`. It applies its share if the attempt is committed, and unlocks
///    the keys.
/// 4. The primary gets `settle`, which allows it to forget a committed attempt.
///
/// The coordinator stores nothing durably, so it may crash at any moment. The locks and the
/// decision are replicated in the groups, and each lock names the primary key. A
/// `TransactionCleaner` that finds an old lock sends `refuse` to the primary, which aborts the
/// attempt unless it is committed, and replies with the decision. The coordinator does the same if
/// the reply to `decide` is lost. No attempt commits after its deadline, so the primary need not
/// remember an abort for ever.
///
/// There are five variants:
///
/// - An attempt may wait for locks instead of failing: see `LockLine`. The primary then prepares
///   like a participant, so that the attempt is queued for all its keys from the start. If it
///   `skipsPrimaryLock`, that `prepare` only waits for its turn, and `decide` has the primary's share.
/// - A transaction in a session takes effect once, however often the client sends it. The primary
///   prepares here too, and `conclude`, a command of that session, replaces `decide`. The session
///   remembers the first reply and returns it to every later attempt.
/// - A bulk transaction is too large for one command per group. Its shares are prepared in pieces,
///   a few at a time, and `enlist` tells the primary which keys are locked.
/// - A fence (`Transaction.Step.isFence`) locks nothing. It is checked before the decision, when all
///   other keys are locked. So the primary prepares here too.
/// - A closure's transaction (`ReadStep`) prepares in all its groups, even if that is only one. The attempt
///   then keeps its locks while the owner checks the reads, or the program runs again: see `awaitsOwner`.
///
/// If several parts are refused, the first one counts, in whichever group it is.
///
/// The reasons for this design are in docs/decisions/0036-transactions.md.
package struct TransactionCoordinator: Hashable, Sendable {
    enum Stage: Hashable {
        /// Between attempts.
        case idle
        case atomic
        case voting
        /// All keys are locked. The owner checks the reads, or the program runs again.
        case awaitingOwner
        case deciding
        /// `conclude` proposes this reply. The session may already remember a different reply.
        case concluding(TransactionReply)
        /// The reply to the decision was lost, so `refuse` asks the primary for the outcome.
        case asking(KraftError)
        /// The participants unlock their keys.
        case finishing(isCommitted: Bool)
        case over
    }

    var transaction: Transaction
    let isInSession: Bool
    let isBulk: Bool
    var hasFences: Bool
    /// Whether the attempt's reads have yet to be found true.
    var hasUncheckedReads: Bool = false
    /// The keys that the attempt has locked in its previous vote.
    var renewedKeys: Set<KeyBytes> = []  // ordered: looked up only
    /// Counts the attempt's requests for votes. Each follows all answers to the one before.
    private var round: Int = 0
    var rejectionRound: Int = 0
    /// The key whose group decides: the smallest key, preferring those of commands to those of reads, and
    /// these to fences, and then those that aren't qualified with a keyspace. Nil only if the transaction is empty.
    package let primary: KeyBytes?
    var stage = Stage.idle
    /// The pieces of the current attempt. `parts[0]` goes to the primary.
    var parts: [TransactionPiece] = []
    /// The pieces of a bulk transaction's next attempt, as far as `cut` has come.
    private var cutter: TransactionCutter?
    /// The size of the replies in the votes on a bulk transaction.
    private var replySizeBytes: Int = 0
    var head: TransactionHead?
    /// The attempt will not commit, because some group has not voted yes.
    var isDoomed = false
    /// The first refusal so far. The session may still remember that the transaction committed earlier.
    var rejection: TransactionReply?
    /// Set while the transaction may have taken effect in its session. A failure reports this
    /// error.
    private var doubt: KraftError?
    /// Whether the transaction may have taken effect before this coordinator was created.
    private var isRepeated: Bool
    var hasAnswered = false
    /// Whether the attempt has its turn in the primary's line, and has locked nothing there.
    private var hasTurnOnly: Bool = false
    /// Set once such an attempt has failed to find the first refusal.
    private var needsPrimaryLock: Bool = false
    /// The last error that a retry may avoid.
    private var lastFailure: KraftError?
    /// How many commands of this stage are unanswered, including those in `unsent`.
    private var open = 0
    /// The indexes of the parts whose commands wait to be sent, in reverse order.
    private var unsent: [Int] = []
    private var window: PieceWindow = PieceWindow()
    /// False once a `finish` has failed. The primary must then keep its decision for the cleaners.
    private var isClean = true
    /// The latest time that a group has reported in a `late` reply. Never decreases.
    package private(set) var primaryTime = GroupTime.zero

    /// How long an attempt has to commit, on the primary's clock. It usually needs milliseconds.
    private static let timeLimit = Duration.seconds(10)
    /// The limit of `extraTime`, because groups cap a deadline at a minute from their own time.
    private static let extraTimeLimit = Duration.seconds(40)
    private static let replyLimitBytes = 32 << 20
    /// - Parameter isRepeated: Whether the session's sequence number was used before, as far as the
    ///   caller knows.
    package init(
        _ transaction: Transaction, isInSession: Bool = false, isRepeated: Bool = false
    ) {
        (self.transaction, self.isInSession) = (transaction, isInSession)
        (self.isRepeated, isBulk) = (isRepeated, transaction.isBulk)
        precondition(!isBulk || !isInSession, "a session's outcome must fit into one command")
        // A caller's session is in the keyspace whose keys aren't qualified.
        func precedes(_ a: KeyBytes, _ b: KeyBytes) -> Bool {
            a.isQualified == b.isQualified ? a.precedes(b) : b.isQualified
        }
        var least: KeyBytes? = transaction.conditions.lazy.map(\.key).min(by: precedes)
        let hasReads: Bool = transaction.hasReads
        for step in transaction.steps
        where !step.isFence && least.map({ precedes(step.key, $0) }) ?? true {
            // Reads follow the commands. Many closures may read one key, whose group would decide them all.
            if hasReads, least != nil, step.isRead { break }
            least = step.key
        }
        let fence: KeyBytes? = transaction.steps.first(where: \.isFence)?.key
        (primary, hasFences) = (least ?? fence, fence != nil && !isBulk)
    }

    package var partCount: Int { transaction.partCount }

    /// Whether the protocol has ended, so the owner may drop the coordinator.
    package var isOver: Bool { stage == .over }

    /// Frees some of the memory of a bulk transaction that is over. Returns true if more is left.
    /// Freeing all of it at once would hold up the owner's loop.
    package mutating func freeSome() -> Bool {
        guard isBulk, isOver else { return false }
        if parts.isEmpty {
            transaction.conditions.removeLast(min(transaction.conditions.count, 4_096))
            transaction.steps.removeLast(min(transaction.steps.count, 4_096))
        }
        parts.removeLast(min(parts.count, 8))
        return !transaction.isEmpty
    }

    // MARK: Beginning

    /// Does a few milliseconds of the work of `begin` in advance. Returns true if much is left: the
    /// owner then serves others, and calls this again.
    package mutating func cut(by router: some KeyOwners) -> Bool {
        guard isBulk, let primary else { return false }
        if case .none = cutter {
            cutter = TransactionCutter(transaction, primary: primary)
        }
        return cutter?.advance(by: router) == true
    }

    /// Begins an attempt. Call it at the start, and after `pause`.
    ///
    /// - Parameter id: A fresh id, which also says whether the attempt waits for locks. It isn't
    ///   evaluated if the transaction is a single command.
    /// - Parameter time: An estimate of the primary's clock.
    /// - Parameter extraTime: Extends the deadline, to allow for slow links and disks.
    /// - Parameter maySkipLock: Whether the id is that of an attempt in line that may skip the primary's lock.
    package mutating func begin(
        _ id: @autoclosure () -> TransactionID, at time: GroupTime, _ router: some KeyOwners,
        extraTime: Duration = .zero, maySkipLock: Bool = false
    ) -> [Order] {
        precondition(stage == .idle, "the last attempt isn't over")
        guard let primary else { return answer(.committed(replies: [])) }
        while cut(by: router) {}
        let pieces: [TransactionPiece]? =
            isBulk ? cutter.take()?.finish() : transaction.shares(primary: primary, by: router)
        guard let pieces else { return answer(.failed(TransactionCoordinator.tooManyKeys)) }
        (parts, isDoomed, isClean, rejection) = (pieces, false, true, nil)
        (replySizeBytes, window) = (0, PieceWindow())
        (hasUncheckedReads, renewedKeys, round) = (isOfClosure, [], 0)
        if parts.count == 1, !hasUncheckedReads {
            stage = .atomic
            open = 1
            return [.send(0, to: parts[0].route, .atomic(transaction))]
        }
        var id = id()
        hasTurnOnly = false
        if maySkipLock, !needsPrimaryLock, !isInSession, !isBulk, !hasFences, !hasUncheckedReads {
            id = id.skippingPrimaryLock
        } else if id.skipsPrimaryLock {
            // A random id has the marker by chance. An attempt that ends without `decide` would lose the primary's share.
            id.number &= .max >> 1
        }
        let head = TransactionHead(
            id: isBulk ? id.bulk : id, primary: primary,
            deadline: max(time, primaryTime) + TransactionCoordinator.timeLimit
                + min(extraTime, TransactionCoordinator.extraTimeLimit))
        self.head = head
        return beginVote(waitsInLine: head.id.waitsInLine)
    }

    mutating func beginVote(waitsInLine: Bool) -> [Order] {
        // The primary votes like a participant. The empty part in front only records the outcome.
        if isInSession || hasFences || waitsInLine || hasUncheckedReads {
            parts.insert(TransactionPiece(route: parts[0].route), at: 0)
        }
        for index in parts.indices.dropFirst() where !isBulk && !isFence(index) {
            parts[index].keys = keys(among: parts[index])
        }
        stage = .voting
        guard hasFences else { return send(to: 1..<parts.count) }
        let locking: [Int] = parts.indices.dropFirst().filter { !isFence($0) }
        return send(to: locking.isEmpty ? uncheckedFences : locking)
    }

    /// Whether a part has nothing but fences.
    func isFence(_ index: Int) -> Bool {
        hasFences && parts[index].conditions.isEmpty
            && parts[index].steps.allSatisfy { transaction.steps[$0].isFence }
    }

    private var uncheckedFences: [Int] {
        parts.indices.dropFirst().filter { isFence($0) && !parts[$0].hasVoted }
    }

    /// Returns the commands of a stage that fit into the window. Answers make room for the others.
    mutating func send(to indexes: some Collection<Int>) -> [Order] {
        open = indexes.count
        if stage == .voting {
            round += 1
            for index in indexes { parts[index].round = round }
        }
        guard isBulk else { return indexes.map(order) }
        unsent = indexes.reversed()
        return sendUnsent(atMost: .max)
    }

    private mutating func sendUnsent(atMost limit: Int) -> [Order] {
        var orders: [Order] = []
        while let next = unsent.last, orders.count < limit,
            open - unsent.count
                < window.count(pieceBytes: parts[next].sizeBytes, replyBytes: replySizeBytes)
        {
            orders.append(order(for: unsent.removeLast()))
        }
        return orders
    }

    private func order(for index: Int) -> Order {
        guard let head else { preconditionFailure("no attempt is under way") }
        let part = parts[index]
        if case .finishing(let isCommitted) = stage {
            return .send(
                index, to: part.route, .finish(head.id, isCommitted: isCommitted, keys(of: index)))
        }
        if isFence(index) { return .send(index, to: part.route, .atomic(share(of: index))) }
        return .send(
            index, to: part.route,
            part.isForPrimary ? .enlist(head, part.keys) : .prepare(head, share(of: index)))
    }

    /// Fails the transaction, because the caller doesn't want to wait any longer. Call it only
    /// between attempts.
    package mutating func giveUp() -> [Order] {
        precondition(stage == .idle, "an attempt is under way")
        return answer(.failed(lastError))
    }

    private var lastError: KraftError {
        doubt ?? lastFailure
            ?? KraftError(.unavailable, "other transactions have locked the keys for too long")
    }

    private func share(of index: Int) -> Transaction {
        var share = Transaction()
        share.conditions = parts[index].conditions.map { transaction.conditions[$0] }
        share.steps.reserveCapacity(parts[index].steps.count + 1)
        for step in parts[index].steps { share.steps.append(transaction.steps[step]) }
        share.needsReplies = transaction.needsReplies
        share.allowsBulk = transaction.allowsBulk
        if isOfClosure, let key = parts[index].keys.first {
            let isRenewal: Bool = parts[index].keys.contains(where: renewedKeys.contains)
            let lock: ReadStep.Lock = isRenewal ? .renewal : .absent
            if lock != .absent || share.steps.last?.lock != .absent { share.add(lock, on: key) }
        }
        return share
    }

    func keys(among part: TransactionPiece) -> [KeyBytes] {
        var keys: [KeyBytes] = part.steps.map { transaction.steps[$0].key }
        for index in part.conditions { keys.append(transaction.conditions[index].key) }
        return Transaction.distinct(keys)
    }

    func keys(of index: Int) -> [KeyBytes] { parts[index].keys }

    // MARK: Answers

    /// Notes how long a group took to answer `done` to a `send` order. Call it before `take`.
    package mutating func note(answerTime: @autoclosure () -> Duration, for number: Int) {
        guard isBulk, stage == .voting else { return }
        window.note(answerTime: answerTime(), from: parts[number].route)
    }

    /// Handles the result of the `send` order with this number, and returns the next orders.
    ///
    /// - Parameter router: The latest routing table.
    /// - Parameter hasTime: Whether the caller is still waiting. If not, no command is retried.
    package mutating func take(
        _ answer: Answer, for number: Int, _ router: some KeyOwners, hasTime: Bool
    ) -> [Order] {
        open -= 1
        let orders = advance(answer, for: number, router, hasTime: hasTime)
        // An answer adds at most one piece to those in flight, so a late one causes no burst.
        return unsent.isEmpty ? orders : orders + sendUnsent(atMost: 2)
    }

    private mutating func advance(
        _ answer: Answer, for number: Int, _ router: some KeyOwners, hasTime: Bool
    ) -> [Order] {
        switch stage {
        case .atomic: return handleAtomic(answer, hasTime: hasTime)
        case .voting: return handleVote(answer, of: number)
        case .deciding:
            guard hasTurnOnly, answer.isUnanswered, let head else { return handleDecision(answer) }
            // The `decide` may not have reached the line, and would leave the turn behind.
            let finish: TransactionCommand = .finish(head.id, isCommitted: false, parts[0].keys)
            return [.withdraw(from: parts[0].route, finish)] + handleDecision(answer)
        case .concluding(let proposed):
            return handleConclusion(answer, to: proposed, router, hasTime: hasTime)
        case .asking(let error):
            return handleRefuseReply(answer, instead: error, router, hasTime: hasTime)
        case .finishing(let isCommitted):
            return handleFinish(
                answer, of: number, isCommitted: isCommitted, router, hasTime: hasTime)
        case .idle, .awaitingOwner, .over: preconditionFailure("an answer to nothing")
        }
    }

    /// A part's `finish` is sent again only when all groups that got it have answered. Otherwise
    /// its commands would double with each round in which two groups refuse it.
    private mutating func handleFinish(
        _ answer: Answer, of index: Int, isCommitted: Bool, _ router: some KeyOwners, hasTime: Bool
    ) -> [Order] {
        if answer == .stale {
            parts[index].isStale = true
        } else if case .unknown = answer, !hasAnswered || head?.id.isSlow == true {
            // The command is repeated, because the transaction's next attempt would meet these
            // locks, or because cleaners leave those of a slow attempt alone for long.
            parts[index].isStale = true
        } else if answer != .reply(.finished) {
            // A cleaner will unlock the keys.
            isClean = false
        }
        guard parts[index].otherFinishCount == 0 else {
            parts[index].otherFinishCount -= 1
            return []
        }
        if parts[index].isStale, hasTime, let head {
            // The keys may now be in several groups.
            let keys = keys(of: index)
            let routes = router.routes(of: keys)
            (parts[index].isStale, parts[index].otherFinishCount) = (false, routes.count - 1)
            open += routes.count
            return routes.map {
                .send(index, to: $0, .finish(head.id, isCommitted: isCommitted, keys))
            }
        }
        if parts[index].isStale { isClean = false }
        guard open == 0 else { return [] }
        return isCommitted ? end() : leave()
    }

    /// Handles the result of the single command of a transaction within one group.
    private mutating func handleAtomic(_ answer: Answer, hasTime: Bool) -> [Order] {
        switch answer {
        case .reply(let reply):
            if isInSession { return self.answer(remembered(reply)) }
            if let outcome = TransactionCoordinator.outcome(reply) { return self.answer(outcome) }
        case .stale: break
        case .unknown(let error) where isInSession && hasTime:
            doubt = error
            open = 1
            return [.send(0, to: parts[0].route, .atomic(transaction))]
        case .failed(let error), .unknown(let error): return self.answer(.failed(error))
        }
        stage = .idle
        return [.pause]
    }

    /// Records one vote. After the last vote, asks the primary to commit, or aborts the attempt.
    private mutating func handleVote(_ answer: Answer, of index: Int) -> [Order] {
        var orders: [Order] = []
        let wasDoomed = isDoomed
        parts[index].hasVoted = true
        switch answer {
        case .reply(.done(let replies)):
            parts[index].replies = replies
            parts[index].isLocked = !isFence(index)
            if isBulk { replySizeBytes += replies.reduce(0) { $0 + $1.count } }
            if replySizeBytes > TransactionCoordinator.replyLimitBytes {
                note(.tooLarge, from: index)
            }
        case .reply(.finished) where index == 1 && head?.id.skipsPrimaryLock == true:
            // If the attempt is aborted, a `finish` ends the turn.
            (hasTurnOnly, parts[index].isLocked) = (true, true)
        case .reply(let reply) where reply.isRefusal: note(reply, from: index)
        case .reply(let reply):
            if case .late(let time) = reply { primaryTime = max(primaryTime, time) }
            isDoomed = true
        case .stale: isDoomed = true
        case .failed(let error): orders = fail(.failed(error))
        case .unknown(let error):
            // The `prepare` may still lock the keys, but without a decision it has no effect.
            isDoomed = true
            parts[index].isLocked = !isFence(index)
            lastFailure = KraftError(
                .unavailable, "a group has not answered in time", group: error.group,
                leader: error.leader)
        }
        orders += reportRejection()
        if isDoomed {
            open -= unsent.count
            unsent = []
        }
        guard open == 0 else { return isDoomed && !wasDoomed ? orders + withdraw() : orders }
        return orders.isEmpty ? endVote() : orders + endVote()
    }

    /// Goes on when no vote is missing.
    mutating func endVote() -> [Order] {
        if let rejection, !hasAnswered {
            if isRejectionFirst { return conclude(rejection) }
            if hasTurnOnly { (isDoomed, needsPrimaryLock) = (true, true) }
            return isDoomed ? release() : askForEarlierRefusals()
        }
        guard !isDoomed, let head else { return release() }
        if hasUncheckedReads {
            stage = .awaitingOwner
            return []
        }
        if hasFences, !uncheckedFences.isEmpty { return send(to: uncheckedFences) }
        if isInSession { return conclude(.done(replies + [head.id.receipt])) }
        if hasTurnOnly { parts.removeFirst() }
        stage = .deciding
        open = 1
        let others: [KeyBytes] =
            isBulk ? [] : parts.count == 2 ? parts[1].keys : parts.dropFirst().flatMap(\.keys)
        return [.send(0, to: parts[0].route, .decide(head, others: others, share(of: 0)))]
    }

    /// Releases a doomed attempt's keys early, because missing votes may take long and other
    /// attempts are waiting. The usual `finish` still follows the last vote, since a `prepare` may
    /// arrive after this withdrawal.
    private mutating func withdraw() -> [Order] {
        guard let head, head.id.waitsInLine else { return [] }
        let indexes = parts.indices.dropFirst().filter {
            parts[$0].isLocked || !parts[$0].hasVoted && !isFence($0)
        }
        return indexes.map {
            .withdraw(from: parts[$0].route, .finish(head.id, isCommitted: false, keys(of: $0)))
        }
    }

    // MARK: The decision

    /// Handles the primary's reply to `decide`, the commit point.
    private mutating func handleDecision(_ answer: Answer) -> [Order] {
        switch answer {
        case .reply(.done(let replies)): return commit(replies)
        case .reply(.refused(let refusal)):
            return fail(.refused(original(refusal, of: 0))) + release()
        case .reply(.tooLarge):
            return fail(.failed(TransactionCoordinator.tooLarge)) + release()
        case .reply(.otherRecord):
            return fail(.failed(TransactionCoordinator.otherRecord)) + release()
        case .reply(let reply):
            if case .late(let time) = reply { primaryTime = max(primaryTime, time) }
            return release()
        case .stale: return release()
        case .failed(let error) where error.code == .unavailable:
            // The primary may soon have a leader again. Unlock the participants' keys until the
            // retry.
            lastFailure = error
            return release()
        case .failed(let error): return fail(.failed(error)) + release()
        case .unknown(let error):
            stage = .asking(error)
            return ask(parts[0].route)
        }
    }

    /// Ends a transaction that belongs to a session.
    private mutating func conclude(_ reply: TransactionReply) -> [Order] {
        stage = .concluding(reply)
        return send(reply, to: parts[0].route)
    }

    mutating func send(_ reply: TransactionReply, to route: Route) -> [Order] {
        guard let head else { return [] }
        var keys: [KeyBytes] = []
        if case .done = reply { keys = Transaction.distinct(parts.flatMap(\.keys)) }
        open = 1
        return [.send(0, to: route, .conclude(head, locked: keys, reply))]
    }

    /// Handles the reply to `conclude`. The session may return an earlier attempt's reply instead
    /// of `proposed`. The receipt at the end of the replies shows which attempt has committed.
    private mutating func handleConclusion(
        _ answer: Answer, to proposed: TransactionReply, _ router: some KeyOwners, hasTime: Bool
    ) -> [Order] {
        var orders: [Order] = []
        switch answer {
        case .reply(let reply):
            orders = tell(remembered(reply))
            if case .done(let replies) = reply, let head, replies.last == head.id.receipt {
                finish(isCommitted: true, adding: &orders)
                return orders
            }
        case .failed(let error) where error.code == .unavailable && doubt == nil:
            lastFailure = error
            return release()
        case .failed(let error): orders = tell(.failed(error))
        case .stale, .unknown:
            if case .unknown(let error) = answer { doubt = error }
            if hasTime, let head { return send(proposed, to: router.route(head.primary.bytes)) }
            orders = tell(.failed(lastError))
        }
        // Any outcome here belongs to another attempt. The primary knows the fate of this attempt.
        guard case .done = proposed else { return orders + release() }
        stage = .asking(lastError)
        return orders + ask(parts[0].route)
    }

    /// Converts the reply that the session remembers. It is final for this sequence number.
    private mutating func remembered(_ reply: TransactionReply) -> Transaction.Outcome {
        (doubt, isRepeated) = (nil, false)
        if case .done(let replies) = reply, let last = replies.last,
            last.withUnsafeBytes({ TransactionMark.begins($0) })
        {
            return .committed(replies: replies.dropLast())
        }
        return TransactionCoordinator.outcome(reply) ?? .failed(TransactionCoordinator.spent)
    }

    /// Nil if another attempt may get a better reply.
    static func outcome(_ reply: TransactionReply) -> Transaction.Outcome? {
        switch reply {
        case .done(let replies): .committed(replies: replies)
        case .refused(let refusal): .refused(refusal)
        case .tooLarge: .failed(tooLarge)
        case .otherRecord: .failed(otherRecord)
        case .forgotten: .failed(forgotten)
        case .locked, .full, .aborted, .late, .finished: nil
        }
    }

    /// Handles the primary's reply to `refuse`. An attempt that isn't committed by then never will
    /// be.
    private mutating func handleRefuseReply(
        _ answer: Answer, instead error: KraftError, _ router: some KeyOwners, hasTime: Bool
    ) -> [Order] {
        switch answer {
        case .reply(.done(let replies)): return commit(replies)
        case .reply(.aborted): return release()
        case .reply(.late): break
        case .reply, .stale, .failed, .unknown:
            if hasTime, let head { return ask(router.route(head.primary.bytes)) }
        }
        // The outcome stays unknown to the caller. A cleaner that finds the locks resolves them.
        return self.answer(.failed(error))
    }

    private mutating func ask(_ route: Route) -> [Order] {
        guard let head else { return [] }
        open = 1
        return [.send(0, to: route, .refuse(head))]
    }

    // MARK: Ending

    private mutating func commit(_ replies: [[UInt8]]) -> [Order] {
        parts[0].replies = replies
        var orders: [Order] = []
        orders.reserveCapacity(parts.count)
        if let answer = report(.committed(replies: self.replies)) { orders.append(answer) }
        finish(isCommitted: true, adding: &orders)
        return orders
    }

    /// The replies of all groups, in the order of the transaction's steps.
    private var replies: [[UInt8]] {
        var all = Array(repeating: [UInt8](), count: transaction.steps.count)
        for part in parts {
            for (step, reply) in zip(part.steps, part.replies ?? []) { all[step] = reply }
        }
        return all
    }

    /// Aborts the attempt, and unlocks the keys that it may have locked.
    mutating func release() -> [Order] {
        var orders: [Order] = []
        finish(isCommitted: false, adding: &orders)
        return open == 0 ? orders + leave() : orders
    }

    private mutating func finish(isCommitted: Bool, adding orders: inout [Order]) {
        stage = .finishing(isCommitted: isCommitted)
        func isLocked(_ index: Int) -> Bool { parts[index].isLocked && !parts[index].isForPrimary }
        guard !isBulk else {
            let locked: [Int] = parts.indices.dropFirst().filter(isLocked)
            orders += send(to: locked)
            return
        }
        open = 0
        for index in parts.indices.dropFirst() where isLocked(index) {
            open += 1
            orders.append(order(for: index))
        }
    }

    /// Ends a committed attempt. The primary may forget it if all keys were unlocked.
    mutating func end() -> [Order] {
        stage = .over
        guard isClean, let head else { return [] }
        return [.settle(head)]
    }

    /// Ends an attempt that wasn't committed. Asks for a retry unless the caller has its answer.
    private mutating func leave() -> [Order] {
        guard !hasAnswered else {
            stage = .over
            return []
        }
        stage = .idle
        return [.pause]
    }

    /// Dooms the attempt and answers the caller, who needn't wait until all keys are unlocked.
    mutating func fail(_ outcome: Transaction.Outcome) -> [Order] {
        isDoomed = true
        return tell(outcome)
    }

    private mutating func answer(_ outcome: Transaction.Outcome) -> [Order] {
        stage = .over
        return tell(outcome)
    }

    /// Reports the outcome to the caller, unless an outcome has been reported already.
    private mutating func tell(_ outcome: Transaction.Outcome) -> [Order] {
        report(outcome).map { [$0] } ?? []
    }

    private mutating func report(_ outcome: Transaction.Outcome) -> Order? {
        guard !hasAnswered else { return nil }
        hasAnswered = true
        guard case .failed(let error) = outcome else { return .answer(outcome) }
        // Most errors promise that nothing took effect, so report any doubt about that instead.
        return .answer(.failed(doubt ?? (isRepeated ? error.ofRepetition : error)))
    }

    /// Converts a refusal's index in a group's share to the index in the whole transaction.
    func original(
        _ refusal: Transaction.Refusal, of index: Int
    ) -> Transaction.Refusal {
        let part = parts[index]
        switch refusal {
        case .condition(let number, let actual) where part.conditions.indices.contains(number):
            return .condition(part.conditions[number], actual: actual)
        case .step(let number, let reply) where part.steps.indices.contains(number):
            return .step(part.steps[number], reply: reply)
        default: return refusal
        }
    }
}

extension TransactionCoordinator.Answer {
    fileprivate var isUnanswered: Bool { if case .reply = self { false } else { true } }
}

extension TransactionReply {
    fileprivate var isRefusal: Bool {
        switch self {
        case .refused, .tooLarge, .otherRecord: true
        default: false
        }
    }
}

extension TransactionID {
    /// Appended to the replies that a session remembers, to identify the attempt that committed.
    fileprivate var receipt: [UInt8] {
        var writer = ByteWriter(capacity: 32)
        TransactionMark.write(to: &writer)
        writer.write(self)
        return writer.bytes
    }
}
