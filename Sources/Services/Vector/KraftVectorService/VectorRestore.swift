import KraftMultiRaft
import KraftServer
import KraftVectorMachine
import KraftVectors

/// The vector collections' part in `kraft-node backup` and `kraft-node restore`. This code runs
/// outside the nodes, and reaches the cluster through its HTTP routes. Each collection is a
/// keyspace, and the catalog is a further keyspace that lists them.
extension VectorService: BackupParticipant {
    package var contentName: String { "collections" }

    /// The keyspace of each collection. The catalog knows them even if their shards are down.
    package func keyspaces(
        beyond known: Set<String>, in cluster: BackupCluster
    ) async throws -> [String] {
        guard known.contains(VectorService.catalog) else { return [] }
        var keyspaces: [String] = []
        for name in try await cluster.collectionNames() {
            let found: JSON = try await cluster.perform(.exists, on: name)
            if case .string(let keyspace)? = found["keyspace"] { keyspaces.append(keyspace) }
        }
        return keyspaces
    }

    /// No transaction spans collections, so a backup is whole without one.
    package func mayLeaveOut(_ keyspace: String) -> Bool {
        keyspace.hasPrefix(VectorService.catalog + "-")
    }

    package func unreadable(in cluster: BackupCluster) async -> [(keyspace: String, owner: String)]
    {
        var found: [(keyspace: String, owner: String)] = []
        for name in (try? await cluster.collectionNames()) ?? [] {
            guard
                case .string(let keyspace)? = try? await cluster.perform(.exists, on: name)[
                    "keyspace"],
                (try? await cluster.perform(.count, on: name, [:])) == nil
            else { continue }
            found.append((keyspace, "the collection \(name)"))
        }
        return found
    }

    package func read(from backup: inout BackupReader) throws(KraftError) -> (any ServiceRestore)? {
        let catalog: BackupReader.Contents<Catalog>? = try backup.read(
            VectorService.catalog, .range(borders: []), counting: "collections",
            by: { $0.state.collections.count }, { Catalog() })
        guard let catalog else { return nil }
        let listed = try catalog.loads(for: [KeyPart(allOf: .key)]).first?.machine?.machine.state
        var restore = VectorRestore()
        for spec in listed?.collections ?? [] {
            let contents: VectorRestore.Contents? = try backup.read(
                VectorService.keyspace(spec.number), spec.division, counting: "points",
                by: { $0.stateSize?.keyCount ?? 0 }, { VectorShard(spec.vectors) })
            guard let contents else {
                // The backup would have failed otherwise.
                backup.warn(
                    "the collection \(spec.name) isn't restored: --without has left it out, or it was "
                        + "created and deleted during the backup")
                continue
            }
            restore.collections.append((spec, contents))
        }
        // The other keyspaces belong to collections that were being deleted.
        backup.skip(prefix: VectorService.catalog + "-")
        return restore
    }
}

/// The collections of a backup. The catalog itself isn't restored: each collection is created
/// through the cluster's routes, and its points are loaded into the keyspace that it gets there.
private struct VectorRestore: ServiceRestore {
    typealias Contents = BackupReader.Contents<VectorShard>

    var collections: [(spec: CollectionSpec, contents: Contents)] = []

    /// Creates nothing until all collections have been checked.
    func steps(into cluster: BackupCluster, isDryRun: Bool) async throws -> [BackupCluster.Step] {
        func step(
            for spec: CollectionSpec, _ contents: Contents, isRehearsed: Bool
        ) async throws -> BackupCluster.Step {
            try await cluster.step(
                restoring: contents, into: cluster.keyspace(of: spec), owner: "its collection",
                isDryRun: isDryRun, isRehearsed: isRehearsed)
        }
        var steps: [BackupCluster.Step] = []
        var missing: [(CollectionSpec, Contents)] = []
        let existing: [String] = collections.isEmpty ? [] : try await cluster.collectionNames()
        for (spec, contents) in collections {
            if existing.contains(spec.name) {
                steps.append(try await step(for: spec, contents, isRehearsed: false))
            } else if try await cluster.perform(.exists, on: spec.name)["exists"] == true {
                throw KraftError(
                    .conflict,
                    "the cluster has an alias with the name of the collection \(spec.name)")
            } else {
                try VectorRestore.rehearse(contents, forNew: spec)
                missing.append((spec, contents))
            }
        }
        try await cluster.checkAliases(of: collections.map(\.spec), beside: existing)
        if !missing.isEmpty { try await cluster.checkRoom(forCollections: missing.count) }
        guard !isDryRun else { return steps }
        for (spec, contents) in missing {
            try await cluster.perform(.create, on: spec.name, spec.creation)
            steps.append(try await step(for: spec, contents, isRehearsed: true))
        }
        for (spec, _) in collections {
            for field in spec.indexes {
                try await cluster.perform(
                    .createIndex, on: spec.name,
                    [
                        "field_name": .string(field.path),
                        "field_schema": field.settingsJSON ?? .string(field.type),
                    ])
            }
            let aliases: [JSON] = (spec.aliases ?? []).map {
                [
                    "create_alias": [
                        "alias_name": .string($0), "collection_name": .string(spec.name),
                    ]
                ]
            }
            for start in stride(from: 0, to: aliases.count, by: QdrantCall.actionLimit) {
                let actions: [JSON] = Array(aliases[start...].prefix(QdrantCall.actionLimit))
                try await cluster.perform(.changeAliases, on: "", ["actions": .array(actions)])
            }
        }
        return steps
    }

    /// Checks that a group can load the data of each shard, for a collection that
    /// doesn't exist yet.
    private static func rehearse(
        _ contents: Contents, forNew spec: CollectionSpec
    ) throws(KraftError) {
        let table = try KeyspaceTable(VectorService.keyspace(spec.number), spec.division)
        for part in table.firstGroups.compactMap({ table.firstPart(of: $0) }) {
            for var load in try contents.loads(for: [part]) {
                try RestorePiece.checkSlice(of: load.measureSlices())
            }
        }
    }
}

extension BackupCluster {
    /// Returns the answer's `result`.
    @discardableResult
    fileprivate func perform(
        _ operation: VectorOperation, on collection: String, _ body: JSON? = nil
    ) async throws -> JSON {
        try await send(operation.method, operation.path(of: collection), body)["result"] ?? .null
    }

    fileprivate func collectionNames() async throws -> [String] {
        guard case .array(let items)? = try await perform(.list, on: "")["collections"] else {
            return []
        }
        return items.compactMap { if case .string(let name)? = $0["name"] { name } else { nil } }
    }

    /// Asks only the catalog, because an interrupted restore may have closed the shards.
    fileprivate func keyspace(of spec: CollectionSpec) async throws -> String {
        let found: JSON = try await perform(.exists, on: spec.name)
        guard case .string(let keyspace)? = found["keyspace"],
            found["created_with"]?.text == spec.essentials.text
        else {
            throw KraftError(.conflict, "the collection \(spec.name) exists with other settings")
        }
        return keyspace
    }

    /// A restore must not take an alias away from the collection that clients reach by it.
    fileprivate func checkAliases(of specs: [CollectionSpec], beside existing: [String])
        async throws
    {
        guard specs.contains(where: { $0.aliases?.isEmpty == false }) else { return }
        let listed: JSON = try await send(VectorOperation.aliases.method, "/aliases", nil)
        var owners: [String: JSON] = Dictionary(existing.map { ($0, .string($0)) }) { $1 }
        for pair in listed["result"]?["aliases"]?.items ?? [] {
            if case .string(let alias)? = pair["alias_name"] {
                owners[alias] = pair["collection_name"]
            }
        }
        for spec in specs {
            for alias in spec.aliases ?? [] {
                guard case .string(let other)? = owners[alias], other != spec.name else { continue }
                throw KraftError(
                    .conflict,
                    "\(alias) is an alias of \(spec.name) in the backup, but names the collection \(other) in the cluster"
                )
            }
        }
        let count: Int = Set(specs.flatMap { $0.aliases ?? [] }).union(owners.keys).subtracting(
            existing
        ).count
        guard count > Catalog.aliasLimit else { return }
        throw KraftError(
            .conflict,
            "the cluster and the backup have \(count) aliases, and the limit is \(Catalog.aliasLimit): restore into a new cluster"
        )
    }

    fileprivate func checkRoom(forCollections added: Int) async throws {
        let count: Int = try await collectionNames().count
        guard count + added > Catalog.collectionLimit else { return }
        throw KraftError(
            .conflict,
            "the cluster has \(count) collections, the backup adds \(added), and the limit is "
                + "\(Catalog.collectionLimit): restore into a new cluster")
    }
}
