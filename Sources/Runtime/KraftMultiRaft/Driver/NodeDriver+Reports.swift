import Logging

/// Turns the engine's notices into log lines, metrics and events.
///
/// A notice is an effect that tells the driver of something that has happened, such as a change of
/// leader. Some notices also need action: the driver opens a created group, forgets a removed
/// group, and abandons all calls when the node is fenced, which means that its disk has failed.
extension NodeDriver {
    /// Handles one notice. Called by `performEffects`.
    func report(_ notice: Notice) {
        remember(notice)
        switch notice {
        case .leaderChanged(let slot, let leader, let term):
            reportLeader(slot, leader, term)
        case .groupCreated(let slot, let name):
            logger.info("group created", metadata: ["group": "\(name)"])
            hub.publish(.groupCreated(group: name))
            if tryClaim(name) { openInvited(slot, name) }
        case .groupRemoved(let slot, let name, let id, _):
            logger.info("group removed", metadata: ["group": "\(name)"])
            hub.publish(.groupRemoved(group: name))
            forget(slot, name, id)
        case .membersChanged(let slot): reportMembers(slot)
        case .rosterChanged(let node, let hasLeft):
            logger.notice(
                hasLeft ? "node left the cluster" : "node joined the cluster",
                metadata: ["peer": "\(node)"])
            publishOfNode(hasLeft ? .nodeLeft(node) : .nodeJoined(node))
            let listed = Set(engine.peerStatus(now: now).map(\.node))
            peersSeen = peersSeen.filter { listed.contains($0.key) }
            watching.heard.formIntersection(listed)
        case .formatRaised(let format):
            logger.info(
                "all nodes read this format, so the cluster uses it",
                metadata: ["format": "\(format)"])
        case .folderDoubted(let peer, let isOlderCopy):
            let refusal: NodeRefusal = isOlderCopy ? .olderCopy : .otherFolder
            logger.error(
                isOlderCopy
                    ? "this node runs on an older copy of its data folder, and serves nothing"
                    : "this node had another data folder before, and serves nothing",
                metadata: [
                    "peer": "\(peer)", "remedy": "\(refusal.remedy(for: meter.node))",
                ])
        case .leftCluster: logger.notice("this node has left the cluster")
        case .diskStalled(let isStalled):
            logger.error(
                isStalled
                    ? "the disk hangs: this node leads nothing until it answers"
                    : "the disk answers again")
            publishOfNode(.diskStalled(isStalled))
        case .diskFull(let isFull):
            logger.error(
                isFull
                    ? "the disk is full: others lead where they can, else groups take no more data"
                    : "the disk has space again",
                metadata: engine.diskSpace.map { ["left": "\($0.summary)"] })
            publishOfNode(.diskFull(isFull))
        case .diskSlow(let isSlow):
            logger.warning(
                isSlow
                    ? "the disk is slow: this node hands its leaderships over where it can"
                    : "the disk is quick again")
            publishOfNode(.diskSlow(isSlow))
        case .peerConnected(let peer):
            peersSeen[peer, default: (false, false)].isConnected = true
            dials.succeeded()
            logger.info("peer connected", metadata: ["peer": "\(peer)"])
            publishOfNode(.peerConnected(peer))
        case .peerDisconnected(let peer):
            peersSeen[peer, default: (false, false)].isConnected = false
            logger.info("peer disconnected", metadata: ["peer": "\(peer)"])
            publishOfNode(.peerDisconnected(peer))
            for server in servers { server.disconnected(from: peer) }
        case .peerAlive(let peer, let isAlive):
            peersSeen[peer, default: (false, false)].isAlive = isAlive
            watching.quorum.isStale = true
            let isFirst = isAlive && watching.heard.insert(peer).inserted
            logger.notice(
                isFirst
                    ? "peer is heard"
                    : isAlive ? "peer is heard again" : "peer is not heard any more",
                metadata: ["peer": "\(peer)"])
            publishOfNode(.peerAlive(peer, alive: isAlive))
        case .connectionRefused(let connection, let peer, let reason):
            var metadata: Logger.Metadata = [
                "peer": "\(peer)", "connection": "\(connection.rawValue)", "reason": "\(reason)",
            ]
            let own = effects.ownRefusals.first { $0.connection == connection }?.refusal
            let address = dials.failed(
                connection, reason, isRefusal: true, ownRefusal: own, at: now)
            metadata["address"] = address.map { "\($0)" }
            let isDue = dials.mayLog("\(peer) \(address ?? "") \(reason)", at: now)
            logger.log(level: isDue ? .warning : .debug, "connection refused", metadata: metadata)
            if isDue { remember(.refusal, "a connection was refused: \(reason)") }
            hub.publish(.connectionRefused(peer: peer, reason: withAdapterName(reason)))
        case .foundingConflict(let node, let reason, let isOutvoted):
            logger.error(
                isOutvoted
                    ? "a node was founded with something else; this one serves nothing"
                    : "a node was founded with something else and is refused",
                metadata: ["peer": "\(node)", "reason": "\(reason)"])
            publishOfNode(.foundingConflict(node: node, reason: reason))
        case .groupDivided, .halted, .diverged: reportProblem(notice)
        case .contradicted(let slot): reportContradiction(slot)
        case .keysChanged(let slot, let change): reportKeys(slot, change)
        case .nameTaken(let name):
            logger.error(
                "a group was split, and another group has the new one's name here",
                metadata: ["group": "\(name)"])
        case .damaged(let segment, let offset, let reason):
            logger.error(
                "the log is damaged",
                metadata: [
                    "segment": "\(segment)", "offset": "\(offset)", "reason": "\(reason)",
                ])
            hub.publish(
                .logDamaged(segment: segment, offset: offset, reason: withAdapterName(reason)))
        case .snapshotTaken, .snapshotInstalled, .snapshotFailed, .replicaDamaged, .restoreFailed:
            reportSnapshot(notice)
        case .memberDamaged, .replacementBegun, .replacementDone: reportRepair(notice)
        case .fenced(let reason):
            (isFenced, fenceReason) = (true, reason)
            logger.critical("node fenced", metadata: ["reason": "\(reason)"])
            hub.publish(.fenced(reason: withAdapterName(reason)))
            // This turn's completions have been delivered. Calls that still wait for the disk would
            // never end.
            for call in calls.removeAll() { call.abandon() }
            for server in servers { server.abandoned() }
            whenFenced()
        }
    }

    /// A connection that this node dialled has ended before the other side said anything.
    func reportUnreached(_ connection: ConnectionID, _ reason: String) {
        guard let address = dials.failed(connection, reason, at: now),
            dials.mayLog("\(address) \(reason)", at: now)
        else { return }
        var metadata: Logger.Metadata = ["address": "\(address)", "reason": "\(reason)"]
        let peer = engine.peerStatus(now: now).first { $0.address == address }
        metadata["peer"] = peer.map { "\($0.node)" }
        logger.log(
            level: peer?.hasLeft == true ? .debug : .warning, "a node can't be reached",
            metadata: metadata)
    }

    /// Publishes an event of the whole node. A node may have several event loops (adapters). Only
    /// the shared adapter publishes such events, so that each appears once.
    private func publishOfNode(_ event: @autoclosure () -> KraftEvent) {
        if adapter == nil { hub.publish(event()) }
    }

    /// Adds the adapter's name, unless it is the shared one.
    private func withAdapterName(_ reason: String) -> String {
        adapter.map { "adapter \($0): \(reason)" } ?? reason
    }

    private func reportLeader(_ slot: GroupSlot, _ leader: NodeID, _ term: Term) {
        guard groups.indices.contains(slot.rawValue), let name = groups[slot.rawValue]?.name
        else { return }
        noteLeader(leader, term, of: slot)
        groups[slot.rawValue]?.leader = leader
        groups[slot.rawValue]?.term = term
        isUnswept[slot.rawValue] = true
        hub.publish(.leaderChanged(group: name, leader: leader, term: term))
    }

    private func reportContradiction(_ slot: GroupSlot) {
        guard groups.indices.contains(slot.rawValue), let name = groups[slot.rawValue]?.name,
            let count = groups[slot.rawValue]?.countContradiction()
        else { return }
        logger.error(
            "a replica of the group has lost its memory; its messages are dropped",
            metadata: ["group": "\(name)", "count": "\(count)"])
        hub.publish(.contradicted(group: name, count: count))
    }

    /// The current leaders and peers, for a subscriber's first event. This is not a Raft snapshot.
    func snapshot() -> KraftEvent.Snapshot {
        KraftEvent.Snapshot(
            groups: groups.compactMap { group in
                group.map { .init(name: $0.name, leader: $0.leader, term: $0.term) }
            },
            peers: peersSeen.sorted { $0.key < $1.key }.map { node, seen in
                .init(node: node, isConnected: seen.isConnected, isAlive: seen.isAlive)
            },
            isFenced: isFenced)
    }

    /// Updates the metrics about once a second, in a turn that happens anyway or is scheduled for
    /// it.
    func publishMetrics() {
        let now = now
        if meter.due == .never { meter.due = now + .seconds(1) }
        guard now >= meter.due else { return }
        if adapter == nil { hub.roundTime.store(roundTime.rawValue, ordering: .relaxed) }
        watch(isRoutine: true)
        logLeadersAndQuorum()
        logStuckWorkers()
        meter.publish(
            nodeMetrics, log: engine.logStatus, groups: engine.groupCount,
            groupsLed: engine.groupsLed, peersConnected: peersSeen.values.count { $0.isConnected })
        // A worker that is stuck causes no turn of the loop.
        if states.hasJobs { meter.due = now + .seconds(1) }
    }
}
