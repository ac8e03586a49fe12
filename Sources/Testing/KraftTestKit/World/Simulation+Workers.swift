import KraftEngine
import KraftRouting
import RaftCore

/// The result of a worker's job, on its way back to the engine.
enum WorkerReport {
    case applied(DetachedWork, ReplyBuffer, deadline: GroupTime?)
    case failed(DetachedWork?, replica: AnyObject)
    case opened(SnapshotName, replica: AnyObject)
    case prepared(DivisionOffer)
    case fingerprinted(FingerprintRequest, ReplayFingerprint?)
}

/// What a machine on disk has persisted.
struct SimulatedFolder {
    var checkpoint: DiskCheckpoint
    var state: [UInt8]
}

/// How often workers have run commands, persisted or copied a state, reopened a machine, or failed.
package struct WorkerCounts: Sendable {
    package var runs = 0, persists = 0, copies = 0, reopenings = 0, failures = 0
}

/// Simulates state machines that run on a worker thread instead of the node's event loop, and those
/// that keep their state on disk.
///
/// A real worker does its jobs and queries in order. So the simulator can execute a job at once,
/// and delay only its report to the engine. A machine on disk runs in memory here, and a serialized
/// copy of its state stands in for its folder.
extension Simulation {
    var machineKind: MachineKind {
        switch options.machines.place {
        case .declared: Machine.traits.kind
        case .offLoop: Machine.isOnDisk ? .onDisk : .offLoop
        case .onDisk: .onDisk
        }
    }

    /// The disk of a group's state machine fails at its next use, and stays so until the node
    /// restarts or the replica is replaced. Only for machines on disk.
    public func failMachine(of group: String, on node: NodeID) {
        guard machineKind == .onDisk else { return }
        nodes[position(of: node)].replica(of: position(of: group))?.isFailing = true
    }

    /// A cluster's machine on disk runs as one, because only that is confined to its keys.
    func kind(of machine: Machine) -> MachineKind {
        (machine as? AnyMachine)?.box.traits.kind == .onDisk ? .onDisk : machineKind
    }

    func hasFailingMachine(_ node: NodeID) -> Bool {
        nodes[position(of: node)].replicas.contains { $0.isFailing && !$0.isRemoved }
    }

    func perform(_ job: MachineJob, of node: SimulatedNode<Machine>) {
        switch job {
        case .apply(let detached):
            guard let replica = node.replica(at: detached.work.slot), !fails(replica, node) else {
                let replica: AnyObject = node.replica(at: detached.work.slot) ?? node
                return scheduleReport(.failed(detached, replica: replica), node)
            }
            workerCounts.runs += 1
            var replies = ReplyBuffer()
            let tables = (replica.machine as? AnyMachine)?.box.tables ?? replica.machine.tables
            tables?.confine(to: detached.ownership)
            let deadline = apply(detached.work, on: node, &replies)
            scheduleReport(.applied(detached, replies, deadline: deadline), node)
        case .prepare(let offer):
            let longest: UInt64 = workerRandom.pick(1_000, 3_000_000, 300_000_000)
            schedule(
                .node(.worker(.prepared(offer)), node: node.position, bootEpoch: node.bootEpoch),
                after: workerRandom.number(in: 1...longest))
        case .fingerprint(let request):
            let found: ReplayFingerprint? = node.replica(at: request.slot).flatMap {
                fingerprint(of: $0.machine, comparableTo: request.earlier)
            }
            guard machineKind == .onLoop, request.cost != .large else {
                return scheduleReport(.fingerprinted(request, found), node)
            }
            let event = NodeEvent.worker(.fingerprinted(request, found))
            schedule(.node(event, node: node.position, bootEpoch: node.bootEpoch), after: 0)
        case .digest(let slot, let index):
            guard let replica = node.replica(at: slot), let box = node.box else { return }
            reportDigest(of: replica, at: index, isOutlined: box.engine.isOutlined(slot), node)
        case .reportUnproven(let group, let isReplay):
            note("node \(node.id) can't check the \(isReplay ? "replay" : "replicas") of \(group)")
        case .begin(let slot):
            if let replica = node.replica(at: slot) { emptyFolder(of: replica, on: node) }
        case .open(let slot, let name):
            if let replica = node.replica(at: slot) {
                scheduleReport(.opened(name, replica: replica), node)
            }
        }
    }

    /// Like a real node, this leaves the folder alone while a crash could still bring back the
    /// replica that had it.
    func emptyFolder(of replica: Replica<Machine>, on node: SimulatedNode<Machine>) {
        if node.box?.engine.areRemovalsDurable == true { node.folders[replica.group] = nil }
    }

    private func scheduleReport(_ report: WorkerReport, _ node: SimulatedNode<Machine>) {
        var span = workerRandom.number(in: options.machines.delay)
        if workerRandom.chance(options.machines.stallPermille) {
            span += workerRandom.number(in: 100_000_000...500_000_000)
        }
        schedule(
            .node(.worker(report), node: node.position, bootEpoch: node.bootEpoch), after: span)
    }

    /// Whether a machine's disk has failed. May draw a failure, which then lasts.
    private func fails(_ replica: Replica<Machine>, _ node: SimulatedNode<Machine>) -> Bool {
        let rate = options.machines.failurePerMillion
        if machineKind == .onDisk, rate > 0, workerRandom.below(1_000_000) < rate {
            replica.isFailing = true
        }
        return replica.isFailing
    }

    /// Saves a machine's state as its folder, if a checkpoint is given. False if the machine has
    /// failed.
    func persist(
        _ checkpoint: DiskCheckpoint?, _ replica: Replica<Machine>, _ node: SimulatedNode<Machine>
    ) -> Bool {
        guard let checkpoint else { return true }
        guard !fails(replica, node) else {
            scheduleReport(.failed(nil, replica: replica), node)
            return false
        }
        workerCounts.persists += 1
        node.folders[replica.group] = .init(checkpoint: checkpoint, state: replica.machine.packed())
        return true
    }

    func handle(
        _ report: WorkerReport, _ node: SimulatedNode<Machine>, _ box: EngineBox, _ now: Instant
    ) {
        switch report {
        case .applied(let detached, let replies, let deadline):
            trace(node, 90, detached.work.lastIndex.rawValue)
            if !box.engine.applied(detached, replies: replies, deadline: deadline, now: now),
                case .split(let parting) = detached.work.division
            {
                node.parts.removeAll { $0.name == parting.name }
            }
        case .failed(let detached, let intended):
            trace(node, 91, 0)
            if let replica = node.holds(intended) { machineFailed(replica, node, box, now) }
            if let detached { box.engine.dropped(detached) }
        case .prepared(let offer):
            trace(node, 93, offer.index.rawValue)
            box.engine.answer(offer)
        case .fingerprinted(let request, let found):
            trace(node, 94, request.index.rawValue)
            box.engine.answer(request, found, took: Nanoseconds(100_000), now: now)
        case .opened(let name, let intended):
            trace(node, 92, name.nonce)
            if let replica = node.holds(intended) { open(replica, name, node, box, now) }
        }
    }

    func machineFailed(
        _ replica: Replica<Machine>, _ node: SimulatedNode<Machine>, _ box: EngineBox,
        _ now: Instant
    ) {
        workerCounts.failures += 1
        box.engine.machineFailed(replica.slot, reason: "simulated failure", now: now)
    }

    /// Loads what a machine has persisted, and lets the engine decide whether to resume from there.
    private func open(
        _ replica: Replica<Machine>, _ name: SnapshotName, _ node: SimulatedNode<Machine>,
        _ box: EngineBox, _ now: Instant
    ) {
        let rate = options.machines.openFailurePermille
        if rate > 0, workerRandom.chance(rate) { replica.isFailing = true }
        guard !replica.isFailing else { return machineFailed(replica, node, box, now) }
        let folder = node.folders[replica.group]
        if let folder, !replica.machine.unpack(folder.state) {
            return report((.interface, "a state machine can't read its own snapshot"))
        }
        let isResumed = box.engine.opened(
            replica.slot, name, folder?.checkpoint, deadline: replica.machine.nextDeadline, now: now
        )
        if isResumed, let folder {
            workerCounts.reopenings += 1
            compare(replica, at: folder.checkpoint.index, node)
        } else if box.engine.status(of: replica.slot).state == .unrestored {
            replica.isFailing = true
            // A stub snapshot holds no state, so the folder must be usable unless the disk was
            // damaged.
            guard name.isStub, !node.disk.wasRolledBack, !node.disk.isDecayed else { return }
            report((.durability, "node \(node.id) can't go on from what a machine has persisted"))
        }
    }
}

extension SimulatedNode {
    /// The replica that a report was meant for; nil if it has been removed since.
    func holds(_ intended: AnyObject) -> Replica<Machine>? {
        replicas.first { $0 === intended && !$0.isRemoved }
    }
}
