import KraftEngine
import RaftCore

/// The faults and operator actions that a test can cause: crashes, bad disks, bad links, and
/// commands to single groups. `FaultInjector` calls the same methods at random.
///
/// Many methods only set a flag on a node or link. The simulated disk or network acts on the flag
/// at its next operation.
extension Simulation {
    // MARK: Nodes

    /// Cuts the node's power. Unsynced data may be lost, in part or whole, and the node's peers
    /// aren't told. Does nothing to a node without power.
    public func crash(_ node: NodeID) {
        let node = nodes[position(of: node)]
        guard node.hasPower else { return }
        pastCoverage.count(.powerCuts)
        note("node \(node.id) loses power")
        end(node, isSudden: true)
        node.hasPower = false
        node.disk.losePower()
        trace(node, 40, 0)
        inspectDisk(of: node)
    }

    /// Kills the node's process (`kill -9`). What it wrote stays in the page cache.
    public func kill(_ node: NodeID) {
        let node = nodes[position(of: node)]
        guard node.isUp else { return }
        pastCoverage.count(.kills)
        note("node \(node.id) is killed")
        end(node, isSudden: false)
        trace(node, 41, 0)
    }

    /// Cuts the node's power at some moment during its next log write.
    public func crashInNextWrite(_ node: NodeID) {
        nodes[position(of: node)].endInWrite = .powerCut
    }

    /// Kills the node's process at some moment during its next log write.
    public func killInNextWrite(_ node: NodeID) {
        nodes[position(of: node)].endInWrite = .kill
    }

    /// Cuts the node's power just before a later step of its disk; `steps` is how many come first.
    /// Steps are, for example: before the system takes a write, before a sync, after it, before a
    /// segment is renamed, before its folder is synced.
    public func crash(_ node: NodeID, atDiskStep steps: Int) {
        nodes[position(of: node)].diskStepsUntilCrash = steps
    }

    /// Starts a node that isn't running. It recovers from its disk.
    public func restart(_ node: NodeID) {
        let node = nodes[position(of: node)]
        guard !node.isUp, !node.isDestroyed, !node.isSpare else { return }
        pastCoverage.count(.restarts)
        boot(node)
    }

    /// Starts a spare node, which then joins the cluster.
    package func admit(_ node: NodeID) {
        nodes[position(of: node)].isSpare = false
        restart(node)
    }

    /// The node loses power, and `restart` no longer starts it.
    package func destroy(_ node: NodeID) {
        nodes[position(of: node)].isDestroyed = true
        crash(node)
    }

    /// Whether the node's process is running (perhaps paused).
    public func isRunning(_ node: NodeID) -> Bool { nodes[position(of: node)].isUp }
    /// Whether the node's process is paused.
    public func isPaused(_ node: NodeID) -> Bool { nodes[position(of: node)].isPaused }

    private func end(_ node: SimulatedNode<Machine>, isSudden: Bool) {
        guard node.isUp else { return }
        abandonDisk(of: node)
        collectCounters(of: node)
        dropConnections(of: node, isSudden: isSudden)
        let requests = openRequests(of: node)
        node.dropProcess()
        for index in requests { end(index, .unknown) }
    }

    /// Ends the process of a node that has fenced itself (stopped sending) because its log failed.
    func stopFenced(_ node: SimulatedNode<Machine>) { kill(node.id) }

    /// The node handles nothing for a while (`kill -STOP`), and then handles everything that waited
    /// at once. Its clock continues.
    public func pause(_ node: NodeID, for span: Nanoseconds) {
        let node = nodes[position(of: node)]
        guard node.isUp, !node.isPaused else { return }
        pastCoverage.count(.pauses)
        note("node \(node.id) pauses for \(span.rawValue / 1_000_000) ms")
        trace(node, 42, span.rawValue)
        node.pausedUntil = time + span.rawValue
        schedule(.resume(node: node.position, bootEpoch: node.bootEpoch), after: span.rawValue)
    }

    /// Ends a pause early.
    public func resume(_ node: NodeID) {
        let node = nodes[position(of: node)]
        guard node.isPaused else { return }
        node.pausedUntil = time
        resume(node, bootEpoch: node.bootEpoch)
    }

    /// Ends all pauses.
    public func resumeAll() {
        for node in nodeIDs { resume(node) }
    }

    /// From now on the node's clock runs this much too fast, or too slow if negative.
    public func changeClock(of node: NodeID, skewPercent: Int) {
        let node = nodes[position(of: node)]
        pastCoverage.count(.clockChanges)
        note("the clock of node \(node.id) runs at \(skewPercent) %")
        node.clock.change(at: time, skewPercent: skewPercent)
        node.tickTime = nil
        if node.isUp { scheduleTick(node) }
    }

    // MARK: Disks

    /// Every sync of the node takes 100 to 700 ms for a while.
    public func slowDisk(_ node: NodeID, for span: Nanoseconds) {
        pastCoverage.count(.slowDisks)
        note("the disk of node \(node) is slow")
        nodes[position(of: node)].slowUntil = time + span.rawValue
    }

    /// No disk operation of the node, already started or new, completes within this time.
    public func hangDisk(_ node: NodeID, for span: Nanoseconds) {
        pastCoverage.count(.diskHangs)
        note("the disk of node \(node) hangs for \(span.rawValue / 1_000_000) ms")
        nodes[position(of: node)].hangsUntil = time + span.rawValue
    }

    /// The node's disk is full for a while: it has no space for new segments and, if
    /// `refusesWrites`, refuses writes into existing ones too.
    public func fillDisk(_ node: NodeID, for span: Nanoseconds, refusesWrites: Bool) {
        pastCoverage.count(.disksFilled)
        note("the disk of node \(node) is full for \(span.rawValue / 1_000_000) ms")
        nodes[position(of: node)].fullUntil = time + span.rawValue
        nodes[position(of: node)].isFullForWrites = refusesWrites
    }

    /// Fills the node's disk with foreign data until `leaving` bytes are free. `nil` removes that
    /// data.
    public func putForeignData(on node: NodeID, leaving freeBytes: Int?) {
        let disk = nodes[position(of: node)].disk
        disk.foreignBytes = 0
        if let freeBytes { disk.foreignBytes = max(0, disk.freeBytes - freeBytes) }
        note("foreign data leaves \(disk.freeBytes) B free on the disk of node \(node)")
    }

    /// The node's next log write fails, so the node fences itself and its process ends.
    public func failNextWrite(_ node: NodeID, _ failure: WriteFailure) {
        nodes[position(of: node)].nextWriteFailure = failure
    }

    /// The node's next log segment can't be created, so the node fences itself.
    public func failNextPreparation(_ node: NodeID) {
        nodes[position(of: node)].nextPreparationFails = true
    }

    /// The node's next read of its log fails.
    public func failNextRead(_ node: NodeID) {
        nodes[position(of: node)].nextReadFails = true
    }

    /// The node's next snapshot can't be written.
    public func failNextCapture(_ node: NodeID) {
        nodes[position(of: node)].nextCaptureFails = true
    }

    /// The next part of a snapshot that this node receives can't be written.
    public func failNextSnapshotWrite(_ node: NodeID) {
        nodes[position(of: node)].nextSnapshotWriteFails = true
    }

    /// The next snapshot that this node wants to restore can't be read, but only once.
    public func failNextRestore(_ node: NodeID) {
        nodes[position(of: node)].nextRestoreFails = true
    }

    /// Ends a node's process and installs another version of the program. With `refusesSnapshots`,
    /// its state machines can't restore any snapshot.
    public func changeProgram(of node: NodeID, refusesSnapshots: Bool) {
        kill(node)
        nodes[position(of: node)].refusesSnapshots = refusesSnapshots
        if refusesSnapshots { pastCoverage.count(.programsThatRefuse) }
    }

    /// Whether the node's program can't restore snapshots. See `changeProgram`.
    public func refusesSnapshots(_ node: NodeID) -> Bool {
        nodes[position(of: node)].refusesSnapshots
    }

    /// The next part of a snapshot that this node wants to send can't be read.
    public func failNextSnapshotRead(_ node: NodeID) {
        nodes[position(of: node)].nextSnapshotReadFails = true
    }

    /// Flips a bit in the newest snapshot of a group on a node's disk. Returns whether there is
    /// one.
    @discardableResult
    public func rotSnapshot(of group: String, on node: NodeID) -> Bool {
        let node = nodes[position(of: node)]
        guard let replica = node.replica(of: position(of: group)) else { return false }
        let id = oracles.ids[replica.track]
        let newest = node.disk.snapshots.filter { $0.name.group == id }
            .max { $0.name.position.index < $1.name.position.index }
        let bit = Int(truncatingIfNeeded: diskRandom.next() >> 1)
        guard let newest, node.disk.rot(newest.name, bit: bit) else { return false }
        pastCoverage.count(.snapshotsRotten)
        note("a snapshot of node \(node.id) rots")
        return true
    }

    /// How many snapshots are on a node's disk, including unfinished ones.
    public func snapshotCount(on node: NodeID) -> Int {
        let disk = nodes[position(of: node)].disk
        return disk.snapshots.count + disk.unfinished.count
    }

    /// Ends all slow, full and hanging disks, and cancels the crashes and failures that are planned
    /// for disks.
    public func calmDisks() {
        faultEra += 1
        for node in nodes {
            node.slowUntil = 0
            node.fullUntil = 0
            node.disk.foreignBytes = 0
            node.hangsUntil = 0
            node.endInWrite = nil
            node.diskStepsUntilCrash = nil
            node.nextWriteFailure = nil
            node.pendingWrite?.failure = nil
            node.nextPreparationFails = false
            node.nextReadFails = false
            node.nextCaptureFails = false
            node.nextSnapshotReadFails = false
            node.nextSnapshotWriteFails = false
            node.nextRestoreFails = false
        }
    }

    // MARK: Links

    /// Cuts one direction. What is sent arrives after `heal`, if the connection lives that long.
    public func cut(from: NodeID, to: NodeID) {
        pastCoverage.count(.oneWayCuts)
        setCut(from: position(of: from), to: position(of: to))
    }

    /// Cuts both directions between two nodes.
    public func partition(_ a: NodeID, _ b: NodeID) {
        pastCoverage.count(.partitions)
        setCut(from: position(of: a), to: position(of: b))
        setCut(from: position(of: b), to: position(of: a))
    }

    /// Cuts all links between these nodes and the others.
    public func partition(_ some: [NodeID]) {
        pastCoverage.count(.partitions)
        for a in nodes where some.contains(a.id) {
            for b in nodes where !some.contains(b.id) {
                setCut(from: a.position, to: b.position)
                setCut(from: b.position, to: a.position)
            }
        }
    }

    /// Heals all links.
    public func heal() {
        oldAnswers.removeAll()
        guard links.contains(where: \.isFaulty) else { return }
        pastCoverage.count(.heals)
        note("links heal")
        for index in links.indices { links[index] = SimulatedLink() }
        trace.mix(time)
    }

    /// Reconnects links that are cut. Slow links stay slow.
    public func mend() {
        guard links.contains(where: \.isCut) else { return }
        pastCoverage.count(.heals)
        note("links are whole again")
        for index in links.indices { links[index].isCut = false }
        trace.mix(time)
    }

    /// Delays everything between two nodes, in one direction.
    public func delay(from: NodeID, to: NodeID, by span: Nanoseconds) {
        guard from != to else { return }
        pastCoverage.count(.slowLinks)
        detail("link from \(from) to \(to) takes \(span.rawValue / 1_000_000) ms more")
        links[position(of: from) * nodes.count + position(of: to)].extraDelay = span.rawValue
    }

    /// Delays everything between two nodes more and more, in one direction, but without a gap that
    /// would make a node close the connection. In the end, bytes arrive many election timeouts
    /// late.
    ///
    /// The delay grows `steps` times by a third of an election timeout.
    public func delayMoreAndMore(from: NodeID, to: NodeID, steps: Int) {
        guard from != to else { return }
        let step = options.timing.electionTimeout.rawValue / 3
        let index = position(of: from) * nodes.count + position(of: to)
        pastCoverage.count(.growingDelays)
        note("link from \(from) to \(to) gets slower and slower")
        for number in 0..<UInt64(max(0, steps)) {
            let era = faultEra
            after(Nanoseconds(number * step * 3 / 2)) { [self] in
                guard faultEra == era else { return }
                links[index].extraDelay = step * (number + 1)
            }
        }
    }

    /// A node reads only a little at a time of what another sends (`nil`: as fast as it arrives).
    public func slowReader(_ node: NodeID, from sender: NodeID, bytesAtOnce: Int?) {
        guard node != sender else { return }
        if bytesAtOnce != nil { pastCoverage.count(.slowReaders) }
        note("node \(node) reads \(bytesAtOnce.map { "\($0) B at once" } ?? "all") from \(sender)")
        links[position(of: sender) * nodes.count + position(of: node)].readLimitBytes =
            bytesAtOnce ?? .max
    }

    private func openConnections(_ a: NodeID, _ b: NodeID) -> [Int] {
        let (a, b) = (position(of: a), position(of: b))
        return connections.indices.filter { index in
            let ends = connections[index].ends
            return connections[index].state == .open
                && ((ends[0].node, ends[1].node) == (a, b)
                    || (ends[0].node, ends[1].node) == (b, a))
        }
    }

    /// Resets all connections between two nodes. Bytes in flight are lost.
    ///
    /// With `half`, one end learns of it only when it next sends something.
    public func resetConnections(between a: NodeID, and b: NodeID, half: Bool = false) {
        for index in openConnections(a, b) {
            pastCoverage.count(half ? .halfOpenConnections : .connectionResets)
            note("a connection of nodes \(a) and \(b) is reset\(half ? " at one end" : "")")
            die(index, untold: half ? networkRandom.below(2) : nil)
        }
    }

    /// Resets all connections between two nodes at some byte in flight. The bytes before it still
    /// arrive.
    public func resetConnectionsAtSomeByte(between a: NodeID, and b: NodeID) {
        for index in openConnections(a, b) {
            pastCoverage.count(.resetsAtSomeByte)
            note("a connection of nodes \(a) and \(b) is reset in the middle of its bytes")
            dieAtSomeByte(index)
        }
    }

    /// Flips a bit in flight from one node to another. Returns whether anything was in flight.
    @discardableResult
    public func corruptBytes(from: NodeID, to: NodeID) -> Bool {
        for index in openConnections(from, to) {
            let side = connections[index].ends[0].node == position(of: from) ? 0 : 1
            let bit = Int(truncatingIfNeeded: networkRandom.next() >> 1)
            guard connections[index].streams[side].flip(bit: bit) else { continue }
            pastCoverage.count(.bitsFlippedInFlight)
            badStreams += 1
            note("a bit of what node \(from) sends to node \(to) flips")
            return true
        }
        return false
    }

    private func setCut(from: Int, to: Int) {
        note("link from \(from + 1) to \(to + 1) is cut")
        links[from * nodes.count + to].isCut = true
        trace.mix(time ^ UInt64(from * nodes.count + to))
    }

    // MARK: Groups on one node

    /// Removes a group from all its nodes; a node that is away removes it when it is back. Does
    /// nothing to a group whose members were changed: a node that had left it wouldn't learn of its
    /// removal, and would create the next incarnation under this one's number.
    public func removeGroup(_ group: String) {
        let index = position(of: group)
        guard wishes[index].isWanted, !wishes[index].isChanged else { return }
        pastCoverage.count(.groupRemovals)
        note("\(group) is to go")
        wishes[index].isWanted = false
        for node in nodes { reconcile(index, on: node) }
    }

    /// Creates a removed group again, as a new incarnation without the old one's data.
    public func createGroup(_ group: String) {
        let index = position(of: group)
        guard !wishes[index].isWanted else { return }
        pastCoverage.count(.groupsCreatedAnew)
        note("\(group) is to come again")
        wishes[index].isWanted = true
        wishes[index].incarnation += 1
        wishes[index].track = nil
        for node in nodes { reconcile(index, on: node) }
    }

    /// Stops one node's replica of a group until `startGroup`. Does nothing if the node is paused.
    public func stopGroup(_ group: String, on node: NodeID) {
        stopGroup(position(of: group), on: nodes[position(of: node)])
    }

    /// Starts a replica that was stopped, or that halted because its state machine trapped.
    public func startGroup(_ group: String, on node: NodeID) {
        startGroup(position(of: group), on: nodes[position(of: node)])
    }

    func stopGroup(_ group: Int, on node: SimulatedNode<Machine>) {
        guard let box = node.box, !node.isPaused, let replica = node.replica(of: group),
            replica.isOpen, !replica.isStopped
        else { return }
        pastCoverage.count(.groupStops)
        note("group \(groupNames[group]) stops on node \(node.id)")
        trace(node, 43, UInt64(group))
        replica.isStopped = true
        box.engine.stopGroup(replica.slot, now: instant(node))
        touch(node)
    }

    func startGroup(_ group: Int, on node: SimulatedNode<Machine>) {
        guard let box = node.box, !node.isPaused, let replica = node.replica(of: group),
            replica.isOpen,
            replica.isStopped || node.traps.contains(where: { $0.track == replica.track })
        else { return }
        node.traps.removeAll { $0.track == replica.track }
        pastCoverage.count(.groupStarts)
        note("group \(groupNames[group]) starts on node \(node.id)")
        trace(node, 44, UInt64(group))
        replica.isStopped = false
        box.engine.startGroup(replica.slot, now: instant(node))
        touch(node)
    }

    /// A node gives up leadership of a group without choosing a successor.
    public func stepDown(_ group: String, on node: NodeID) {
        let node = nodes[position(of: node)]
        guard let (box, replica) = usable(node, group: position(of: group)) else { return }
        pastCoverage.count(.stepDowns)
        note("node \(node.id) is told to step down from \(group)")
        trace(node, 45, UInt64(replica.group))
        box.engine.stepDown(replica.slot, now: instant(node))
        touch(node)
    }

    /// A node forces an election of a group. Returns false if it can't.
    @discardableResult
    public func forceElection(_ group: String, on node: NodeID) -> Bool {
        let node = nodes[position(of: node)]
        guard let (box, replica) = usable(node, group: position(of: group)) else { return false }
        pastCoverage.count(.forcedElections)
        note("node \(node.id) forces an election of \(group)")
        trace(node, 46, UInt64(replica.group))
        let isForced = box.engine.forceElection(replica.slot, now: instant(node))
        touch(node)
        return isForced
    }

    /// Sets how readily a node campaigns for a group, from 0 (only when told to) to 10 (at once).
    public func setPriority(_ priority: UInt8, of group: String, on node: NodeID) {
        let node = nodes[position(of: node)]
        guard let (box, replica) = usable(node, group: position(of: group)) else { return }
        pastCoverage.count(.prioritiesSet)
        trace(node, 47, UInt64(priority))
        box.engine.setPriority(replica.slot, priority)
        touch(node)
    }

    /// Hands over this node's leaderships, as before a shutdown. It leads nothing until it is
    /// restarted.
    public func handOver(_ node: NodeID) {
        let node = nodes[position(of: node)]
        guard let box = node.box, !node.isPaused else { return }
        node.isTransferringLeaderships = true
        for replica in node.replicas
        where !replica.isRemoved && (replica.machine as? AnyMachine)?.box.hasFeedReaders == true {
            box.engine.keepLogAtStop(of: replica.slot)
        }
        box.engine.handOver(now: instant(node))
        touch(node)
    }

    /// Tells a node's engine how much disk space is free, as a real driver does periodically.
    package func measureDisk(_ node: NodeID) {
        let node = nodes[position(of: node)]
        guard let box = node.box, !node.isPaused else { return }
        let space = DiskSpace(freeBytes: node.disk.freeBytes, sizeBytes: node.disk.sizeBytes)
        box.engine.setDiskSpace(space, now: instant(node))
        touch(node)
    }

    /// Whether the node was told to hand over and hasn't been restarted since.
    public func isHandingOver(_ node: NodeID) -> Bool {
        nodes[position(of: node)].isTransferringLeaderships
    }
}
