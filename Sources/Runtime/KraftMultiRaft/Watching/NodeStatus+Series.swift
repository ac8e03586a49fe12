/// The metrics that follow from a node's status. A server renders them for Prometheus. Groups are
/// only counted, never used as labels, so the number of series doesn't grow with the number of
/// groups.
extension NodeStatus {
    package var series: [MetricFamily] { conditions + memorySeries + counters + peerSeries }

    private var conditions: [MetricFamily] {
        let states: [GroupStatus.State] = [.halted, .unrestored, .damaged, .divided]
        let faulty =
            [
                ("leaderless", leaderlessCount),
                ("diverged", groups.count { $0.divergence != nil }),
            ]
            + states.map { state in (state.rawValue, groups.count { $0.state == state }) }
        let held = groups.compactMap(\.snapshot)
        return [
            .init("kraft_groups", "Groups on this node.", groups.count),
            .init("kraft_groups_led", "Groups that this node leads.", groupsLed),
            .init(
                "kraft_groups_troubled", "Groups in trouble on this node.", by: "reason",
                faulty.map { ($0, Double($1)) }),
            .init("kraft_fenced", "1 when the disk failed and the node stopped.", flag: isFenced),
            .init(
                "kraft_founding_conflict", "1 when another node was founded differently.",
                flag: foundingConflict != nil),
            .init(
                "kraft_clock_ahead_seconds",
                "The most that a group's clock is ahead of the wall clocks.",
                (clockLead?.milliseconds ?? 0) / 1_000),
            .init("kraft_log_segments", "Segments of the log in use.", log.segmentCount),
            .init(
                "kraft_log_size_bytes", "Size of the log's files, including prepared ones.",
                log.sizeBytes),
            .init("kraft_snapshots", "Groups with a snapshot on this node.", held.count),
            .init(
                "kraft_snapshot_bytes", "Size of the groups' newest snapshots on this node.",
                held.reduce(0) { $0 + $1.byteCount }),
        ]
            + [DiskCondition.full, .slow, .stalled].map {
                .init(
                    "kraft_disk_\($0.rawValue)",
                    "1 when the disk is \($0.rawValue), and others should lead.", flag: disk == $0)
            }
    }

    private var memorySeries: [MetricFamily] {
        guard let memory else { return [] }
        return [
            .init("kraft_memory_limit_bytes", "The node's memory limit.", memory.limitBytes),
            .init("kraft_memory_resident_bytes", "What the process has.", memory.residentBytes),
            .init("kraft_memory_data_bytes", "What the state machines take.", memory.dataBytes),
            .init(
                "kraft_memory_data_limit_bytes", "What the state machines may take.",
                memory.dataLimitBytes),
            .init(
                "kraft_memory_full", "1 while writes that add data are refused.",
                flag: memory.isFull),
        ]
    }

    private var counters: [MetricFamily] {
        let all: [(String, String, UInt64)] = [
            ("kraft_frames_sent_total", "Frames sent to peers.", metrics.framesSent),
            ("kraft_frames_received_total", "Frames received from peers.", metrics.framesReceived),
            ("kraft_sent_bytes_total", "Bytes sent to peers.", metrics.bytesSent),
            ("kraft_received_bytes_total", "Bytes received from peers.", metrics.bytesReceived),
            (
                "kraft_bad_frames_total", "Connections closed because of invalid data.",
                metrics.badFrames
            ),
            (
                "kraft_handshakes_refused_total", "Connections refused at the handshake.",
                metrics.handshakesRefused
            ),
            ("kraft_log_writes_total", "Synced writes of the shared log.", metrics.logWrites),
            ("kraft_log_written_bytes_total", "Bytes written to the log.", metrics.logBytesWritten),
            (
                "kraft_entries_appended_total", "Entries appended to the log.",
                metrics.entriesAppended
            ),
            ("kraft_proposals_refused_total", "Proposals refused.", metrics.proposalsRefused),
            ("kraft_snapshots_total", "Snapshots taken.", metrics.snapshotsTaken),
            (
                "kraft_snapshots_installed_total", "Snapshots installed from other nodes.",
                metrics.snapshotsInstalled
            ),
            (
                "kraft_snapshot_sent_bytes_total", "Bytes of snapshots sent to peers.",
                metrics.snapshotBytesSent
            ),
            (
                "kraft_snapshot_received_bytes_total", "Bytes of snapshots received from peers.",
                metrics.snapshotBytesReceived
            ),
            (
                "kraft_forwarded_requests_total", "Requests sent on to other nodes.",
                metrics.requestsForwarded
            ),
            (
                "kraft_forwarded_errors_total", "Those that weren't served or answered there.",
                metrics.forwardErrors
            ),
        ]
        return all.map { MetricFamily($0, $1, $2) }
    }

    private var peerSeries: [MetricFamily] {
        func family(_ name: String, _ help: String, _ value: (PeerStatus) -> Double?)
            -> MetricFamily
        {
            MetricFamily(
                name, help, by: "peer",
                peers.filter { !$0.hasLeft }.compactMap { peer in
                    value(peer).map { ("\(peer.node)", $0) }
                })
        }
        return [
            family("kraft_peer_alive", "1 while the peer is alive.") { $0.isAlive ? 1 : 0 },
            family("kraft_peer_connected", "1 while the peer is connected.") {
                $0.isConnected ? 1 : 0
            },
            family("kraft_peer_queued_bytes", "Bytes waiting to be sent to the peer.") {
                Double($0.queuedBytes)
            },
            family("kraft_peer_clock_offset_seconds", "How far the peer's wall clock is ahead.") {
                $0.isAlive ? $0.clockOffsetMilliseconds.map { Double($0) / 1_000 } : nil
            },
        ]
    }
}
