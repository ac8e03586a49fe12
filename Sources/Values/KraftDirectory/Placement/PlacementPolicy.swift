import RaftCore

/// What the cluster should look like, and how fast it may change.
///
/// The directory stores one policy for all groups, and `Placement` follows it. A keyspace can
/// override some settings (`KeyspaceSettings`), and a single group can have its own number of
/// copies.
public struct PlacementPolicy: Hashable, Sendable {
    /// How many replicas a new group gets.
    public var copies = 3

    /// How long a node must be dead before its replicas are replaced. Most nodes come back sooner,
    /// and then have nearly all data already.
    public var replaceAfter = Nanoseconds.seconds(300)
    /// How long replacement waits for a node in maintenance, which is expected to be away.
    public var replaceInMaintenanceAfter = Nanoseconds.seconds(3_600)

    /// The most migrations that a node takes part in at once, as the source or as the target.
    public var migrationsAtOnce = 2
    /// The rate at which each node sends data to migrating replicas. The limit protects the node's
    /// clients. It doesn't apply to replicas that replace lost replicas.
    public var migrationBytesPerSecond: UInt64 = 10 << 20
    /// The lowest rate that may be set. The directory may hold a lower rate from an earlier
    /// release. Nodes then use this rate instead.
    public static let leastMigrationBytesPerSecond: UInt64 = 1 << 20
    /// The message for a rate that may not be set.
    public static let migrationRateFault = "migration_bytes_per_second: 1 MiB to 1 PiB"
    /// How many leaderships a node hands over at once. Where nodes have a thousand replicas or
    /// more, idle groups count only as a fraction.
    public var transfersAtOnce = 16

    /// Whether replicas and leaders move although nothing is wrong, to spread the load.
    public var isBalancing = true
    /// How much heavier than another node a node may be before it gives replicas away, in percent
    /// of the mean weight. Without this tolerance, replicas would follow every change in load.
    public var tolerancePercent = 5

    /// Whether groups are split and merged by size and load.
    public var isDividing = true
    /// A group above this size is split. Two neighbours are merged if together they have less than
    /// a quarter of this size, and are also quiet.
    public var splitSizeBytes: UInt64 = 64 << 20
    /// A group is split if its sustained load exceeds this percentage of a node's mean load.
    public var splitLoadPercent: UInt64 = 25
    /// A group with fewer requests per second is never split for its load. Two neighbours are
    /// merged only if together they get less than a quarter of this rate.
    public var leastSplitLoad: UInt64 = 1_000
    /// How long two neighbours must stay small and quiet before they are merged.
    public var mergeAfter = Nanoseconds.seconds(600)

    /// How much each criterion counts in the choice of a group's leader.
    public var leaderWeights = LeaderWeights()

    /// The limits of the running rebalancing. The directory clears them when that plan ends.
    var rebalanceLimits: RebalanceLimits?

    /// Creates the default policy.
    public init() {}

    /// The weights of a node's score as a group's leader. A higher score is better.
    public struct LeaderWeights: Hashable, Sendable {
        /// Added if the node is in the datacenter of the group's clients.
        public var datacenter = 10
        /// Subtracted for the load of the groups that the node leads, in multiples of the mean.
        public var load = 5
        /// Subtracted for each group that the node leads.
        public var role = 2
        /// Leadership moves to a node that is better by this much.
        public var threshold = 5

        /// Creates the default weights.
        public init() {}
    }
}

extension PlacementPolicy {
    /// A message about the first invalid setting; nil if all settings are valid.
    ///
    /// Stored policies are checked in the same way when they are decoded. A stricter limit would
    /// therefore make an existing directory unreadable.
    public var fault: String? {
        if !(1...Membership.memberLimit / 2).contains(copies) {
            return "copies: 1 to \(Membership.memberLimit / 2)"
        }
        if !(1...64).contains(migrationsAtOnce) { return "migrations_at_once: 1 to 64" }
        if !(1...100_000).contains(transfersAtOnce) { return "transfers_at_once: 1 to 100000" }
        if !(1...1_000).contains(tolerancePercent) { return "tolerance_percent: 1 to 1000" }
        if !(1 << 10...1 << 50).contains(splitSizeBytes) {
            return "split_size_bytes: 1 KiB to 1 PiB"
        }
        if !(1 << 10...1 << 50).contains(migrationBytesPerSecond) {
            return PlacementPolicy.migrationRateFault
        }
        if !(1...1_000).contains(splitLoadPercent) { return "split_load_percent: 1 to 1000" }
        if !(1...1 << 50).contains(leastSplitLoad) { return "least_split_load: 1 or more" }
        let weights = leaderWeights
        for weight in [weights.datacenter, weights.load, weights.role, weights.threshold]
        where !(0...1_000).contains(weight) {
            return "leader_weights: 0 to 1000"
        }
        return nil
    }
}
