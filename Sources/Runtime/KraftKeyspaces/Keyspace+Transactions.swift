import Synchronization

extension Keyspace {
    /// Carries out commands on any keys together: in order, at one moment, and all of them or none. Nobody sees some
    /// of the changes without the others. The keys may be in different groups.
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
        let transaction = try Transaction(of: Schema.self, commands)
        let deadline = self.deadline(timeout)
        let coordinator = TransactionCoordinator(
            transaction, isInSession: session != nil, isRepeated: isRepeated)
        let outcome: Transaction.Outcome = await withCheckedContinuation { continuation in
            // Groups still have something to do when the caller has its answer.
            Task {
                await run(coordinator, in: session, deadline) {
                    continuation.resume(returning: $0)
                }
            }
        }
        switch outcome {
        case .committed(let replies):
            let decoded = replies.compactMap {
                ByteReader.value(Schema.Reply.self, of: $0, as: .reply)
            }
            guard decoded.count == replies.count else {
                throw KraftError(.outcomeUnknown, "committed, but a reply can't be read")
            }
            return decoded
        case .refused(.step(let place, let reply)):
            let reason = ByteReader.value(Schema.Reply.self, of: reply, as: .reply)
            throw KraftError(
                .conflict, "commands[\(place)] was refused" + (reason.map { ": \($0)" } ?? ""))
        case .refused(.condition): preconditionFailure("a keyspace's keys have no versions")
        case .failed(let error): throw error
        }
    }

    /// Finishes what an attempt has left behind in a group.
    package func clean(_ leftover: TransactionLeftover) async {
        var cleaner = TransactionCleaner(leftover)
        var orders = cleaner.begin(table.router)
        while !orders.isEmpty {
            let results = await orders.mapAtOnce { order in
                await self.send(order.command, in: nil, to: order.route, .now + endTimeout)
            }
            orders = []
            for result in results { orders += cleaner.take(result.answer, table.router) }
        }
    }

    // MARK: Implementation

    /// Calls `then` once, as soon as the outcome is known. Returns when there is nothing left to do.
    private func run(
        _ coordinator: TransactionCoordinator, in session: SessionTag?,
        _ deadline: ContinuousClock.Instant, then: (Transaction.Outcome) -> Void
    ) async {
        var coordinator = coordinator
        var trouble: KraftError?
        var pauseLimit = 2
        var orders = begin(&coordinator)
        while !orders.isEmpty {
            var sent: [(number: Int, route: Route, command: TransactionCommand)] = []
            var isInTheWay = false
            for order in orders {
                switch order {
                case .send(let number, let route, let command):
                    sent.append((number, route, command))
                case .answer(.failed(let error)) where error.code == .unavailable:
                    then(.failed(trouble ?? error))
                case .answer(let outcome): then(outcome)
                case .pause: isInTheWay = true
                case .settle(let head): settle(head)
                }
            }
            if isInTheWay {
                // Random, or two transactions could be in each other's way again and again.
                try? await Task.sleep(for: .milliseconds(Int.random(in: 1...pauseLimit)))
                pauseLimit = min(2 * pauseLimit, 64)
                if deadline.timeLeft > .zero {
                    trouble = nil
                    orders = begin(&coordinator)
                } else {
                    orders = coordinator.giveUp()
                }
                continue
            }
            let results = await sent.mapAtOnce { one in
                await self.send(one.command, in: session, to: one.route, deadline)
            }
            orders = []
            for (one, result) in zip(sent, results) {
                trouble = result.trouble ?? trouble
                orders += coordinator.take(
                    result.answer, for: one.number, table.router,
                    hasTime: deadline.timeLeft > .zero)
            }
            if let home = coordinator.home {
                notes.learn(coordinator.homeTime, of: table.route(home.bytes).route.group)
            }
        }
    }

    private func begin(
        _ coordinator: inout TransactionCoordinator
    ) -> [TransactionCoordinator.Order] {
        let id = TransactionID(
            process: .random(in: .min ... .max), number: .random(in: .min ... .max))
        let router = table.router
        let time = coordinator.home.map { notes.time(of: router.route($0.bytes).group) }
        return coordinator.begin(id, at: time ?? .zero, router)
    }

    /// Sends a command to a group, and says what became of it. `trouble` is set if it may be sent again.
    private func send(
        _ command: TransactionCommand, in session: SessionTag?, to route: Route,
        _ deadline: ContinuousClock.Instant
    ) async -> (answer: TransactionCoordinator.Answer, trouble: KraftError?) {
        let version = table.version
        let deadline = command.deadline(deadline)
        do throws(KraftError) {
            guard route.epoch > Epoch(0) else { throw KeyspaceTable.onTheirWay(route.group) }
            try await track(route.group, deadline)
            let reply = try await transact(command, in: session, to: route, deadline)
            if reply == .full { try? await Task.sleep(for: retryPause) }
            return (.reply(reply), nil)
        } catch {
            if error.code == .staleRoute, table.version == version { try? await refresh() }
            // The cause may last for a while, and the answer may lead to the next try.
            try? await Task.sleep(for: retryPause)
            if error.code == .outcomeUnknown { return (.unknown(error), nil) }
            let maySendAgain =
                switch error.code {
                case .staleRoute, .notFound, .unavailable, .overloaded: true
                case .sessionExpired: session == nil
                default: false
                }
            guard maySendAgain, access.transport.end == nil else { return (.failed(error), nil) }
            let trouble = KraftError(
                .unavailable, error.message, group: error.group, leader: error.leader)
            return (.stale, trouble)
        }
    }

    private func transact(
        _ command: TransactionCommand, in session: SessionTag?, to route: Route,
        _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> TransactionReply {
        guard session == nil, case .atomic = command else {
            return try await access.transact(
                command, in: command.endsTransaction ? session : nil, to: route,
                deadline: deadline)
        }
        // Like any other command to one group, it is repeated until its reply arrives.
        return try await inSession(of: route.group, deadline) { tag throws(KraftError) in
            try await access.transact(command, in: tag, to: route, deadline: deadline)
        }
    }

    /// Tells home soon that it may forget an attempt, together with others.
    private func settle(_ head: TransactionHead) {
        guard notes.add(head) else { return }
        Task {
            try? await Task.sleep(for: .milliseconds(20))
            let router = table.router
            let groups = Dictionary(grouping: notes.takeSettled()) { head in
                router.route(head.home.bytes)
            }
            for (route, heads) in groups {
                // If it fails, the group's leader finds out that the attempts are over.
                _ = await send(
                    .settle(heads.map(\.id), isOver: true), in: nil, to: route,
                    .now + endTimeout)
            }
        }
    }
}

/// Before a command is sent again that a group couldn't take.
private let retryPause = Duration.milliseconds(10)
/// A vote or decision that takes longer is of no use: others undo the attempt.
private let voteTimeout = Duration.seconds(1)
/// For commands that nobody waits for.
private let endTimeout = Duration.seconds(2)

extension TransactionCommand {
    /// - `last`: when the caller stops waiting.
    fileprivate func deadline(_ last: ContinuousClock.Instant) -> ContinuousClock.Instant {
        switch self {
        case .atomic, .refuse: last
        case .prepare, .decide, .conclude: min(last, .now + voteTimeout)
        case .finish, .settle: .now + endTimeout
        }
    }
}

extension Transaction {
    /// Throws `badRequest` if a command's key is too long, `tooLarge` if there are too many commands.
    fileprivate init<Schema: KeyspaceSchema>(
        of _: Schema.Type, _ commands: [Schema.Command]
    ) throws(KraftError) {
        self.init()
        for (place, command) in commands.enumerated() {
            guard let key = KeyBytes(Schema.key(of: command)) else {
                throw KraftError(
                    .badRequest,
                    "commands[\(place)]: its key must have 1 to \(KeyBytes.sizeLimitBytes) bytes")
            }
            var writer = ByteWriter()
            command.encode(into: &writer)
            add(writer.bytes, on: key)
        }
        guard steps.count <= Transaction.partLimit, sizeBytes <= Transaction.sizeLimitBytes else {
            throw KraftError(
                .tooLarge,
                "a transaction has at most \(Transaction.partLimit) commands and "
                    + "\(Transaction.sizeLimitBytes) bytes")
        }
    }
}

/// What a keyspace remembers between its transactions.
final class TransactionNotes: Sendable {
    private struct State {
        /// What the groups' clocks have shown, and when that was. Some may be days ahead of others.
        var clocks: [GroupName: (time: GroupTime, seen: ContinuousClock.Instant)] = [:]
        /// Attempts that their homes may forget.
        var settled: [TransactionHead] = []
    }

    private let state = Mutex(State())

    /// Roughly what a group's clock shows. Zero as long as that isn't known: the first attempt finds out.
    func time(of group: GroupName) -> GroupTime {
        state.withLock { state in
            state.clocks[group].map { $0.time + $0.seen.duration(to: .now) } ?? .zero
        }
    }

    func learn(_ time: GroupTime, of group: GroupName) {
        guard time > self.time(of: group) else { return }
        state.withLock { $0.clocks[group] = (time, .now) }
    }

    /// Whether it is the first one.
    func add(_ head: TransactionHead) -> Bool {
        state.withLock { state in
            state.settled.append(head)
            return state.settled.count == 1
        }
    }

    func takeSettled() -> [TransactionHead] {
        state.withLock { state in
            defer { state.settled = [] }
            return state.settled
        }
    }
}
