import KraftLoop
import KraftMultiRaft

/// Keeps a node that has lost `--admin-token-file` from opening the data of a cluster that requires tokens.
///
/// Its own folder says so if it has required them before. Otherwise the nodes say so that it meets when it starts. Nodes
/// that it meets later don't count, or a single one with tokens could end all others.
struct TokenRequirement {
    static let fileName = "tokens-required"
    /// How long a node keeps looking at others after it has met the first.
    private static let watchTime = Duration.seconds(10)

    private let folder: Folder
    private let tokens: Protection.Tokens
    /// The node has no tokens, and the operator hasn't said that this is meant.
    private let isUnexplained: Bool

    init(in directory: String, tokens: Protection.Tokens, isTurnedOff: Bool) {
        (folder, self.tokens) = (Folder(directory), tokens)
        isUnexplained = tokens == .off && !isTurnedOff
    }

    private var isRecorded: Bool { !File.isMissing(folder.path(of: TokenRequirement.fileName)) }

    /// Throws `configuration` if the folder forbids the start.
    func checkFolder() throws(KraftError) {
        guard isUnexplained, isRecorded else { return }
        throw TokenRequirement.refusal("this node has required tokens")
    }

    /// Call it once the node is part of a cluster.
    func record() throws(LoopError) {
        guard isRecorded != (tokens == .required) else { return }
        if tokens == .required {
            try folder.replace(TokenRequirement.fileName, by: [], isPrivate: true)
        } else {
            try folder.remove(TokenRequirement.fileName)
        }
    }

    /// Why the node must not serve, by the nodes that it knows now; nil if none requires tokens.
    ///
    /// - `members`: the nodes that count; nil for all.
    func rejection(by kraft: KraftMultiRaft, members: Set<NodeID>? = nil) async -> KraftError? {
        guard isUnexplained else { return nil }
        let strict = await kraft.peers().first { peer in
            !peer.hasLeft && members?.contains(peer.node) != false
                && Protection(info: peer.info)?.tokens == .required
        }
        return strict.map {
            TokenRequirement.refusal("node \($0.node) of its cluster requires tokens")
        }
    }

    /// Waits for the nodes that this one meets first, and returns their reason to reject it.
    func watch(_ kraft: KraftMultiRaft) async -> KraftError? {
        guard isUnexplained else { return nil }
        let status = await kraft.status()
        let members = status.isJoining ? nil : Set(status.peers.map(\.node))
        var met: Set<NodeID> = []
        var end: ContinuousClock.Instant?
        for await event in kraft.events {
            var connected: Set<NodeID>
            switch event {
            case .peerConnected(let node): connected = [node]
            case .snapshot(let now): connected = Set(now.peers.filter(\.isConnected).map(\.node))
            default: continue
            }
            if let end, end < .now { break }
            if !connected.isEmpty, end == nil { end = .now + TokenRequirement.watchTime }
            // A node that comes back with tokens is being secured, and this one is next.
            connected.subtract(met)
            met.formUnion(connected)
            let counted = connected.intersection(members ?? connected)
            if let rejection = await rejection(by: kraft, members: counted) { return rejection }
        }
        return nil
    }

    private static func refusal(_ reason: String) -> KraftError {
        KraftError(
            .configuration,
            "admin-token-file: missing, but \(reason). Give the file, or --auth-off if this node is "
                + "to serve all data without tokens")
    }
}
