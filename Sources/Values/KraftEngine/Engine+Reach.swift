import RaftCore

/// Moves leadership away from a leader that a partial failure has cut off from part of its group. A
/// node's "reach" is the set of peers that it hears from and whose disks take writes. A leader
/// transfers to a member with a better reach in two cases:
///
/// - The link to a member is cut, and another member reaches them both.
/// - Enough voters answer the leader, but some of their disks take no writes, so it can't commit.
///
/// While any node lacks a peer in its reach, the nodes send each other their reach. If no member is
/// better off, the leader stays. A successor reaches all members that its predecessor did, so
/// leadership can't move in a circle.
///
/// An `index` is a peer's index in `peers`.
extension Engine {
    /// Sends this node's reach if peers need it, and transfers leaderships that are better placed
    /// elsewhere. `checkDisk` calls this about once a second.
    mutating func checkReach(now: Instant) {
        let healthyPeers = links.peers.indices.filter { isFitToLead($0) }
        // ordered: no result depends on it
        let reach = Set(healthyPeers.map { links.peers[$0].node })
        let reporters = links.peers.indices.filter { hasFreshReach($0, now: now) }
        for index in links.peers.indices where !links.peers[index].liveness.isAlive {
            let since = links.peers[index].liveness.heardByOthersSince
            let isHeard = reporters.contains { hears($0, index) }
            links.peers[index].liveness.heardByOthersSince = isHeard ? min(since, now) : .never
        }
        // Does some peer miss a node that this node reaches?
        let isNeeded = reporters.contains { index in
            reach.contains {
                $0 != links.peers[index].node && !links.peers[index].report.reach.contains($0)
            }
        }
        guard
            isNeeded
                || healthyPeers.count
                    < links.peers.indices.count(where: { !links.roster[$0].hasLeft })
        else {
            return
        }
        sendReach(healthyPeers, now: now)
        // A node whose own disk is full, slow or hanging gives up its leaderships anyway.
        guard !disk.isBurdened else { return }
        avoidCutLinks(reach, now: now)
        avoidFullDisks(reach, now: now)
    }

    /// Whether the peer is alive and has reported its reach recently.
    private func hasFreshReach(_ index: Int, now: Instant) -> Bool {
        let received = links.peers[index].report.reachReceivedAt
        let age = Nanoseconds(3 * configuration.timing.diskFullPause.rawValue)
        return links.peers[index].liveness.isAlive && received > .zero && now < received + age
    }

    /// Whether the peer `reporter` still heard the peer `index` an election timeout after this node
    /// last did.
    private func hears(_ reporter: Int, _ index: Int) -> Bool {
        let lost =
            (links.peers[index].liveness.lastHeard ?? .zero) + configuration.timing.electionTimeout
        return links.peers[reporter].report.reachReceivedAt >= lost
            && links.peers[reporter].report.reach.contains(links.peers[index].node)
    }

    /// Whether only the link to a peer is broken: other nodes hear the peer, and this node doesn't.
    /// That must have lasted longer than a restarted node may take to connect to everybody.
    func isLinkCut(to index: Int, now: Instant) -> Bool {
        let (since, timing) = (links.peers[index].liveness.heardByOthersSince, configuration.timing)
        let span = max(3 * timing.reconnectMaximum.rawValue, 2 * timing.electionTimeout.rawValue)
        return since != .never && now >= since + Nanoseconds(span) && !links.roster[index].hasLeft
    }

    /// A connected peer that hears `node` although this node doesn't, and so can relay calls to it.
    /// Nil if there is none.
    package func intermediary(to node: NodeID, now: Instant) -> NodeID? {
        guard let target = links.peers.position(of: node),
            links.peers[target].liveness.heardByOthersSince != .never, !links.roster[target].hasLeft
        else { return nil }
        let index = links.peers.indices.first {
            links.peers[$0].isReady && hasFreshReach($0, now: now) && hears($0, target)
        }
        return index.map { links.peers[$0].node }
    }

    // ordered: no result depends on it
    private mutating func avoidCutLinks(_ reach: Set<NodeID>, now: Instant) {
        let cut = links.peers.indices.filter { isLinkCut(to: $0, now: now) }.map {
            links.peers[$0].node
        }
        guard !cut.isEmpty else { return }
        for slot in groups.slots where groups.isLive(slot) && groups[slot].raft.isLeader {
            // All nodes talk to the leaders of Kraft's own groups, so all count as members.
            let isOwn = groups[slot].name.string.hasPrefix("kraft.")
            let members = isOwn ? reach + cut : groups[slot].raft.membership.members.map(\.node)
            guard members.contains(where: cut.contains) else { continue }
            shed(slot, now: now) { engine, index in
                let (peer, theirs) = (
                    engine.links.peers[index].node, engine.links.peers[index].report.reach
                )
                func hears(_ node: NodeID) -> Bool { node == peer || theirs.contains(node) }
                return engine.hasFreshReach(index, now: now)
                    && members.contains { cut.contains($0) && hears($0) }
                    && members.allSatisfy { !reach.contains($0) || hears($0) }
            }
        }
    }

    // ordered: no result depends on it
    private mutating func avoidFullDisks(_ reach: Set<NodeID>, now: Instant) {
        let isAnotherBurdened = links.peers.indices.contains {
            links.peers[$0].liveness.isAlive && links.peers[$0].report.isBurdened
        }
        guard isAnotherBurdened else { return }
        // The failure that hides a node from this one may hide it from others too. Ignore the
        // reports that peers sent before they could have noticed.
        var lastHeard = Instant.zero
        for index in links.peers.indices where !links.peers[index].liveness.isAlive {
            lastHeard = max(lastHeard, links.peers[index].liveness.lastHeard ?? .zero)
        }
        let since = lastHeard + configuration.timing.electionTimeout
        for slot in groups.slots where groups.isLive(slot) && groups[slot].raft.isLeader {
            guard !groups[slot].canCommit(configuration.node, hearing: reach) else { continue }
            shed(slot, now: now) { engine, index in
                let (peer, report) = (
                    engine.links.peers[index].node, engine.links.peers[index].report
                )
                return report.reachReceivedAt >= since
                    && engine.groups[slot].canCommit(peer, hearing: report.reach)
            }
        }
    }

    /// Transfers a group's leadership to a member with a healthy disk, if `isBetter` accepts that
    /// member's peer index.
    mutating func shed(
        _ slot: GroupSlot, now: Instant, to isBetter: (borrowing Engine, Int) -> Bool
    ) {
        let successor = successor(of: slot, now: now) { isFitToLead($0) && isBetter(self, $0) }
        guard let successor else { return }
        rare.leadersShed += 1
        startTransfer(slot, to: successor, now: now)
    }

    /// Sends this node's reach to all connected peers. Names only nodes that were heard from within
    /// half an election timeout.
    private mutating func sendReach(_ healthyPeers: [Int], now: Instant) {
        let span = Nanoseconds(configuration.timing.electionTimeout.rawValue / 2)
        let heard = healthyPeers.filter {
            now <= (links.peers[$0].liveness.lastHeard ?? .zero) + span
        }
        var writer = ByteWriter()
        writer.write(MessageTag.reach.rawValue)
        writer.write(UInt16(clamping: heard.count))
        for index in heard.prefix(Int(UInt16.max)) {
            writer.write(links.peers[index].node.rawValue)
        }
        for index in links.peers.indices where links.peers[index].isReady {
            send(writer, to: index)
        }
    }

    /// Whether a node is alive and its disk healthy.
    func isFitToLead(_ index: Int) -> Bool {
        links.peers[index].liveness.isAlive && !links.peers[index].report.isBurdened
    }
}
