import KraftMultiRaft
import KraftServer
import KraftVectorMachine

extension QdrantCall {
    /// What a description shows where the collection has no setting: Qdrant's defaults, as far as they
    /// must be there. Each is also valid in a request that creates a collection.
    private static let defaults: JSON = [
        "on_disk_payload": false, "write_consistency_factor": 1,
        "hnsw_config": [
            "m": 16, "ef_construct": 100, "full_scan_threshold": 10_000, "max_indexing_threads": 0,
        ],
        "wal_config": ["wal_capacity_mb": 32, "wal_segments_ahead": 0, "wal_retain_closed": 1],
        "optimizers_config": [
            "deleted_threshold": .number(0.33), "vacuum_min_vector_number": 1_000,
            "default_segment_number": 0,
            "flush_interval_sec": 5,
        ],
    ]

    /// The collection's info in Qdrant's form.
    func describe(_ collection: OpenCollection) async throws(KraftError) -> JSON {
        let shards = try await collection.ask(
            ShardQuery(.stats), Selection(nil), consistency, timeout)
        let (count, indexed) = (
            shards.reduce(0) { $0 + $1.count }, shards.reduce(0) { $0 + $1.indexedCount }
        )
        var schema: [JSON.Member] = []
        for field in collection.spec.indexes {
            let filled = try Selection(["must_not": ["is_empty": ["key": .string(field.path)]]])
            let counts = try await collection.ask(ShardQuery(.count), filled, consistency, timeout)
            let info: JSON = [
                "data_type": .string(field.type),
                "points": JSON(counts.reduce(0) { $0 + $1.count }),
            ]
            schema.append(
                .init(
                    name: field.path,
                    value: info.updated(by: ["params": field.settingsJSON ?? .null])))
        }
        let isBusy: Bool = indexed < count || shards.contains { $0.health?.isBusy == true }
        var optimizer: JSON = "ok"
        if shards.contains(where: { $0.health?.lacksMemory == true }) {
            optimizer = [
                "error":
                    "a payload index doesn't fit into memory; raise --max-memory or delete data"
            ]
        }
        let factor: Int = await collections.replicationFactor(of: collection.spec, timeout)
        return [
            "status": isBusy ? "yellow" : "green", "optimizer_status": optimizer,
            "points_count": JSON(count),
            "indexed_vectors_count": JSON(indexed), "segments_count": JSON(shards.count),
            "payload_schema": .object(schema), "keyspace": .string(collection.keyspace.name),
            "config": QdrantCall.config(
                of: collection.spec, shardCount: shards.count, factor: factor),
        ]
    }

    private static func config(of spec: CollectionSpec, shardCount: Int, factor: Int) -> JSON {
        let settings: JSON = defaults.updated(by: spec.allSettings)
        let named: JSON = settings["vectors"] ?? [:]
        let params: JSON = settings.keeping(CollectionSettings.params.keys + ["sparse_vectors"])
            .updated(by: [
                "vectors": named.members.map(\.name) == [""] ? named.members[0].value : named,
                "shard_number": JSON(shardCount),
                "replication_factor": JSON(factor),
            ])
        // A description has a number of threads, or none for "auto".
        let optimizers: [JSON.Member] = (settings["optimizers_config"]?.members ?? []).filter {
            $0.value != "auto"
        }
        let others: JSON = settings.keeping(
            CollectionSettings.others.keys.filter { $0 != "optimizers_config" })
        return others.updated(by: ["params": params, "optimizer_config": .object(optimizers)])
    }
}

extension IndexedField {
    var settingsJSON: JSON? { settings.flatMap { try? JSON(parsing: Array($0.utf8)) } }
}
