/// Measures the failover in `kraft-node demo`: how long each group that a killed node led had no
/// leader. The demo polls the surviving nodes, and passes the groups that they lead to `observe`.
struct OutageMeter: Sendable {
    /// The length of each group's outage; nil while the group still has no leader.
    private(set) var outages: [String: Duration?]
    let killedAt: ContinuousClock.Instant

    init(groups: [String], killedAt: ContinuousClock.Instant) {
        outages = Dictionary(uniqueKeysWithValues: groups.map { ($0, nil) })
        self.killedAt = killedAt
    }

    /// Records that a survivor leads these groups.
    mutating func observe(led: [String], at now: ContinuousClock.Instant) {
        for group in led {
            if case .some(.none) = outages[group] { outages[group] = now - killedAt }
        }
    }

    var isOver: Bool { !outages.values.contains { $0 == nil } }
    var longest: Duration? { outages.values.compactMap { $0 }.max() }

    /// The outages by length. Outages that aren't over come last.
    var sorted: [(group: String, outage: Duration?)] {
        outages.map { ($0.key, $0.value) }.sorted { a, b in
            (a.1 ?? .seconds(1_000_000), a.0) < (b.1 ?? .seconds(1_000_000), b.0)
        }
    }
}
