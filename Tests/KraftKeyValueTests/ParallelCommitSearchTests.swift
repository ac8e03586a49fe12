import KraftSeeds
import Testing

/// Explores a model of parallel commits, which Kraft doesn't use. The model shows which rules they
/// would need: see docs/decisions/0064-no-parallel-commits.md.
@Suite struct ParallelCommitSearchTests {
    @Test func `parallel commits keep the promises with all rules`() {
        #expect(Attempt.search(without: nil) == nil)
    }

    @Test(arguments: [
        (Rule.probe, "a commit is lost"), (.keepStaged, "a commit is lost"),
        (.fence, "a commit is lost"), (.participantDeadline, "a commit is lost"),
        (.recordBeforeFinish, "half takes effect"), (.resolveLostVote, "an abort takes effect"),
        (.restoreStaged, "a commit is lost"), (.reserveNumber, "the session has two answers"),
        (.formatGate, "locks stay"),
    ])
    private func `each rule is needed`(rule: Rule, problem: String) {
        #expect(Attempt.search(without: rule)?.hasPrefix(problem) == true)
    }
}

/// What parallel commits add to two-phase commit. The decision explains each rule.
private enum Rule {
    case probe, keepStaged, fence, participantDeadline, recordBeforeFinish, resolveLostVote
    case restoreStaged, reserveNumber, formatGate
}

/// One attempt over two keys; key 0 is the primary. An event applies at most one log entry.
/// Anybody may stop for ever, and a `prepare` may arrive after its sender has timed out.
private struct Attempt: Hashable {
    private enum Key { case unchanged, locked, written }
    private enum Vote { case inFlight, yes, no }
    private enum Record { case absent, staged, committed, aborted }
    /// What the coordinator or a cleaner does next.
    private enum Step { case collectVotes, refuse, probe, commit, abort, write, release, done }

    private let omitted: Rule?
    /// Whether the cleaner runs on a node of format 4, which can't probe.
    private let isMixed: Bool
    private var keys: [Key] = [.unchanged, .unchanged]
    private var votes: [Vote] = [.inFlight, .inFlight]
    private var record = Record.absent
    private var isFenced = false
    private var isPrimaryLate = false
    private var isParticipantLate = false
    /// Whether the session remembers the reply of another copy of the transaction.
    private var hasOtherAnswer = false
    /// The coordinator's step, then the cleaner's.
    private var steps: [Step] = [.collectVotes, .done]
    private var toldCommitted: Bool?

    private init(without rule: Rule?, isMixed: Bool) { (omitted, self.isMixed) = (rule, isMixed) }

    /// Returns a broken promise and the events that lead to it; nil if there is none.
    static func search(without rule: Rule?) -> String? {
        var search = StateSearch<Attempt>()
        for isMixed in [false, true] {
            search.add(Attempt(without: rule, isMixed: isMixed), after: nil, "")
        }
        while let (state, index) = search.next() {
            if let problem = state.problem { return "\(problem):\(search.path(to: index))" }
            state.forEachEvent { name, change in
                var next = state
                change(&next)
                search.add(next, after: index, name)
            }
        }
        return nil
    }

    private func follows(_ rule: Rule) -> Bool { rule != omitted }
    private var isParallel: Bool { !isMixed || !follows(.formatGate) }

    // MARK: Promises

    private var problem: String? {
        if let problem = problem(with: cleanedKeys) { return "\(problem) after a crash" }
        return problem(with: restoredKeys).map { "\($0) in a backup" }
    }

    private func problem(with keys: [Key]) -> String? {
        if keys.contains(.locked) { return "locks stay" }
        if keys[0] != keys[1] { return "half takes effect" }
        guard keys[0] == .written else { return toldCommitted == true ? "a commit is lost" : nil }
        if hasOtherAnswer { return "the session has two answers" }
        return toldCommitted == false ? "an abort takes effect" : nil
    }

    /// The keys if everybody dies now, and another cleaner runs.
    private var cleanedKeys: [Key] {
        var state = self
        state.steps[1] = .refuse
        while state.steps[1] != .done { state.advance(1) }
        return state.keys
    }

    /// The keys in a backup of this moment. A backup is a state that all groups had at once.
    private var restoredKeys: [Key] {
        let isPrepared = follows(.restoreStaged) && record == .staged && keys[1] == .locked
        let resolved: Key = record == .committed || isPrepared ? .written : .unchanged
        return keys.map { $0 == .locked ? resolved : $0 }
    }

    // MARK: Events

    private func forEachEvent(_ event: (String, (inout Attempt) -> Void) -> Void) {
        for key in 0...1 {
            if votes[key] == .inFlight { event("key \(key) gets prepare") { $0.prepare(key) } }
            event("key \(key) is split off or moved") { $0.move(key) }
        }
        event("coordinator: \(steps[0])") { $0.advance(0) }
        event("cleaner: \(steps[1])") { $0.advance(1) }
        if keys.contains(.locked) { event("a cleaner starts") { $0.steps[1] = .refuse } }
        if steps[0] == .collectVotes {
            event("a vote times out") {
                if isParallel, follows(.resolveLostVote) {
                    $0.steps[0] = .refuse
                } else {
                    $0.giveUp()
                }
            }
        }
        event("the primary's deadline passes") { $0.expireRecord() }
        event("the participant forgets fences") {
            ($0.isParticipantLate, $0.isFenced) = (true, false)
        }
        let isReserved = record == .staged && follows(.reserveNumber)
        if keys[0] != .written, !isReserved {
            event("another copy concludes in the session") { $0.hasOtherAnswer = true }
        }
    }

    private mutating func prepare(_ key: Int) {
        let isRefused =
            key == 0
            ? isPrimaryLate || isParallel && (record != .absent || hasOtherAnswer)
            : isFenced || isParallel && isParticipantLate && follows(.participantDeadline)
        votes[key] = isRefused ? .no : .yes
        guard !isRefused else { return }
        keys[key] = .locked
        if key == 0, isParallel { record = .staged }
    }

    /// Locks, records, sessions and the clock follow the key, and other commands are routed again.
    /// A `prepare` is sent once, and its epoch is stale now. So a fence may stay behind.
    private mutating func move(_ key: Int) {
        if votes[key] == .inFlight { votes[key] = .no }
        if key == 1 { isFenced = false }
    }

    private mutating func expireRecord() {
        isPrimaryLate = true
        if record == .staged, follows(.keepStaged) { return }
        if record != .committed || !keys.contains(.locked) { record = .absent }
    }

    private mutating func giveUp() { (toldCommitted, steps[0]) = (false, .abort) }

    private mutating func advance(_ actor: Int) {
        switch steps[actor] {
        case .collectVotes where votes.contains(.no): giveUp()
        case .collectVotes where votes == [.yes, .yes]:
            if isParallel { toldCommitted = true }
            steps[0] = isParallel && !follows(.recordBeforeFinish) ? .write : .commit
        case .collectVotes, .done: break
        case .refuse where record == .staged && follows(.probe):
            // A cleaner of format 4 gives up at a reply that isn't a decision.
            steps[actor] = actor == 1 && isMixed ? .done : .probe
        case .probe:
            if keys[1] != .locked, follows(.fence) { isFenced = true }
            steps[actor] = keys[1] == .locked ? .commit : .abort
        case .refuse, .abort: decide(.aborted, by: actor)
        case .commit: decide(isParallel || !hasOtherAnswer ? .committed : .aborted, by: actor)
        case .write, .release:
            finish(1, isCommitted: steps[actor] == .write)
            steps[actor] = .done
        }
    }

    /// The first decision is final. If the primary has forgotten it, the caller is told nothing.
    private mutating func decide(_ proposed: Record, by actor: Int) {
        if record == .staged || record == .absent && !isPrimaryLate { record = proposed }
        let isCommitted = record == .committed
        finish(0, isCommitted: isCommitted)
        if actor == 0, toldCommitted == nil, record != .absent { toldCommitted = isCommitted }
        steps[actor] = isCommitted ? .write : .release
    }

    private mutating func finish(_ key: Int, isCommitted: Bool) {
        if keys[key] == .locked { keys[key] = isCommitted ? .written : .unchanged }
    }
}
