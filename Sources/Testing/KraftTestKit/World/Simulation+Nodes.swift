import KraftEngine
import KraftRouting
import RaftCore

/// The simulated driver. It does in simulated time what `NodeDriver` does in production: it starts
/// an engine, feeds it events, and executes its effects on the simulated network and disk.
///
/// Work happens in *turns*. Each event calls `touch`, which schedules the end of the turn.
/// `endTurn` then applies committed commands, executes the effects, and runs the oracles (invariant
/// checkers).
///
/// A node's `bootEpoch` counts its starts, so that events for an earlier process are dropped. A
/// *track* is the number that `Oracles` gives to one incarnation of a group.
extension Simulation {
    // MARK: Starting

    /// Starts the node's process, and starts it again if the power fails during recovery.
    func boot(_ node: SimulatedNode<Machine>) {
        node.hasPower = true
        while node.box == nil, violations.isEmpty {
            node.bootEpoch += 1
            let skew = options.clock.skewPercent
            node.clock = SimulatedClock(
                offset: bootRandom.number(in: 1_000_000_000...1_000_000_000_000_000),
                skewPercent: bootRandom.number(in: -skew...skew))
            if node.clock.isSkewed { pastCoverage.count(.skewedClocks) }
            var directory = node.disk
            let willCrash = node.bootEpoch > 1 && bootRandom.chance(bootCrashPermille)
            directory.begin(operationsUntilCrash: willCrash ? bootRandom.below(8) : nil)
            let boot = bootRandom.next()
            let seed = bootRandom.next()
            do throws(KraftError) {
                let engine = try Engine(
                    configuration(of: node), directory: &directory, boot: boot, seed: seed,
                    now: node.clock.instant(at: time))
                node.box = EngineBox(engine)
                if options.machines.preparesDivisions { node.box?.engine.offerDivisions() }
                node.nextWallClockReport = .zero
            } catch {
                guard node.disk.didCrash else {
                    report((.durability, "node \(node.id) can't start: \(error)"))
                    return
                }
                pastCoverage.count(.bootCrashes)
                node.disk.losePower()
                inspectDisk(of: node)
            }
        }
        node.disk.begin(operationsUntilCrash: nil)
        if node.box?.engine.isSuccessor == true { node.mayHaveForgottenSuccession = false }
        if node.disk.isDecayed { noteDecay(of: node) }
        followDisk(of: node)
        if node.bootEpoch > 1 { pastCoverage.count(.recoveries) }
        trace(node, 1, UInt64(node.bootEpoch))
        note("node \(node.id) starts, life \(node.bootEpoch)")
        // The nodes of a `SimulatedCluster` begin without groups, and found their cluster themselves.
        if node.bootEpoch == 1, node.position < options.founderCount ?? nodeCount,
            wishes.contains(where: { $0.voters.contains(node.id) })
        {
            node.box?.engine.foundCluster()
        }
        for group in groupNames.indices { reconcile(group, on: node) }
        touch(node)
        if node.isUp { didBoot?(node.id) }
    }

    var clusterID: String { "simulation" }

    func configuration(of node: SimulatedNode<Machine>) -> EngineConfiguration {
        let others = nodes.filter { $0 !== node }.map { other in
            EngineConfiguration.Peer(node: other.id, address: "node-\(other.id)")
        }
        let founderCount: Int = options.founderCount ?? nodeCount
        let isFounder: Bool = node.position < founderCount
        var configuration = EngineConfiguration(
            node: node.id, clusterID: clusterID,
            peers: isFounder ? Array(others.prefix(founderCount - 1)) : [])
        if options.founderCount != nil { configuration.address = "node-\(node.id)" }
        if isFounder { configuration.founding = options.founding }
        configuration.foundingRule = options.foundingRule
        if let seeds = options.seeds ?? (isFounder ? nil : nodeIDs) {
            configuration.seeds = others.filter { seeds.contains($0.node) }.map(\.address)
            configuration.onlyFinds = isFounder
        }
        configuration.timing = options.timing
        configuration.log = options.log
        configuration.limits = options.limits
        configuration.retention = options.retention
        configuration.snapshots = options.snapshots
        configuration.newestFormat = options.newestFormat
        // Every other start runs the old version of Kraft, until some disk has a later format.
        if options.beginsWithOldestFormat, isFounder, node.bootEpoch % 2 == 1, rolledBack == nil,
            nodes.allSatisfy({ $0.disk.hasOldestFormat })
        {
            configuration.newestFormat = .oldest
        }
        return configuration
    }

    /// Brings a group on a node to the state that the operators want: removes an older incarnation,
    /// then creates or opens the wanted one.
    func reconcile(_ group: Int, on node: SimulatedNode<Machine>) {
        guard let box = node.box, !node.isPaused, didBoot == nil else { return }
        let wish = wishes[group]
        if let slot = box.engine.slot(of: groupNames[group]) {
            let incarnation = box.engine.incarnation(of: slot)
            if incarnation < wish.incarnation || !wish.isWanted {
                remove(group, slot, on: node)
            } else if node.replica(of: group) == nil {
                open(group, on: node)
            }
        } else if wish.isWanted, wish.voters.contains(node.id),
            !node.removedGroups.contains(group)
        {
            open(group, on: node)
            // A node that missed a whole incarnation of the group has created the old one only now.
            if let slot = box.engine.slot(of: groupNames[group]),
                box.engine.incarnation(of: slot) < wish.incarnation
            {
                remove(group, slot, on: node)
            }
        }
    }

    private func open(_ group: Int, on node: SimulatedNode<Machine>) {
        do throws(KraftError) {
            _ = try open(
                group, voters: wishes[group].voters, makeMachine(groupNames[group]), on: node)
        } catch {
            // A fenced node accepts nothing, and its process is about to end. A node that was
            // removed from the group waits to be added again.
            guard error.code != .unavailable, error.code != .conflict else { return }
            report((.interface, "node \(node.id) can't open \(groupNames[group]): \(error)"))
        }
    }

    /// Creates or opens a group on a node, with an empty state machine. The replica becomes usable
    /// when the engine completes the request.
    func open(_ group: Int, voters: [NodeID], _ machine: Machine, on node: SimulatedNode<Machine>)
        throws(KraftError) -> Replica<Machine>
    {
        guard let box = node.box else { throw KraftError(.unavailable, "the node is down") }
        let token = begin(.open, on: node, group: group)
        let slot: GroupSlot
        do throws(KraftError) {
            slot = try box.engine.openGroup(
                groupNames[group], voters: voters, machine: kind(of: machine),
                deadline: machine.nextDeadline, token: token, now: instant(node))
        } catch {
            end(Int(token) - 1, .unknown)
            throw error
        }
        let track = oracles.track(of: box.engine.id(of: slot))
        if wishes[group].isReusable {
            // A node that was away may open an earlier group of this name.
            wishes[group].track = max(wishes[group].track ?? track, track)
        } else if box.engine.incarnation(of: slot) == wishes[group].incarnation {
            wishes[group].track = track
        }
        let replica = Replica(group: group, track: track, slot: slot, machine: machine)
        node.add(replica)
        box.engine.checkCommands(
            of: slot, by: (machine as? AnyMachine)?.box.commandCheck ?? commandCheck(on: node))
        box.engine.checkReplays(
            of: slot,
            by: (machine as? AnyMachine)?.box.fingerprinting ?? Machine.traits.fingerprinting,
            expiryMark: (machine as? AnyMachine)?.box.traits.expiryMark)
        if let own = traits(of: machine).program.relational?.libraryVersionNumber {
            box.engine.compareRows(
                of: slot, writtenBy: node.sqliteVersion ?? SQLiteVersion(number: own))
        }
        // The driver remembers only the latest trap of each group.
        if let trap = node.traps.last(where: { $0.track == track }) {
            box.engine.haltTrapped(slot, at: trap.index, now: instant(node))
        }
        touch(node)
        return replica
    }

    /// Removes one incarnation of a group from a node, which may not have opened it.
    private func remove(_ group: Int, _ slot: GroupSlot, on node: SimulatedNode<Machine>) {
        guard let box = node.box else { return }
        let token = begin(.replace, on: node, group: group)
        note("node \(node.id) removes \(groupNames[group])")
        oracles.durability.remove(oracles.track(of: box.engine.id(of: slot)))
        if let replica = node.replica(of: group) { node.forget(replica) }
        trace(node, 53, UInt64(group))
        box.engine.removeGroup(slot, token: token, now: instant(node))
        touch(node)
    }

    // MARK: Turns

    func instant(_ node: SimulatedNode<Machine>) -> Instant { node.clock.instant(at: time) }

    /// The engine got an event, so its turn must end soon. More events may come before that.
    func touch(_ node: SimulatedNode<Machine>) {
        node.turnEvents += 1
        guard !node.turnIsOpen else { return }
        node.turnIsOpen = true
        let isShared = turnRandom.chance(options.turns.sharePermille)
        let span = isShared ? turnRandom.number(in: options.turns.span) : 0
        schedule(.node(.endTurn, node: node.position, bootEpoch: node.bootEpoch), after: span)
    }

    /// Passes an event to the node's engine, or queues it while the node is paused.
    func deliver(_ event: NodeEvent, to node: SimulatedNode<Machine>, bootEpoch: Int) {
        guard node.bootEpoch == bootEpoch, node.isUp else { return }
        guard !node.isPaused else {
            node.inbox.append(event)
            return
        }
        handle(event, node)
    }

    func tick(_ node: SimulatedNode<Machine>, bootEpoch: Int, number: UInt64) {
        guard node.bootEpoch == bootEpoch, node.tickNumber == number else { return }
        node.tickTime = nil
        deliver(.tick, to: node, bootEpoch: bootEpoch)
    }

    func resume(_ node: SimulatedNode<Machine>, bootEpoch: Int) {
        guard node.bootEpoch == bootEpoch, node.isUp, let until = node.pausedUntil, until <= time
        else {
            return
        }
        note("node \(node.id) resumes")
        pastCoverage.count(.resumes)
        node.pausedUntil = nil
        var inbox = node.inbox
        node.inbox.removeAll()
        // An event loop may check its timers before or after its sockets.
        if turnRandom.chance(500) { inbox = inbox.filter(\.isTick) + inbox.filter { !$0.isTick } }
        for event in inbox { deliver(event, to: node, bootEpoch: bootEpoch) }
        for group in groupNames.indices { reconcile(group, on: node) }
    }

    private func handle(_ event: NodeEvent, _ node: SimulatedNode<Machine>) {
        guard let box = node.box else { return }
        let now = instant(node)
        switch event {
        case .endTurn:
            endTurn(node)
            return
        case .tick:
            trace(node, 2, 0)
            box.engine.step(.tick, now: now)
        case .accepted(let position):
            trace(node, 3, UInt64(position))
            accept(position, node)
        case .connected(let position):
            guard connections[position].ends[0].isKnown else { return }
            trace(node, 4, UInt64(position))
            box.engine.step(.connected(connections[position].ends[0].id), now: now)
        case .sent(let position, let side, let count):
            guard connections[position].ends[side].isKnown else { return }
            trace(node, 5, UInt64(count))
            box.engine.step(.sent(connections[position].ends[side].id, byteCount: count), now: now)
        case .closed(let position, let side):
            guard connections[position].ends[side].isKnown else { return }
            trace(node, 6, UInt64(position))
            forget(position, side: side)
            node.closedInTurn.append(connections[position].ends[side].id)
            box.engine.step(.closed(connections[position].ends[side].id), now: now)
        case .logWritten(let id):
            trace(node, 7, id)
            box.engine.step(.logWritten(id), now: now)
        case .logWriteFailed(let id, let isOutOfSpace):
            trace(node, 8, id)
            box.engine.step(
                .logWriteFailed(id, reason: "simulated failure", isOutOfSpace: isOutOfSpace),
                now: now)
        case .unknownPeer(let step, let id):
            trace(node, 11, id.rawValue)
            guard handleUnknownPeer(step, id, node, box) else { return }
        case .digested(let group, let index, let digest, let content, let outline):
            trace(node, 14, digest)
            box.engine.digested(group, index, digest, contentHash: content, outline: outline)
        case .segmentPrepared(let number):
            trace(node, 9, number)
            box.engine.step(.segmentPrepared(number: number), now: now)
        case .segmentFailed(let number, let isOutOfSpace):
            trace(node, 12, number)
            box.engine.step(
                .segmentFailed(
                    number: number, reason: "simulated failure", isOutOfSpace: isOutOfSpace),
                now: now)
        case .logReadFailed(let read):
            trace(node, 13, read.id)
            box.engine.step(.logReadFailed(read.id, reason: "simulated failure"), now: now)
        case .snapshotCaptured, .snapshotCaptureFailed, .snapshotRead, .snapshotReadFailed,
            .snapshotWritten, .snapshotWriteFailed, .restored, .partTaken:
            handleSnapshot(event, node, box, now)
        case .worker(let report): handle(report, node, box, now)
        case .logRead(let read):
            trace(node, 10, read.id)
            let bytes = node.disk.slice(
                segment: read.segment, offset: read.offset, count: read.count)
            guard let bytes else {
                report((.interface, "node \(node.id) reads outside segment \(read.segment)"))
                return
            }
            bytes.withUnsafeBytes { box.engine.step(.logRead(read.id, $0), now: now) }
        }
        touch(node)
    }

    private func endTurn(_ node: SimulatedNode<Machine>) {
        guard let box = node.box else { return }
        pastCoverage.count(.turns)
        if node.turnEvents > 1 { pastCoverage.count(.sharedTurns) }
        node.turnEvents = 0
        node.turnIsOpen = false
        let now = instant(node)
        reportWallClock(of: node, now)
        endTurn(of: box, now: now) { work, replies in apply(work, on: node, &replies) }
        if let trap = node.trap { return endTrapped(node, trap) }
        performEffects(of: box, on: node, buffer: &node.spareEffects)
        if let trap = node.trap { return endTrapped(node, trap) }
        if !node.closedInTurn.isEmpty { node.closedInTurn.removeAll() }
        guard node.box === box else { return }
        scheduleTick(node)
        observe(node)
        if node.isFenced { stopFenced(node) }
    }

    /// Takes the effects out first, because a completion may call the engine again. `buffer` is
    /// `inout` because reading it from the node would copy each of its arrays.
    @inline(never)
    private func performEffects(
        of box: EngineBox, on node: SimulatedNode<Machine>, buffer: inout Effects
    ) {
        swap(&box.engine.effects, &buffer)
        perform(buffer, of: node)
        buffer.removeAll()
    }

    /// Sets the node's timer to the engine's next wake-up. Raising `tickNumber` cancels the old
    /// timer.
    func scheduleTick(_ node: SimulatedNode<Machine>) {
        guard let box = node.box else { return }
        guard let due = node.clock.time(of: box.engine.nextWakeUp) else {
            node.tickNumber += 1
            node.tickTime = nil
            return
        }
        let next = max(due, time)
        if let planned = node.tickTime, planned == next { return }
        node.tickNumber += 1
        node.tickTime = next
        let lateness = turnRandom.number(in: options.clock.tickLateness)
        queue.add(
            .tick(node: node.position, bootEpoch: node.bootEpoch, number: node.tickNumber),
            at: next + lateness)
    }

    // MARK: Effects

    /// Executes the effects of one turn, and reports those that break the engine's interface.
    private func perform(_ effects: borrowing Effects, of node: SimulatedNode<Machine>) {
        for (id, address) in effects.connects { connect(node, id: id, address: address) }
        for (position, send) in effects.sends.enumerated() {
            if effects.sends[..<position].contains(where: { $0.connection == send.connection }) {
                report((.interface, "node \(node.id) sends twice to a connection in one turn"))
            }
            if node.unknownPeers.contains(send.connection) {
                pastCoverage.count(.strangersAnswered)
                continue
            }
            self.send(node, id: send.connection, block: send.block)
        }
        for id in effects.closes {
            if node.unknownPeers.contains(id) {
                pastCoverage.count(.strangersClosed)
                node.unknownPeers.removeAll { $0 == id }
            } else {
                close(node, id: id)
            }
        }
        for write in effects.logWrites { self.write(node, write) }
        for preparation in effects.segmentPreparations { prepare(node, preparation) }
        for number in effects.segmentRemovals { node.disk.remove(number) }
        for read in effects.logReads { self.read(node, read) }
        performSnapshots(effects, of: node)
        for job in effects.machineJobs where node.trap == nil { perform(job, of: node) }
        guard node.trap == nil else { return }
        // In a `SimulatedCluster`, the node's host completes the requests that it has made itself.
        for ready in effects.readsReady where !SimulatedHost.owns(ready.token) {
            answer(node, token: ready.token, slot: ready.slot)
        }
        for completion in effects.completions where !SimulatedHost.owns(completion.token) {
            complete(node, completion, replies: effects.replyBytes.bytes)
        }
        node.host?.perform(effects)
        for notice in effects.notices { handleNotice(notice, from: node) }
    }

    /// Logs a notice of the engine and acts on it. Damage that no fault explains is a violation.
    private func handleNotice(_ notice: Notice, from node: SimulatedNode<Machine>) {
        switch notice {
        case .groupCreated(let slot, let name):
            // The group may have been removed since.
            guard node.replica(at: slot) == nil, node.box?.engine.slot(of: name) == slot,
                let group = node.host == nil ? groupNames.firstIndex(of: name) : allow(name)
            else { return }
            // A leader added this node.
            note("node \(node.id) is taken into \(name)")
            pastCoverage.count(.replicasInvited)
            if let host = node.host { host.openInvited(name) } else { open(group, on: node) }
        case .groupRemoved(let slot, let name, let id, let isFormerMember):
            // The slot may belong to another replica already.
            guard let replica = node.replica(at: slot), oracles.ids[replica.track] == id else {
                return
            }
            if isFormerMember {
                note("node \(node.id) is a member of \(name) no more")
                pastCoverage.count(.replicasRemoved)
            }
            node.forget(replica)
        case .fenced(let reason):
            pastCoverage.count(.fencings)
            node.isFenced = true
            note("node \(node.id) is fenced: \(reason)")
        case .connectionRefused(_, let peer, let reason):
            pastCoverage.count(.connectionsRefusedByNode)
            detail("node \(node.id) refuses a connection of node \(peer): \(reason)")
        case .contradicted(let slot):
            guard let status = node.box?.engine.status(of: slot) else { return }
            let what = "a message contradicts what \(status.name) on node \(node.id) knows"
            report((.durability, "\(what), life \(status.incarnation), term \(status.term)"))
        case .snapshotTaken(_, let index, _):
            note("node \(node.id) has a snapshot up to \(index)")
        case .snapshotInstalled(_, let index, _):
            note("node \(node.id) installs a snapshot up to \(index)")
        case .snapshotFailed(_, let reason):
            note("a snapshot fails on node \(node.id): \(reason)")
        case .halted(_, let halt):
            note("node \(node.id) stops applying a group: \(halt)")
            if halt.isReplayDifferent, !hasChangedProgram {
                report((.stateMachineSafety, "node \(node.id) replays its log to another result"))
            }
        case .diverged(_, let divergence):
            note("node \(node.id): \(divergence)")
            if !hasChangedProgram, nodes.allSatisfy({ $0.digestError == 0 }) {
                report((.stateMachineSafety, "node \(node.id) says that \(divergence)"))
            }
        case .restoreFailed(_, let reason):
            note("node \(node.id) can't restore a group's state: \(reason)")
        case .folderDoubted where node.disk.wasRolledBack: rolledBack = node.position
        case .folderDoubted:
            report((.durability, "node \(node.id) doubts its folder without a reason"))
        case .replicaDamaged(_, let reason):
            note("node \(node.id) lost a group's state: \(reason)")
            if !explainsDamage(on: node, reason: reason) {
                report((.durability, "node \(node.id) lost a group's state: \(reason)"))
            }
        case .peerAlive(let peer, let isAlive):
            note("node \(node.id) takes node \(peer) for \(isAlive ? "alive" : "dead")")
        default: detail("node \(node.id): \(notice)")
        }
    }

    /// Mixes an event into `traceHash`. `kind` is an arbitrary number for the type of the event.
    func trace(_ node: SimulatedNode<Machine>, _ kind: UInt64, _ value: UInt64) {
        trace.mix(time)
        trace.mix(UInt64(node.position) << 32 | kind)
        trace.mix(value)
    }
}

extension NodeEvent {
    var isTick: Bool {
        if case .tick = self { true } else { false }
    }
}
