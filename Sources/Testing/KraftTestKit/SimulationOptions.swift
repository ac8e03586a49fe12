import KraftEngine
import RaftCore

/// What the simulated world is like, and how its nodes are configured.
///
/// The defaults are a quiet data centre: small delays, clocks that agree in rate, a healthy disk.
/// Delays of type `UInt64` are in nanoseconds, and each one is drawn from its range.
public struct SimulationOptions: Sendable {
    /// How the simulated network behaves.
    public var network = Network()
    /// How the simulated disks behave.
    public var disk = Disk()
    /// How the nodes' simulated clocks behave.
    public var clock = Clock()
    /// How events are batched before an engine ends its turn.
    public var turns = Turns()
    /// Which checks the simulation runs.
    public var checks = Checks()
    /// How the simulation runs the state machines.
    public var machines = Machines()
    /// Settings of every node's engine.
    public var timing = EngineConfiguration.Timing()
    /// The limits of every node's log. The default sizes are smaller than in production.
    public var log = EngineConfiguration.LogLimits()
    /// The limits of every node's engine. By default, a command may have 32 KiB.
    public var limits = EngineConfiguration.Limits()
    /// Every node's snapshot settings. By default, a chunk has 4 KiB.
    public var snapshots = EngineConfiguration.Snapshots()

    /// How many nodes are the groups' first voters, counted from node 1; nil means all. The others
    /// wait until a group adds them.
    public var firstVoters: Int?
    /// The newest format that the nodes read. A new cluster begins in it.
    package var newestFormat: FormatVersion = .newest
    /// The nodes begin with a version of Kraft that reads only the oldest format. When they restart,
    /// they are upgraded to one that reads `newestFormat`.
    package var beginsWithOldestFormat = false
    /// How many nodes found the cluster, counted from node 1; nil means all. The others are spare.
    package var founderCount: Int?
    package var foundingRule: FoundingRule = .atOnce
    /// The nodes that a starting node asks for the others. If nil, only joining nodes ask, and they ask all.
    package var seeds: [NodeID]?
    /// What the founders are told about the cluster's beginning.
    package var founding = Founding.unknown
    package var retention = Retention()
    /// The datacenter of each node of a `SimulatedCluster`, from node 1 on, repeated if there are more
    /// nodes. If it is empty, the seed draws one to three datacenters.
    public var datacenters: [String] = []

    static let nodeCounts: ClosedRange<Int> = 1...128
    static let groupLimit: Int = 10_000

    /// Creates the default options, with small log segments, commands and snapshot chunks.
    public init() {
        // Segments are in memory here. Small ones are sufficient, and are rotated often.
        log.segmentSizeBytes = 256 << 10
        log.cacheSizeBytes = 128 << 10
        log.batchSizeBytes = 64 << 10
        limits.commandSizeBytes = 32 << 10
        limits.appendSizeBytes = 16 << 10
        snapshots.chunkSizeBytes = 4 << 10
    }

    /// Lets the directory of a large cluster list `groupLimit` groups in one command.
    package mutating func fit(nodeCount: Int) {
        guard nodeCount > 9 else { return }
        limits.commandSizeBytes = 512 << 10
        log.segmentSizeBytes = 2 << 20
    }

    /// The delays, buffers and faults of the simulated network. Plain times are nanoseconds.
    public struct Network: Sendable {
        /// The delay in one direction, drawn for each portion (the bytes that arrive together). A
        /// stream still stays in order.
        public var delay: ClosedRange<UInt64> = 50_000...500_000
        /// Of 1,000 portions, how many take ten to a hundred times as long.
        public var spikePermille = 0
        /// Of 1,000 dialled connections, how many are refused.
        public var refusePermille = 0
        /// How many bytes a connection holds in one direction before the sender must wait.
        public var socketBufferBytes = 256 << 10
        /// How a block is cut into the portions that the receiver sees.
        public var portions = Portions.mixed
        /// How long a dialled connection may hang before the dialler is told that it failed.
        public var connectTimeout = Nanoseconds.seconds(2)
        /// How many bytes from the start of each stream are kept for `repeatOldBytes`.
        public var keptBytes = 0

        /// How the bytes that are sent are cut up on their way.
        public enum Portions: Sendable, CaseIterable {
            /// Each block arrives in one piece.
            case whole
            /// Blocks arrive whole or in pieces, at random.
            case mixed
            /// Blocks arrive in many small pieces.
            case tiny
        }
        /// Creates the default settings of the network.
        public init() {}
    }

    /// The delays and faults of the simulated disks. Plain times are nanoseconds.
    public struct Disk: Sendable {
        /// From the start of a write until the bytes are in the page cache.
        public var writeDelay: ClosedRange<UInt64> = 5_000...50_000
        /// From the moment the bytes are in the page cache until the sync has ended.
        public var syncDelay: ClosedRange<UInt64> = 100_000...2_000_000
        /// How long a read takes.
        public var readDelay: ClosedRange<UInt64> = 10_000...500_000
        /// How long it takes to create a log segment.
        public var prepareDelay: ClosedRange<UInt64> = 200_000...20_000_000
        /// How long it takes to write a snapshot, and to restore one.
        public var snapshotDelay: ClosedRange<UInt64> = 500_000...20_000_000
        /// The size of each node's disk.
        public var sizeBytes = Int.max
        /// Of 1,000 syncs, how many take 100 to 700 ms longer.
        public var stallPermille = 0
        /// Of 1,000,000 writes, how many fail.
        public var failurePerMillion = 0
        /// Creates the default settings of the disks.
        public init() {}
    }

    /// How inexact the simulated clocks are. Plain times are nanoseconds.
    public struct Clock: Sendable {
        /// By how much a node's clock may run too fast or too slow; at most 10.
        public var skewPercent = 0
        /// How late a tick may come.
        public var tickLateness: ClosedRange<UInt64> = 0...1_000_000
        /// Creates the default settings of the clocks.
        public init() {}
    }

    /// How events are batched. A turn is the events that an engine gets before one `endTurn`.
    public struct Turns: Sendable {
        /// Of 1,000 turns, how many stay open for further events after the first.
        public var sharePermille = 500
        /// How long such a turn stays open.
        public var span: ClosedRange<UInt64> = 1_000...200_000
        /// Creates the default settings of the turns.
        public init() {}
    }

    /// Where state machines run, and how slow and unreliable they are when a worker runs them.
    public struct Machines: Sendable {
        /// Runs the state machine off the event loop or on disk, even if its type doesn't ask for
        /// that. Set it before the simulation begins.
        public var place = Place.declared
        /// How long a worker takes for a run of commands.
        public var delay: ClosedRange<UInt64> = 20_000...3_000_000
        /// Of 1,000 runs, how many take 100 to 500 ms.
        public var stallPermille = 0
        /// Of 1,000,000 uses of a machine on disk, how many fail. See `Simulation.failMachine`.
        public var failurePerMillion = 0
        /// Of 1,000 folders that a machine on disk opens after a restart, how many fail to open.
        package var openFailurePermille = 0
        /// Whether a machine on the loop waits for a worker before it divides: see `DivisionOffer`.
        package var preparesDivisions: Bool = false

        /// Where the simulator runs a state machine.
        public enum Place: Sendable {
            /// Where the machine's type asks to run.
            case declared
            /// On a worker, even if the machine's type doesn't ask for one.
            case offLoop
            /// After a crash the machine has the state that it persisted last. The simulator keeps
            /// that as a snapshot, and calls neither `open` nor `persist`.
            case onDisk
        }
        /// Creates the default settings of the state machines.
        public init() {}
    }

    /// What the invariant checkers may assume, and how often the expensive checks run.
    public struct Checks: Sendable {
        /// No two proposals have equal commands, so that each effect can be traced to its proposal.
        /// A refused command must then never be applied, and no command twice.
        public var commandsAreUnique = false
        /// How many turns pass between checks of all nodes' durable disks. They are also checked
        /// after each power cut.
        public var turnsPerInspection = 256
        /// How many turns pass between comparisons of the logs of each pair of nodes.
        public var turnsPerLogMatch = 64
        /// Whether a test on a `SimulatedCluster` is followed by a split, snapshots and a restart of
        /// all nodes. Turn it off for a test that leaves a keyspace broken on purpose.
        public var endsWithRestart: Bool = true
        /// Creates the default settings of the checks.
        public init() {}
    }
}
