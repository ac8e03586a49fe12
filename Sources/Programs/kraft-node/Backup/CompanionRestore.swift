import KraftHTTPClient
import KraftMultiRaft
import KraftServer

/// The part of `kraft-node restore` for a backup's "companions": the keyspaces of services such as
/// queues and vector collections, which lie beside the main keyspace of the key-value store. Each
/// service reads and restores its own keyspaces, as a `BackupParticipant`.
struct CompanionRestore {
    static var services: [any BackupParticipant] {
        NodeRunner.services(nil).compactMap { $0 as? any BackupParticipant }
    }

    /// If the backup's main keyspace belongs to a service, the name of its data, such as "queues".
    private(set) var onlyContent: String?
    /// The memory that one copy of the services' data takes.
    private(set) var memoryBytes: Int = 0
    private var restores: [any ServiceRestore] = []

    init(_ restores: [any ServiceRestore]) { self.restores = restores }

    /// Reads and checks the files of all services.
    init(_ path: String, tell: @escaping (String) -> Void) throws(KraftError) {
        var backup = try BackupReader(path, tell: tell) { complain("warning: \($0)") }
        for service in CompanionRestore.services where onlyContent == nil {
            if let restore = try service.read(from: &backup) { restores.append(restore) }
            if backup.hasReadMain { onlyContent = service.contentName }
        }
        try backup.finish()
        memoryBytes = backup.memoryBytes
    }

    /// Exchanges the outcomes of transactions between the services and the main keyspace, so that a
    /// transaction that spans them commits everywhere or nowhere.
    mutating func shareDecisions<Main>(with main: inout BackupContents<Main>) {
        // One service may have decided for another. After the first round, `main` has all outcomes.
        for _ in 0..<2 {
            for index in restores.indices { restores[index].shareDecisions(with: &main) }
        }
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
    /// Gives the services access to a cluster over HTTP.
    init(_ cluster: ClusterClient, _ options: ClusterOptions) {
        self.init(timeout: .milliseconds(options.timeout)) {
            method, path, body in
            let answer: NodeClient.Answer = try await cluster.entry.send(
                HTTPMethod(rawValue: method) ?? .post, path, body: body.map { Array($0.text.utf8) })
            return try JSON(parsing: answer.body)
        } nodes: {
            HTTPBackupNodes(try await cluster.with(keyspace: $0))
        }
    }
}
