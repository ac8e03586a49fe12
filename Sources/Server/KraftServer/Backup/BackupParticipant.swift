import KraftMultiRaft

/// A service whose keyspaces go into the backup of a whole cluster.
///
/// Taking a backup needs no state machine, so the service only has to name its keyspaces. A
/// restore runs outside the nodes, and needs the service to read the files, and to create what
/// the keyspaces belong to. Neither call needs the service to be started.
package protocol BackupParticipant: Sendable {
    /// What messages call the service's data, such as "queues".
    var contentName: String { get }

    /// The service's keyspaces that may be missing from `known`, because all nodes that hold them
    /// are down. A backup must fail rather than leave them out.
    func keyspaces(beyond known: Set<String>, in cluster: BackupCluster) async throws -> [String]

    /// Whether a backup can be restored without this keyspace.
    func mayLeaveOut(_ keyspace: String) -> Bool

    /// Those of these keyspaces that can't be read now, and what they belong to.
    func unreadable(in cluster: BackupCluster) async -> [(keyspace: String, owner: String)]

    /// Reads and checks the service's keyspaces. Nil if the backup has none.
    func read(from backup: inout BackupReader) throws(KraftError) -> (any ServiceRestore)?
}

extension BackupParticipant {
    package func keyspaces(beyond known: Set<String>, in cluster: BackupCluster) -> [String] { [] }
    package func mayLeaveOut(_ keyspace: String) -> Bool { false }
    package func unreadable(in cluster: BackupCluster) -> [(keyspace: String, owner: String)] { [] }
}

/// What one service has in a backup, checked and ready to be restored.
package protocol ServiceRestore {
    /// Shares the recorded outcomes of transactions with `other`. A transaction that spans both
    /// services then commits in both or in neither.
    mutating func shareDecisions<Other>(with other: inout BackupContents<Other>)

    /// Checks that the cluster can take the data, and returns one step for each keyspace. Throws
    /// `conflict` if the cluster has data that would be lost.
    ///
    /// - Parameter isDryRun: Change nothing. The steps must not be run then.
    func steps(into cluster: BackupCluster, isDryRun: Bool) async throws -> [BackupCluster.Step]
}

extension ServiceRestore {
    package mutating func shareDecisions<Other>(with other: inout BackupContents<Other>) {}
}
