import KraftDirectory

/// What one node knows about whether an on-demand keyspace exists, even if it has no replica of it.
package struct KeyspaceEvidence: Codable, BinaryCodable, Sendable {
    package var node: NodeID
    package var exists: Bool
    /// The nodes of which a majority takes part in creating the keyspace, and remembers that: the
    /// directory's voters, or without a directory the founders. Empty if the node doesn't know them.
    package var voters: [NodeID]
    /// Whether the node has a copy of the directory's table without the keyspace. Nil without a directory.
    package var isUnlisted: Bool?

    /// Whether the directory doesn't answer, and hadn't listed the keyspace when it last did.
    package static func suggestsAbsence(_ all: [KeyspaceEvidence]) -> Bool {
        all.allSatisfy { !$0.exists && $0.voters.isEmpty } && all.contains { $0.isUnlisted == true }
    }

    /// Whether no node knows the keyspace, although every majority of the voters includes one of
    /// these nodes.
    package static func provesAbsence(_ all: [KeyspaceEvidence]) -> Bool {
        let voting: [KeyspaceEvidence] = all.filter { $0.voters.contains($0.node) }
        return !all.contains(where: \.exists)
            && voting.contains { one in
                2 * voting.count { one.voters.contains($0.node) } >= one.voters.count
            }
    }
}

extension KraftClusterNode {
    /// Creates nothing. A replica of the directory counts only if it catches up within `timeout`.
    package func evidence(ofKeyspace name: String, timeout: Duration) async -> KeyspaceEvidence {
        var evidence = KeyspaceEvidence(
            node: node, exists: keyspaces.host(named: name)?.isListed == true, voters: [])
        guard let keyspace = GroupName(name) else { return evidence }
        if await cluster.hasDirectory() {
            let living: [NodeID] = await connectedPeers() + [node]
            if let directory = try? await status(of: GroupName.directory.string),
                2 * directory.voters.count(where: living.contains) > directory.voters.count,
                (try? await catchUpWithDirectory(until: cluster.deadline(timeout))) != nil
            {
                evidence.voters = directory.voters
            }
            let table: DirectoryTable = await cluster.table()
            // A keyspace that is listed but not ready may have been founded since.
            evidence.isUnlisted = table.groupCount > 0 && table.keyspace(keyspace) == nil
            if table.isReady(keyspace: keyspace) { evidence.exists = true }
        } else {
            // The description stays on a founder's disk when its replicas move away.
            if await host.description(of: keyspace)?.whole != nil { evidence.exists = true }
            evidence.voters = await onDemandVoters()
        }
        return evidence
    }

    private func catchUpWithDirectory(until deadline: ContinuousClock.Instant)
        async throws(KraftError)
    {
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<Void> in
            do throws(KraftError) {
                return .done(try await catchUp(with: .directory, timeout: deadline.timeLeft))
            } catch {
                return .retry(after: error)
            }
        }
    }
}
