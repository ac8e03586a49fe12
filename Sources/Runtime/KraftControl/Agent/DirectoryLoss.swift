import KraftDirectory

/// What one node has of the directory.
struct DirectoryTrace: Codable, Sendable {
    struct Replica: Codable, Sendable {
        var incarnation: UInt64
        var voters: [NodeID]
    }

    var node: NodeID
    /// The version of the node's copy of the table; 0 if it has none.
    var version: UInt64
    /// See `DirectoryTable.generation`.
    var generation: UInt64
    /// The highest incarnation of the directory that the node has or had.
    var incarnation: UInt64
    /// Nil unless the node has a replica that can vote, and whose rebuilding wasn't interrupted.
    var replica: Replica?
    /// The directory's voters, as its leader last told them to this process.
    var toldVoters: [NodeID]?
}

/// Decides whether the directory may be rebuilt.
///
/// Nodes that are cut off look like nodes that are gone, and their directory may go on creating keyspaces.
/// So the caller must give up the nodes on which the old directory may still work, and those are expelled.
struct DirectoryLoss {
    /// Those of the nodes that answer.
    let traces: [DirectoryTrace]
    /// The members that don't answer, ascending.
    let silent: [NodeID]

    /// - Parameter lost: The nodes that the caller gives up.
    func check(lost: [NodeID]) throws(KraftError) {
        for replica in replicas {
            let holders: [NodeID] = traces.filter {
                $0.replica?.incarnation == replica.incarnation && replica.voters.contains($0.node)
            }.map(\.node)
            guard 2 * holders.count <= replica.voters.count else {
                throw KraftError(
                    .conflict,
                    "the directory isn't lost: the nodes \(holders.sorted()) are a majority of it")
            }
        }
        let (needed, risk) = doubt(besides: lost)
        guard !needed.allSatisfy(lost.contains) else { return }
        let named: [NodeID] = silent.filter { needed.contains($0) || lost.contains($0) }
        throw KraftError(
            .conflict,
            "\(risk). Bring them back, or expel them from the cluster for good, with --lost "
                + named.map(\.description).joined(separator: ","))
    }

    /// A rebuilding that has begun must be finished, even if the lost directory has come back. So only the
    /// latest incarnation counts.
    private var replicas: [DirectoryTrace.Replica] {
        let latest: UInt64? = traces.map(\.incarnation).max()
        return traces.compactMap(\.replica).filter { $0.incarnation == latest }
    }

    /// The nodes that must be given up, and why.
    private func doubt(besides lost: [NodeID]) -> (nodes: [NodeID], risk: String) {
        guard traces.contains(where: { $0.version > 0 }) else {
            return (
                silent,
                "no node remembers the keyspaces, so one that only silent nodes have would begin empty"
            )
        }
        let risk: String = "nodes that don't answer may have a directory that works"
        guard silent.count <= traces.count else { return (silent, risk) }
        guard !replicas.contains(where: isNeededForMajority) else { return ([], risk) }
        let known: [[NodeID]] = (replicas.map(\.voters) + traces.compactMap(\.toldVoters))
            .filter { !$0.isEmpty }
        let voters: [NodeID] = silent.filter { node in known.contains { $0.contains(node) } }
        // The directory may have moved to other nodes since these voters were known.
        let otherCount: Int = silent.count { !voters.contains($0) && !lost.contains($0) }
        let mayHaveMoved: Bool = 2 * otherCount > known.map(\.count).min() ?? 0
        return (mayHaveMoved ? silent : voters, risk)
    }

    /// Whether half of these voters answer, and know of no other voters. The rest can then commit
    /// nothing, not even a change of the members.
    private func isNeededForMajority(_ replica: DirectoryTrace.Replica) -> Bool {
        let holderCount: Int = traces.count {
            $0.replica?.incarnation == replica.incarnation && replica.voters.contains($0.node)
                && $0.replica?.voters.sorted() == replica.voters.sorted()
        }
        return holderCount > 0 && 2 * holderCount >= replica.voters.count
    }
}
