/// Checks whether a history is linearizable: whether each object behaved as if its operations had
/// taken effect one at a time, each at some instant between its invocation and its answer.
///
/// A history is linearizable if each object's part is (Herlihy and Wing, 1990, theorem 1), so each
/// part is searched separately. The order respects real time as the clients saw it: an operation
/// that was answered before another one was invoked precedes it.
///
/// <!-- snippet: let history: History<KeyValueModel> -->
/// ```swift
/// let report = LinearizabilityChecker(KeyValueModel()).check(history)
/// if report.verdict != .linearizable { print(report) }
/// ```
public struct LinearizabilityChecker<Model: SequentialModel>: Sendable {
    /// The sequential model that histories are checked against.
    public var model: Model
    /// How often the search of one object may ask the model before it gives up undecided. A correct
    /// history takes a few steps per operation. A step takes about 100 ns and up to 100 bytes.
    public var stepLimit = 20_000_000

    /// The initial length of `LinearizationSearch.Recent`, the window for backtracking.
    var recentLength = 256
    /// The most steps for shortening the counterexamples.
    package var explanationStepLimit: Int = Counterexample<Model>.totalBudget

    /// Creates a checker for histories of `model`, with the default limits.
    public init(_ model: Model) { self.model = model }

    /// Checks all objects, even after it has found a violation.
    ///
    /// Ignores reads that were asked to promise less (`bounded`, `local`).
    @specialized(where Model == KeyValueModel)
    public func check(_ history: History<Model>) -> LinearizabilityReport {
        var report = LinearizabilityReport()
        let all = history.entries
        let history = History(all.filter { $0.consistency?.isLinearizable ?? true })
        report.leftOut = all.count - history.entries.count
        let models = model.models(for: history)
        var budget: Int = explanationStepLimit
        for (object, entries) in history.byObject {
            let model = models(object)
            report.objects += 1
            report.count(entries)
            var search = LinearizationSearch(model: model, entries, recentLength: recentLength)
            let outcome = search.run(stepLimit: stepLimit)
            report.steps += search.steps
            switch outcome {
            case .linearizable: break
            case .undecided: report.undecided.append(object)
            case .stuck(let index):
                var counterexample = Counterexample(model: model, budget: budget)
                report.violations.append(
                    counterexample.explain(object, entries, stuckAt: index))
                budget = counterexample.budget
            }
        }
        return report
    }
}

/// The result of checking a history.
public struct LinearizabilityReport: Sendable, CustomStringConvertible {
    /// Whether a history is linearizable, as far as the search could tell.
    public enum Verdict: String, Sendable {
        /// The operations of every object have a valid order.
        case linearizable
        /// The operations of some object have no valid order.
        case violated = "NOT LINEARIZABLE"
        /// No violation was found, but the search of some object gave up.
        case undecided = "UNDECIDED"
    }

    /// How many objects were checked.
    public internal(set) var objects = 0
    /// How many operations were answered.
    public internal(set) var answered = 0
    /// How many operations were refused, and so had no effect.
    public internal(set) var refused = 0
    /// Operations whose outcome is unknown.
    public internal(set) var open = 0
    /// Reads that don't need to be linearizable.
    public internal(set) var leftOut = 0
    /// The size of the search.
    public internal(set) var steps = 0
    /// The objects whose operations have no valid order.
    public internal(set) var violations: [LinearizabilityViolation] = []
    /// Objects whose search gave up.
    public internal(set) var undecided: [String] = []

    /// How many operations were checked, whatever their outcome.
    public var operations: Int { answered + refused + open }

    /// The result for the whole history. One violation outweighs all undecided objects.
    public var verdict: Verdict {
        if !violations.isEmpty { return .violated }
        return undecided.isEmpty ? .linearizable : .undecided
    }

    mutating func count<Model>(_ entries: [History<Model>.Entry]) {
        for entry in entries {
            switch entry.outcome {
            case .answered: answered += 1
            case .refused: refused += 1
            case .open: open += 1
            }
        }
    }

    public var description: String {
        var lines = violations.map(\.description)
        if !undecided.isEmpty {
            lines.append("given up after too many steps: \(undecided.joined(separator: ", "))")
        }
        if leftOut > 0 { lines.append("left out: \(leftOut) reads that promise less") }
        lines.append(
            """
            \(verdict.rawValue): \(operations) operations on \(objects) objects \
            (\(answered) answered, \(refused) refused, \(open) unknown), \(steps) steps
            """)
        return lines.joined(separator: "\n")
    }
}

/// An object whose operations have no valid order, and why.
public struct LinearizabilityViolation: Sendable, CustomStringConvertible {
    /// The object's name in the history, such as its key.
    public var object: String
    /// A description of several lines.
    public var description: String
}

extension LinearizationSearch {
    /// Prepares a search. Answered operations are "heard", and those of unknown outcome "unheard".
    ///
    /// - `entries`: the entries of one object, by invocation. Refused ones aren't part of the
    ///   order.
    init(
        model: Model, _ entries: [History<Model>.Entry], from start: Model.State? = nil,
        recentLength: Int = 256
    ) {
        var heard: [Heard] = []
        var unheard: [Unheard] = []
        for entry in entries {
            switch entry.outcome {
            case .answered(let answer, let time):
                heard.append(
                    Heard(
                        operation: entry.operation, answer: answer, invoked: entry.invoked,
                        returned: time))
            case .open:
                unheard.append(Unheard(operation: entry.operation, invoked: entry.invoked))
            case .refused: break
            }
        }
        self.init(
            model: model, heard: heard, unheard: unheard, from: start, recentLength: recentLength)
    }
}
