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
    /// A snapshot is due after this many entries since the last snapshot. At least 1.
    /// Unless you set it, they must also be as large as that snapshot.
    public var entryLimit: Int { didSet { isEntryLimitChosen = true } }
    private(set) var isEntryLimitChosen: Bool
    /// A snapshot is due after this many bytes of entries since the last snapshot. At least 1.
    public var sizeLimitBytes: Int
    /// From this many bytes on, a snapshot is due once the entries are larger than the last one.
    var sizeFloorBytes: Int
    /// A snapshot is due this long after the last one, if entries were applied since. Zero: never.
    public var interval: Nanoseconds

    /// The defaults of `EngineConfiguration.Snapshots`.
    public init() { self.init(EngineConfiguration.Snapshots()) }

    @inline(__always)
    init(_ limits: EngineConfiguration.Snapshots) {
        entryLimit = limits.entryLimit
        isEntryLimitChosen = limits.isEntryLimitChosen
        sizeLimitBytes = limits.sizeLimitBytes
        sizeFloorBytes = limits.sizeFloorBytes
        interval = limits.interval
    }
}

extension Engine {
    /// Sets a group's own policy on this node. Nil: use the configuration's.
    package mutating func setSnapshotPolicy(_ slot: GroupSlot, _ policy: SnapshotPolicy?) {
        guard groups.isLive(slot) else { return }
        var policy = policy
        if policy == nil, groups[slot].machine == .onDisk {
            // A machine that keeps its state on disk gets a lower limit. Its snapshots cost only
            // what has changed, and a restart must apply everything after the last one again.
            var own = SnapshotPolicy(configuration.snapshots)
            own.sizeLimitBytes = min(own.sizeLimitBytes, 16 << 20)
            policy = own
        } else if policy == nil, name(of: slot).isInternal {
            // The directory's small entries take long to apply, and a node waits for them when it starts.
            var own = SnapshotPolicy(configuration.snapshots)
            own.sizeFloorBytes = min(own.sizeFloorBytes, 128 << 10)
            policy = own
        }
        groups[slot].setSnapshotPolicy(policy)
        considerCapture(slot)
        touch(slot)
    }

    /// The group's own policy, or the configuration's. This is on the hot path.
    @inline(__always)
    func snapshotPolicy(of slot: GroupSlot) -> SnapshotPolicy {
        groups[slot].snapshotPolicy ?? SnapshotPolicy(configuration.snapshots)
    }
}
