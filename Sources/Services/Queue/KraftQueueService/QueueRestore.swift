import KraftMultiRaft
import KraftQueue
import KraftServer

/// Restores the task queues from a backup. `kraft-node restore` calls this outside the nodes: the
/// service reads its keyspace from the backup's files, and returns the step that loads it.
extension QueueService: BackupParticipant {
    package var contentName: String { "queues" }

    package func read(from backup: inout BackupReader) throws(KraftError) -> (any ServiceRestore)? {
        let contents: BackupReader.Contents<QueueShard>? = try backup.read(
            TaskQueues.keyspace, TaskQueues.division, mayBeAlone: true, counting: "jobs",
            by: { $0.jobCount }, { QueueShard() }
        )
        return contents.map { QueueRestore(contents: $0) }
    }
}

/// The queues of a backup. All of them are in one keyspace.
private struct QueueRestore: ServiceRestore {
    var contents: BackupReader.Contents<QueueShard>

    /// Exchanges the outcomes of transactions with another keyspace of the backup, so that a
    /// transaction that spans both commits in both or in neither.
    mutating func shareDecisions<Other>(with other: inout BackupContents<Other>) {
        contents.adoptDecisions(of: other)
        other.adoptDecisions(of: contents)
    }

    func steps(into cluster: BackupCluster, isDryRun: Bool) async throws -> [BackupCluster.Step] {
        return [
            try await cluster.step(
                restoring: contents, into: TaskQueues.keyspace, owner: "all queues",
                isDryRun: isDryRun)
        ]
    }
}
