/// Finds all states that can be reached, each once, and how. The caller adds what can follow each state.
///
/// <!-- snippet: struct State: Hashable {} -->
/// ```swift
/// var search = StateSearch<State>()
/// search.add(State(), after: nil, "")
/// while let (state, place) = search.next() {
///     // Add the states that can follow this one, with `after: place`.
/// }
/// ```
public struct StateSearch<State: Hashable> {
    @usableFromInline struct Step {
        @usableFromInline let state: State
        @usableFromInline let cause: Int?
        @usableFromInline let event: String

        @inlinable init(_ state: State, _ cause: Int?, _ event: String) {
            (self.state, self.cause, self.event) = (state, cause, event)
        }
    }

    // ordered: looked up only
    @usableFromInline var seen: Set<State> = []
    @usableFromInline var steps: [Step] = []
    @usableFromInline var visitedCount = 0

    @inlinable public init() {}

    /// How many states were found.
    @inlinable public var count: Int { steps.count }

    /// Adds a state, unless it is known.
    ///
    /// - `index`: of the state before; nil for the first one.
    @inlinable public mutating func add(
        _ state: State, after index: Int?, _ event: @autoclosure () -> String
    ) {
        guard seen.insert(state).inserted else { return }
        steps.append(Step(state, index, event()))
    }

    /// The next state to be looked at, the nearest ones first. Nil if there are no more.
    @inlinable public mutating func next() -> (state: State, place: Int)? {
        guard visitedCount < steps.count else { return nil }
        defer { visitedCount += 1 }
        return (steps[visitedCount].state, visitedCount)
    }

    /// The events that lead to a state, a line each.
    public func path(to index: Int) -> String {
        var path = ""
        var step = steps[index]
        while let cause = step.cause {
            path = "\n\(step.event)" + path
            step = steps[cause]
        }
        return path
    }
}
