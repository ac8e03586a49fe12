import DequeModule
import KraftLoop
import Logging

/// Connects one `Engine` to the outside world, on one event loop.
///
/// The engine makes all decisions of the protocol, but reads no clock and does no I/O, so the
/// simulator can run the same code. The driver turns input from sockets, files, timers and callers
/// into the engine's events, and executes the engine's effects. The driver decides nothing about
/// the protocol. Its role is that of the `Ready` loop around etcd's raft library, for all groups of
/// one adapter at once. An adapter is an event loop with its own log and connections. A node has
/// one shared adapter, and may have dedicated ones.
///
/// Work is batched by turns of the event loop. During a turn, callbacks pass events to the engine
/// with `step`. When the turn ends, `loopTurnEnds` does the following:
///
/// 1. It takes the requests that other threads have put into the `SubmissionQueue`.
/// 2. It ends the engine's turn. The engine calls back to apply committed entries to the state
///    machines that run on the loop.
/// 3. It executes the effects, such as log writes, messages to peers and replies to callers.
/// 4. It repeats steps 2 and 3 while the effects give the engine further input, up to `roundLimit`
///    times. It stops at once if the engine has spent its budget for applying.
/// 5. It flushes the transport, lets the servers send their answers, and arms the timer for the
///    earliest deadline.
///
/// The loop must never block. Log writes, snapshots and slow state machines therefore run on other
/// threads, and their results come back to the loop as events. Each extension of this class handles
/// one subject, such as requests, members, snapshots, splits or workers.
///
/// `@unchecked Sendable`: loop-confined; other threads only pass it to the loop.
package final class NodeDriver: @unchecked Sendable, EventLoopDelegate {
    /// The limit of rounds in a turn. Further work waits until other events have been handled.
    private static let roundLimit = 8

    package let loop: EventLoop
    /// Exclusive access isn't checked, here and for the fields below that are marked alike. The
    /// methods of these values don't know the driver, so accesses can't overlap. A check on each
    /// request would cost too much.
    @exclusivity(unchecked) var engine: Engine
    let transport: any Transport
    let files: LogFiles
    let snapshots: FileSnapshots
    let states: StateFolders
    let traps: TrappedGroups
    @exclusivity(unchecked) var digests = Digests()
    let queue: SubmissionQueue
    let hub: EventHub
    let registry = GroupRegistry()
    package let journals: ChangeJournals = ChangeJournals()
    package let views = ReplicaViews()
    /// The name of a dedicated adapter; nil means the shared one.
    let adapter: String?
    /// Which group is on which adapter. Nil if the node has only the shared adapter.
    let groupAdapters: GroupAdapters?
    /// This adapter's index among the node's adapters.
    package let adapterIndex: Int
    var logger: Logger
    /// Called when the engine fences itself: its disk has failed, and it sends nothing more.
    let whenFenced: @Sendable () -> Void

    /// The groups that have a state machine, by slot (a group's index in the engine).
    @exclusivity(unchecked) var groups: [DrivenGroup?] = []
    /// By slot: whether `TransactionSweeper` should check the group for unfinished transactions.
    @exclusivity(unchecked) package var isUnswept: [Bool] = []
    /// Started when the first SQL machine is opened.
    weak var migrator: Migrator?
    /// The groups that are being opened.
    var opening: [GroupName: OpenCall] = [:]
    @exclusivity(unchecked) var calls = CallTable()
    package var machines = MachineProviders()
    /// The state that splits have taken out of their parent groups, until the child groups adopt
    /// it.
    var parts: [SnapshotName: MachineBox] = [:]
    /// The divisions that workers have handed back, until the end of the turn that applies them.
    @exclusivity(unchecked) var preparedDivisions: [PreparedDivision] = []
    let delays: Delays
    /// Reads that were passed to a worker. `workerReadTimer` fails them at their deadline.
    var workerReads: [Call] = []
    var workerReadTimer: LoopTimer?
    /// How many local reads wait for the check of a replay.
    var heldReadCount: Int = 0
    /// Groups into which a backup is being restored.
    var restores: [GroupName] = []
    var peersSeen: [NodeID: (isConnected: Bool, isAlive: Bool)] = [:]
    var dials = Dials()
    @exclusivity(unchecked) var watching = Watching()
    var caches: CacheKeeper?
    var memory: MemoryWatch?
    var diskWatch = DiskWatch()
    @exclusivity(unchecked) var memoryChecks = MemoryChecks()
    @exclusivity(unchecked) var folderCheck = FolderCheck()
    @exclusivity(unchecked) package var isFenced = false
    package var fenceReason: String?
    @exclusivity(unchecked) var shutdown = Shutdown.none
    var whenDown: @Sendable () -> Void = {}
    var meter: NodeMeter

    /// The other half of a double buffer. Effects are executed from here, so that the engine can be
    /// called meanwhile. Exclusive access isn't checked: only `performEffects` writes this field.
    /// The completions that read it may make requests, but they end no turn, so they can't re-enter
    /// `performEffects`.
    @exclusivity(unchecked) var effects = Effects()
    /// Why a group whose requests just failed can't serve.
    var blockingReason: (group: GroupName, refusal: Completion.Refusal?, reason: String?)?
    /// Why a state machine has refused the command that is being completed, if it has said so.
    package var refusalReason: CommandRefusal?
    private var inbound = SubmissionQueue.Batch()
    /// Whether the engine has received any input since its last turn ended.
    @exclusivity(unchecked) private var hasInput = false
    @exclusivity(unchecked) var roundJobs: Deque<() -> Void> = []
    /// The latest reading of the clock, in nanoseconds.
    @exclusivity(unchecked) private var latest: UInt64 = 0
    private var nextWallReport: UInt64 = 0
    private var nextInbound: UInt64 = 1
    @exclusivity(unchecked) var randomNumbers = RandomNumbers()

    /// Receives the completions of this driver's loop-confined requests.
    package var sink: (any CompletionSink)?
    /// Servers that make requests from this loop.
    @exclusivity(unchecked) var servers: [any LoopServer] = []

    init(
        engine: consuming Engine, loop: EventLoop, transport: any Transport, files: LogFiles,
        snapshots: FileSnapshots, states: StateFolders, traps: TrappedGroups,
        queue: SubmissionQueue, hub: EventHub, adapter: String?,
        location: (all: GroupAdapters, index: Int)?, logger: Logger, node: NodeID,
        machines: MachineProvider?,
        whenFenced: @escaping @Sendable () -> Void
    ) {
        if let machines { self.machines.add(machines) }
        engine.offerDivisions()
        self.engine = engine
        self.loop = loop
        delays = Delays(loop)
        self.transport = transport
        self.files = files
        self.snapshots = snapshots
        self.states = states
        self.traps = traps
        self.queue = queue
        self.hub = hub
        self.adapter = adapter
        (groupAdapters, adapterIndex) = (location?.all, location?.index ?? 0)
        self.logger = logger
        self.whenFenced = whenFenced
        meter = NodeMeter(node: node, adapter: adapter ?? (location == nil ? nil : ""))
        if adapter == nil { hub.recent.add(.node, "it has started") }
        files.whenOutOfFiles = { error in
            guard let error else { return logger.notice("the log has file descriptors again") }
            logger.warning(
                "the log waits for a file descriptor; raise the limit of open files",
                metadata: ["reason": "\(error)"])
        }
    }

    /// The time on the loop's monotonic clock. It never goes back, not even within a turn.
    package var now: Instant {
        latest = max(latest, loop.now)
        return Instant(nanoseconds: latest)
    }

    /// To be called when bytes have been read from a socket, before they are handled.
    package func refreshClock() { latest = max(latest, EventLoop.clock) }

    @inline(__always)
    func step(_ event: Event) {
        hasInput = true
        engine.step(event, now: now)
    }

    /// Call this after using the engine other than through `step`, so that the turn is ended.
    func noteInput() { hasInput = true }

    // MARK: Turns

    package func loopTimerFired() {
        if engine.nextWakeUp <= now { step(.tick) }
    }

    /// Whether the engine may get new requests. It ends every request that it accepts.
    var isServing: Bool { shutdown == .none && !isFenced }

    package func loopTurnEnds() {
        guard shutdown != .done else { return }
        takeSubmissions()
        reportWallClock()
        watchMemory()
        snapshots.wake()
        var rounds = 0
        repeat {
            repeat {
                while !roundJobs.isEmpty { roundJobs.removeFirst()() }
                hasInput = false
                engine.endTurn(
                    now: now, clock: { _ in Instant(nanoseconds: EventLoop.clock) },
                    apply: { work, replies in apply(work, &replies) })
                if engine.isTimingCommits {
                    engine.recordApplyLatencies(now: Instant(nanoseconds: EventLoop.clock))
                }
                views.review(on: self)
                captureStates()
                reportDigests()
                performEffects()
                rounds = engine.hasApplyBacklog ? NodeDriver.roundLimit : rounds + 1
            } while hasInput && rounds < NodeDriver.roundLimit
            // One write per peer for all rounds.
            transport.flush()
        } while hasInput && rounds < NodeDriver.roundLimit
        for server in servers { server.turnEnds() }
        if hasInput { loop.requestTurn() }
        files.wake(isAwaited: engine.isWaitingForSegment)
        if !states.leftovers.isEmpty { removeLeftoverFolders() }
        if !states.suspended.isEmpty { resumeWorkers() }
        if !preparedDivisions.isEmpty { releaseDivisions() }
        advanceShutdown()
        publishMetrics()
        armTimer()
    }

    private func takeSubmissions() {
        queue.take(&inbound)
        // Read the clock after taking the requests: a lease that expired before a read arrived must
        // not look valid.
        latest = EventLoop.clock
        guard !inbound.submissions.isEmpty else { return }
        inbound.bytes.bytes.withUnsafeBytes { bytes in
            for submission in inbound.submissions { submit(submission, bytes) }
        }
        inbound.removeAll()
    }

    /// Does the periodic work about once a second: checks the data folder and the disk space, and
    /// reports the wall clock to the engine. An idle loop isn't woken for this work.
    private func reportWallClock() {
        guard latest >= nextWallReport else { return }
        nextWallReport = latest + 1_000_000_000
        checkFolderIfDue(at: now)
        measureDisk()
        exchangeDataPresence()
        let time = EventLoop.wallClockMilliseconds
        if time > 0 { step(.wallClock(GroupTime(milliseconds: time))) }
    }

    /// Fails the requests that arrived before the queue was closed. They had no effect.
    func failWaitingSubmissions() {
        queue.take(&inbound)
        for submission in inbound.submissions {
            let call = submission.call.takeRetainedValue()
            call.fail(.notRunning(call.group))
        }
        inbound.removeAll()
    }

    /// Applies committed entries to a state machine on the loop. Returns the machine's next
    /// deadline.
    private func apply(_ work: ApplyWork, _ replies: inout ReplyBuffer) -> GroupTime? {
        let slot = work.slot.rawValue
        guard let group = groups[slot] else {
            preconditionFailure("the engine applies only to groups that were opened")
        }
        let (box, id): (MachineBox, GroupID) = (group.box, group.id)
        precondition(box.readiness == .ready, "applies to a machine that is being restored")
        isUnswept[slot] = true
        let hasFeed: Bool = box.traits.hasFeed
        let deadline = traps.apply(work, of: id) { work in
            if let division = work.division {
                return divide(box, division, at: work.lastIndex, &replies)
            }
            return hasFeed
                ? box.apply(work, &replies, noting: journals.log) : box.apply(work, &replies)
        }
        if hasFeed {
            journals.add(
                journals.log, of: work, to: ChangeSource(group.name, id), box,
                isWhole: !replies.isStopped
            )
        }
        if work.isCompared, !replies.isStopped {
            digest(box, id, at: work.lastIndex, isOutlined: work.isOutlined)
        }
        return deadline
    }

    private func armTimer() {
        var due = min(engine.nextWakeUp, meter.due, memoryChecks.wakeUp)
        if let deadline = shutdown.deadline { due = min(due, deadline) }
        if let wakeUp = snapshots.nextWakeUp { due = min(due, Instant(nanoseconds: wakeUp)) }
        if let wakeUp = files.nextWakeUp { due = min(due, Instant(nanoseconds: wakeUp)) }
        if due != .never { loop.armTimer(at: due.nanoseconds) }
    }

    /// Gives inbound connections odd numbers; the engine gives outbound connections even numbers.
    /// The transport limits how many there are.
    func nextInboundConnection() -> ConnectionID {
        defer { nextInbound += 2 }
        return ConnectionID(rawValue: nextInbound)
    }
}

/// A group whose state machine is on this node.
struct DrivenGroup {
    var id: GroupID
    var name: GroupName
    /// The state machine, with its type erased.
    var box: MachineBox
    var leader = NodeID.none
    /// The group's previous leader and why it was lost, while the group waits for a leader.
    var lostLeader = (node: NodeID.none, cause: Loss.start)
    var contradictions: UInt32 = 0
    var term = Term.zero
    /// What the log has said about the group's members.
    var memberStory: MemberStory?
    /// The group with which this one has exchanged keys last.
    private(set) var partner: (group: GroupID, since: Instant)?

    /// Why a group lost its leader: it hasn't had one here yet, or the leader's node was lost, lost
    /// its quorum, had disk trouble or stepped down.
    enum Loss: UInt8 { case start, node, quorum, disk, choice }

    /// Records that keys are moving between this group and `other`. Returns whether a move has
    /// begun, as opposed to continuing: a large part moves in many slices, in quick succession.
    mutating func noteKeyMove(_ other: GroupID, now: Instant) -> Bool {
        defer { partner = (other, now) }
        guard let partner, partner.group == other else { return true }
        return now >= partner.since + .seconds(10)
    }

    /// A damaged replica contradicts with every message, so not every contradiction is reported.
    /// Returns the count if this one should be: the first, the second, the fourth and so on.
    mutating func countContradiction() -> Int? {
        guard contradictions < .max else { return nil }
        contradictions += 1
        return contradictions & (contradictions - 1) == 0 ? Int(contradictions) : nil
    }
}
