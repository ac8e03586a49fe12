/// A breadth-first search of a state space, for model checking in tests. It visits each reachable
/// state once, and remembers the events that led there. The caller adds the first state, and then
/// the successors of each state that `next` returns.
@usableFromInline package struct StateSearch<State: Hashable> {
    @usableFromInline struct Step {
        @usableFromInline let state: State
        /// The index of the preceding step; nil for an initial state.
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

    @inlinable package init() {}

    /// How many states were found.
    @inlinable package var count: Int { steps.count }

    /// Adds a state, unless it was found before.
    ///
    /// - Parameter state: The state that was reached.
    /// - Parameter index: The preceding state's `place`, from `next()`; nil for an initial state.
    /// - Parameter event: Describes the transition, for `path(to:)`.
    @inlinable package mutating func add(
        _ state: State, after index: Int?, _ event: @autoclosure () -> String
    ) {
        guard seen.insert(state).inserted else { return }
        steps.append(Step(state, index, event()))
    }

    /// The next state to visit and its index, nearest to the start first. Nil if there are no more.
    @inlinable package mutating func next() -> (state: State, place: Int)? {
        guard visitedCount < steps.count else { return nil }
        defer { visitedCount += 1 }
        return (steps[visitedCount].state, visitedCount)
    }

    /// The events that lead to a state, a line each.
    package func path(to index: Int) -> String {
        var path = ""
        var step = steps[index]
        while let cause = step.cause {
            path = "\n\(step.event)" + path
            step = steps[cause]
        }
        return path
    }
}
