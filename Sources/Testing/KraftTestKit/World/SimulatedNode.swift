import KraftEngine
import KraftRouting
import RaftCore

// The state that `Simulation` keeps for each node. `Simulation+Nodes.swift` uses it to act as the
// node's driver: the code that feeds events to an engine and executes the engine's effects. A turn
// is a batch of events followed by `Engine.endTurn`. The oracles are the invariant checkers.

/// Holds an engine, which can't be copied, so that several owners can refer to it.
final class EngineBox {
    /// Unchecked: the driver has one thread, and nothing reads the engine while it applies
    /// commands.
    @exclusivity(unchecked) var engine: Engine
    @exclusivity(unchecked) var invariants: InvariantCache = InvariantCache()
    init(_ engine: consuming Engine) { self.engine = engine }
}

/// An event that the driver passes to a node's engine. It waits in `SimulatedNode.inbox` while the
/// node is paused. Large cases are indirect, so that the frequent small ones move quickly.
enum NodeEvent {
    case tick
    case accepted(connection: Int)
    case connected(connection: Int)
    case sent(connection: Int, side: Int, byteCount: Int)
    case closed(connection: Int, side: Int)
    indirect case unknownPeer(UnknownPeerStep, ConnectionID)
    case logWritten(LogWrite.ID)
    case logWriteFailed(LogWrite.ID, isOutOfSpace: Bool = false)
    case segmentPrepared(UInt64)
    case segmentFailed(UInt64, isOutOfSpace: Bool = false)
    indirect case logRead(LogRead)
    indirect case logReadFailed(LogRead)
    indirect case snapshotCaptured(SnapshotName, byteCount: Int)
    indirect case snapshotCaptureFailed(SnapshotName, SnapshotInspection? = nil)
    indirect case snapshotRead(SnapshotRead)
    indirect case snapshotReadFailed(SnapshotRead)
    case snapshotWritten(SnapshotWrite.ID)
    case snapshotWriteFailed(SnapshotWrite.ID)
    indirect case restored(SnapshotRestore, replica: AnyObject, isUnreadable: Bool)
    /// A group that was split off gets its first state.
    indirect case partTaken(SnapshotRestore)
    indirect case digested(GroupID, LogIndex, UInt64, content: UInt64?, StateOutline?)
    indirect case worker(WorkerReport)
    case endTurn
}

/// One replica of one group: the user's state machine, and what the driver knows about the replica.
///
/// Unchecked fields: see `Simulation`.
final class Replica<Machine: StateMachine> {
    let group: Int
    /// The oracles' number for this incarnation of the group.
    let track: Int
    let slot: GroupSlot
    var machine: Machine
    /// Whether the replica's creation is durable, so that it can be used.
    @exclusivity(unchecked) var isOpen = false
    @exclusivity(unchecked) var isStopped = false
    @exclusivity(unchecked) var isRemoved = false
    /// The state machine's own disk has failed, or will fail at its next use.
    var isFailing = false
    /// The replica's state when the oracles last saw it, since the node started.
    @exclusivity(unchecked) var lastSample: GroupSample?
    /// A cheap fingerprint of that state. The checks are skipped while it doesn't change.
    @exclusivity(unchecked) var lastMark: Engine.GroupMark?
    /// The index of the last command that was applied since the node started.
    @exclusivity(unchecked) var appliedIndex = LogIndex.zero
    /// The group's time at that command.
    @exclusivity(unchecked) var time = GroupTime.zero

    init(group: Int, track: Int, slot: GroupSlot, machine: Machine) {
        self.group = group
        self.track = track
        self.slot = slot
        self.machine = machine
    }
}

/// One node: its computer and disk and, while it is running, its engine and the driver's state.
///
/// Unchecked fields: see `Simulation`.
final class SimulatedNode<Machine: StateMachine> {
    let position: Int
    let id: NodeID
    let disk: SimulatedDisk
    /// The number of the node's current start. Events for an earlier start are dropped.
    @exclusivity(unchecked) var bootEpoch = 0
    /// Whether the computer has power. It may still run no process, and then refuses connections.
    @exclusivity(unchecked) var hasPower = false
    /// Nil while no process is running.
    @exclusivity(unchecked) var box: EngineBox?
    /// Serves the calls of keyspaces while the process runs. Only in a `SimulatedCluster`.
    @exclusivity(unchecked) var host: SimulatedHost?
    @exclusivity(unchecked) var clock = SimulatedClock(offset: 0, skewPercent: 0)
    /// The node's log has decayed while it said that another folder had the node's id before, and
    /// no start since has found that in it.
    var mayHaveForgottenSuccession = false
    /// By how much the node's wall clock is ahead.
    var wallClockError = Duration.zero
    /// When the engine is next told the wall-clock time, by the node's monotonic clock.
    @exclusivity(unchecked) var nextWallClockReport = Instant.zero
    @exclusivity(unchecked) var replicas: [Replica<Machine>] = []
    /// The slots of `replicas`, in the same order.
    @exclusivity(unchecked) private(set) var slots: [Int] = []
    /// Slots whose replicas the oracles must check even if the engine doesn't change them.
    @exclusivity(unchecked) var unobserved: SlotMask = SlotMask()
    /// Slots whose replicas have changed since their logs were last compared with others.
    @exclusivity(unchecked) var unmatched: SlotMask = SlotMask()
    /// Positions in `replicas` by slot; -1 for none.
    @exclusivity(unchecked) private var replicaBySlot: [Int] = []
    /// Positions in `replicas` by group; -1 for none.
    @exclusivity(unchecked) private var replicaByGroup: [Int] = []
    /// Groups that were removed from this node for good. If the node stops before the removal is
    /// durable, it opens them again, but it never creates them again.
    var removedGroups: [Int] = []
    @exclusivity(unchecked) var turnIsOpen = false
    @exclusivity(unchecked) var turnEvents = 0
    @exclusivity(unchecked) var pausedUntil: UInt64?
    var inbox: [NodeEvent] = []
    /// Identifies the current tick, so that stale ones are ignored.
    @exclusivity(unchecked) var tickNumber: UInt64 = 0
    @exclusivity(unchecked) var tickTime: UInt64?
    var nextInboundID: UInt64 = 1
    /// The engine's outbound and the driver's inbound connections. `connection` is a position in
    /// `Simulation.connections`.
    @exclusivity(unchecked) var connections: [(id: ConnectionID, connection: Int, side: Int)] = []
    /// Inbound connections from unknown peers, which aren't nodes.
    @exclusivity(unchecked) var unknownPeers: [ConnectionID] = []
    /// Connections that were closed in this turn. The engine may have sent on them before it
    /// learned that.
    @exclusivity(unchecked) var closedInTurn: [ConnectionID] = []
    @exclusivity(unchecked) var pendingWrite: PendingWrite?
    var preparations: [SegmentPreparation] = []
    /// The complete files of snapshots that are being written.
    var captures: [(name: SnapshotName, bytes: [UInt8])] = []
    var snapshotWrites: [SnapshotWrite] = []
    /// State that splits have cut off, until the child groups are restored from it.
    var parts: [(name: SnapshotName, machine: Machine)] = []
    /// What state machines on disk have persisted, by group. It outlives the process.
    var folders: [Int: SimulatedFolder] = [:]
    var descriptions: SimulatedProcess.Descriptions = [:]
    /// The notes of sole voters, by the id of this node's log, the voter and the name.
    var soleVoterNotes: [String: UInt64] = [:]
    /// By the id of the log, and the keyspace's name.
    var arguments: SimulatedProcess.Arguments = [:]
    /// An empty buffer that is swapped with the engine's effects, to reuse its memory.
    var spareEffects = Effects()
    /// Positions of requests that may not have ended.
    @exclusivity(unchecked) var openRequests: [Int] = []
    /// The engine has stopped sending because its log failed. The process ends with this turn.
    @exclusivity(unchecked) var isFenced = false
    var isTransferringLeaderships = false
    /// How the node will end in the middle of its next log write.
    @exclusivity(unchecked) var endInWrite: CrashKind?
    /// How many more disk steps the node completes before it loses power.
    @exclusivity(unchecked) var diskStepsUntilCrash: Int?
    /// How the next operation of each kind fails.
    @exclusivity(unchecked) var nextWriteFailure: WriteFailure?
    var nextPreparationFails = false
    /// The disk is full until then.
    @exclusivity(unchecked) var fullUntil: UInt64 = 0
    /// Existing segments can't be written either, as on copy-on-write file systems.
    var isFullForWrites = false
    var nextReadFails = false
    var nextCaptureFails = false
    var nextSnapshotReadFails = false
    var nextSnapshotWriteFails = false
    var nextRestoreFails = false
    /// The program on this node has a version whose state machines can't restore the existing
    /// snapshots.
    var refusesSnapshots = false
    @exclusivity(unchecked) var program = ProgramVersion.current
    /// Set in the turn in which a state machine traps (crashes the process).
    @exclusivity(unchecked) var trap: SimulatedTrap?
    /// Traps that the driver remembers until the group is started.
    var traps: [SimulatedTrap] = []
    /// Mixed into the digests that the node reports, to simulate wrong states.
    @exclusivity(unchecked) var digestError: UInt64 = 0
    /// Replaces the version of the process's own SQLite.
    var sqliteVersion: SQLiteVersion?
    /// Syncs are slow until then.
    @exclusivity(unchecked) var slowUntil: UInt64 = 0
    /// No disk operation completes before then.
    @exclusivity(unchecked) var hangsUntil: UInt64 = 0

    struct PendingWrite {
        var write: LogWrite
        var bytes: [UInt8]
        var isCached = false
        /// How the write will fail, if it does.
        var failure: WriteFailure?
    }

    enum CrashKind { case powerCut, kill }

    init(position: Int, disk: SimulatedDisk) {
        self.position = position
        id = NodeID(UInt32(position + 1))
        self.disk = disk
    }

    /// The node never starts again.
    var isDestroyed = false
    /// The node starts only after `Simulation.admit`.
    var isSpare: Bool = false
    var isUp: Bool { box != nil }
    var isPaused: Bool { pausedUntil != nil }

    func replica(at slot: GroupSlot) -> Replica<Machine>? {
        guard replicaBySlot.indices.contains(slot.rawValue) else { return nil }
        let index = replicaBySlot[slot.rawValue]
        return index < 0 ? nil : replicas[index]
    }

    func replica(of group: Int) -> Replica<Machine>? {
        guard replicaByGroup.indices.contains(group) else { return nil }
        let index = replicaByGroup[group]
        return index < 0 ? nil : replicas[index]
    }

    func add(_ replica: Replica<Machine>) {
        while replicaBySlot.count <= replica.slot.rawValue { replicaBySlot.append(-1) }
        while replicaByGroup.count <= replica.group { replicaByGroup.append(-1) }
        replicaBySlot[replica.slot.rawValue] = replicas.count
        replicaByGroup[replica.group] = replicas.count
        replicas.append(replica)
        slots.append(replica.slot.rawValue)
        unobserved.insert(replica.slot.rawValue)
    }

    /// The engine has released the slot.
    func forget(_ replica: Replica<Machine>) {
        replica.isRemoved = true
        replicaBySlot[replica.slot.rawValue] = -1
        replicaByGroup[replica.group] = -1
    }

    /// The process has ended. The computer and its disk stay.
    func dropProcess() {
        host.take()?.processEnded()
        box = nil
        replicas.removeAll()
        slots.removeAll()
        replicaBySlot.removeAll()
        replicaByGroup.removeAll()
        turnIsOpen = false
        turnEvents = 0
        pausedUntil = nil
        inbox.removeAll()
        tickTime = nil
        connections.removeAll()
        unknownPeers.removeAll()
        closedInTurn.removeAll()
        pendingWrite = nil
        preparations.removeAll()
        captures.removeAll()
        snapshotWrites.removeAll()
        parts.removeAll()
        openRequests.removeAll()
        isFenced = false
        isTransferringLeaderships = false
        endInWrite = nil
    }
}
