import KraftDirectory
import Synchronization

/// The last seconds' readings of the groups' write counters, from which people get rates.
final class WriteRates: Sendable {
    private static let longestSpan: Duration = .seconds(4)
    /// A rate over less time would be noise.
    static let shortestSpan: Duration = .milliseconds(200)

    /// At least a second apart, oldest first.
    private let readings = Mutex<[(time: ContinuousClock.Instant, counts: [GroupName: UInt64])]>([])

    /// The counters as the node agent's rounds have seen them.
    private let observed = Mutex<[GroupName: UInt64]>([:])

    func record(_ seen: NodeAgent.Observation) {
        record(
            observed.withLock { observed in
                for name in seen.removed { observed[name] = nil }
                // Any assignment would copy the storage that a reading shares.
                for (name, counts) in seen.counts where observed[name] != counts.writes {
                    observed[name] = counts.writes
                }
                return observed
            })
    }

    func record(_ counts: [GroupName: UInt64]) {
        let now: ContinuousClock.Instant = Environment.now
        readings.withLock { readings in
            readings.removeAll { now - $0.time > WriteRates.longestSpan }
            if readings.last.map({ now - $0.time >= .seconds(1) }) ?? true {
                readings.append((now, counts))
            }
        }
    }

    /// The rates since the oldest reading; nil if that is too recent.
    func rates(upTo counts: [GroupName: UInt64]) -> CommandRates? {
        guard let oldest = readings.withLock({ $0.first }),
            case let span = Environment.now - oldest.time,
            span >= WriteRates.shortestSpan
        else { return nil }
        var rates = CommandRates()
        rates.look(oldest.counts, at: .zero)
        rates.look(counts, at: Instant.zero + Nanoseconds(span))
        return rates
    }
}

extension KraftClusterNode {
    /// The writes that this node's open replicas have applied since it started.
    func writeCounts() async -> [GroupName: UInt64] {
        let parts: [[(GroupName, UInt64)]]? = await host.adapters?.run { adapter in
            adapter.host.inspect { $0.slots }.compactMap { slot in
                adapter.host.openReplica(at: slot).map {
                    ($0.name, adapter.host.inspect { $0.writesApplied(in: slot) })
                }
            }
        }
        let counts = [GroupName: UInt64]((parts ?? []).joined()) { first, _ in first }
        host.control.writeRates.record(counts)
        return counts
    }

    /// The writes per second of this node's groups, over the last seconds. If nothing has read the
    /// counters in that time, it measures for a moment.
    package func writeRates() async -> CommandRates {
        if let rates = host.control.writeRates.rates(upTo: await writeCounts()) {
            return rates
        }
        try? await Environment.sleep(for: WriteRates.shortestSpan)
        return host.control.writeRates.rates(upTo: await writeCounts()) ?? CommandRates()
    }
}
