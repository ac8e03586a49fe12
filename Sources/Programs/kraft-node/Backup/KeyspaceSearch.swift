import KraftBodies
import KraftHTTPClient
import KraftMultiRaft

/// Finds out whether a service's keyspace exists, so that a backup never leaves one out unnoticed.
/// Such a keyspace is created at its first use, and a node without a replica may not know of it.
struct KeyspaceSearch {
    private static let timeLimitMilliseconds: Int = 5_000
    /// Evidence may have to wait for an election.
    private static let evidenceTimeLimit: Duration = .seconds(30)

    let cluster: ClusterClient
    let keyspace: String
    /// Whether a doubt is printed.
    let warns: Bool

    /// Whether some node has groups of the keyspace. Throws `unavailable` if only nodes that don't
    /// answer have them, or may have them.
    func findsGroups() async throws(KraftError) -> Bool {
        let nodes: [UInt32] = cluster.nodes
        let found: [Bool?] = await nodes.mapAtOnce { await hasGroups(on: $0) }
        if found.contains(true) { return true }
        let answering: [UInt32] = zip(nodes, found).filter { $0.1 != nil }.map(\.0)
        // `nodes` lacks the members whose HTTP address isn't known.
        let silent: [String] = cluster.info.members
            .filter { $0.status != "left" && !answering.contains($0.id) }.map { "node \($0.id)" }
        if silent.isEmpty { return false }
        let evidence: [KeyspaceEvidence] = await answering.mapAtOnce { node -> KeyspaceEvidence? in
            guard
                case .done(let bytes)? = await ask(
                    node, .evidence, timeout: KeyspaceSearch.evidenceTimeLimit)
            else { return nil }
            return try? KeyspaceEvidence(encoded: bytes)
        }.compactMap { $0 }
        if KeyspaceEvidence.provesAbsence(evidence) { return false }
        if KeyspaceEvidence.suggestsAbsence(evidence) {
            if warns {
                complain(
                    "warning: the directory doesn't answer, and the backup leaves out \(keyspace), which didn't exist when it last did"
                )
            }
            return false
        }
        let verb: String = evidence.contains(where: \.exists) ? "exists" : "may exist"
        throw KraftError(
            .unavailable,
            "no backup could be taken: the keyspace \(keyspace) \(verb), but no node that answers "
                + "has it. Bring back \(silent.joined(separator: ", ")), rebuild the directory if it is lost, or back up single "
                + "keyspaces with --keyspace")
    }

    /// Nil if the node doesn't say.
    private func hasGroups(on node: UInt32) async -> Bool? {
        let answer: KeyspaceAnswer? = await ask(
            node, .list, timeout: .milliseconds(KeyspaceSearch.timeLimitMilliseconds))
        guard case .done(let bytes)? = answer else { return nil }
        return (try? [String](encoded: bytes)).map { !$0.isEmpty }
    }

    private func ask(_ node: UInt32, _ request: BackupRequest, timeout: Duration) async
        -> KeyspaceAnswer?
    {
        try? await HTTPBackupNodes(cluster, keyspace: keyspace).send(
            request.encoded, to: NodeID(node),
            timeout: timeout)
    }
}
