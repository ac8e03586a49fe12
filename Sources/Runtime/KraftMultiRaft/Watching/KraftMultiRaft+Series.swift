import KraftDirectory
import KraftLoop
import Metrics

/// Collects the metrics that need more than a `NodeStatus`: the process, TLS, request latencies,
/// sizes of data and imbalance.
///
/// A server renders these series for Prometheus. If the program has a swift-metrics backend, a task
/// also publishes them there every ten seconds.
extension KraftMultiRaft {
    private static let publishingPause = Duration.seconds(10)

    /// All metrics except those of `NodeStatus.series`.
    package func series(beside status: NodeStatus) async -> [MetricFamily] {
        let folder = Folder(configuration.dataDirectory)
        let source = configuration.tls?.source
        let version = status.info.part("version") ?? "unknown"
        let table = agent.table
        let plain: [(port: String, counts: PlainConnections)] =
            configuration.tlsOptional.sorted().compactMap { port in
                source.map { (port: port, counts: $0.plainConnections(on: port)) }
            }
        let plainSeries: [MetricFamily] = [
            .init(
                "kraft_log_lines_dropped_total", "Log lines that nobody read in time.",
                LogQueue.shared.droppedCount),
            .init(
                "kraft_plain_connections_total",
                "Connections that came without TLS to a port where it is optional.", by: "port",
                plain.map { (key: $0.port, value: Double($0.counts.total)) }),
            .init(
                "kraft_plain_connections_open",
                "Open connections without TLS on a port where it is optional.", by: "port",
                plain.map { (key: $0.port, value: Double($0.counts.open)) }),
        ]
        let all: [MetricFamily] = [
            .init(
                "kraft_maintenance", "1 while this node is in maintenance.",
                flag: table.node(status.node)?.mode == .maintenance),
            .init(
                "kraft_peer_maintenance", "1 while the peer is in maintenance.", by: "peer",
                status.peers.filter { !$0.hasLeft }.map {
                    ("\($0.node)", table.node($0.node)?.mode == .maintenance ? 1 : 0)
                }),
            .init(
                "kraft_groups_incomplete",
                "Groups that this node leads and that have fewer living replicas than they should.",
                status.peers.isEmpty ? 0 : agent.shortages.count),
            .init(
                "kraft_disk_free_bytes", "Space left on the data folder's disk.",
                folder.freeSizeBytes),
            .init(
                "kraft_disk_size_bytes", "Size of the data folder's disk.",
                folder.fileSystemSizeBytes),
            .init(
                "kraft_certificate_expiry_timestamp_seconds",
                "When the node's TLS certificate or one of its issuers expires, in Unix time.",
                source?.term?.end),
            .init(
                "kraft_tls_handshake_failures_total", "TLS handshakes that failed.",
                source?.failedHandshakeCount),
            .init(
                "kraft_unauthenticated_requests_total", "Requests that passed without a token.",
                configuration.gate?.anonymousCount),
            .init(
                "kraft_auth_failures_total", "Tokens that were refused.",
                configuration.gate?.failureCount),
            .init(
                "kraft_build_info", "1, with the program's version.", by: "version", [(version, 1)]),
            .init(
                "kraft_process_cpu_seconds_total", "Processor time of the process.",
                real: processSeconds),
            .init(
                "kraft_process_resident_memory_bytes", "Memory that the process has.",
                ProcessMemory.residentBytes),
            .init("kraft_process_open_files", "Open file descriptors.", OpenFiles.count),
            .init("kraft_process_max_files", "The limit of file descriptors.", OpenFiles.limit),
            .init(
                "kraft_process_start_time_seconds", "When the node started, in Unix time.",
                control.startUnixMilliseconds / 1_000),
        ]
        let known = (all + plainSeries).filter { !$0.samples.isEmpty }
        return await known + clusterSeries(status) + workSeries(status) + dataSeries(status)
            + coordinationSeries(status)
    }

    private func clusterSeries(_ status: NodeStatus) async -> [MetricFamily] {
        let (counts, worst) = await cluster.findingCounts(beside: status)
        let leadsDirectory: Bool = status.groups.contains {
            $0.name == .directory && $0.role == .leader
        }
        return [
            .init(
                "kraft_cluster_status", "As this node sees it: 0 healthy, 1 degraded, 2 critical.",
                [.healthy, .degraded, .critical].firstIndex(of: worst)),
            .init(
                "kraft_findings", "Faults and warnings that this node has found.", by: "code",
                Explanation.Code.all.map { ($0.rawValue, Double(counts[$0] ?? 0)) }),
            .init(
                "kraft_nodes", "Members of the cluster, alive or not.",
                status.peers.count { !$0.hasLeft } + (status.hasLeft ? 0 : 1)),
            .init(
                "kraft_directory_leader", "1 while this node leads the directory.",
                flag: leadsDirectory),
        ]
    }

    private func workSeries(_ status: NodeStatus) async -> [MetricFamily] {
        let peers = status.peers.filter { !$0.hasLeft }.map(\.node)
        typealias Part = (
            requests: [(service: String, counts: RequestCounts)], syncs: Durations,
            elections: UInt64, lags: [Nanoseconds], forwards: [UInt64]
        )
        let parts: [Part] =
            await running?.all { driver -> Part in
                driver.watch()
                return (
                    requests: driver.watching.meters.map {
                        (service: $0.service, counts: $0.counts)
                    },
                    syncs: driver.watching.syncs, elections: driver.watching.leaderChanges,
                    lags: peers.map { driver.watching.problems.lag(of: $0, now: driver.now) },
                    forwards: peers.map { driver.engine.forwardedCount(to: $0) }
                )
            } ?? []
        let services = parts.first?.requests ?? []
        var requests = MetricFamily("kraft_requests_total", "Requests of clients.", real: nil)
        for (service, counts) in services {
            requests.samples += RequestEnding.names.enumerated().map {
                .init(
                    labels: [("service", service), ("outcome", $1)],
                    value: Double(counts.endings[$0]))
            }
        }
        let lags = peers.indices.map { index in
            ("\(peers[index])", Double(parts.map { $0.lags[index].rawValue }.max() ?? 0) / 1e9)
        }
        return [
            requests,
            .init(
                "kraft_request_duration_seconds", "From a request's arrival to its answer.",
                histograms: services.map { ([("service", $0.service)], $0.counts.durations) }),
            .init(
                "kraft_log_sync_duration_seconds",
                "How long a write of the log takes to be durable.",
                histograms: [([], parts.reduce(Durations()) { $0.combined(with: $1.syncs, &+) })]),
            .init(
                "kraft_replication_lag_seconds",
                "For how long the peer has lacked entries of groups that this node leads.",
                by: "peer", lags),
            .init(
                "kraft_peer_forwarded_requests_total", "Requests sent on to the peer.", by: "peer",
                peers.indices.map { index in
                    ("\(peers[index])", Double(parts.reduce(0) { $0 + $1.forwards[index] }))
                }),
            .init(
                "kraft_leader_changes_total",
                "How often this node has begun to lead a group, apart from the group's first term.",
                parts.reduce(0) { $0 + $1.elections }),
        ]
    }

    private func dataSeries(_ status: NodeStatus) async -> [MetricFamily] {
        let groups = status.groups.filter { !$0.name.isInternal }
        let sizes = await stateSizes(of: groups.map(\.name))
        let led = groups.filter { $0.role == .leader }.compactMap { sizes[$0.name] }
        let spread = await imbalance(of: status)
        let shards: [[Int]] = keyspaces.tables.map {
            $0.router.owners.compactMap { sizes[$0.group]?.byteCount }
        }
        return [
            .init(
                "kraft_keys", "Keys in this node's replicas.",
                sizes.values.reduce(0) { $0 + $1.keyCount }),
            .init(
                "kraft_state_bytes", "Size of this node's replicas.",
                sizes.values.reduce(0) { $0 + $1.byteCount }),
            .init(
                "kraft_led_keys", "Keys in the groups that this node leads.",
                led.reduce(0) { $0 + $1.keyCount }),
            .init(
                "kraft_led_bytes", "Size of the groups that this node leads.",
                led.reduce(0) { $0 + $1.byteCount }),
            .init(
                "kraft_imbalance_ratio",
                "By how much the fullest node, or the largest group, exceeds its share.",
                by: "kind",
                [
                    ("leaders", spread.leaders), ("replicas", spread.replicas),
                    ("data", shards.map(KraftMultiRaft.imbalance).max() ?? 0),
                ]),
            .init(
                "kraft_uneven_shard_bytes",
                "Size of the largest group that exceeds the mean of its keyspace by over 20 %.",
                KraftMultiRaft.largestUneven(among: shards)),
        ]
    }

    /// How unevenly leaders and replicas are spread over the nodes. Automatic placement weighs
    /// sizes, loads and datacenters, which only the leader of its group (the directory) knows. With
    /// automatic placement, all other nodes therefore report 0.
    private func imbalance(of status: NodeStatus) async -> (leaders: Double, replicas: Double) {
        if await cluster.hasDirectory() { return agent.lastingImbalance() }
        let peers = status.peers.filter { $0.isAlive && !$0.hasLeft }
        let leaders = peers.map(\.groupsLed) + [status.groupsLed]
        // Automatic placement would accept a difference of two leaders, too.
        let isEven = (leaders.max() ?? 0) - (leaders.min() ?? 0) <= 2
        return (
            isEven ? 0 : KraftMultiRaft.imbalance(leaders),
            KraftMultiRaft.imbalance(peers.map(\.groups) + [status.groups.count])
        )
    }

    /// By what fraction the largest amount exceeds an even share; 0 if the amounts are as even as
    /// whole numbers can be.
    static func imbalance(_ amounts: [Int]) -> Double {
        guard let most = amounts.max(), most > 0 else { return 0 }
        let share = max(1, (amounts.reduce(0, +) + amounts.count - 1) / amounts.count)
        return Double(most - share) / Double(share)
    }

    /// The largest size that exceeds the mean of its keyspace by more than a fifth, or 0.
    static func largestUneven(among keyspaces: [[Int]]) -> Int {
        keyspaces.filter { imbalance($0) > 0.2 }.joined().max() ?? 0
    }

    // MARK: swift-metrics

    /// Runs until the node ends. Costs nothing if the program has no backend.
    func publishSeries() {
        guard !(MetricsSystem.factory is NOOPMetricsHandler) else { return }
        Task { [weak self] in
            var publisher = SeriesPublisher(MetricsSystem.factory)
            while let kraft = self, kraft.running != nil {
                let status = await kraft.status()
                publisher.publish(
                    status.series + (await kraft.series(beside: status)), of: status.node)
                try? await Task.sleep(for: KraftMultiRaft.publishingPause)
            }
        }
    }
}

/// Publishes series to swift-metrics. That API has no histograms with buckets, so each bucket, sum
/// and count becomes a counter. Skips the metrics that `NodeMeter` publishes itself.
struct SeriesPublisher {
    private let factory: any MetricsFactory
    private var counters: [String: (counter: FloatingPointCounter, value: Double)] = [:]
    private var gauges: [String: Gauge] = [:]

    init(_ factory: any MetricsFactory) { self.factory = factory }

    mutating func publish(_ families: [MetricFamily], of node: NodeID) {
        var stale = gauges
        for family in families where !NodeMeter.names.contains(family.name) {
            for sample in family.samples {
                let (name, labels) = (
                    family.name + sample.suffix,
                    [("node", "\(node)")] + sample.labels.map { ($0, $1) }
                )
                let key = "\(name)\(labels)"
                if family.kind == "gauge" {
                    let gauge =
                        stale.removeValue(forKey: key)
                        ?? Gauge(label: name, dimensions: labels, factory: factory)
                    gauge.record(sample.value)
                    gauges[key] = gauge
                } else {
                    let (counter, last) =
                        counters[key] ?? (
                            FloatingPointCounter(label: name, dimensions: labels, factory: factory),
                            0
                        )
                    if sample.value > last { counter.increment(by: sample.value - last) }
                    counters[key] = (counter, sample.value)
                }
            }
        }
        // Remove gauges that have no series any more, or a peer that has left would seem dead for
        // ever.
        for key in stale.keys { gauges.removeValue(forKey: key)?.destroy() }
    }
}
