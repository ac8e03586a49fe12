import KraftHTTPClient
import KraftMultiRaft
import KraftServer

/// What the services have in a backup beside its main keyspace. Each service reads and restores its
/// own keyspaces.
struct CompanionRestore {
    static var services: [any BackupParticipant] {
        NodeRunner.services(nil).compactMap { $0 as? any BackupParticipant }
    }

    /// What the backup has, such as "queues", if it is of one service's keyspace and nothing else.
    private(set) var onlyContent: String?
    private var restores: [any ServiceRestore] = []

    /// Checks all their files.
    init(_ path: String, tell: @escaping (String) -> Void) throws(KraftError) {
        var backup = try BackupReader(path, tell: tell) { complain("warning: \($0)") }
        for service in CompanionRestore.services where onlyContent == nil {
            if let restore = try service.read(from: &backup) { restores.append(restore) }
            if backup.hasReadMain { onlyContent = service.contentName }
        }
        try backup.finish()
    }

    /// Lets the transactions that span a service and `main` end alike in both.
    mutating func shareDecisions<Main>(with main: inout BackupContents<Main>) {
        for index in restores.indices { restores[index].shareDecisions(with: &main) }
    }

    /// One step for each keyspace. Throws if the cluster has data that would be lost.
    func steps(_ options: ClusterOptions, isDryRun: Bool) async throws -> [BackupCluster.Step] {
        let cluster = BackupCluster(try await ClusterClient(options), options)
        var steps: [BackupCluster.Step] = []
        for restore in restores {
            steps += try await restore.steps(into: cluster, isDryRun: isDryRun)
        }
        return steps
    }
}

extension BackupCluster {
    init(_ cluster: ClusterClient, _ options: ClusterOptions) {
        self.init(format: cluster.format, timeout: .milliseconds(options.timeout)) {
            method, path, body in
            let answer: NodeClient.Answer = try await cluster.entry.send(
                HTTPMethod(rawValue: method) ?? .post, path, body: body.map { Array($0.text.utf8) })
            return try JSON(parsing: answer.body)
        } nodes: {
            HTTPBackupNodes(try await ClusterClient(options, keyspace: $0))
        }
    }
}
