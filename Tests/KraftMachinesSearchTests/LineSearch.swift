import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore

@testable import KraftKeyValue

/// Explores every order in which the commands of different transactions reach their groups' lines, with the real
/// coordinators, lines and stores. No time passes and nobody cleans up, so nothing would end a deadlock.
struct LineSearch {
    private struct Call: Hashable {
        var caller: Int
        /// Nil if nobody waits for the answer.
        var number: Int?
        var group: Int
        var command: TransactionCommand
    }

    private struct Group: Hashable {
        var store = KeyValueStore(tableSeed: 0)
        var line = LockLine()

        static func == (a: Group, b: Group) -> Bool {
            a.line == b.line && a.store.digest() == b.store.digest()
        }
        func hash(into hasher: inout Hasher) {
            hasher.combine(line)
            hasher.combine(store.digest())
        }
    }

    private struct State: Hashable {
        var groups = Array(repeating: Group(), count: 3)
        var calls: Set<Call> = []
        /// Those that are in a line, and haven't been proposed.
        var waiting: Set<Call> = []
        var coordinators: [TransactionCoordinator] = []
        var committed: Set<Int> = []
        /// A line has let a command pass that a lock has then refused.
        var hasMetLock = false
    }

    /// The oldest first. A key's first letter, from a to c, says which group has it.
    private let transactions: [[KeyBytes]]
    private let skipping: Set<Int>
    private let router = try! Router.range([
        KeyRange("", to: "b", group: GroupName("0")!),
        KeyRange("b", to: "c", group: GroupName("1")!),
        KeyRange("c", to: nil, group: GroupName("2")!),
    ])
    /// Which of the transactions were committed, in each end that was found.
    private(set) var ends: Set<Set<Int>> = []

    /// - Parameter skipping: The transactions whose attempts skip the primary's lock.
    init(_ transactions: [[KeyBytes]], skipping: Set<Int> = []) {
        (self.transactions, self.skipping) = (transactions, skipping)
    }

    /// Returns the events that lead to a broken promise; nil if none do.
    mutating func run() -> String? {
        var first = State()
        for (caller, keys) in transactions.enumerated() {
            var transaction = Transaction()
            for key in keys { transaction.add(.increment(key, by: 1)) }
            first.coordinators.append(TransactionCoordinator(transaction))
            let id = TransactionID(process: UInt64(caller), number: 0).inLine(since: .zero)
            let orders = first.coordinators[caller].begin(
                id, at: .zero, router, maySkipLock: skipping.contains(caller))
            carry(out: orders, caller, &first)
        }
        var search = StateSearch<State>()
        search.add(first, after: nil, "")
        while let (state, place) = search.next() {
            if state.calls.isEmpty {
                if let problem = problem(atEnd: state) { return problem + search.path(to: place) }
                ends.insert(state.committed)
            }
            for call in state.calls {
                var next = state
                next.calls.remove(call)
                arrive(call, &next)
                search.add(next, after: place, "\(call) arrives")
            }
        }
        return nil
    }

    private func problem(atEnd state: State) -> String? {
        if !state.waiting.isEmpty { return "a deadlock:" }
        if state.groups.contains(where: { !$0.line.isEmpty || $0.store.hasLocks }) {
            return "something stays behind:"
        }
        if state.hasMetLock { return "a line has let a command meet a lock:" }
        for key in transactions.joined() {
            let count = state.committed.count { transactions[$0].contains(key) }
            if state.groups[group(router.route(key.bytes))].store.count(of: key) != count {
                return "half of it took effect:"
            }
        }
        return nil
    }

    private func group(_ route: Route) -> Int { Int(route.group.string)! }

    private func arrive(_ call: Call, _ state: inout State) {
        switch call.command {
        case .prepare(let head, let share):
            state.waiting.insert(call)
            let turns = state.groups[call.group].line.lock(
                share.keys, for: head.id, call.caller, at: .zero, until: .never)
            take(turns, call.group, &state)
        case .decide(let head, _, _) where head.id.skipsPrimaryLock:
            apply(call, &state)
            take(state.groups[call.group].line.leave(head.id, at: .zero), call.group, &state)
        case .finish(let id, _, _):
            apply(call, &state)
            take(state.groups[call.group].line.leave(id, at: .zero), call.group, &state)
        default: apply(call, &state)
        }
    }

    private func take(_ turns: [LockLine.Turn], _ group: Int, _ state: inout State) {
        func call(of caller: Int) -> Call {
            state.waiting.remove(state.waiting.first { $0.caller == caller && $0.group == group }!)!
        }
        for turn in turns {
            switch turn {
            case .propose(let caller):
                let next = call(of: caller)
                if case .prepare(let head, let share) = next.command, head.id.skipsPrimaryLock,
                    share.keys.contains(head.primary)
                {
                    answer(.finished, next, &state)
                } else {
                    apply(next, &state)
                }
            case .turnAway(let caller), .crowdOut(let caller):
                answer(.locked, call(of: caller), &state)
            }
        }
    }

    private func apply(_ call: Call, _ state: inout State) {
        // The same for all orders of events, or there would be too many states.
        let context = ApplyContext(index: LogIndex(UInt64(call.caller + 1)), time: .zero)
        let reply = state.groups[call.group].store.apply(call.command, at: context)
        if reply == .locked { state.hasMetLock = true }
        answer(reply, call, &state)
    }

    private func answer(_ reply: TransactionReply, _ call: Call, _ state: inout State) {
        guard let number = call.number else { return }
        let orders = state.coordinators[call.caller].take(
            .reply(reply), for: number, router, hasTime: true)
        carry(out: orders, call.caller, &state)
    }

    private func carry(
        out orders: [TransactionCoordinator.Order], _ caller: Int, _ state: inout State
    ) {
        for order in orders {
            switch order {
            case .send(let number, let route, let command):
                state.calls.insert(
                    Call(caller: caller, number: number, group: group(route), command: command))
            case .withdraw(let route, let command):
                state.calls.insert(Call(caller: caller, group: group(route), command: command))
            case .answer(.committed): state.committed.insert(caller)
            case .answer, .pause, .settle: break
            }
        }
    }
}
