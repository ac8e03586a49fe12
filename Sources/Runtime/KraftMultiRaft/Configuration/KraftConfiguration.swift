import KraftLoop
import Logging

/// The configuration of a node. Everything but the arguments of `init` has a default.
///
/// <!-- snippet: let certificates: TLSCertificates -->
/// ```swift
/// var configuration = KraftConfiguration(
///     node: 1, dataDirectory: "/var/lib/flags", listen: "10.0.0.1:7101",
///     peers: [1: "10.0.0.1:7101", 2: "10.0.0.2:7101", 3: "10.0.0.3:7101"])
/// configuration.clusterID = "flags"
/// configuration.tls = certificates
/// ```
public struct KraftConfiguration: Sendable {
    /// The id of this node, from 1. The data on disk must belong to the same node.
    public var node: NodeID
    /// The folder for everything that the node stores. Created if it doesn't exist.
    public var dataDirectory: String
    /// Where the peer port listens: `host:port` with an IPv4 or `[IPv6]` address, or a name of this
    /// machine. Port 0 picks a free one. Beyond loopback it needs `tls`, or `isInsecure`.
    public var listen: String
    /// The nodes of the cluster and the addresses at which this node dials them. An entry for this
    /// node itself is the address at which others reach it, and is never dialled.
    public var peers: [NodeID: String]
    /// Peer addresses of a cluster to join. They are asked in turn while this node knows no peers,
    /// neither from `peers` nor from its data folder.
    public var join: [String] = []
    /// Like `join`, for a founder that may have to find the others at new addresses.
    package var seeds: [String] = []
    /// How many copies the key-value store is founded with; nil for one on each first voter.
    package var foundingCopies: Int?
    /// See `EngineConfiguration.firstGroups`.
    package var firstGroups: Set<GroupName> = []
    /// How the cluster is founded, if the data folder is new. Nodes that were founded differently
    /// refuse each other, so that no two parts of a cluster hold different data. Nil means all
    /// nodes in `peers`, or `unknown` if there are none or the node is to `join` a cluster. With
    /// nil, a new node also adopts the founding of a cluster that has added it.
    public var founding: Founding?
    /// If set, a cluster begins only when `initializeCluster` is called on one of its nodes, and
    /// `createGroup` waits for that. Otherwise it also begins when all its first nodes have met
    /// with unused data folders.
    public var awaitsInitialization = false
    /// Who decides which nodes hold and lead the groups of keyspaces. Must be the same on all
    /// nodes.
    public var placement = Placement.manual
    /// Where the node is: 1 to 64 of `A-Z a-z 0-9 . _ -`. Automatic placement spreads the replicas
    /// of each group over as many datacenters as it can.
    public var datacenter: String?
    /// Makes the state machines of groups that add this node while it runs. If nil, such a group
    /// stores entries and votes here, but applies nothing until `createGroup` provides its machine.
    public var machines: MachineProvider?
    /// Nodes with another cluster id are refused at the handshake. 1 to 128 bytes.
    public var clusterID = "kraft"
    /// The address that other nodes are given for this one. If nil, its entry in `peers`, or else
    /// the address on which it listens.
    public var advertise: String?
    /// Where programs outside the cluster reach this node's keyspaces with `KraftClient`: an
    /// address like `listen`. The node listens there once it has opened a keyspace. Nil, the
    /// default, opens no such port.
    ///
    /// Beyond loopback it needs a `gate`, or `isInsecure`.
    public var clientListen: String?
    /// The address that clients are given for this node. If nil, the address on which the node
    /// listens for clients.
    public var clientAdvertise: String?
    /// Information for other nodes, such as the address of this server's HTTP port. It is sent to
    /// every peer that connects, and shown in its `PeerStatus`. At most 256 bytes.
    public var info = ""
    /// Encrypts all ports, also those of a server, and lets only nodes with a certificate connect
    /// as peers. The product `KraftTLS` makes one.
    public var tls: TLSCertificates?
    /// Ports that take plain connections too: `peer`, `client`, `http`, or the name of a service's
    /// port. With `peer`, this node also dials without TLS if the other one has none.
    public var tlsOptional: Set<String> = []
    /// Decides on the requests of clients, on all ports. Nil allows everything.
    public var gate: AccessGate?
    /// Lets ports listen beyond loopback without protection: the peer port without `tls`, and the
    /// others without a `gate`. Whoever reaches such a port can read and change everything.
    public var isInsecure: Bool = false
    /// The logger that receives the node's diagnostic messages.
    public var logger = Logger(label: "kraft")
    /// The timeouts and intervals of elections, heartbeats and connections.
    public var timing = EngineConfiguration.Timing()
    /// The sizes of the log's segments, cache and write batches.
    public var log = EngineConfiguration.LogLimits()
    /// How log writes reach the disk.
    public var diskIO: DiskIO = .automatic
    /// The engine's limits, such as the largest size of a command.
    public var limits = EngineConfiguration.Limits()
    /// When groups replace their logs with snapshots, and how snapshots move between nodes.
    public var snapshots = EngineConfiguration.Snapshots()
    /// How fast this node writes snapshots of its own state, in bytes per second for all of them
    /// together. Limited because the log needs the disk too. Nil means as fast as the disk allows.
    public var snapshotWriteBytesPerSecond: Int? = 64 << 20
    /// How much memory the process may use, at least 64 MiB. Near it, commands that add data to a
    /// group on this node fail with `full`: see `StateMachine.addsData`. Nil, the default, means no
    /// limit.
    public var maxMemoryBytes: Int?
    /// How much memory each adapter keeps for the latest changes of all its keyspaces. A reader that
    /// falls further behind gets a reset. Nil means 32 MiB, or a 32nd of `maxMemoryBytes` if that is
    /// less.
    public var changeHistoryBytes: Int?
    /// Whether the key-value store may evict keys at the memory limit, instead of refusing writes.
    package var evicts = false
    /// The default timeout of requests. Above zero.
    public var requestTimeout: Duration = .seconds(5)
    /// Calls to keyspaces that take this long are candidates for the node's list of slow requests.
    public var slowRequestThreshold: Duration = .milliseconds(10)
    /// The share of the calls to keyspaces outside any trace that begin a trace, from 0 to 1.
    public var traceShare: Double = 0
    /// How many requests of this process, and how many bytes, may wait for the loop. Further ones
    /// fail with `overloaded`.
    public var submissionLimit = 262_144
    /// How many bytes of this process's requests may wait for the loop. See `submissionLimit`.
    public var submissionSizeLimitBytes = 64 << 20
    /// The limit of inbound connections of each port. Further ones are closed on arrival, and so
    /// are those that would take the process's last file descriptors.
    public var inboundConnectionLimit = 1_024
    /// Makes a new transport between nodes, each time that it is called. Nil means TCP on the node's
    /// own event loop.
    public var makeTransport: (@Sendable () -> any Transport)?
    /// Dedicated event loops for some groups. All other groups share one.
    public var adapters: [Adapter] = []

    /// How streams between nodes are cut into frames. Must be the same on all nodes.
    public var wireFormat: any WireFormat = StandardWireFormat()

    /// Creates a node's configuration, with defaults for all other settings.
    ///
    /// - Parameter dataDirectory: The folder in which the node stores its data.
    /// - Parameter listen: The address on which the node listens for other nodes.
    /// - Parameter peers: The addresses of the cluster's first nodes.
    public init(
        node: NodeID, dataDirectory: String, listen: String, peers: [NodeID: String] = [:]
    ) {
        self.node = node
        self.dataDirectory = dataDirectory
        self.listen = listen
        self.peers = peers
    }

    /// Makes a configuration with a choice of placement, for a cluster that may grow. The first
    /// nodes name each other in `peers`, and later nodes name some of the members in `join`.
    public init(
        node: NodeID, dataDirectory: String, listen: String, peers: [NodeID: String] = [:],
        join: [String] = [], placement: Placement
    ) {
        self.init(node: node, dataDirectory: dataDirectory, listen: listen, peers: peers)
        (self.join, self.placement) = (join, placement)
    }

    /// A way to write the log. All ways are equally durable.
    public struct DiskIO: Hashable, Sendable {
        private let name: String

        /// The loop hands writes to the kernel, where the system allows that. Otherwise like
        /// `threads`.
        public static let automatic = DiskIO(name: "automatic")
        /// The thread pool. That costs more CPU, but the loop goes on even while the file system is
        /// frozen.
        public static let threads = DiskIO(name: "threads")
    }

    /// Who decides which nodes hold and lead groups.
    public struct Placement: Hashable, Sendable {
        private let name: String

        /// The program decides, with `voters` and `KraftCluster.changeMembers`.
        public static let manual = Placement(name: "manual")
        /// The cluster decides. It spreads replicas and leaders, replaces those of dead nodes, and
        /// splits and merges groups. Its first nodes keep a directory for that, in the group
        /// `kraft.directory`.
        public static let automatic = Placement(name: "automatic")
        /// The node follows the others: it uses automatic placement if a peer announces a
        /// directory, but never creates a directory itself.
        package static let asOthers = Placement(name: "asOthers")
    }
}
