/// One metric with all its series, as in Prometheus's data model: a name, a help text, and a sample
/// for each set of labels.
///
/// The node builds these values on request. A server renders them as text, and `SeriesPublisher`
/// passes them to swift-metrics.
package struct MetricFamily: Sendable {
    package typealias Labels = [(name: String, value: String)]

    package struct Sample: Sendable {
        /// `_bucket`, `_sum` or `_count` for the parts of a histogram.
        package var suffix = ""
        package var labels: Labels = []
        package var value: Double
    }

    /// The metric's name. A counter's name ends in `_total`.
    package var name: String
    package var help: String
    package var samples: [Sample]
    private var isHistogram = false

    package var kind: String {
        isHistogram ? "histogram" : name.hasSuffix("_total") ? "counter" : "gauge"
    }

    /// A metric with one series and no labels. If `value` is nil, the metric has no series.
    init(_ name: String, _ help: String, _ value: (some BinaryInteger)?) {
        self.init(name, help, real: value.map { Double($0) })
    }

    init(_ name: String, _ help: String, real value: Double?) {
        (self.name, self.help, samples) = (name, help, value.map { [Sample(value: $0)] } ?? [])
    }

    init(_ name: String, _ help: String, flag: Bool?) {
        self.init(name, help, flag.map { $0 ? 1 : 0 })
    }

    package init(
        _ name: String, _ help: String, by label: String, _ values: [(key: String, value: Double)]
    ) {
        (self.name, self.help) = (name, help)
        samples = values.map {
            Sample(labels: label.isEmpty ? [] : [(label, $0.key)], value: $0.value)
        }
    }

    /// A histogram with cumulative buckets from 64 µs (bucket 6 of `Durations`) to 16 s.
    package init(
        _ name: String, _ help: String, histograms: [(labels: Labels, durations: Durations)]
    ) {
        (self.name, self.help, samples, isHistogram) = (name, help, [], true)
        for (labels, durations) in histograms {
            var below: UInt64 = 0
            for bucket in 0..<Durations.bucketCount {
                below += durations.buckets[bucket]
                let bound =
                    bucket == Durations.bucketCount - 1 ? "+Inf" : "\(Double(1 << bucket) / 1e6)"
                guard bucket >= 6 else { continue }
                samples.append(
                    Sample(
                        suffix: "_bucket", labels: labels + [("le", bound)], value: Double(below)))
            }
            samples.append(
                Sample(
                    suffix: "_sum", labels: labels, value: Double(durations.sumNanoseconds) / 1e9))
            samples.append(Sample(suffix: "_count", labels: labels, value: Double(below)))
        }
    }
}
