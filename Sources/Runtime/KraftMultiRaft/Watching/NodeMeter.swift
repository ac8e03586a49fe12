import Metrics

/// Publishes one event loop's gauges and counters to swift-metrics. The driver calls `publish`
/// about once a second while the loop is active.
///
/// The metrics are labelled with the node, never with a group, so their number stays small. On a
/// node with several event loops (adapters), each metric also has the adapter's name as a label.
/// That label is empty for the shared adapter.
struct NodeMeter {
    /// When to update the metrics next; `.never` if nothing has happened since the last update.
    var due = Instant.never
    let node: NodeID
    private var last = NodeMetrics()
    private let groups: Gauge
    private let groupsLed: Gauge
    private let peersConnected: Gauge
    private let logSegments: Gauge
    private let logSize: Gauge
    private let counters: [(counter: Counter, value: NodeMetrics.Path)]

    init(node: NodeID, adapter: String?) {
        self.node = node
        let label = NodeMeter.dimensions(node: node, adapter: adapter)
        groups = Gauge(label: "kraft_groups", dimensions: label)
        groupsLed = Gauge(label: "kraft_groups_led", dimensions: label)
        peersConnected = Gauge(label: "kraft_peers_connected", dimensions: label)
        logSegments = Gauge(label: "kraft_log_segments", dimensions: label)
        logSize = Gauge(label: "kraft_log_size_bytes", dimensions: label)
        counters = NodeMetrics.counters.map {
            (Counter(label: $0.name, dimensions: label), $0.value)
        }
    }

    /// The names of all these metrics.
    static let names = Set(
        [
            "kraft_groups", "kraft_groups_led", "kraft_peers_connected", "kraft_log_segments",
            "kraft_log_size_bytes",
        ]
            + NodeMetrics.counters.map(\.name))

    static func dimensions(node: NodeID, adapter: String?) -> [(String, String)] {
        [("node", "\(node)")] + (adapter.map { [("adapter", $0)] } ?? [])
    }

    mutating func publish(
        _ metrics: NodeMetrics, log: LogStatus, groups: Int, groupsLed: Int, peersConnected: Int
    ) {
        due = .never
        self.groups.record(groups)
        self.groupsLed.record(groupsLed)
        self.peersConnected.record(peersConnected)
        logSegments.record(log.segmentCount)
        logSize.record(log.sizeBytes)
        for (counter, value) in counters {
            let grown = metrics[keyPath: value] &- last[keyPath: value]
            if grown > 0 { counter.increment(by: Int64(clamping: grown)) }
        }
        last = metrics
    }
}
