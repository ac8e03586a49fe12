import KraftDirectory

/// Which nodes run but are refused, as one node sees it. Health and explanations both report this.
struct Refusals: Hashable, Sendable {
    /// Why this node is refused.
    private(set) var own: NodeRefusal?
    private(set) var peers: [NodeID: NodeRefusal] = [:]  // ordered: looked up only
    /// Whether most nodes seem to run on their true folders. No recovery is needed then.
    private(set) var isMajoritySound: Bool = true

    /// What to do about a refused node.
    func remedy(_ refusal: NodeRefusal, for node: NodeID) -> String {
        let mayNeedRecovery: Bool =
            !isMajoritySound && [.otherFolder, .olderCopy, .movedCopy].contains(refusal)
        return mayNeedRecovery
            ? Explanation.Code.shutOut.remedy(for: node) : refusal.remedy(for: node)
    }

    func problem(_ code: Explanation.Code, _ refusal: NodeRefusal, of node: NodeID)
        -> NodeCondition.Problem
    {
        NodeCondition.Problem(code, refusal.text, remedy: remedy(refusal, for: node))
    }
}

extension Refusals {
    init(of node: NodeID, _ engine: borrowing Engine, failures: [DialFailure], now: Instant) {
        let all: [PeerStatus] = engine.peerStatus(now: now)
        var folders: [NodeID: NodeRefusal] = [:]  // ordered: looked up only
        folders[node] = engine.ownRefusal
        for peer in all { folders[peer.node] = engine.refusal(of: peer.node, now: now) }
        // These two causes of refusals have findings of their own.
        let isExplained: Bool = engine.hasLeft || engine.foundingConflict != nil
        self.init(of: node, among: all, folders: folders, failures: isExplained ? [] : failures)
    }

    /// - Parameter folders: The nodes that are known to have the wrong data folder.
    init(
        of node: NodeID, among all: [PeerStatus], folders: [NodeID: NodeRefusal],
        failures: [DialFailure]
    ) {
        peers = folders
        own = peers.removeValue(forKey: node)
        let members: [PeerStatus] = all.filter { !$0.hasLeft }
        let majority: Int = (members.count + 1) / 2 + 1
        let silent: [PeerStatus] = members.filter { !$0.isAlive && folders[$0.node] == nil }
        var answers: [DialFailure] = []
        var unreachableCount: Int = 0
        for peer in silent {
            guard let failure = failures.first(where: { $0.address == peer.address }) else {
                continue
            }
            guard failure.wasAnswered else {
                unreachableCount += 1
                continue
            }
            answers.append(failure)
            peers[peer.node] = .connection("\(failure.address): \(failure.reason)")
        }
        let told: [NodeRefusal] = answers.compactMap(\.ownRefusal)
        if own == .olderCopy, told.contains(.movedCopy) { own = .movedCopy }
        if own == nil, answers.count >= majority {
            own = told.first ?? .connection(answers[0].reason)
        }
        // No sound node talks to a refused one.
        let soundCount: Int =
            own == nil ? 1 + members.count(where: \.isAlive) : silent.count - unreachableCount
        isMajoritySound = soundCount >= majority
    }
}
