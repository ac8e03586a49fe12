import Synchronization

/// Counts the reads that one replica answers, on any thread. While the replica is busy, it also
/// samples the keys of its requests, to find out whether one key or partition gets most of them.
package final class ReplicaMeter: Sendable {
    /// Boyer and Moore's majority vote, with a bounded lead so that it follows a change.
    private struct Vote {
        /// A candidate counts from this lead on. A few requests for one key in a row don't reach it.
        static let leastLead: Int = 16
        static let leadLimit: Int = 64

        /// A partition key, or a key if none is declared.
        var candidate: [UInt8] = []
        var lead: Int = 0
        var sampled: UInt64 = 0
        var hottest: UInt64 = 0
    }

    private static let samplesPerSecond: Double = 100

    private let readCount = Atomic<UInt64>(0)
    /// One request in this many is sampled; 0 for none.
    private let stride = Atomic<UInt64>(0)
    private let drawCount = Atomic<UInt64>(0)
    private let vote = Mutex(Vote())

    private let partitionKey: PartitionKey

    package init(_ partitionKey: PartitionKey = .undeclared) { self.partitionKey = partitionKey }

    /// The partition that gets most of the sampled requests. Nil if none does, or no partition key is declared.
    package var hottestPartition: KeyPartition? {
        guard partitionKey.isDeclared, stride.load(ordering: .relaxed) > 0 else { return nil }
        return vote.withLock {
            $0.lead >= Vote.leastLead ? partitionKey.partition(of: $0.candidate) : nil
        }
    }

    /// The reads so far, the requests that the samples stand for, and those for the most frequent key.
    package var counts: (reads: UInt64, sampled: UInt64, hottest: UInt64) {
        vote.withLock { (readCount.load(ordering: .relaxed), $0.sampled, $0.hottest) }
    }

    /// - Parameter rate: The replica's requests per second; nil ends the sampling.
    package func setSampling(rate: Double?) {
        stride.store(
            rate.map { 1 + UInt64($0 / ReplicaMeter.samplesPerSecond) } ?? 0, ordering: .relaxed)
    }

    package func countReads(_ count: Int) {
        readCount.wrappingAdd(UInt64(count), ordering: .relaxed)
    }

    /// Offers a request for the sample. `keys` is called only if it is taken.
    package func sample(_ keys: () -> [[UInt8]]) {
        let stride: UInt64 = stride.load(ordering: .relaxed)
        guard stride > 0 else { return }
        // A fixed step could meet the same place of a client's pattern each time.
        let draw: UInt64 = drawCount.wrappingAdd(0x9E37_79B9_7F4A_7C15, ordering: .relaxed).newValue
        guard draw <= .max / stride else { return }
        let votes: [[UInt8]] = keys().map { partitionKey.partition(of: $0).key }
        // The loop never waits for a reader.
        _ = vote.withLockIfAvailable { vote in
            for key in votes {
                if vote.lead == 0 { vote.candidate = key }
                vote.lead = min(Vote.leadLimit, vote.lead + (key == vote.candidate ? 1 : -1))
                vote.sampled += stride
                if key == vote.candidate, vote.lead >= Vote.leastLead { vote.hottest += stride }
            }
        }
    }
}
