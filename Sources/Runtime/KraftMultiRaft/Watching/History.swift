/// A node's request rates and latencies over the last ten minutes, for the plots of the admin page.
///
/// The driver calls `look` about once a second with its running totals. Whenever a five-second step
/// has ended, the growth of the totals becomes one sample.
package struct History: Sendable {
    package static let stepMilliseconds: UInt64 = 5_000
    package static let sampleLimit = 120

    package typealias Sample = NodeBulletin.Sample

    /// Running totals since the node started.
    struct Totals {
        var requests: UInt64 = 0
        var errors: UInt64 = 0
        var elections: UInt64 = 0
        var durations = Durations()
        var syncs = Durations()
    }

    /// Steps in which the node did nothing may be missing.
    private(set) var samples: [Sample] = []
    private var last = Totals()
    private var step: UInt64?

    /// Adds a sample if a new step has begun since the last call. Only then is `totals` called.
    mutating func look(unixMilliseconds: UInt64, _ totals: () -> Totals) {
        let current = unixMilliseconds / History.stepMilliseconds * History.stepMilliseconds
        defer { step = current }
        guard let step, step != current else { return }
        let latest = totals()
        let durations = latest.durations.combined(with: last.durations, &-)
        samples =
            samples.suffix(History.sampleLimit - 1) + [
                Sample(
                    unixMilliseconds: step, requests: latest.requests &- last.requests,
                    errors: latest.errors &- last.errors,
                    elections: latest.elections &- last.elections,
                    p50: durations.milliseconds(quantile: 0.5),
                    p99: durations.milliseconds(quantile: 0.99),
                    sync: latest.syncs.combined(with: last.syncs, &-).milliseconds(quantile: 0.99))
            ]
        last = latest
    }
}

/// The last known history of each node, so that a node's past stays when it stops answering or
/// restarts.
package struct ClusterHistory: Sendable {
    private var histories: [NodeID: [NodeBulletin.Sample]] = [:]

    package init() {}

    /// The samples of all nodes, in no particular order.
    package var samples: [NodeBulletin.Sample] { Array(histories.values.joined()) }

    /// Merges the samples that nodes have sent, and drops samples that are too old for a plot.
    package mutating func update(
        _ answers: [(node: NodeID, samples: [NodeBulletin.Sample])], unixMilliseconds now: UInt64
    ) {
        for (node, samples) in answers {
            let start = samples.first?.unixMilliseconds ?? .max
            let earlier = histories[node, default: []].filter { $0.unixMilliseconds < start }
            histories[node] = earlier + samples
        }
        let oldest = now - min(now, UInt64(History.sampleLimit + 1) * History.stepMilliseconds)
        histories = histories.mapValues { $0.filter { $0.unixMilliseconds >= oldest } }
            .filter { !$0.value.isEmpty }
    }
}
