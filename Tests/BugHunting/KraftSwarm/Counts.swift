import KraftEngine
import KraftTestKit

/// What happened in a run, and how often. Something that stays at zero isn't tested.
package struct Counts: Sendable {
    /// In a fixed order.
    public private(set) var all: [(name: String, count: Int)]

    public init(_ names: [String] = []) { all = names.map { ($0, 0) } }

    public subscript(name: String) -> Int { all.first { $0.name == name }?.count ?? 0 }

    public mutating func count(_ name: String, _ number: Int = 1) {
        if let place = all.firstIndex(where: { $0.name == name }) {
            all[place].count += number
        } else {
            all.append((name, number))
        }
    }

    public static func += (total: inout Counts, part: Counts) {
        for (name, count) in part.all { total.count(name, count) }
    }
}

/// What became of one seed.
package struct SeedReport: Sendable {
    public var violations: [Violation]
    /// The same seed gives the same hash.
    public var traceHash: UInt64
    public var counts: Counts

    public init(violations: [Violation], traceHash: UInt64, counts: Counts) {
        (self.violations, self.traceHash, self.counts) = (violations, traceHash, counts)
    }

    init(_ simulation: Simulation<some StateMachine>, _ counts: Counts) {
        self.init(
            violations: simulation.violations, traceHash: simulation.traceHash, counts: counts)
    }
}
