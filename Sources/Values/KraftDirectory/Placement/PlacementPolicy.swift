import RaftCore

/// What the cluster should look like, and how fast it may change.
///
/// The directory stores one policy for all groups. A group's number of copies can be set for it alone.
public struct PlacementPolicy: Hashable, Sendable {
    /// How many replicas a new group gets.
    public var copies = 3

    /// How long a node must be dead before its replicas are replaced. Most nodes come back sooner, and
    /// then have nearly all data already.
    public var replaceAfter = Nanoseconds.seconds(300)
    /// The same for a node in maintenance, which is expected to be away.
    public var replaceInMaintenanceAfter = Nanoseconds.seconds(3_600)

    /// In how many migrations a node takes part at once, as the source or as the target.
    public var migrationsAtOnce = 2
    /// How much data each node sends to replicas that move, so that its clients notice little. New replicas in
    /// the place of lost ones aren't held up.
    public var migrationBytesPerSecond: UInt64 = 10 << 20
    /// The lowest rate that may be set. Older versions accepted lower ones, so the directory may have stored one.
    /// Nodes then use this rate instead.
    public static let leastMigrationBytesPerSecond: UInt64 = 1 << 20
    /// The message for a rate that may not be set.
    public static let migrationRateFault = "migration_bytes_per_second: 1 MiB to 1 PiB"
    /// How many leaderships a node hands over at once. Where nodes have a thousand replicas or more, idle groups count
    /// only as a fraction.
    public var transfersAtOnce = 16

    /// Whether replicas and leaders move although nothing is wrong, to spread the load.
    public var isBalancing = true
    /// How much heavier than another a node may be, in percent of the mean, before it gives replicas
    /// away. Loads change all the time; without this, replicas would follow them.
    public var tolerancePercent = 5

    /// Whether groups are split and merged by size and load.
    public var isDividing = true
    /// A larger group is split. Two neighbours that have less than a quarter of it are merged.
    public var splitSizeBytes: UInt64 = 64 << 20
    /// A group with a greater share of a node's mean load is split.
    public var splitLoadPercent: UInt64 = 25
    /// No group with fewer requests per second is split for its load. Two neighbours that together get
    /// less than a quarter of it are merged.
    public var leastSplitLoad: UInt64 = 1_000
    /// How long neighbours must have so little data and load before they are merged.
    public var mergeAfter = Nanoseconds.seconds(600)

    public var leaderWeights = LeaderWeights()

    public init() {}

    /// How good a leader a node would be: the higher the score, the better.
    public struct LeaderWeights: Hashable, Sendable {
        /// Added if the node is in the datacenter of the group's clients.
        public var datacenter = 10
        /// Subtracted for the load of the groups that the node leads, in multiples of the mean.
        public var load = 5
        /// Subtracted for each group that the node leads.
        public var role = 2
        /// Leadership moves to a node that is better by this much.
        public var threshold = 5

        public init() {}
    }
}

extension PlacementPolicy {
    /// The first setting that makes no sense; nil if all do. Also checks what the directory has stored: a stricter
    /// limit would make that unreadable.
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
