import KraftEngine
import RaftCore

/// What happened in a run, and how often. Something that stays at zero isn't tested.
package struct Counts: Sendable {
    /// In a fixed order.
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

/// What became of one seed.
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
