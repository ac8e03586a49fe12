import RaftCore

/// A leader with a healthy disk may still be unable to commit: enough voters answer it, but some of
/// their disks take no writes. It then hands over to a node that reaches enough others, if there is
/// one.
///
/// Each node tells the others which nodes it hears from, unless it hears from all of them. A leader
/// therefore hands over only to a node that can commit. If there is none, it stays and keeps
/// answering reads.
extension Engine {
    /// Checks from time to time, while nodes are away or burdened, whether this node can commit.
    mutating func checkReach(now: Instant) {
        let writers = peers.indices.filter { isFitToLead($0) }
        guard writers.count < peers.indices.count(where: { !roster[$0].hasLeft }) else { return }
        sendReach(writers, now: now)
        // A burdened leader hands over anyway.
        let isAnotherBurdened = peers.indices.contains {
            peers[$0].liveness.isAlive && peers[$0].report.isBurdened
        }
        guard !disk.isBurdened, isAnotherBurdened else { return }
        let reach = writers.map { peers[$0].node }
        // The same broken link may also cut other nodes off. Ignore what they reported before they
        // could have noticed.
        var lastHeard = Instant.zero
        for place in peers.indices where !peers[place].liveness.isAlive {
            lastHeard = max(lastHeard, peers[place].liveness.lastHeard ?? .zero)
        }
        let since = lastHeard + configuration.timing.electionTimeout
        for slot in groups.indices where groups.isLive(slot) && groups[slot].raft.isLeader {
            guard !groups[slot].canCommit(configuration.node, hearing: reach) else { continue }
            let successor = successor(of: slot, now: now) { place in
                let (peer, report) = (peers[place].node, peers[place].report)
                return isFitToLead(place) && report.reachReceivedAt >= since
                    && groups[slot].canCommit(peer, hearing: report.reach)
            }
            guard let successor else { continue }
            rare.leadersShed += 1
            startTransfer(slot, to: successor, now: now)
        }
    }

    /// Names only the nodes that were heard from just now.
    private mutating func sendReach(_ writers: [Int], now: Instant) {
        let span = Nanoseconds(configuration.timing.electionTimeout.rawValue / 2)
        let heard = writers.filter { now <= (peers[$0].liveness.lastHeard ?? .zero) + span }
        var writer = ByteWriter()
        writer.write(MessageTag.reach.rawValue)
        writer.write(UInt16(clamping: heard.count))
        for place in heard.prefix(Int(UInt16.max)) { writer.write(peers[place].node.rawValue) }
        for place in peers.indices where peers[place].isReady { send(writer, to: place) }
    }

    /// Whether a node is alive and its disk healthy.
    func isFitToLead(_ place: Int) -> Bool {
        peers[place].liveness.isAlive && !peers[place].report.isBurdened
    }
}
