/// One transaction under way: carries out the orders of its `TransactionCoordinator`. Loop-confined, and kept alive by
/// the calls and pauses that it waits for.
final class TransactionRun {
    /// The least time for a vote or decision, if links and disks are quick. After that the attempt begins anew.
    private static let voteTimeout = Nanoseconds.seconds(1)

    private let caller: Caller
    private let span: KeyspaceSpan
    private let session: SessionTag?
    private let objection: KraftError?
    private var coordinator: TransactionCoordinator
    private var deadline = Instant.zero
    private var isPatient = false
    /// Doubles with each attempt that others were in the way of.
    private var backoff: Backoff = Backoff(upTo: .milliseconds(64))
    /// Most transactions meet no lock, and waiting in line costs two more entries. So the first attempt usually doesn't.
    private var waitsInLine = false
    private var firstHome: GroupContact?
    /// Why a group couldn't take a command of this attempt.
    private var obstacle: KraftError?
    private var then: (Transaction.Outcome) -> Void = { _ in }

    /// - `tables`: the transaction names keys as in the first one.
    /// - `isRepeated`: whether it may have been made before in its session.
    init(
        _ transaction: Transaction, in tables: [KeyspaceTable], session: SessionTag?,
        isRepeated: Bool = false, by caller: Caller
    ) {
        (self.caller, self.session) = (caller, session)
        span = KeyspaceSpan(tables.map { caller.lane(of: $0) })
        coordinator = TransactionCoordinator(
            transaction, isInSession: session != nil, isRepeated: isRepeated)
        let objection = caller.objection(to: transaction, isWide: span.isWide)
        self.objection = isRepeated ? objection?.ofRepetition : objection
    }

    /// - `isPatient`: whether groups that are unavailable or overloaded are asked again until the deadline.
    /// - `then`: called once; before this call returns if there is nothing to do, or it is refused.
    func start(
        timeout: Nanoseconds, isPatient: Bool, then: @escaping (Transaction.Outcome) -> Void
    ) {
        guard objection == nil, coordinator.home != nil else {
            let outcome = objection.map { Transaction.Outcome.failed($0) }
            return then(outcome ?? .committed(replies: []))
        }
        (deadline, self.isPatient, self.then) = (caller.network.now + timeout, isPatient, then)
        caller.transactions.count += 1
        firstHome = home
        waitsInLine = firstHome?.losses.skipsFirstAttempt() == true
        begin()
    }

    private var hasTime: Bool {
        caller.network.obstacleToCalls == nil && caller.network.now < deadline
    }

    private var home: GroupContact? {
        coordinator.home.map { key in
            let group = span.route(key.bytes).group
            return span.lane(of: group).contact(group)
        }
    }

    private func begin() {
        guard let home else { return }
        let network = caller.network
        obstacle = nil
        let time = max(network.time(of: home), home.time(at: network.now))
        let birth = waitsInLine ? network.clusterTime ?? time : nil
        func id() -> TransactionID {
            let id = TransactionID(process: network.randomNumber(), number: network.randomNumber())
            return birth.map(id.inLine) ?? id
        }
        carryOut(
            coordinator.begin(id(), at: time, span, extraTime: Duration(caller.extended(.zero))))
    }

    private func carryOut(_ orders: [TransactionCoordinator.Order]) {
        for order in orders {
            switch order {
            case .send(let number, let route, let command):
                caller.send(
                    command, in: session(of: command), to: route, of: span,
                    timeout: timeout(of: command), isRepeated: isPatient, waitsInLine: waitsInLine
                ) { [self] answer in take(answer, for: number) }
            case .withdraw(let route, let command):
                caller.send(command, to: route, of: span, waitsInLine: true) { _ in }
            case .answer(.failed(let error)) where error.code == .unavailable:
                then(.failed(obstacle ?? error))
            case .answer(let outcome):
                if !waitsInLine { firstHome?.losses.note(hasMetLock: false) }
                then(outcome)
            case .pause: pause()
            case .settle(let head): caller.settle(head, in: span)
            }
        }
        if coordinator.isOver { caller.transactions.count -= 1 }
    }

    private func pause() {
        // Random, or two transactions could be in each other's way again and again.
        let pause = 1 + caller.network.randomNumber() % backoff.next().wholeMilliseconds
        caller.network.after(.milliseconds(pause)) { [self] in
            if hasTime { begin() } else { carryOut(coordinator.giveUp()) }
        }
    }

    private func session(of command: TransactionCommand) -> GroupCall.Session {
        if let session { return command.endsTransaction ? .given(session) : .none }
        // Like any other command to one group, it is repeated until its reply arrives.
        if case .atomic = command { return isPatient ? .pooled : .pooledIfForwarded }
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

    /// A client doesn't know how slow its links are before its first answer, so its own timeout counts too.
    private var voteTimeout: Nanoseconds {
        let least = caller.extended(TransactionRun.voteTimeout)
        guard caller.network.roundTime == nil else { return least }
        return max(least, Nanoseconds(Duration(deadline - caller.network.now) / 2))
    }

    private func take(_ answer: TransactionCoordinator.Answer, for number: Int) {
        var answer = answer
        if case .reply(.locked) = answer, !waitsInLine {
            waitsInLine = true
            firstHome?.losses.note(hasMetLock: true)
        }
        if case .failed(let error) = answer, isPatient, hasTime,
            error.code == .unavailable || error.code == .overloaded
        {
            // It had no effect, so it may be sent again, as after a change of the routing.
            obstacle = KraftError(
                .unavailable, error.message, group: error.group, leader: error.leader)
            answer = .stale
        }
        let orders = coordinator.take(answer, for: number, span, hasTime: hasTime)
        if coordinator.homeTime > .zero {
            home?.learn(coordinator.homeTime, at: caller.network.now)
        }
        carryOut(orders)
    }
}
