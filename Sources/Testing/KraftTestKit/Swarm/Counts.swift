import KraftEngine
import RaftCore

/// Named counters of what happened in a simulated run. A case whose counter stays at zero over many
/// seeds isn't tested. Unlike `Coverage`, each kind of run chooses its own names.
package struct Counts: Sendable {
    /// The counters in the order in which their names were added, so that output is deterministic.
    package private(set) var all: [(name: String, count: Int)]

    package init(_ names: [String] = []) { all = names.map { ($0, 0) } }

    package subscript(name: String) -> Int { all.first { $0.name == name }?.count ?? 0 }

    package mutating func count(_ name: String, _ number: Int = 1) {
        if let index = all.firstIndex(where: { $0.name == name }) {
            all[index].count += number
        } else {
            all.append((name, number))
        }
    }

    package static func += (total: inout Counts, part: Counts) {
        for (name, count) in part.all { total.count(name, count) }
    }
}

/// The result of simulating one seed, in a form that all kinds of runs share.
package struct SeedReport: Sendable {
    package var violations: [Violation]
    /// The same seed gives the same hash.
    package var traceHash: UInt64
    package var counts: Counts
    /// How much simulated time the seed has taken.
    package var simulated: Nanoseconds

    package init(violations: [Violation], traceHash: UInt64, counts: Counts, simulated: Nanoseconds)
    {
        (self.violations, self.traceHash, self.counts) = (violations, traceHash, counts)
        self.simulated = simulated
    }

    package init(_ simulation: Simulation<some StateMachine>, _ counts: Counts) {
        self.init(
            violations: simulation.violations, traceHash: simulation.traceHash, counts: counts,
            simulated: simulation.now)
    }
}
