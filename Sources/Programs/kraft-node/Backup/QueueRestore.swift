import Foundation
import KraftMachines
import KraftMultiRaft
import KraftQueue
import KraftServer

/// The queues in a backup: in a folder beside the keys, or alone.
struct QueueRestore {
    typealias Restore = ClusterRestore<TransactionalMachine<QueueShard>>

    let isAlone: Bool
    var contents: BackupContents<TransactionalMachine<QueueShard>>

    /// Checks all their files. Nil if the backup has no queues.
    init?(_ path: String) throws(KraftError) {
        func manifest(in folder: BackupFolder) throws(KraftError) -> BackupManifest {
            try BackupManifest(
                try folder.read(BackupManifest.fileName, limit: BackupManifest.sizeLimitBytes))
        }
        let (outer, inner) = (
            try manifest(in: BackupFolder(path)), "\(path)/\(TaskQueues.keyspace)"
        )
        isAlone = outer.keyspace == TaskQueues.keyspace
        guard isAlone || outer.hasQueues == true else { return nil }
        let folder = BackupFolder(isAlone ? path : inner)
        let items = try manifest(in: folder).groups
        for item in items { try RestoreCommand.check(item, folder) }
        let first = try KeyspaceTable(TaskQueues.keyspace, TaskQueues.division)
        contents = try folder.contents(of: items.map(\.file), firstPart: first.firstPart) {
            TransactionalMachine(QueueShard())
        }
        if let gap = contents.gap {
            throw KraftError(.storage, "the backup doesn't have all queues: \(gap)")
        }
        print(
            "its queues are sound: \(items.count) groups, \(items.reduce(0) { $0 + $1.bytes }) bytes"
        )
    }

    /// Throws if the cluster has queues already.
    func checked(_ options: ClusterOptions, isDryRun: Bool) async throws -> Restore {
        let cluster = try await ClusterClient(options, keyspace: TaskQueues.keyspace)
        // Their groups may only just have begun.
        for name in cluster.sharding.names { _ = try await cluster.leader(of: name) }
        let restore = Restore(
            contents, into: HTTPBackupNodes(cluster), timeout: .milliseconds(options.timeout))
        _ = try await restore.check(mayCancel: !isDryRun)
        return restore
    }

    func carryOut(_ restore: Restore, isDryRun: Bool) async throws(KraftError) {
        guard !isDryRun else { return print("the queues can be restored") }
        try await restore.run()
        print("the queues are restored")
    }
}
