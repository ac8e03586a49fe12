import KraftDirectory
import Logging
import Synchronization

/// The part of a node's configuration on which opening and placement depend. `KraftConfiguration`
/// explains the settings.
package struct ControlConfiguration: Sendable {
    package enum Placement: Sendable { case manual, automatic, asOthers }

    package var node: NodeID
    package var clusterID: String
    package var logger: Logger = Logger(label: "kraft")
    /// Reads the wall clock.
    package var unixMilliseconds: @Sendable () -> UInt64
    package var requestTimeout: Duration = .seconds(5)
    package var electionTimeout: Duration = .seconds(1)
    package var placement: Placement = .manual
    package var datacenter: String?
    /// The nodes that are to found the cluster.
    package var founders: [NodeID] = []
    /// Whether the node is to join a cluster.
    package var joins: Bool = false
    package var hasSeeds: Bool = false
    package var awaitsInitialization: Bool = false
    package var hasGate: Bool = false
    package var slowRequestThreshold: Duration = .milliseconds(10)
    package var traceShare: Double = 0
    /// The first nodes of the cluster hold the directory, up to this many.
    package var directoryVoterLimit: Int = 5
    /// How many copies the cluster is founded with; nil for one on each first voter.
    package var foundingCopies: Int?
    /// How many times faster than the node's clock that of placement runs. A simulation raises it,
    /// so that it needn't run for minutes to reach a plan's deadline.
    package var placementSpeed: UInt64 = 1
    /// A simulation shortens it, so that a small cluster works as a large one does.
    package var patrol = Patrol()
    package var retention = Retention()
    package var sliceSizeBytes: Int = SlicedMove.sliceSizeBytes

    package init(
        node: NodeID, clusterID: String, unixMilliseconds: @escaping @Sendable () -> UInt64
    ) {
        (self.node, self.clusterID, self.unixMilliseconds) = (node, clusterID, unixMilliseconds)
    }

    package static let datacenterRule = "datacenter: 1 to 64 of A-Z a-z 0-9 . _ -"

    package static func isDatacenter(_ text: String) -> Bool {
        (1...64).contains(text.count)
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }
}

/// All that this module keeps in a node's memory. A host makes one, and calls `start` and `stop`.
package final class NodeControl: Sendable {
    let configuration: ControlConfiguration
    package let keyspaces: Keyspaces
    let agent: DirectoryAgent
    let ownPlans: OwnPlans
    let refill = RefillWatch()
    let alerts = GroupAlerts()
    /// How many reports the last explanation on this node has missed, and until when metrics show that.
    let missingReports = Mutex<(count: Int, end: ContinuousClock.Instant)?>(nil)
    /// The warnings about unprotected ports that a server has opened on this node.
    package let serverExposures = Mutex<[String]>([])
    let borders = BorderWatch()
    let unreachable = UnreachableGroups()
    let soleVoters = SoleVoterGroups()
    let deletions = LocalDeletions()
    let firstUses: FirstUseAttempts = FirstUseAttempts()
    let families: FamilyRegistry = FamilyRegistry()
    let writeRates = WriteRates()
    /// Set while this node rebuilds the directory.
    let isRebuilding = Atomic<Bool>(false)
    let lockKeyspace: LockKeyspace = LockKeyspace()
    private let rareRequests: RareRequests = RareRequests()

    package init(_ configuration: ControlConfiguration) {
        self.configuration = configuration
        agent = DirectoryAgent(
            speed: configuration.placementSpeed, patrol: configuration.patrol,
            retention: configuration.retention)
        ownPlans = OwnPlans(configuration.unixMilliseconds)
        keyspaces = Keyspaces(
            slowThreshold: configuration.slowRequestThreshold,
            sampledShare: configuration.traceShare, serve: rareRequests.serve)
    }

    package var startUnixMilliseconds: UInt64 { ownPlans.firstNumber }

    /// Marks the routing tables of this node. Only its identity is used.
    package var tableOwner: any AnyObject & Sendable { rareRequests }

    /// Makes the state machine of the directory, when its leader adds this node.
    package var directoryProvider: MachineProvider? {
        configuration.placement == .manual
            ? nil : MachineProvider { $0 == .directory ? Directory() : nil }
    }

    /// Call this before the node has any connections.
    package func belong(to host: any ClusterHost) { rareRequests.belong(to: host) }

    /// Call this when the host's adapters are running.
    package func start(_ host: any ClusterHost) async {
        await host.watchForLocks()
        if configuration.placement != .manual { agent.start(host) }
    }

    package func stop() {
        agent.stop()
        refill.stop()
        alerts.stop()
        lockKeyspace.close()
    }
}

/// The adapters of a running node. An adapter is an event loop with its own log and connections. A
/// node has one shared adapter, and may have dedicated ones.
package final class NodeAdapters: Sendable {
    /// The shared adapter, then the dedicated ones.
    let all: [AdapterControl]
    /// The node founds no cluster before this time, so that peers that remember it can object.
    let listensUntil: ContinuousClock.Instant
    private let index: @Sendable (GroupName) throws(KraftError) -> Int
    private let isBegun: Atomic<Bool> = Atomic(false)
    /// Whether a task waits for the cluster to begin.
    let isWatched: Atomic<Bool> = Atomic(false)
    /// Whether `initializeCluster` has founded the cluster on this node.
    let wasInitialized: Atomic<Bool> = Atomic(false)

    /// - Parameter index: The adapter that a group is on; 0 if the group isn't here.
    package init(
        _ all: [AdapterControl], listeningTime: Duration,
        index: @escaping @Sendable (GroupName) throws(KraftError) -> Int
    ) {
        (self.all, self.index, listensUntil) = (all, index, Environment.now + listeningTime)
    }

    var shared: AdapterControl { all[0] }

    func adapter(of group: GroupName) throws(KraftError) -> AdapterControl { all[try index(group)] }

    /// The adapter with this name; nil is the shared one. Throws `badRequest` if there is none.
    package func adapter(named name: String?) throws(KraftError) -> AdapterControl {
        guard let adapter = all.first(where: { $0.name == name }) else {
            throw KraftError(.badRequest, "adapter: this node has none called '\(name ?? "")'")
        }
        return adapter
    }

    /// The result of `body` on each adapter's loop, in their order; nil if the node has ended.
    func run<Value: Sendable>(_ body: @escaping @Sendable (AdapterControl) -> Value) async
        -> [Value]?
    {
        var values: [Value] = []
        for adapter in all {
            guard let value = await adapter.run(body) else { return nil }
            values.append(value)
        }
        return values
    }

    func inspect<Value: Sendable>(_ body: @escaping @Sendable (borrowing Engine) -> Value) async
        -> [Value]?
    {
        await run { $0.host.inspect(body) }
    }

    /// Whether the cluster has been founded, here or on a connected node.
    func hasBegun() async -> Bool {
        if isBegun.load(ordering: .relaxed) { return true }
        guard let found = await inspect({ $0.hasBegun }), found.contains(true) else { return false }
        // An engine that knows it holds elections already.
        if found.contains(false) { await begin() } else { isBegun.store(true, ordering: .relaxed) }
        return true
    }

    /// Marks the cluster as founded, and lets all adapters hold elections. Returns false if it was
    /// founded already.
    @discardableResult
    func begin() async -> Bool {
        for adapter in all { try? await adapter.change { engine, now in engine.begin(now: now) } }
        return !isBegun.exchange(true, ordering: .relaxed)
    }
}
