import KraftMultiRaft

/// The node's counters in the Prometheus text format, version 0.0.4. This is the body of
/// `/metrics`.
///
/// If there are more groups than `groupLimit`, only the first by name are listed, so that thousands
/// of groups don't overload a scraper; `kraft_groups` still counts them all.
struct MetricsText {
    static let contentType = "text/plain; version=0.0.4; charset=utf-8"
    static let groupLimit = 1_000

    private(set) var text = ""

    /// Writes the series of the node and of its groups.
    ///
    /// - `metrics`: nil leaves out all series of single groups.
    init(_ status: NodeStatus, groups metrics: [GroupName: GroupMetrics]?) {
        for family in status.series { write(family) }
        guard let metrics else { return }
        let listed = Array(status.groups.prefix(MetricsText.groupLimit))
        writeGroups(listed)
        writeCounters(listed, metrics)
    }

    // MARK: Parts

    mutating func write(_ metric: ServiceMetric) {
        write(
            metric.histograms.map { MetricFamily(metric.name, metric.help, histograms: $0) }
                ?? MetricFamily(metric.name, metric.help, by: metric.label, metric.values))
    }

    mutating func write(_ family: MetricFamily) {
        begin(family.name, family.kind, family.help)
        for sample in family.samples {
            let labels = sample.labels.map { name, value in
                let escaped = value.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")
                    .replacing("\n", with: "\\n")
                return "\(name)=\"\(escaped)\""
            }
            let number = Int64(exactly: sample.value).map { "\($0)" } ?? "\(sample.value)"
            text +=
                "\(family.name)\(sample.suffix)\(labels.isEmpty ? "" : "{\(labels.joined(separator: ","))}") \(number)\n"
        }
    }

    private mutating func writeGroups(_ groups: [GroupStatus]) {
        begin("kraft_group_role", "gauge", "1 for the role that this node has in the group.")
        for group in groups {
            for role in [GroupStatus.Role.leader, .follower, .candidate] {
                sample(
                    "kraft_group_role", "\(label(group)),role=\"\(role.rawValue)\"",
                    group.role == role ? 1 : 0)
            }
        }
        writeGauge("kraft_group_has_leader", "1 while a leader is known.", groups) {
            $0.leader.isNone ? 0 : 1
        }
        writeGauge(
            "kraft_group_unrestored", "1 while this node can't restore the group's state.", groups
        ) {
            $0.state == .unrestored ? 1 : 0
        }
        writeGauge(
            "kraft_group_halted",
            "1 while this node has stopped applying the group's commands.", groups
        ) {
            $0.state == .halted ? 1 : 0
        }
        writeGauge(
            "kraft_group_divided", "1 while another node has a different group with this name.",
            groups
        ) {
            $0.state == .divided ? 1 : 0
        }
        writeGauge(
            "kraft_group_diverged", "1 while the replicas' states differ; on leaders.", groups
        ) {
            $0.divergence == nil ? 0 : 1
        }
        writeGauge("kraft_group_term", "Current term.", groups) { $0.term.rawValue }
        writeGauge("kraft_group_commit_index", "Commit index.", groups) { $0.commitIndex.rawValue }
        writeGauge("kraft_group_applied_index", "Applied index.", groups) {
            $0.appliedIndex.rawValue
        }
        writeGauge("kraft_group_first_index", "First index of the log.", groups) {
            $0.firstIndex.rawValue
        }
        writeGauge("kraft_group_last_index", "Last index of the log.", groups) {
            $0.lastIndex.rawValue
        }
        writeGauge(
            "kraft_group_lag_entries",
            "How many entries the slowest replica is behind; on leaders.",
            groups.filter { $0.role == .leader }
        ) { group in
            let slowest = group.replicas.map(\.matchIndex).min() ?? group.lastIndex
            return slowest < group.lastIndex ? UInt64(group.lastIndex - slowest) : 0
        }
    }

    private mutating func writeCounters(
        _ groups: [GroupStatus], _ metrics: [GroupName: GroupMetrics]
    ) {
        let known = groups.compactMap { group in metrics[group.name].map { (group, $0) } }
        begin("kraft_group_commands_total", "counter", "Commands applied.")
        for (group, metrics) in known {
            sample("kraft_group_commands_total", label(group), metrics.commandsApplied)
        }
        begin("kraft_group_applied_bytes_total", "counter", "Bytes of commands applied.")
        for (group, metrics) in known {
            sample("kraft_group_applied_bytes_total", label(group), metrics.bytesApplied)
        }
        begin(
            "kraft_group_replicated_bytes_total", "counter",
            "Bytes of entries sent to followers, counted for each follower.")
        for (group, metrics) in known {
            sample("kraft_group_replicated_bytes_total", label(group), metrics.bytesReplicated)
        }
        begin("kraft_group_sessions", "gauge", "Open sessions.")
        for (group, metrics) in known {
            sample("kraft_group_sessions", label(group), metrics.sessions)
        }
        begin("kraft_group_elections_total", "counter", "Elections started by this node.")
        for (group, metrics) in known {
            sample("kraft_group_elections_total", label(group), metrics.elections)
        }
        begin(
            "kraft_group_commit_latency_seconds", "histogram",
            "From proposal to commit, on the leader.")
        for (group, metrics) in known {
            histogram("kraft_group_commit_latency_seconds", label(group), metrics.commitLatency)
        }
        begin(
            "kraft_group_apply_latency_seconds", "histogram",
            "From commit to applied, on the leader, for one commit in 16.")
        for (group, metrics) in known {
            histogram("kraft_group_apply_latency_seconds", label(group), metrics.applyLatency)
        }
    }

    // MARK: Lines

    private func label(_ group: GroupStatus) -> String {
        // A group's name never needs escaping.
        "group=\"\(group.name)\""
    }

    private mutating func begin(_ name: String, _ type: String, _ help: String) {
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n"
    }

    private mutating func sample(_ name: String, _ labels: String, _ value: some BinaryInteger) {
        text += labels.isEmpty ? "\(name) \(value)\n" : "\(name){\(labels)} \(value)\n"
    }

    private mutating func writeGauge(
        _ name: String, _ help: String, _ groups: [GroupStatus], _ value: (GroupStatus) -> UInt64
    ) {
        begin(name, "gauge", help)
        for group in groups { sample(name, label(group), value(group)) }
    }

    /// Uses only every second bucket, from 4 µs to 16 s, to limit the lines per group.
    private mutating func histogram(
        _ name: String, _ labels: String, _ histogram: LatencyHistogram
    ) {
        var below: UInt64 = 0
        for bucket in 0..<LatencyHistogram.bucketCount - 1 {
            below += histogram.buckets[bucket]
            guard bucket >= 2, bucket.isMultiple(of: 2) else { continue }
            let bound = Double(UInt64(1) << UInt64(bucket)) / 1e6
            sample("\(name)_bucket", "\(labels),le=\"\(bound)\"", below)
        }
        sample("\(name)_bucket", "\(labels),le=\"+Inf\"", histogram.count)
        let sum = Double(histogram.sumNanoseconds) / 1e9
        text += "\(name)_sum{\(labels)} \(sum)\n"
        sample("\(name)_count", labels, histogram.count)
    }
}
