/// What a `Caller`, which routes and retries requests to Raft groups, needs from its environment:
/// an event loop, a clock, and access to local replicas and other nodes. `NodeCalls` implements it
/// for a node, and `ClientNodes` for a client. The retry policy stays in the caller.
///
/// Everything but `requestTimeout`, `execute` and `clock` is confined to the loop.
package protocol CallNetwork: AnyObject, Sendable {
    /// The timeout of requests that name none.
    var requestTimeout: Duration { get }

    /// Runs a job on the loop soon. False if the loop has ended.
    func execute(_ job: @escaping @Sendable () -> Void) -> Bool

    var now: Instant { get }
    /// A fresh reading of the clock behind `now`.
    var clock: Instant { get }

    /// Calls `then` once, and never before this call returns. The pause ends early if the loop is
    /// about to end.
    func after(_ pause: Duration, _ then: @escaping () -> Void)

    /// Runs a job when the present events are handled, and before the engine acts on them.
    func beforeNextRound(_ job: @escaping () -> Void)

    func randomNumber() -> UInt64

    /// Why no further attempt can succeed; nil while some may.
    var errorBlockingCalls: KraftError? { get }

    /// Why no group can serve yet; nil once the cluster has begun, and in a client.
    var foundingDelay: String? { get }

    /// How long a group may take to commit. Nil if the network doesn't measure that; the caller
    /// then uses its own measurements.
    var roundTime: Nanoseconds? { get }
    /// Whether the caller is a program outside the cluster.
    var isClient: Bool { get }

    // MARK: Other nodes

    /// The other nodes that may have groups, the likeliest first.
    var nodes: [NodeID] { get }

    /// The node that probably leads a group.
    func leader(of group: GroupContact) -> NodeID?

    /// The node with the group's queue for locked keys (`LockLine`), which is its leader. Nil if
    /// that is this node, or if commands can't be sent there to queue.
    func line(of group: GroupContact) -> NodeID?

    /// Sends a request to a node, and calls `then` once. The answer is `notFound` if the node
    /// hasn't seen the request.
    ///
    /// - Parameter node: `none` means this node.
    func ask(_ node: NodeID, _ request: KeyspaceRequest, then: @escaping (NodeAnswer) -> Void)

    // MARK: This node

    func replica(of group: GroupContact) -> ReplicaRole

    /// Whether another replica would serve a call better than the one that `replica(of:)` has just
    /// found.
    func shouldRedirect(_ call: GroupCall) -> Bool

    /// Makes a call's attempt on the replica that `replica(of:)` has just found.
    func serve(_ call: GroupCall)

    /// What the entries with steps of transactions begin with. Nil if each step for the group must be checked alone.
    func prefix(ofStepsTo group: GroupContact) -> [UInt8]?

    /// Whether a replica here would propose the run's commands at once.
    func admits(_ run: CallRun) -> Bool

    /// Proposes a run that `admits` has just accepted.
    func propose(_ run: CallRun)

    /// The claims of the keyspace's local groups: which keys each owns, and at which epoch.
    func claims(in table: KeyspaceTable) -> [Claim]

    func sessionStart(in group: GroupContact) -> SessionStart

    /// Roughly what the group's clock shows; zero if that isn't known here.
    func time(of group: GroupContact) -> GroupTime

    /// Roughly what the cluster's clock shows. A group's clock may be ahead of it. Nil in a client.
    var clusterTime: GroupTime? { get }

    /// Whether nodes evict keys, so that a command that finds the memory full may soon find room.
    var evicts: Bool { get }

    /// Whether this node evicts the keys of some keyspace, which makes room for the others too.
    var evictsSomeKeys: Bool { get }

    /// Whether this node or another one has so little memory left that groups may have to evict
    /// keys.
    var isMemoryShort: Bool { get }

    /// How many thousandths of its keys a group should evict now; 0 unless it is led here.
    func evictionPerMille(of group: GroupContact) -> Int
}

/// The role of a node's replica of a group. A witness can't answer queries.
package enum ReplicaRole { case absent, witness, follower, leader }

/// How a session for a group's commands can begin.
package enum SessionStart {
    /// The session needs no log entry to open. Its commands carry this start time.
    case brief(startTime: GroupTime)
    /// The session must be opened by an entry in the group's log.
    case opened
    /// This side can't tell, so the caller must ask a node.
    case unknown
}

/// The defaults suit a client, which has no replicas.
extension CallNetwork {
    package var clock: Instant { now }
    package func randomNumber() -> UInt64 { Environment.randomNumber() }
    package func leader(of group: GroupContact) -> NodeID? { nil }
    package func line(of group: GroupContact) -> NodeID? { nil }
    package func replica(of group: GroupContact) -> ReplicaRole { .absent }
    package var foundingDelay: String? { nil }
    package var roundTime: Nanoseconds? { nil }
    package var isClient: Bool { true }
    package func shouldRedirect(_ call: GroupCall) -> Bool { false }
    package func serve(_ call: GroupCall) { preconditionFailure("there is no replica here") }
    package func beforeNextRound(_ job: @escaping () -> Void) { after(.zero, job) }
    package func prefix(ofStepsTo group: GroupContact) -> [UInt8]? { nil }
    package func admits(_ run: CallRun) -> Bool { false }
    package func propose(_ run: CallRun) { serve(run) }
    package func claims(in table: KeyspaceTable) -> [Claim] { [] }
    package func sessionStart(in group: GroupContact) -> SessionStart { .unknown }
    package func time(of group: GroupContact) -> GroupTime { .zero }
    package var clusterTime: GroupTime? { nil }
    package var evicts: Bool { false }
    package var evictsSomeKeys: Bool { false }
    package var isMemoryShort: Bool { false }
    package func evictionPerMille(of group: GroupContact) -> Int { 0 }
}
