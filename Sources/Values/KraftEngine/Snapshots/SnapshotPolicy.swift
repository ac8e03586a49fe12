import RaftCore

/// When a replica takes a snapshot and compacts its log.
///
/// <!-- snippet: var options: GroupOptions -->
/// ```swift
/// var policy = SnapshotPolicy()
/// policy.interval = .seconds(3_600)
/// options.snapshots = policy
/// ```
public struct SnapshotPolicy: Hashable, Sendable {
    /// After this many entries, or bytes of them, since the last snapshot. At least 1.
    public var entryLimit: Int
    public var sizeLimitBytes: Int
    var sizeFloorBytes: Int
    /// After this long since the last snapshot, if there are new entries. Zero: never.
    public var interval: Nanoseconds

    /// The defaults of `EngineConfiguration.Snapshots`.
    public init() { self.init(EngineConfiguration.Snapshots()) }

    @inline(__always)
    init(_ limits: EngineConfiguration.Snapshots) {
        entryLimit = limits.entryLimit
        sizeLimitBytes = limits.sizeLimitBytes
        sizeFloorBytes = limits.sizeFloorBytes
        interval = limits.interval
    }
}

extension Engine {
    /// Sets a group's own policy on this node. Nil: use the configuration's.
    public mutating func setSnapshotPolicy(_ slot: GroupSlot, _ policy: SnapshotPolicy?) {
        guard groups.isLive(slot) else { return }
        var policy = policy
        if policy == nil, groups[slot].machine == .onDisk {
            // Persisting costs only what has changed, and a restart must apply the rest again.
            var own = SnapshotPolicy(configuration.snapshots)
            own.sizeLimitBytes = min(own.sizeLimitBytes, 16 << 20)
            policy = own
        }
        groups[slot].setSnapshotPolicy(policy)
        considerCapture(slot)
        touch(slot)
    }

    /// Asked several times for each group that does something.
    @inline(__always)
    func snapshotPolicy(of slot: GroupSlot) -> SnapshotPolicy {
        groups[slot].snapshotPolicy ?? SnapshotPolicy(configuration.snapshots)
    }
}
