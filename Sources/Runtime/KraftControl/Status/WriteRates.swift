import KraftDirectory
import Synchronization

/// The last seconds' readings of the groups' write counters, from which people get rates.
final class WriteRates: Sendable {
    private static let longestSpan: Duration = .seconds(4)
    /// A rate over less time would be noise.
    static let shortestSpan: Duration = .milliseconds(200)

    /// At least a second apart, oldest first.
    private let readings = Mutex<[(time: ContinuousClock.Instant, counts: [GroupName: UInt64])]>([])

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
    /// What this node's replicas have served since it started.
    func requestCounts() async -> RequestCounts {
        var all = RequestCounts()
        for adapter in host.adapters?.all ?? [] {
            all = await adapter.run { [all] in $0.requestCounts(besides: all) } ?? all
        }
        host.control.writeRates.record(all.writes)
        return all
    }

    /// The writes per second of this node's groups, over the last seconds. If nothing has read the
    /// counters in that time, it measures for a moment.
    package func writeRates() async -> CommandRates {
        if let rates = host.control.writeRates.rates(upTo: await requestCounts().writes) {
            return rates
        }
        try? await Environment.sleep(for: WriteRates.shortestSpan)
        return host.control.writeRates.rates(upTo: await requestCounts().writes) ?? CommandRates()
    }
}

extension AdapterControl {
    fileprivate func requestCounts(besides others: RequestCounts) -> RequestCounts {
        var counts: RequestCounts = others
        for slot in host.inspect({ $0.slots }) {
            guard let replica = host.openReplica(at: slot) else { continue }
            counts.writes[replica.name] = host.inspect { $0.writesApplied(in: slot) }
            guard let metered = replica.box.existingMeter?.counts else { continue }
            counts.reads[replica.name] = metered.reads
            guard metered.sampled > 0 else { continue }
            counts.sampled[replica.name] = metered.sampled
            counts.hottest[replica.name] = metered.hottest
        }
        return counts
    }
}
