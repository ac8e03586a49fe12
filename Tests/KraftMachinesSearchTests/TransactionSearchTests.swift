import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftKeyValue

/// Explores every order of events around a transaction over several groups, with the real coordinator,
/// cleaner and state machines. Each group is one atomic state machine, as Raft makes it. Commands and replies may
/// arrive late or never, anybody may clean up at any time, home's key may move to another group, and home's
/// clock may pass the deadline. After each event it is also checked what becomes of the transaction if
/// everybody dies then.
@Suite struct TransactionSearchTests {
    @Test func `the keys of three groups change together, once, or not at all`() {
        var search = TransactionSearch<KeyValueStore>(
            keys: ["a", "b", "c"], attempts: 1, losses: 1, canMove: false)
        #expect(search.run() == nil)
        #expect(search.committedCount > 0 && search.abortedCount > 0 && search.lateCount > 0)
    }

    @Test func `home's key may move, and the coordinator may try again`() {
        // Without optimization, all orders of two attempts take minutes.
        let attempts = _isDebugAssertConfiguration() ? 1 : 2
        var search = TransactionSearch<KeyValueStore>(
            keys: ["a", "b"], attempts: attempts, losses: 1, canMove: true)
        #expect(search.run() == nil)
        #expect(search.committedCount > 0 && search.abortedCount > 0 && search.lateCount > 0)
    }

    @Test func `any state machine with keys keeps the same promises`() {
        var search = TransactionSearch<TransactionalMachine<Counters>>(
            keys: ["a", "b"], attempts: 1, losses: 1, canMove: true)
        #expect(search.run() == nil)
        #expect(search.committedCount > 0 && search.abortedCount > 0 && search.lateCount > 0)
    }

    @Test func `within a session, a transaction that is sent twice takes effect once`() {
        var search = TransactionSearch<KeyValueStore>(
            keys: ["a", "b"], attempts: 1, losses: 1, canMove: false, callers: 2)
        #expect(search.run() == nil)
        #expect(search.committedCount > 0 && search.abortedCount > 0)
    }

    @Test func `an attempt that waits in line keeps the same promises, also if it withdraws`() {
        var search = TransactionSearch<KeyValueStore>(
            keys: ["a", "b"], attempts: 1, losses: 1, canMove: false, waitsInLine: true)
        #expect(search.run() == nil)
        #expect(search.committedCount > 0 && search.abortedCount > 0 && search.lateCount > 0)
    }

    @Test(
        arguments: [
            [["a", "b"], ["a", "b"], ["a", "b"]], [["a", "b"], ["b", "c"], ["a", "c"]],
            [["a1", "b"], ["a1", "a2", "c"], ["a2", "b"]],
        ] as [[[KeyBytes]]])
    func `attempts that wait for each other never deadlock`(keys: [[KeyBytes]]) {
        var search = LineSearch(keys)
        #expect(search.run() == nil)
        // Only an older attempt can come too late.
        #expect(search.ends.allSatisfy { $0.contains(2) })
        #expect(search.ends.contains([0, 1, 2]) && search.ends.count > 1)
    }

    @Test(
        arguments: [
            [["a", "b"], ["b", "c"], ["a", "c"]], [["a", "b"], ["a", "b"], ["a", "b"]],
            [["b1", "b2", "c"], ["a", "b1"], ["a", "b2"]],
        ] as [[[KeyBytes]]], [[1], [0, 1, 2]] as [Set<Int>])
    func `attempts that skip the primary's lock never deadlock, and never meet a lock`(
        keys: [[KeyBytes]], skipping: Set<Int>
    ) {
        var search = LineSearch(keys, skipping: skipping)
        #expect(search.run() == nil)
        #expect(search.ends.contains([0, 1, 2]))
    }

    @Test func `an attempt in a session locks its primary, whatever id it draws`() throws {
        var transaction = Transaction()
        for key in ["a", "b"] as [KeyBytes] { transaction.add(.increment(key, by: 1)) }
        let router = try Router.range([
            KeyRange("", to: "b", group: GroupName("0")!),
            KeyRange("b", to: nil, group: GroupName("1")!),
        ])
        for maySkipLock in [false, true] {
            var coordinator = TransactionCoordinator(transaction, isInSession: true)
            let id = TransactionID(process: 1, number: 0xFFFA << 48)
            _ = coordinator.begin(id, at: .zero, router, maySkipLock: maySkipLock)
            #expect(id.skipsPrimaryLock && coordinator.attempt?.skipsPrimaryLock == false)
        }
    }
}

/// A state machine that counts by key.
protocol CountingMachine: SplittableStateMachine, TransactionalState {
    init()
    static func increment(_ key: KeyBytes, in transaction: inout Transaction)
    /// Past all locks.
    func count(of key: KeyBytes) -> Int
}

extension KeyValueStore: CountingMachine {
    init() { self.init(tableSeed: 0) }

    static func increment(_ key: KeyBytes, in transaction: inout Transaction) {
        transaction.add(.increment(key, by: 1))
    }

    func count(of key: KeyBytes) -> Int {
        guard case .value(let text, _) = answer(.getPast(key, locksAfter: .zero)) else { return 0 }
        return Int(String(decoding: text, as: UTF8.self))!
    }
}

extension TransactionalMachine: CountingMachine where Machine == Counters {
    init() { self.init(Counters()) }

    static func increment(_ key: KeyBytes, in transaction: inout Transaction) {
        var writer = ByteWriter()
        Counters.Step(String(decoding: key.bytes, as: UTF8.self), by: 1).encode(into: &writer)
        transaction.add(writer.bytes, on: key)
    }

    func count(of key: KeyBytes) -> Int {
        Int(machine.answer(String(decoding: key.bytes, as: UTF8.self)))
    }
}

struct TransactionSearch<Machine: CountingMachine> {
    /// Two machines with the same content are the same.
    private struct Group: Hashable {
        var machine = Machine() {
            didSet { digest = machine.digest() }
        }
        private var digest: UInt64 = 0
        /// Whether its clock has passed the first deadline.
        var isLate = false

        static func == (a: Group, b: Group) -> Bool {
            a.isLate == b.isLate && a.digest == b.digest
        }
        func hash(into hasher: inout Hasher) {
            hasher.combine(isLate)
            hasher.combine(digest)
        }
    }

    private enum Sender: Hashable {
        /// Of that caller.
        case coordinator(Int)
        case cleaner
        /// Nobody waits for the answer.
        case none
    }

    private struct Call: Hashable {
        var sender: Sender
        var number: Int
        var route: Route
        var command: TransactionCommand
        /// Nil until the group has applied the command.
        var answer: TransactionCoordinator.Answer?
    }

    private enum Told: Hashable { case nothing, committed, noEffect, unknown }

    private struct Caller: Hashable {
        /// Nil once the transaction is over.
        var coordinator: TransactionCoordinator?
        /// Whether it waits between two attempts.
        var isPausing = true
        var attempts = 0
        var told = Told.nothing
    }

    private struct State: Hashable {
        var groups: [Group]
        var hasMoved = false
        var calls: Set<Call> = []
        var callers: [Caller]
        var cleaner: TransactionCleaner?
        /// What home's session remembers.
        var remembered: TransactionReply?
        /// Home has committed an attempt whose share it had locked.
        var isDecided = false
        /// Answers that didn't arrive in time.
        var losses = 0
    }

    private let keys: [KeyBytes]
    private let attemptLimit: Int
    private let canMove: Bool
    private let lossLimit: Int
    private let callerCount: Int
    private let waitsInLine: Bool
    /// Before and after home's key has moved.
    private let routers: [Router]
    private var search = StateSearch<State>()
    private(set) var committedCount = 0
    private(set) var abortedCount = 0
    private(set) var lateCount = 0

    /// - `callers`: if there are several, all of them send the same transaction of a session.
    init(
        keys: [String], attempts: Int, losses: Int, canMove: Bool, callers: Int = 1,
        waitsInLine: Bool = false
    ) {
        self.keys = keys.map { KeyBytes($0)! }
        (attemptLimit, lossLimit, self.canMove) = (attempts, losses, canMove)
        (callerCount, self.waitsInLine) = (callers, waitsInLine)
        let names = ["home", "second", "third", "new"].map { GroupName($0)! }
        routers = [names[0], names[3]].map { primary in
            try! Router.range([
                KeyRange("", to: "b", group: primary), KeyRange("b", to: "c", group: names[1]),
                KeyRange("c", to: nil, group: names[2]),
            ])
        }
    }

    private var isInSession: Bool { callerCount > 1 }

    /// Returns the events that lead to a broken promise; nil if none do.
    mutating func run() -> String? {
        var transaction = Transaction()
        for key in keys { Machine.increment(key, in: &transaction) }
        let callers = (0..<callerCount).map { number in
            // The second one repeats what the first one does.
            Caller(
                coordinator: TransactionCoordinator(
                    transaction, isInSession: isInSession, isRepeated: number > 0))
        }
        add(
            State(groups: Array(repeating: Group(), count: 4), callers: callers), cause: nil, "")
        while let (state, place) = search.next() {
            if let problem = problem(in: state) ?? remains(of: state) {
                return "\(problem):\(search.path(to: place))"
            }
            visitSuccessors(of: state, place)
        }
        return nil
    }

    private mutating func add(_ state: State, cause: Int?, _ event: @autoclosure () -> String) {
        search.add(state, after: cause, event())
    }

    // MARK: Promises

    private func position(of key: KeyBytes, in state: State) -> Int {
        let number = keys.firstIndex(of: key)!
        return number == 0 && state.hasMoved ? 3 : number
    }

    private func value(of key: KeyBytes, in state: State) -> Int {
        state.groups[position(of: key, in: state)].machine.count(of: key)
    }

    private func isLocked(_ key: KeyBytes, in state: State) -> Bool {
        state.groups[position(of: key, in: state)].machine.isLocked(key.bytes)
    }

    private func problem(in state: State) -> String? {
        let values = keys.map { value(of: $0, in: state) }
        if values.contains(where: { $0 > 1 }) { return "it took effect twice" }
        var isCommitted = waitsInLine ? state.isDecided : values[0] == 1
        if isInSession { isCommitted = if case .done? = state.remembered { true } else { false } }
        for (key, value) in zip(keys, values) {
            if value == 1, !isCommitted { return "half of it took effect, without home's" }
            if value == 0, isCommitted, !isLocked(key, in: state) { return "half of it is lost" }
        }
        for caller in state.callers {
            switch caller.told {
            case .committed where !isCommitted: return "the caller was told too much"
            case .noEffect where isCommitted:
                return "it took effect, and the caller was told otherwise"
            default: break
            }
        }
        return nil
    }

    /// If everybody dies and cleaners do their work, nothing may stay behind.
    private func remains(of state: State) -> String? {
        var state = state
        state.calls = []
        for _ in 0..<8 {
            for place in state.groups.indices { state.groups[place].isLate = true }
            guard let leftover = leftovers(in: state).first else { break }
            var cleaner = TransactionCleaner(leftover)
            var orders = cleaner.begin(router(in: state))
            while let order = orders.popLast() {
                let call = Call(
                    sender: .cleaner, number: 0, route: order.route, command: order.command)
                orders += cleaner.take(apply(call, to: &state), router(in: state))
            }
        }
        guard keys.allSatisfy({ !isLocked($0, in: state) }), leftovers(in: state).isEmpty else {
            return "something stays behind"
        }
        let values = Set(keys.map { value(of: $0, in: state) })
        return values.count == 1 ? nil : "half of it takes effect in the end"
    }

    private func leftovers(in state: State) -> [TransactionLeftover] {
        state.groups.flatMap {
            $0.machine.leftovers(at: .never, olderThan: .zero, limit: 8)
        }
    }

    // MARK: Events

    private func router(in state: State) -> Router { routers[state.hasMoved ? 1 : 0] }

    private func apply(_ call: Call, to state: inout State) -> TransactionCoordinator.Answer {
        let owners = state.hasMoved ? ["new", "second", "third"] : ["home", "second", "third"]
        guard let number = owners.firstIndex(of: call.route.group.string) else { return .stale }
        let isOfSession = isInSession && call.command.endsTransaction
        if isOfSession, let remembered = state.remembered { return .reply(remembered) }
        let place = number == 0 && state.hasMoved ? 3 : number
        // The same for all orders of events, or there would be too many states. Prepared and decided once,
        // so versions still rise.
        let time: UInt64 = state.groups[place].isLate ? 15_000 : 0
        let attempts = state.callers.reduce(0) { $0 + $1.attempts }
        let context = ApplyContext(
            index: LogIndex(UInt64(attempts)), time: GroupTime(milliseconds: time))
        let reply = state.groups[place].machine.apply(call.command, at: context)
        if isOfSession { state.remembered = reply }
        if waitsInLine, case .decide = call.command, case .done = reply { state.isDecided = true }
        return .reply(reply)
    }

    private mutating func visitSuccessors(of state: State, _ cause: Int) {
        for call in state.calls { visit(call, in: state, cause) }
        for (number, caller) in state.callers.enumerated() where caller.isPausing {
            guard var coordinator = caller.coordinator else { continue }
            var next = state
            let orders: [TransactionCoordinator.Order]
            if caller.attempts < attemptLimit {
                next.callers[number].attempts += 1
                let id = TransactionID(
                    process: UInt64(number), number: UInt64(caller.attempts + 1))
                orders = coordinator.begin(
                    waitsInLine ? id.inLine(since: .zero) : id, at: .zero, router(in: state))
            } else {
                orders = coordinator.giveUp()
            }
            next.callers[number].isPausing = false
            carry(out: orders, coordinator, number, &next)
            add(
                next, cause: cause,
                "caller \(number) begins attempt \(caller.attempts + 1), or gives up")
        }
        for leftover in leftovers(in: state) where state.cleaner == nil && !isInSession {
            var next = state
            var cleaner = TransactionCleaner(leftover)
            send(cleaner.begin(router(in: state)), &next)
            next.cleaner = cleaner
            add(next, cause: cause, "somebody cleans up \(leftover)")
        }
        if canMove, !state.hasMoved {
            var next = state
            let part = KeyPart(.key, from: [], to: Array("b".utf8))!
            next.groups[3].machine.absorb(next.groups[0].machine.split(off: part))
            next.hasMoved = true
            add(next, cause: cause, "home's key moves")
        }
        // The others' clocks don't matter.
        for place in [0, 3] where !state.groups[place].isLate && (place == 0 || canMove) {
            var next = state
            next.groups[place].isLate = true
            add(next, cause: cause, "time passes in group \(place)")
        }
    }

    private mutating func visit(_ call: Call, in state: State, _ cause: Int) {
        var next = state
        next.calls.remove(call)
        guard let answer = call.answer else {
            var answered = call
            answered.answer = apply(call, to: &next)
            count(answered)
            if call.sender != .none { next.calls.insert(answered) }
            add(next, cause: cause, "\(call.command) is applied: \(answered.answer!)")
            if call.sender != .none {
                // The sender gives up waiting, and the command may still arrive.
                var lost = call
                lost.sender = .none
                lose(call, lost, in: state, cause, "no answer in time to \(call.command)")
            }
            return
        }
        take(answer, of: call, hasTime: true, &next)
        add(next, cause: cause, "\(answer) arrives")
        lose(call, nil, in: state, cause, "\(answer) gets lost")
    }

    /// - `lost`: what is still under way.
    private mutating func lose(
        _ call: Call, _ lost: Call?, in state: State, _ cause: Int,
        _ event: @autoclosure () -> String
    ) {
        guard state.losses < lossLimit else { return }
        // In a session, the sender may try again.
        for hasTime in isInSession ? [false, true] : [false] {
            var next = state
            next.losses += 1
            next.calls.remove(call)
            if let lost { next.calls.insert(lost) }
            let error = KraftError(.outcomeUnknown, "")
            take(.unknown(error), of: call, hasTime: hasTime, &next)
            add(next, cause: cause, event() + (hasTime ? ", and the sender has time" : ""))
        }
    }

    private mutating func count(_ call: Call) {
        guard case .reply(let reply) = call.answer else { return }
        switch call.command {
        case .decide, .conclude: if case .done = reply { committedCount += 1 }
        default: break
        }
        if reply == .aborted { abortedCount += 1 }
        if case .late = reply { lateCount += 1 }
    }

    private func take(
        _ answer: TransactionCoordinator.Answer, of call: Call, hasTime: Bool,
        _ state: inout State
    ) {
        switch call.sender {
        case .none: break
        case .coordinator(let caller):
            guard var coordinator = state.callers[caller].coordinator else { return }
            let orders = coordinator.take(
                answer, for: call.number, router(in: state), hasTime: hasTime)
            carry(out: orders, coordinator, caller, &state)
        case .cleaner:
            guard var cleaner = state.cleaner else { return }
            send(cleaner.take(answer, router(in: state)), &state)
            state.cleaner = cleaner.isOver ? nil : cleaner
        }
    }

    private func carry(
        out orders: [TransactionCoordinator.Order], _ coordinator: TransactionCoordinator,
        _ caller: Int, _ state: inout State
    ) {
        state.callers[caller].coordinator = coordinator.isOver ? nil : coordinator
        for order in orders {
            switch order {
            case .send(let number, let route, let command):
                state.calls.insert(
                    Call(
                        sender: .coordinator(caller), number: number, route: route,
                        command: command))
            case .withdraw(let route, let command):
                state.calls.insert(Call(sender: .none, number: 0, route: route, command: command))
            case .answer(.committed): state.callers[caller].told = .committed
            // In a session, an error of the first call says nothing about later ones.
            case .answer(.failed(let error))
            where error.code == .outcomeUnknown
                || isInSession && caller == 0 && error.code != .conflict:
                state.callers[caller].told = .unknown
            case .answer: state.callers[caller].told = .noEffect
            case .pause: state.callers[caller].isPausing = true
            case .settle(let head):
                state.calls.insert(
                    Call(
                        sender: .none, number: 0,
                        route: router(in: state).route(head.primary.bytes),
                        command: .settle([head.id], isOver: true)))
            }
        }
    }

    private func send(_ orders: [TransactionCleaner.Order], _ state: inout State) {
        for order in orders {
            state.calls.insert(
                Call(sender: .cleaner, number: 0, route: order.route, command: order.command))
        }
    }
}
