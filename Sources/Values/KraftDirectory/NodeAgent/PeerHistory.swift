import KraftEngineTypes
import RaftCore

/// Since when each peer is silent, and which peers keep failing. Every node keeps this history and
/// reports it, so that it outlives the directory's leader.
struct PeerHistory: Sendable {
    /// A peer is unstable once it has come back this often within `window`.
    private static let returnLimit: Int = 3
    private static let window: Nanoseconds = .seconds(1_200)
    /// It stays unstable for the time that those returns have spanned, and at least for this long.
    private static let leastProbation: Nanoseconds = .seconds(60)

    /// After this long without a majority and without the directory, the peers' silence says nothing.
    private static let isolationLimit: Nanoseconds = .seconds(15)

    private struct Peer {
        var lastHeard: Instant?
        /// What the directory's leader has said about a peer that this process has never heard.
        var told: (silence: Nanoseconds, at: Instant)?
        var bootCount: UInt64 = 0
        var isLost: Bool = false
        var returns: [Instant] = []
        var unstableUntil: Instant = .zero

        mutating func noteReturn(at now: Instant) {
            returns = (returns + [now]).suffix(PeerHistory.returnLimit)
            let span: Nanoseconds = now - returns[0]
            guard returns.count == PeerHistory.returnLimit, span < PeerHistory.window else {
                return
            }
            unstableUntil = now + max(span, PeerHistory.leastProbation)
        }
    }

    private var peers: [NodeID: Peer] = [:]  // ordered: looked up only
    /// When this node last heard a majority or the directory's leader.
    private var lastContact: Instant = .zero

    /// Records the peers' state, and returns what the node reports about them.
    mutating func observe(_ statuses: [PeerStatus], at now: Instant) -> NodeHistory {
        let (memberCount, aliveCount) = (
            statuses.count { !$0.hasLeft }, statuses.count(where: \.isAlive)
        )
        // A node that hears only a minority is more likely cut off itself.
        let hearsMajority: Bool = 2 * (aliveCount + 1) > memberCount + 1
        if hearsMajority { lastContact = now }
        if now - lastContact > PeerHistory.isolationLimit { peers.removeAll() }
        if peers.count > memberCount {
            peers = peers.filter { id, _ in statuses.contains { $0.node == id && !$0.hasLeft } }
        }
        var history = NodeHistory()
        for status in statuses where !status.hasLeft {
            var peer: Peer = peers[status.node] ?? Peer()
            if status.isAlive {
                if peer.lastHeard != nil, peer.isLost || peer.bootCount != status.bootCount {
                    peer.noteReturn(at: now)
                }
                (peer.lastHeard, peer.bootCount) = (now, status.bootCount)
            } else if let heard = peer.lastHeard {
                history.absences.append(
                    Absence(node: status.node, silence: now - heard, isWitnessed: true))
            } else if let told = peer.told {
                let silence = Nanoseconds(told.silence.rawValue + (now - told.at).rawValue)
                history.absences.append(
                    Absence(node: status.node, silence: silence, isWitnessed: false))
            }
            peer.isLost = !status.isAlive && hearsMajority
            if now < peer.unstableUntil { history.unstable.append(status.node) }
            peers[status.node] = peer
        }
        return history
    }

    mutating func learn(_ absences: [Absence], at now: Instant) {
        lastContact = now
        for absence in absences where peers[absence.node]?.told?.silence ?? .zero < absence.silence
        {
            peers[absence.node]?.told = (absence.silence, now)
        }
    }
}
