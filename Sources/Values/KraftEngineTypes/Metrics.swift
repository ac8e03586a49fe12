import RaftCore

/// Counters of one group on one node since it started.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for (group, metrics) in await kraft.metrics() {
///     let latency = metrics.commitLatency
///     print(group, metrics.commandsApplied, latency.sumNanoseconds / max(1, latency.count))
/// }
/// ```
public struct GroupMetrics: Sendable {
    /// How many commands this replica has applied.
    public var commandsApplied: UInt64 = 0
    /// The total size of those commands.
    public var bytesApplied: UInt64 = 0
    /// The bytes of entries that this node has sent as the leader, counted for each follower.
    package var bytesReplicated: UInt64 = 0
    /// How often this replica has become a candidate.
    public var elections: UInt64 = 0
    /// Open sessions, as far as this node has applied the log.
    public var sessions = 0
    /// Latency from proposal to commit, on the leader.
    public var commitLatency = LatencyHistogram()
    /// Latency from commit to apply, on the leader. One commit in 16 is measured.
    public var applyLatency = LatencyHistogram()
    /// Creates metrics that are all zero.
    public init() {}
}

/// Counts durations in buckets that double in size: bucket i counts durations below 2^i µs.
public struct LatencyHistogram: Sendable {
    /// The number of buckets. The last one also counts all longer durations.
    public static let bucketCount = 26
    /// How many durations fell into each bucket. The counts aren't cumulative.
    public private(set) var buckets: InlineArray<26, UInt64> = .init(repeating: 0)
    /// How many durations were recorded.
    public private(set) var count: UInt64 = 0
    /// The sum of all recorded durations.
    public private(set) var sumNanoseconds: UInt64 = 0

    /// Creates an empty histogram.
    public init() {}

    /// Counts one duration.
    public mutating func record(_ span: Nanoseconds) {
        let microseconds = span.rawValue / 1_000
        let bucket = 64 - microseconds.leadingZeroBitCount
        buckets[min(bucket, LatencyHistogram.bucketCount - 1)] += 1
        count += 1
        sumNanoseconds &+= span.rawValue
    }
}

/// The disk space that the log takes.
public struct LogStatus: Hashable, Sendable {
    /// The number of log files that hold records in use.
    public var segmentCount = 0
    /// The size of all segment files, including those prepared or kept for reuse.
    public var sizeBytes = 0
    /// Creates the status of an empty log.
    public init() {}
}

/// Counters of the whole node since it started.
public struct NodeMetrics: Sendable {
    /// Frames sent to other nodes.
    public var framesSent: UInt64 = 0
    /// Frames received from other nodes.
    public var framesReceived: UInt64 = 0
    /// Bytes sent to other nodes.
    public var bytesSent: UInt64 = 0
    /// Bytes received from other nodes.
    public var bytesReceived: UInt64 = 0
    /// Frames that were malformed, or that a peer should never send.
    public var badFrames: UInt64 = 0
    /// Connections that were refused during their handshake.
    public var handshakesRefused: UInt64 = 0
    /// Writes to the log. One write can carry entries of many groups.
    public var logWrites: UInt64 = 0
    /// Bytes written to the log.
    public var logBytesWritten: UInt64 = 0
    /// Entries appended to the log, of all groups.
    public var entriesAppended: UInt64 = 0
    /// Proposals that were refused, and so had no effect.
    public var proposalsRefused: UInt64 = 0
    /// How often a replica stopped applying: see `Halt`.
    public var groupsHalted: UInt64 = 0
    /// How often a comparison found that replicas differ.
    public var divergences: UInt64 = 0
    /// How often a replay or a comparison could prove neither equality nor a difference.
    package var checksUnproven: UInt64 = 0
    /// Snapshots that this node has taken of its own replicas.
    public var snapshotsTaken: UInt64 = 0
    /// Snapshots from other nodes that this node has installed.
    public var snapshotsInstalled: UInt64 = 0
    /// Bytes of snapshots sent to other nodes.
    public var snapshotBytesSent: UInt64 = 0
    /// Bytes of snapshots received from other nodes.
    public var snapshotBytesReceived: UInt64 = 0
    /// Requests that were forwarded to another node, and how many of them that node didn't serve or
    /// answer.
    public var requestsForwarded: UInt64 = 0
    /// Forwarded requests that the other node couldn't serve, or didn't answer.
    public var forwardErrors: UInt64 = 0
    /// Creates counters that are all zero.
    public init() {}
}
