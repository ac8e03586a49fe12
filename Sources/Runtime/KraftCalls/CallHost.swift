/// What the code that routes and serves requests needs from the node around it: the Raft engine,
/// state machines, timers and connections. There is one host for each *adapter*, which is an event
/// loop with its own engine and log. A node has a shared adapter, and perhaps dedicated ones.
///
/// `NodeDriver` is a host, and so is each node of a simulated cluster. A host executes requests and
/// makes no decisions. Everything but `execute` and `clock` is confined to its loop. `AdapterCalls` gives an
/// overview of the parts that use it.
package protocol CallHost: AnyObject, Sendable {
    // MARK: The loop

    /// The index of this adapter in its node. The shared adapter has index 0.
    var adapterIndex: Int { get }
    /// Whether the node has dedicated adapters.
    var hasAdapters: Bool { get }
    /// Whether new requests are accepted. Each accepted one is completed, or `abandoned` is called.
    var acceptsRequests: Bool { get }
    /// Whether the node has stopped serving because its log failed.
    var isFenced: Bool { get }
    /// Never goes back.
    var now: Instant { get }
    /// Updates `now`, which otherwise keeps one value for a whole turn of the loop.
    func refreshClock()
    /// A fresh reading of the clock behind `now`.
    var clock: Instant { get }
    /// Never 0.
    func randomNumber() -> UInt64

    /// Adds a server for as long as the node runs. Returns the prefix for the tokens that identify
    /// the server's requests.
    func add(_ server: any LoopServer) -> RequestToken
    /// Runs a job on the loop soon. False if the loop has ended.
    func execute(_ job: @escaping @Sendable () -> Void) -> Bool
    /// Calls `then` once, and never before this call returns.
    func after(milliseconds: UInt64, _ then: @escaping () -> Void)
    /// Runs a job when the present events are handled, and before the engine acts on them.
    func beforeNextRound(_ job: @escaping () -> Void)
    /// Fires all pending `after` callbacks now, because the node has stopped serving.
    func endDelays()
    func every(milliseconds: UInt64, _ body: @escaping () -> Void) -> any RepeatingTimer

    /// Runs `work` off the loop, and then calls `then` on the loop, unless that has ended.
    ///
    /// - Parameter box: A group's state machine. If it has a worker thread, `work` runs there and
    ///   may use the machine. Otherwise `work` runs on a thread for slow queries.
    /// - Parameter deadline: `then` gets an error if `work` hasn't begun by this time.
    func offload<Value: Sendable>(
        for box: MachineBox?, deadline: Instant, _ work: @escaping @Sendable () -> Value,
        then: @escaping (Result<Value, KraftError>) -> Void)

    /// Like `offload`, for a query. A worker interrupts the query at its deadline or when it is
    /// cancelled, if the machine supports that. `then` gets an error in these cases.
    ///
    /// - Parameter isCancelled: Called on any thread. Once true, it must stay true.
    func offloadQuery<Value: Sendable>(
        for box: MachineBox?, deadline: Instant, isCancelled: @escaping @Sendable () -> Bool,
        _ work: @escaping @Sendable () -> Value, then: @escaping (Result<Value, KraftError>) -> Void
    )

    /// A closure that runs one trial of a group's commands, on any thread. Nil if a trial of this group has
    /// crashed the program. The next such command is then logged, so that its crash halts the group.
    func trialRunner(for slot: GroupSlot) -> TrialRunner?

    /// Has a large SQL machine persist, so that another thread can query its present rows. Returns false
    /// if it can't do so yet.
    func persistIfLarge(_ slot: GroupSlot) -> Bool

    // MARK: Replicas

    func inspect<Value>(_ body: (borrowing Engine) -> Value) -> Value
    /// Passes input to the engine. Its effects are executed when the turn ends.
    func change<Value>(_ body: (inout Engine, Instant) throws(KraftError) -> Value)
        throws(KraftError) -> Value
    /// The version of the disk and wire format that the cluster uses.
    var format: FormatVersion { get }
    /// Nil unless a group is open in this slot, which is its index in the engine's tables.
    func openReplica(at slot: GroupSlot) -> OpenReplica?
    /// Indexed by slot: whether the group's state or leader may have changed since
    /// `TransactionSweeper` last found no transactions in it. The host sets these flags, and the
    /// sweeper clears them.
    var isUnswept: [Bool] { get set }
    /// The latest changes of the replicas. The host adds to them whenever it has applied entries.
    var journals: ChangeJournals { get }
    /// The host calls `review` after each turn of the engine, before it sends or answers anything.
    var views: ReplicaViews { get }
    /// The reason for a request's outcome, if the engine knows it.
    func cause(of outcome: Completion.Outcome, in group: GroupName) -> String?
    /// Why its state machine has refused the command that is being completed.
    var refusalReason: CommandRefusal? { get }

    // These four report their result to the `LoopServer` that owns the token.
    func propose(
        _ slot: GroupSlot, run: Engine.Run, route: Epoch, token: RequestToken, deadline: Instant)
    func propose(
        _ slot: GroupSlot, _ command: UnsafeRawBufferPointer, session: SessionTag?, route: Epoch,
        token: RequestToken, deadline: Instant)
    func read(
        _ slot: GroupSlot, _ freshness: ReadFreshness, route: Epoch?, token: RequestToken,
        deadline: Instant)
    func changeSessions(
        _ slot: GroupSlot, _ change: SessionChange, token: RequestToken, deadline: Instant)

    // MARK: Other nodes

    func isAlive(_ node: NodeID) -> Bool
    var hasLivingPeer: Bool { get }
    /// Sends a message to another node's servers. False if there is no connection or no room.
    func sendToServer(of node: NodeID, _ message: [UInt8]) -> Bool
    /// For metrics: another node was asked on behalf of a client, and this is its answer.
    func countForward(to node: NodeID, _ answer: KeyspaceAnswer)
}

package typealias TrialRunner = @Sendable (() -> TrialFinding?) -> TrialFinding?

package protocol RepeatingTimer: AnyObject {
    func stop()
}

/// A group whose state machine is on a host.
package struct OpenReplica {
    package var name: GroupName
    package var box: MachineBox
    /// `none` if no leader is known.
    package var leader: NodeID

    package init(name: GroupName, box: MachineBox, leader: NodeID) {
        (self.name, self.box, self.leader) = (name, box, leader)
    }
}

extension CallHost {
    func slot(of group: GroupName) -> GroupSlot? { inspect { $0.slot(of: group) } }

    func openReplica(of group: GroupName) -> OpenReplica? {
        slot(of: group).flatMap { openReplica(at: $0) }
    }

    /// Nil unless the group is open here and has a leader.
    package func leader(of group: GroupName) -> NodeID? {
        openReplica(of: group).flatMap { $0.leader.isNone ? nil : $0.leader }
    }

    func time(of slot: GroupSlot) -> GroupTime {
        let now = now
        return inspect { $0.time(of: slot, now: now) }
    }

    package var peers: [PeerStatus] {
        let now = now
        return inspect { $0.peerStatus(now: now) }
    }

    /// How long a group may take to commit: see `Engine.roundTime`.
    package var roundTime: Nanoseconds { inspect { $0.roundTime } }

    /// The age at which a lock or an unfinished decision counts as abandoned by its coordinator, so
    /// that others may resolve it.
    var lockAge: Nanoseconds { LockLine.leastLockAge.extended(for: roundTime) }

    /// A connected node that can relay to `node`, if this node has no connection to it.
    func intermediary(to node: NodeID) -> NodeID? {
        let now = now
        return inspect { $0.intermediary(to: node, now: now) }
    }

    /// The start time for a brief session, which needs no log entry to open; nil if none can start.
    var sessionStartTime: GroupTime? {
        let now = now
        return inspect { $0.sessionStartTime(now: now) }
    }

    /// The keys and epoch of each local group that tracks its keys.
    ///
    /// - Parameter table: Leaves out the groups that can't be of this keyspace.
    package func claims(near table: KeyspaceTable? = nil) -> [Claim] {
        inspect { engine in
            var claims: [Claim] = []
            for slot in table.map({ engine.candidates(for: $0) }) ?? engine.slots {
                guard let (part, epoch) = engine.owned(slot) else { continue }
                claims.append(Claim(group: engine.name(of: slot), epoch: epoch, part: part))
            }
            return claims
        }
    }
}

extension Engine {
    /// The groups that may be of a keyspace. Those of an adopted keyspace may have any name.
    package func candidates(for table: KeyspaceTable) -> [GroupSlot] {
        table.division == nil ? slots : slots(namedAfter: table.name)
    }
}
