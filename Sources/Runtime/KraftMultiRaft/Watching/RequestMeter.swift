/// How a client's request has ended: the `outcome` label of the metric `kraft_requests_total`. Each
/// port counts its requests by these classes, in a `RequestMeter`.
@_documentation(visibility: internal)
public struct RequestEnding: Hashable, Sendable {
    /// The index into `names` and into the counters.
    let index: Int

    public static let ok = RequestEnding(index: 0)
    /// The request was invalid or not allowed, named something that doesn't exist, or conflicted
    /// with the current state.
    public static let clientError = RequestEnding(index: 1)
    /// The cluster couldn't serve it, and it had no effect.
    public static let refused = RequestEnding(index: 2)
    /// It may or may not have taken effect.
    public static let unknown = RequestEnding(index: 3)
    /// Any other failure.
    public static let error = RequestEnding(index: 4)

    static let names = ["ok", "client_error", "refused", "unknown", "error"]

    private init(index: Int) { self.index = index }

    /// Classifies an HTTP status code.
    package init(status: Int) {
        self =
            switch status {
            case ..<400: .ok
            case 429, 503, 507: .refused
            case 504: .unknown
            case 400..<500, 501: .clientError
            default: .error
            }
    }

    public init(_ code: KraftError.Code) {
        self =
            switch code {
            case .outcomeUnknown: .unknown
            case .unavailable, .overloaded, .full, .storage: .refused
            default: .clientError
            }
    }
}

/// Counts durations in buckets that double in size: bucket i counts those below 2^i µs.
package struct Durations: Sendable {
    static let bucketCount = 26

    private(set) var buckets: InlineArray<26, UInt64> = .init(repeating: 0)
    private(set) var sumNanoseconds: UInt64 = 0

    var count: UInt64 { buckets.indices.reduce(0) { $0 + buckets[$1] } }

    package init() {}

    @inline(__always)
    package mutating func record(_ nanoseconds: UInt64, times: UInt64 = 1) {
        buckets[min(64 - (nanoseconds / 1_000).leadingZeroBitCount, Durations.bucketCount - 1)] &+=
            times
        sumNanoseconds &+= nanoseconds &* times
    }

    func combined(with other: Durations, _ combine: (UInt64, UInt64) -> UInt64) -> Durations {
        var result = self
        for bucket in buckets.indices {
            result.buckets[bucket] = combine(buckets[bucket], other.buckets[bucket])
        }
        result.sumNanoseconds = combine(sumNanoseconds, other.sumNanoseconds)
        return result
    }

    /// Estimates a quantile by interpolating within its bucket. Nil if nothing was counted.
    func milliseconds(quantile: Double) -> Double? {
        var rest = quantile * Double(count)
        for bucket in buckets.indices where buckets[bucket] > 0 {
            let here = Double(buckets[bucket])
            // The bucket spans 2^bucket / 2 to 2^bucket µs; 2,000 halves and converts to ms.
            if rest <= here { return Double(1 << bucket) * (1 + rest / here) / 2_000 }
            rest -= here
        }
        return nil
    }
}

/// The requests of one service.
package struct RequestCounts: Sendable {
    private(set) var endings: InlineArray<5, UInt64> = .init(repeating: 0)
    private(set) var durations = Durations()

    var total: UInt64 { endings.indices.reduce(0) { $0 + endings[$1] } }
    var failures: UInt64 {
        total - endings[RequestEnding.ok.index] - endings[RequestEnding.clientError.index]
    }

    fileprivate mutating func count(
        _ ending: RequestEnding, _ nanoseconds: UInt64?, _ times: UInt64
    ) {
        endings[ending.index] &+= times
        if let nanoseconds { durations.record(nanoseconds, times: times) }
    }
}

/// Counts the requests of one service. Loop-confined.
package final class RequestMeter {
    /// The service name of the server's own routes, whose requests don't count as client load.
    package static let ownService = "cluster"

    let service: String
    /// Unchecked, because accesses can't overlap.
    @exclusivity(unchecked) private(set) var counts = RequestCounts()

    init(_ service: String) { self.service = service }

    /// Counts requests that have ended. `nanoseconds` is their latency, or nil for requests that
    /// wait on purpose, such as long polls.
    package func count(_ ending: RequestEnding, nanoseconds: UInt64?, times: Int = 1) {
        counts.count(ending, nanoseconds, UInt64(truncatingIfNeeded: times))
    }
}
