/// The configuration of a node's process, passed as JSON in its only argument.
struct NodeSetup: Codable, Sendable {
    var node: UInt32
    /// The node removes it if its parent has ended.
    var dataDirectory: String
    var listen: String
    var peers: [UInt32: String]
    var adapters: [AdapterSetup] = []
    /// 0 turns leases off, which is the default.
    var leaseMilliseconds = 0
    /// How long proposals may be gathered. 0, the default, means no longer than the log's own pace.
    var gatherMicroseconds = 0
    /// A node with a datacenter uses automatic placement.
    var datacenter: String?
    /// Members through which the node joins their cluster.
    var join: [String] = []
}

/// A dedicated loop for some groups.
struct AdapterSetup: Codable, Sendable {
    var name: String
    var listen: String
    var peers: [UInt32: String]
}

/// What a group's state machine does besides counting.
struct MachineSetup: Codable, Sendable {
    var stateBytes = 0
    /// The cost of each command, in rounds of a hash that take about 2 ns each.
    var workRounds = 0
}

/// An order from the parent to a node: one line of JSON on standard input, with one answer each.
enum Order: Codable, Sendable {
    /// Creates or opens these groups, on an adapter or on the node's shared loop. Answer: `done`.
    case create(groups: [String], machine: MachineSetup = .init(), adapter: String? = nil)
    /// Waits until all of the node's groups have a leader. Answer: `leading`.
    case awaitLeaders
    /// Makes these groups, which this node leads, keep account of their keys. Answer: `done`.
    case own(groups: [String])
    /// An order about the groups of a keyspace.
    case keyspace(KeyspaceOrder)
    /// Opens the groups of `LedgerLoad`. Answer: `done`.
    case openLedgers
    /// Writes each key of the load once. Answer: `drained`.
    case fillLedger(LedgerLoad)
    /// Like `begin`.
    case beginLedger(LedgerLoad)
    /// Opens the README's keyspace. Answer: `done`.
    case openAccounts(count: Int)
    /// Deposits one unit into each account. Answer: `drained`.
    case fillAccounts
    /// Like `begin`.
    case beginAccounts(AccountLoad.Call, tasks: Range<Int>)
    /// Like `begin`.
    case beginWallets(WalletLoad, fills: Bool)
    case beginSpread(SpreadLoad, tasks: Range<Int>)
    case bank(Bank, BankOrder)
    /// Like `begin`.
    case beginBank(Bank, tasks: Int, transfers: Bool)
    /// Opens a keyspace or the cache. Answer: `done`.
    case openPages(PageStore)
    /// Like `begin`.
    case beginPages(PageLoad)
    /// Waits until the far node is a read replica, and no voter. Answer: `done`.
    case arrangeFarNode
    /// Fails unless that still holds, and this node leads all groups. Answer: `done`.
    case checkFarNode
    /// Opens one of the groups of `WorkerHost`. Answer: `done`.
    case openOnWorker(group: String)
    /// Like `begin`, with this many tasks that propose to such a group.
    case beginOnWorker(group: String, tasks: Int)
    /// Writes these large rows, or writes them again. Answer: `done`.
    case fillRows(Range<Int>)
    /// Reads one row, as of now. Answer: `done`.
    case readRow
    /// Takes over the leadership of these groups. Answer: `done`.
    case lead(groups: [String])
    /// Starts clients, which work until `drain`. Several sets can run at once. Answer: `done`.
    case begin(Workload)
    /// Answer: `mark`. With `isStart`, latencies are counted from here.
    case mark(isStart: Bool)
    /// Stops the clients. Answer: `drained`.
    case drain
    /// Answer: `replicas`.
    case look(groups: [String])
    /// Records from now on when this node becomes the leader of each of these groups. Answer:
    /// `done`.
    case watch(groups: [String])
    /// Answer: `leading`, with the number of watched groups that this node now leads.
    case ledCount
    /// Answer: `clocks`, when it became the leader of each of those.
    case ledClocks
    /// Answer: `done`.
    case tenants(TenantLoad)
    /// Answer: `done`.
    case tenantCalls(TenantCalls)
    /// Starts a `KraftServer`. Answer: `done`, when it listens.
    case serve(http: String)
    /// Answer: `usage`. Unlike a mark, it visits no group.
    case usage
    /// Answer: `leading`, with the number of this node's replicas.
    case replicaCount
    /// Ends the process. No answer.
    case quit
}

/// A node's answer: one line of JSON on standard output.
enum Answer: Codable, Sendable {
    /// Sent once, without an order: the node listens.
    case ready
    case done
    case leading(groups: Int)
    case mark(Mark)
    case usage(ProcessUsage)
    case drained([ClientTally])
    case replicas([ReplicaTally])
    /// On the monotonic clock, which all processes of a machine share.
    case clocks([UInt64])
    /// When the load began, on the same clock.
    case began(UInt64)
    case timeline(Timeline)
    case failed(String)
}

/// The work of the clients in one process.
struct Workload: Codable, Sendable {
    var groups: [String]
    /// The number of requests in flight in each group, in the groups' order; empty in an open loop.
    var inFlight: [Int]
    var payloadSizeBytes: Int
    var clients: ClientKind
    /// The number of commands per call of async clients.
    var batch: Int
    /// Set for an open loop instead of closed ones.
    var offer: Offer?
    /// Set for reads instead of writes.
    var reads: Reads?
    /// False for a load that only disturbs others. Its latencies aren't counted.
    var isMeasured = true
    /// Whether writes on the loop say by which epoch their group was chosen.
    var isRouted = false

    /// The load that an open loop offers to this node, whether or not it can be served.
    struct Offer: Codable, Sendable {
        var perSecond: Double
        /// The weights of the groups, in their order.
        var weights: [Double]
    }

    struct Reads: Codable, Sendable {
        var level: ReadLevel
        /// The writes that each group had acknowledged earlier. A read that sees fewer is stale.
        var minimumCounts: [UInt64]
    }

    init(
        groups: [String], inFlight: [Int], payloadSizeBytes: Int, clients: ClientKind,
        batch: Int = 1, offer: Offer? = nil, reads: Reads? = nil
    ) {
        self.groups = groups
        self.inFlight = inFlight
        self.payloadSizeBytes = payloadSizeBytes
        self.clients = clients
        self.batch = batch
        self.offer = offer
        self.reads = reads
    }

    /// The part of the workload for some of its groups.
    func part(_ places: [Int]) -> Workload {
        var part = self
        part.groups = places.map { groups[$0] }
        if !inFlight.isEmpty { part.inFlight = places.map { inFlight[$0] } }
        if let offer {
            let weights = places.map { offer.weights[$0] }
            let share =
                weights.reduce(0, +) / max(offer.weights.reduce(0, +), .leastNonzeroMagnitude)
            part.offer = Offer(perSecond: offer.perSecond * share, weights: weights)
        }
        if let reads { part.reads?.minimumCounts = places.map { reads.minimumCounts[$0] } }
        return part
    }

    /// Closed loops of writes on the node's loop, with the same load for all groups.
    init(groups: [String], inFlight: Int, payloadSizeBytes: Int) {
        self.init(
            groups: groups, inFlight: groups.map { _ in inFlight },
            payloadSizeBytes: payloadSizeBytes, clients: .loop)
    }
}

/// What the clients of one group observed, from start to end.
struct ClientTally: Codable, Sendable {
    var group: String
    var acknowledged = Checksum()
    /// Writes that were neither acknowledged nor refused. Each may have been applied once.
    var unknownCount: UInt64 = 0
    var refusedCount: UInt64 = 0
    /// Answered reads, and how many of them missed a write that was acknowledged earlier.
    var readCount: UInt64 = 0
    var staleCount: UInt64 = 0

    init(group: String) { self.group = group }
}

/// The content of one replica of a group.
struct ReplicaTally: Codable, Sendable {
    var group: String
    var applied: Checksum
    /// Commands whose bytes differ from what a client proposed.
    var damagedCount: UInt64
    var digest: UInt64
    var appliedIndex: UInt64
    /// Why the replica can't be queried now. If set, the other fields mean nothing.
    var blockingReason: String?

    /// A replica that can't be queried now.
    init(group: String, blockingReason: String) {
        self.group = group
        self.blockingReason = blockingReason
        applied = Checksum()
        (damagedCount, digest, appliedIndex) = (0, 0, 0)
    }

    init(
        group: String, applied: Checksum, damagedCount: UInt64, digest: UInt64,
        appliedIndex: UInt64
    ) {
        self.group = group
        self.applied = applied
        self.damagedCount = damagedCount
        self.digest = digest
        self.appliedIndex = appliedIndex
    }
}

/// A checksum of a set of commands that doesn't depend on their order.
struct Checksum: Codable, Sendable, Hashable {
    var count: UInt64 = 0
    var sum: UInt64 = 0

    @inline(__always)
    mutating func add(_ sequence: UInt64) {
        count &+= 1
        sum &+= Checksum.mix(sequence)
    }

    static func += (a: inout Checksum, b: Checksum) {
        a.count &+= b.count
        a.sum &+= b.sum
    }

    /// The finaliser of splitmix64: close values end up far apart.
    @inline(__always)
    static func mix(_ value: UInt64) -> UInt64 {
        var z = value &+ 0x9E37_79B9_7F4A_7C15
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return z ^ (z >> 31)
    }
}
