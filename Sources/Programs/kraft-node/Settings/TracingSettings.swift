import KraftMultiRaft
import KraftSettings

/// The settings of `kraft-node run` for slow requests and spans.
struct TracingSettings: Equatable {
    var slowRequestMilliseconds: UInt64
    /// Where spans are posted; nil if they aren't.
    var url: String?
    var share: Double

    init(_ reader: SettingsReader) {
        slowRequestMilliseconds = reader.milliseconds(.slowRequestMilliseconds, 0...3_600_000)
        url = reader.optional(
            .otlpEndpoint, "http://host:port, perhaps with a path; TLS needs a local collector"
        ) { text in
            guard let match = text.wholeMatch(of: /http:\/\/([^\/@\s]+)(\/[!-~]*)?/),
                let address = HostPort(String(match.1)), address.port > 0
            else { return nil }
            return "http://\(address)\((match.2?.count ?? 0) > 1 ? match.2 ?? "" : "/v1/traces")"
        }
        share = reader.value(.traceShare, "a number from 0 to 1, such as 0.01") {
            Double($0).flatMap { (0...1).contains($0) ? $0 : nil }
        }
    }

    func apply(to configuration: inout KraftConfiguration) {
        configuration.slowRequestThreshold = .milliseconds(slowRequestMilliseconds)
        configuration.traceShare = url == nil ? 0 : share
    }
}
