import KraftTestKit

/// The reference for drawn programs: one dictionary that has all keys, and runs one call at a time.
struct PlainDictionary: SequentialModel {
    /// Begins the keys of a second keyspace, which takes part in closures, but not in reports or backups.
    static let sidePrefix: String = "side/"

    struct State: Hashable, ScriptStore {
        var numbers: [String: Int] = [:]
        /// The ids of the deadlines that are set and haven't run.
        var deadlines: Set<Int> = []

        var withoutSide: State {
            State(numbers: numbers.filter { !$0.key.hasPrefix(sidePrefix) }, deadlines: deadlines)
        }

        func value(of key: String) -> Int? { numbers[key] }
        func values(withPrefix prefix: String) -> [String: Int] {
            numbers.filter { $0.key.hasPrefix(prefix) }
        }
        func values(from start: String, before end: String?) -> [String: Int] {
            numbers.filter { record in record.key >= start && end.map { record.key < $0 } ?? true }
        }
        func count() -> Int { numbers.count }
        mutating func set(_ key: String, to value: Int?) { numbers[key] = value }
        mutating func schedule(_ script: Script, after _: Int) { deadlines.insert(script.id) }
    }

    enum Operation: Hashable {
        /// A command, a query, or the commands of a transaction.
        case call([Script])
        case deadline(Script)
        /// All records at one moment.
        case report([String: Int])
        /// All records and deadlines at one moment.
        case backup(State)
        /// All records at the end, when no deadline is left.
        case end([String: Int])
    }

    enum Answer: Hashable {
        case replies([Observations])
        case failure(Script.Failure)
    }

    var initialState = State()

    func isRead(_ operation: Operation, _ answer: Answer?) -> Bool {
        if case .report = operation { return true }
        if case .backup = operation { return true }
        if case .failure = answer { return true }
        guard case .call(let scripts) = operation else { return false }
        return !scripts.contains(where: \.writes)
    }

    func step(_ state: State, _ operation: Operation, _ answer: Answer?) -> State? {
        switch operation {
        case .call(let scripts): return run(scripts, on: state, answer)
        case .deadline(let script):
            var state: State = state
            return state.deadlines.remove(script.id).flatMap { _ in run([script], on: state, answer)
            }
        case .report(let numbers): return state.withoutSide.numbers == numbers ? state : nil
        case .backup(let saved): return state.withoutSide == saved ? state : nil
        case .end(let numbers): return state.withoutSide == State(numbers: numbers) ? state : nil
        }
    }

    private func run(_ scripts: [Script], on state: State, _ answer: Answer?) -> State? {
        var next: State = state
        do {
            let expected: [Observations] = try scripts.map { try $0.run(on: &next) }
            guard case .replies(let replies) = answer else { return answer == nil ? next : nil }
            // A scan sees only the records of one group.
            let fits: Bool = replies.elementsEqual(expected) { reply, whole in
                reply.values == whole.values && reply.scanned.allSatisfy { whole.scanned[$0] == $1 }
            }
            return fits ? next : nil
        } catch {
            return (error as? Script.Failure).map(Answer.failure) == answer ? state : nil
        }
    }
}

extension PlainDictionary {
    /// Why this dictionary can't explain a history; nil if it can.
    func fault(in history: History<PlainDictionary>) -> String? {
        var checker = LinearizabilityChecker(self)
        checker.stepLimit = 5_000_000
        checker.explanationStepLimit = 200_000
        let report: LinearizabilityReport = checker.check(history)
        return report.verdict == .linearizable ? nil : "\(report)"
    }
}
