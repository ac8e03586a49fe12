import Foundation
import KraftMachines
import KraftMultiRaft
import KraftQueue
import KraftServer
import KraftVectorMachine
import KraftVectorService

/// What the other services have in a backup: queues and collections.
struct CompanionRestore {
    typealias Contents<Machine: KeyedStateMachine> = BackupContents<TransactionalMachine<Machine>>
    /// Takes one keyspace through a phase.
    typealias Step = (RestorePhase) async throws -> Void

    /// The backup is of the queues, without keys.
    let isAlone: Bool
    var queues: Contents<QueueShard>?
    private var collections: [(spec: CollectionSpec, contents: Contents<VectorShard>)] = []

    /// Checks all their files.
    init(_ path: String, tell: (String) -> Void) throws(KraftError) {
        let manifest = try CompanionRestore.manifest(in: BackupFolder(path))
        isAlone = manifest.keyspace == TaskQueues.keyspace
        var unread = Set(manifest.companions ?? [])
        func read<Machine>(
            _ name: String, _ division: KeyDivision, counting unit: String,
            by count: (Machine) -> Int, _ make: @escaping @Sendable () -> Machine
        ) throws(KraftError) -> Contents<Machine>? {
            guard isAlone ? name == manifest.keyspace : unread.remove(name) != nil else {
                return nil
            }
            let folder = BackupFolder(name == manifest.keyspace ? path : "\(path)/\(name)")
            let items = try CompanionRestore.manifest(in: folder).groups
            for item in items { try RestoreCommand.check(item, folder) }
            let contents = try folder.contents(
                of: items.map(\.file), firstPart: KeyspaceTable(name, division).firstPart
            ) {
                TransactionalMachine(make())
            }
            if let gap = contents.gap {
                throw KraftError(.storage, "the backup doesn't have all of \(name): \(gap)")
            }
            let found = try contents.verify { count($0.machine) }
            tell(
                "\(name) is sound: \(items.count) groups, \(items.reduce(0) { $0 + $1.bytes }) bytes, "
                    + "\(found.itemCount) \(unit)")
            return contents
        }
        let queues = try read(
            TaskQueues.keyspace, TaskQueues.division, counting: "jobs", by: { $0.jobCount },
            { QueueShard() })
        let catalog = try read(
            VectorService.catalog, .range(borders: []), counting: "collections",
            by: { $0.state.collections.count }, { Catalog() })
        var collections = collections
        for spec in try catalog?.loads(for: [KeyPart(allOf: .key)]).first?.machine?.machine.state
            .collections ?? []
        {
            guard
                let contents = try read(
                    VectorService.keyspace(spec.number), spec.division, counting: "points",
                    by: { $0.stateSize?.keyCount ?? 0 }, { VectorShard(spec.vectors) })
            else {
                // The backup would have failed if it had still been there in the end.
                complain(
                    "warning: the collection \(spec.name) was created and deleted during the backup, and isn't restored"
                )
                continue
            }
            collections.append((spec, contents))
        }
        (self.queues, self.collections) = (queues, collections)
        // The others are of collections that were being deleted.
        if let name = unread.first(where: {
            catalog == nil || !$0.hasPrefix(VectorService.catalog + "-")
        }) {
            throw KraftError(
                .conflict, "the backup has the keyspace \(name), which this version can't restore")
        }
    }

    static func manifest(in folder: BackupFolder) throws(KraftError) -> BackupManifest {
        try BackupManifest(
            try folder.read(BackupManifest.fileName, limit: BackupManifest.sizeLimitBytes))
    }

    /// Prepares what each shard gets of a collection that doesn't exist yet.
    private static func rehearse(
        _ contents: Contents<VectorShard>, forNew spec: CollectionSpec, in format: FormatVersion
    ) throws(KraftError) {
        let table = try KeyspaceTable(VectorService.keyspace(spec.number), spec.division)
        for part in table.firstGroups.compactMap({ table.firstPart(of: $0) }) {
            for var load in try contents.loads(for: [part]) {
                try format.checkSlice(of: load.measureSlices())
            }
        }
    }

    /// Checks that the queues and all collections can be restored, and only then creates the collections. Throws if the
    /// cluster has queues or points that would be lost.
    func steps(_ options: ClusterOptions, isDryRun: Bool) async throws -> [Step] {
        func step<Machine>(
            _ contents: Contents<Machine>, into keyspace: String, isRehearsed: Bool = false
        ) async throws -> Step {
            let cluster = try await ClusterClient(options, keyspace: keyspace)
            let restore = ClusterRestore(
                contents, into: HTTPBackupNodes(cluster), timeout: .milliseconds(options.timeout))
            do throws(KraftError) {
                let groups = try await restore.check(mayCancel: !isDryRun)
                if !isRehearsed { try await restore.rehearse(for: groups, in: cluster.format) }
            } catch {
                guard error.code == .conflict else { throw error }
                let advice = keyspace == TaskQueues.keyspace ? "all queues" : "its collection"
                throw KraftError(
                    .conflict,
                    "\(error.message). Restore into a new cluster, or back up and delete \(advice) first"
                )
            }
            return { try await restore.run(upTo: $0) }
        }
        let cluster = try await ClusterClient(options)
        var steps: [Step] = []
        if let queues { steps.append(try await step(queues, into: TaskQueues.keyspace)) }
        let node = cluster.entry
        func step(
            for spec: CollectionSpec, _ contents: Contents<VectorShard>, isRehearsed: Bool
        ) async throws -> Step {
            // Its shards may be closed, so only the catalog is asked.
            let found = try await node.send(.exists, of: spec.name)
            guard case .string(let keyspace)? = found["keyspace"],
                found["created_with"]?.text == spec.creation.text
            else {
                throw KraftError(
                    .conflict, "the collection \(spec.name) exists with other settings")
            }
            return try await step(contents, into: keyspace, isRehearsed: isRehearsed)
        }
        // Nothing is created until all that exists has been checked.
        var missing: [(CollectionSpec, Contents<VectorShard>)] = []
        for (spec, contents) in collections {
            if try await node.send(.exists, of: spec.name)["exists"] == true {
                steps.append(try await step(for: spec, contents, isRehearsed: false))
            } else {
                try CompanionRestore.rehearse(contents, forNew: spec, in: cluster.format)
                missing.append((spec, contents))
            }
        }
        if !missing.isEmpty {
            let count = try await node.send(.list, of: "").items("collections").count
            guard count + missing.count <= Catalog.collectionLimit else {
                throw KraftError(
                    .conflict,
                    "the cluster has \(count) collections, the backup adds \(missing.count), and the "
                        + "limit is \(Catalog.collectionLimit): restore into a new cluster")
            }
        }
        guard !isDryRun else { return steps }
        for (spec, contents) in missing {
            try await node.send(.create, of: spec.name, spec.creation)
            steps.append(try await step(for: spec, contents, isRehearsed: true))
        }
        for (spec, _) in collections {
            for field in spec.indexes {
                try await node.send(
                    .createIndex, of: spec.name,
                    ["field_name": .string(field.path), "field_schema": .string(field.type)])
            }
        }
        return steps
    }
}
