import KraftKeyValue
import KraftLoop
import KraftMultiRaft

/// Carries out transactions over any groups, and finishes what coordinators on other nodes have left
/// behind in the groups that this node leads. Loop-confined.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class Transactions: LoopServer, @unchecked Sendable {
    /// A transaction of this node.
    private struct Running {
        var coordinator: TransactionCoordinator
        var session: SessionTag?
        var deadline: UInt64
        /// Doubles with each attempt that others were in the way of.
        var pauseLimitMilliseconds: UInt64 = 2
        /// Nil once the caller has its answer.
        var then: ((Transaction.Outcome) -> Void)?
    }

    /// An attempt that is being cleaned up in a group.
    private struct Cleaning: Hashable {
        var id: TransactionID
        var slot: Int
    }

    /// How old a lock, or an unfinished decision, gets before others than its coordinator take care of it.
    static let age = Duration.milliseconds(500)
    private static let sweepIntervalMilliseconds: UInt64 = 250
    /// The limit of what one sweep takes care of in a group.
    private static let sweepLimit = 64
    /// The limit of transactions under way. Further ones are refused.
    private static let runningLimit = 16_384

    /// A vote or decision that takes longer is of no use: others undo the attempt.
    private static let voteTimeout = Nanoseconds(.seconds(1))
    /// For commands that nobody waits for.
    private static let endTimeout = Nanoseconds(.seconds(2))
    private static let pauseLimitMilliseconds: UInt64 = 64
    /// Before a command is repeated that a group couldn't take.
    private static let retryMilliseconds: UInt64 = 10
    private static let settleMilliseconds: UInt64 = 20
    private static let settleLimit = 1_000
    /// How long a shutdown waits for transactions that are under way.
    private static let drainTimeout = Duration.milliseconds(1_500)

    private let driver: NodeDriver
    private let node: NodeID
    private let calls: GroupCalls
    private let directory: RoutingDirectory
    private let delays: Delays
    private var running: [UInt64: Running] = [:]
    private var cleaners: [UInt64: TransactionCleaner] = [:]
    private var cleaned: Set<Cleaning> = []
    /// Attempts that their homes may forget.
    private var settled: [TransactionHead] = []
    private var nextNumber: UInt64 = 0
    private let process = UInt64.random(in: .min ... .max)
    private var sweeper: LoopTimer?
    /// Once the node is about to shut down: the number of the last transaction that it carries out.
    private var lastNumber: UInt64?
    private var hasEnded = false

    init(
        _ driver: NodeDriver, node: NodeID, _ calls: GroupCalls, _ directory: RoutingDirectory
    ) {
        (self.driver, self.node, self.calls, self.directory) = (driver, node, calls, directory)
        delays = Delays(driver.loop)
        let interval = Transactions.sweepIntervalMilliseconds
        sweeper = LoopTimer(driver.loop, everyMilliseconds: interval) { [unowned self] in sweep() }
        // Its calls go through `GroupCalls`. This is only for the end.
        _ = driver.add(self)
    }

    // MARK: Transactions

    /// Carries out a transaction. If others are in the way, or the routing changes, tries again until the
    /// timeout. `then` is called once, on the loop, and never before this call returns.
    ///
    /// - `session`: in which it takes effect once, however often it is carried out.
    func carryOut(
        _ transaction: Transaction, in session: SessionTag? = nil, timeout: Nanoseconds,
        then: @escaping (Transaction.Outcome) -> Void
    ) {
        let objection = objection(to: transaction)
        let number = takeNumber()
        running[number] = Running(
            coordinator: TransactionCoordinator(transaction, isInSession: session != nil),
            session: session, deadline: driver.loop.now + timeout.rawValue, then: then)
        guard objection == nil, !transaction.isEmpty else {
            return delays.add(0) { [self] in
                let caller = running.removeValue(forKey: number)?.then
                if let objection {
                    caller?(.failed(objection))
                } else {
                    caller?(.committed(replies: []))
                }
            }
        }
        begin(number)
    }

    private func objection(to transaction: Transaction) -> KraftError? {
        guard driver.acceptsRequests, !hasEnded, lastNumber == nil else {
            return KraftError(.unavailable, "the node is shutting down")
        }
        guard directory.current != nil else {
            return KraftError(.unavailable, "this node has not learned the routing yet")
        }
        guard running.count < Transactions.runningLimit else {
            return KraftError(.overloaded, "too many transactions are under way on this node")
        }
        let partCount = transaction.conditions.count + transaction.steps.count
        guard partCount <= Transaction.partLimit else {
            return KraftError(
                .tooLarge, "a transaction has at most \(Transaction.partLimit) parts")
        }
        guard transaction.sizeBytes <= Transaction.sizeLimitBytes else {
            return KraftError(
                .tooLarge, "a transaction has at most \(Transaction.sizeLimitBytes) bytes")
        }
        return nil
    }

    private func takeNumber() -> UInt64 {
        nextNumber += 1
        return nextNumber
    }

    private func hasTime(_ number: UInt64) -> Bool {
        driver.acceptsRequests && driver.loop.now < running[number]?.deadline ?? 0
    }

    private func begin(_ number: UInt64) {
        guard let home = running[number]?.coordinator.home, hasTime(number),
            let router = directory.current
        else { return carry(out: running[number]?.coordinator.giveUp() ?? [], number) }
        let id = TransactionID(process: process, number: takeNumber())
        let time = time(at: router.route(home.bytes).group)
        carry(out: running[number]?.coordinator.begin(id, at: time, router) ?? [], number)
    }

    /// Roughly what the group's clock shows.
    private func time(at group: GroupName) -> GroupTime {
        driver.slot(of: group, holding: KeyValueStore.self).map { driver.time(of: $0) }
            ?? driver.clusterTime
    }

    private func carry(out orders: [TransactionCoordinator.Order], _ number: UInt64) {
        for order in orders {
            switch order {
            case .send(let place, let route, let command):
                send(
                    command, in: running[number]?.session, to: route,
                    timeout: timeout(of: command, number)
                ) { [self] answer in take(answer, for: place, number) }
            case .answer(let outcome):
                let caller = running[number]?.then
                running[number]?.then = nil
                caller?(outcome)
            case .pause:
                let limit = running[number]?.pauseLimitMilliseconds ?? 0
                running[number]?.pauseLimitMilliseconds = min(
                    limit * 2, Transactions.pauseLimitMilliseconds)
                // Random, or two transactions could be in each other's way again and again.
                delays.add(.random(in: 1...max(1, limit))) { [self] in begin(number) }
            case .settle(let head): settle(head)
            }
        }
        if running[number]?.coordinator.isOver == true { running[number] = nil }
    }

    private func timeout(of command: TransactionCommand, _ number: UInt64) -> Nanoseconds {
        let now = driver.loop.now
        let rest = Nanoseconds(max(running[number]?.deadline ?? 0, now) - now)
        return switch command {
        case .prepare, .decide, .conclude: min(rest, Transactions.voteTimeout)
        case .finish, .settle: Transactions.endTimeout
        default: rest
        }
    }

    private func take(
        _ answer: TransactionCoordinator.Answer, for place: Int, _ number: UInt64
    ) {
        guard let router = directory.current else { return }
        let hasTime = hasTime(number)
        let orders = running[number]?.coordinator.take(
            answer, for: place, router, hasTime: hasTime)
        carry(out: orders ?? [], number)
    }

    // MARK: Commands

    private func send(
        _ command: TransactionCommand, in session: SessionTag? = nil, to route: Route,
        timeout: Nanoseconds,
        then: @escaping (TransactionCoordinator.Answer) -> Void
    ) {
        guard driver.acceptsRequests else {
            let error = KraftError(.unavailable, "the node is shutting down", group: route.group)
            return delays.add(Transactions.retryMilliseconds) { then(.failed(error)) }
        }
        var writer = ByteWriter(capacity: 256)
        let session = command.endsTransaction ? session : nil
        if let session {
            writer.write(session.session.rawValue)
            writer.write(session.sequence)
        }
        command.encode(into: &writer)
        let call = GroupCalls.Call(
            group: route.group, epoch: route.epoch,
            kind: session == nil ? .writes : .sessionWrites, payload: writer.bytes)
        calls.carryOut(call, timeout: timeout) { [delays] outcome in
            let answer = TransactionCoordinator.Answer(outcome, group: route.group)
            switch answer {
            // The cause may last for a while, and the answer may lead to the next try.
            case .reply(.full), .stale, .failed, .unknown:
                delays.add(Transactions.retryMilliseconds) { then(answer) }
            case .reply: then(answer)
            }
        }
    }

    /// Tells home later, together with others.
    private func settle(_ head: TransactionHead) {
        if settled.isEmpty {
            delays.add(Transactions.settleMilliseconds) { [self] in sendSettled() }
        }
        settled.append(head)
        if settled.count == Transactions.settleLimit { sendSettled() }
    }

    private func sendSettled() {
        guard let router = directory.current else { return }
        var groups: [Route: [TransactionID]] = [:]
        for head in settled { groups[router.route(head.home.bytes), default: []].append(head.id) }
        settled.removeAll(keepingCapacity: true)
        for (route, ids) in groups {
            // If it fails, the group's leader finds out that the attempts are over.
            send(.settle(ids, isOver: true), to: route, timeout: Transactions.endTimeout) { _ in }
        }
    }

    // MARK: Cleaning up

    private func sweep() {
        guard driver.acceptsRequests, let router = directory.current else { return }
        for slot in driver.slots(ledBy: node, holding: KeyValueStore.self) {
            let found = driver.withMachine(of: slot, KeyValueStore.self) { store in
                store.leftovers(
                    at: driver.time(of: slot), olderThan: Transactions.age,
                    from: .random(in: 0...Int.max), limit: Transactions.sweepLimit)
            }
            for leftover in found ?? [] {
                let cleaning = Cleaning(id: leftover.head.id, slot: slot.rawValue)
                guard cleaned.insert(cleaning).inserted else { continue }
                let number = takeNumber()
                var cleaner = TransactionCleaner(leftover)
                let orders = cleaner.begin(router)
                cleaners[number] = cleaner
                clean(orders, number, cleaning)
            }
        }
    }

    private func clean(
        _ orders: [TransactionCleaner.Order], _ number: UInt64, _ cleaning: Cleaning
    ) {
        for order in orders {
            send(order.command, to: order.route, timeout: Transactions.endTimeout) {
                [self] answer in
                guard let router = directory.current else { return }
                clean(cleaners[number]?.take(answer, router) ?? [], number, cleaning)
            }
        }
        guard cleaners[number]?.isOver == true else { return }
        cleaners[number] = nil
        cleaned.remove(cleaning)
    }

    // MARK: LoopServer

    func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {}
    func readReady(_ token: RequestToken, _ slot: GroupSlot) {}
    func received(_ message: [UInt8], from node: NodeID) {}
    func disconnected(from node: NodeID) {}
    func turnEnds() {}

    func abandoned() {
        hasEnded = true
        let callers = running.values.compactMap(\.then)
        running = [:]
        let error = KraftError(
            .outcomeUnknown, "the node shut down while the transaction was in progress")
        for caller in callers { caller(.failed(error)) }
    }

    func end(then: @escaping () -> Void) {
        abandoned()
        sweeper?.stop()
        then()
    }
}

extension TransactionCoordinator.Answer {
    /// What a group call's outcome means for a transaction's command.
    init(_ outcome: GroupCalls.Outcome, group: GroupName) {
        switch outcome {
        case .done(let bytes):
            var reader = ByteReader(bytes)
            if let reply = try? TransactionReply(from: &reader) {
                self = .reply(reply)
            } else {
                self = .unknown(
                    KraftError(.outcomeUnknown, "a group's reply can't be read", group: group))
            }
        case .failed(let text):
            let words = text.split(separator: " ", maxSplits: 1)
            let rest = words.count > 1 ? String(words[1]) : text
            switch words.first {
            case "TRYAGAIN": self = .stale
            case "UNKNOWNOUTCOME": self = .unknown(KraftError(.outcomeUnknown, rest, group: group))
            default:
                // After ERR comes the code.
                let parts = rest.split(separator: " ", maxSplits: 1)
                self = .failed(
                    KraftError(
                        KraftError.Code(rawValue: String(parts.first ?? "unavailable")),
                        String(parts.last ?? ""), group: group))
            }
        }
    }
}

extension Transactions {
    /// The same for a task.
    func carryOut(
        _ transaction: Transaction, in session: SessionTag?, timeout: Duration
    ) async -> Transaction.Outcome {
        await withCheckedContinuation { continuation in
            let isTaken = driver.loop.execute { [self] in
                guard !hasEnded else {
                    return continuation.resume(returning: Transactions.shutDown)
                }
                carryOut(transaction, in: session, timeout: Nanoseconds(timeout)) {
                    continuation.resume(returning: $0)
                }
            }
            if !isTaken {
                continuation.resume(returning: Transactions.shutDown)
            }
        }
    }

    /// Refuses further transactions, and waits a moment for those that are under way. A node that is
    /// shutting down can't send their next commands, so they would end with an unknown outcome.
    func drain() async {
        let deadline = ContinuousClock.now + Transactions.drainTimeout
        while await refuseFurtherOnes(), .now < deadline {
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    /// Returns whether earlier ones are still under way.
    private func refuseFurtherOnes() async -> Bool {
        await withCheckedContinuation { continuation in
            let isTaken = driver.loop.execute { [self] in
                let last = lastNumber ?? nextNumber
                lastNumber = last
                continuation.resume(returning: running.keys.contains { $0 <= last })
            }
            if !isTaken { continuation.resume(returning: false) }
        }
    }

    private static let shutDown = Transaction.Outcome.failed(
        KraftError(.unavailable, "the node is shutting down"))
}
