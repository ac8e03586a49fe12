import KraftLoop
import KraftMultiRaft

/// Keeps a node that was started without `--admin-token-file` by mistake from serving, without
/// authentication, the data of a cluster that requires access tokens. `NodeRunner` ends such a
/// node, unless it has `--auth-off`.
///
/// The node learns of the requirement in two ways: from a marker file in its own data folder, or
/// from the peers that it meets right after its start. Peers that it meets later don't count, or a
/// single node with tokens could end all others.
struct TokenRequirement {
    static let fileName = "tokens-required"
    /// How long after meeting its first peer a node still checks further peers.
    private static let watchTime = Duration.seconds(10)

    private let folder: Folder
    private let tokens: Protection.Tokens
    /// Whether the node has no tokens, and the operator hasn't confirmed that with `--auth-off`.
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

    /// Creates or removes the marker file. Call this once the node is part of a cluster.
    func record() throws(LoopError) {
        guard isRecorded != (tokens == .required) else { return }
        if tokens == .required {
            try folder.replace(TokenRequirement.fileName, by: [], isPrivate: true)
        } else {
            try folder.remove(TokenRequirement.fileName)
        }
    }

    /// The error that ends this node if a known peer requires tokens, and otherwise nil.
    ///
    /// - `members`: the peers that count; nil for all.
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

    /// Checks each peer when it first connects, during `watchTime`. Returns the error that ends
    /// this node, or nil.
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
            // Check each peer only once. A peer that reconnects with tokens is part of a rolling
            // restart that secures the cluster, and this node's restart is still to come.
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
