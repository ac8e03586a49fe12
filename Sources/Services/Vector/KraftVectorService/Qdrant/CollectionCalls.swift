import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Executes the requests of Qdrant's API on whole collections, such as creating one or adding an
/// index, for `QdrantCall`. A change is validated here, and becomes one command to the `Catalog`,
/// the replicated list of collections.
struct CollectionCalls {
    private static let shardLimit = 256
    /// Settings that tune Qdrant's files. Kraft ignores them: it has no such files, and they change
    /// no answer.
    private static let storageHints = [
        "on_disk_payload", "wal_config", "optimizers_config", "write_consistency_factor",
        "quantization_config",
    ]
    private static let graphHints = [
        "full_scan_threshold", "max_indexing_threads", "on_disk", "payload_m",
    ]
    private static let indexTypes = ["keyword", "integer", "float", "bool", "text", "uuid"]

    let call: QdrantCall

    func result() async throws(KraftError) -> JSON {
        let collections = call.collections
        switch call.operation {
        case .list:
            let names = try await collections.all(call.consistency, call.timeout).map(\.name)
                .filter(call.shows).sorted()
            return ["collections": .array(names.map { ["name": .string($0)] })]
        case .exists:
            guard let spec = try await collections.spec(call.name, call.consistency, call.timeout)
            else { return ["exists": false] }
            return [
                "exists": true, "keyspace": .string(VectorService.keyspace(spec.number)),
                "created_with": spec.creation,
            ]
        case .drop:
            guard case .done = try await collections.change(.delete(call.name), call.timeout) else {
                return false
            }
            return true
        case .create:
            var spec = try wanted()
            // Read the catalog first. After that this node knows whether the cluster places
            // replicas automatically, which `voters` depends on.
            _ = try await collections.spec(call.name, .linearizable, call.timeout)
            spec.voters = await collections.voters(for: spec)
            let collection = try await change(.create(spec))
            // Wait for the shards now, so that the first write needn't. If this fails, that write
            // will report the error.
            _ = try? await collections.open(collection).ask(
                ShardQuery(.stats), Selection(nil), .linearizable, call.timeout)
            return true
        case .createIndex: _ = try await change(index())
        default: _ = try await change(.index(call.name, path: call.subject, type: nil))
        }
        return QdrantCall.completed
    }

    private func change(_ command: Catalog.Command) async throws(KraftError) -> CollectionSpec {
        switch try await call.collections.change(command, call.timeout) {
        case .done(let spec): return spec
        case .exists: throw KraftError(.conflict, "Collection `\(call.name)` already exists!")
        case .missing: throw .noCollection(call.name)
        case .full:
            throw KraftError(
                .badRequest,
                "a cluster has up to \(Catalog.collectionLimit) collections, with \(CollectionSpec.indexLimit) indexes each, and 2 MiB of settings together"
            )
        }
    }

    // MARK: Creating

    /// Parses and validates the body of a request that creates a collection.
    private func wanted() throws(KraftError) -> CollectionSpec {
        guard (1...255).contains(call.name.utf8.count), ![".", ".."].contains(call.name),
            !call.name.utf8.contains(where: { $0 < 32 || #"<>:"/\|?*"#.utf8.contains($0) })
        else {
            throw KraftError(
                .badRequest, #"collection: a name is 1 to 255 bytes without < > : " / \ | ? *"#)
        }
        let fields = try call.fields(
            [
                "vectors", "shard_number", "replication_factor", "sharding_method", "hnsw_config",
                "shard_field", "shard_borders",
            ]
                + CollectionCalls.storageHints,
            refused: [
                "sparse_vectors", "strict_mode_config", "metadata", "init_from", "payload",
                "id_tracker", "rescoring_strategy",
            ])
        if try fields.text("sharding_method") ?? "auto" != "auto" {
            try fields.refuse(["sharding_method"])
        }
        guard case .object(var named)? = fields["vectors"] else {
            throw fields.refusal("vectors", "missing")
        }
        // A collection with a single unnamed vector gives that vector's settings directly.
        if case .string? = fields["vectors"]?["distance"] {
            named = [.init(name: "", value: .object(named))]
        }
        var spec = CollectionSpec(
            call.name,
            vectors: try named.map { each throws(KraftError) in try vector(each, fields) })
        guard (1...CollectionSpec.vectorLimit).contains(named.count),
            spec.vectors.reduce(0, { $0 + $1.size }) <= 2 * VectorSpec.sizeLimit
        else {
            throw fields.refusal(
                "vectors",
                "must be 1 to \(CollectionSpec.vectorLimit), with up to \(2 * VectorSpec.sizeLimit) numbers together"
            )
        }
        spec.shardCount =
            try fields.integer("shard_number", in: 1...CollectionCalls.shardLimit) ?? 1
        spec.copies = try fields.integer("replication_factor", in: 1...8)
        spec.shardField = try fields.text("shard_field")
        guard
            spec.shardField.map({
                (1...200).contains($0.utf8.count) && !$0.contains { ".[]\"".contains($0) }
            }) ?? true
        else {
            throw fields.refusal(
                "shard_field", "must be the name of a field at the top of the payload")
        }
        guard fields["shard_borders"] != nil else { return spec }
        let borders = try fields.texts("shard_borders")
        guard spec.shardField != nil, borders.count < CollectionCalls.shardLimit,
            borders.allSatisfy({ $0.utf8.count <= 200 }),
            zip([""] + borders, borders).allSatisfy({ $0.utf8.lexicographicallyPrecedes($1.utf8) })
        else {
            throw fields.refusal(
                "shard_borders", "must be short texts that ascend, and need a shard_field")
        }
        (spec.borders, spec.shardCount) = (borders, borders.count + 1)
        return spec
    }

    private func vector(_ member: JSON.Member, _ outer: JSONFields) throws(KraftError) -> VectorSpec
    {
        let fields = try call.fields(
            ["size", "distance", "hnsw_config", "on_disk", "quantization_config", "datatype"],
            refused: ["multivector_config", "memory"],
            of: member.value,
            at: member.name.isEmpty ? "vectors." : "vectors.\(member.name.prefix(60)).")
        if member.value["multivector_config"] == [:] {
            throw KraftError(.notImplemented, "multivector_config: isn't supported")
        }
        if try fields.text("datatype") ?? "float32" != "float32" { try fields.refuse(["datatype"]) }
        guard let size = try fields.integer("size", in: 1...VectorSpec.sizeLimit) else {
            throw fields.refusal("size", "missing")
        }
        guard let distance = VectorDistance(rawValue: try fields.required("distance")) else {
            throw fields.refusal("distance", "must be Cosine, Dot, Euclid or Manhattan")
        }
        guard member.name.utf8.count <= 200 else {
            throw outer.refusal("vectors", "a name has up to 200 bytes")
        }
        var spec = VectorSpec(member.name, size: size, distance)
        // A vector's own graph settings override the collection's.
        for level in [outer, fields] {
            let graph = try level.object(
                "hnsw_config", known: ["m", "ef_construct"] + CollectionCalls.graphHints)
            spec.linkCount = try graph?.integer("m", in: 0...128) ?? spec.linkCount
            spec.buildEffort = try graph?.integer("ef_construct", in: 4...1_000) ?? spec.buildEffort
            if let graph, (1..<4).contains(spec.linkCount) {
                throw graph.refusal("m", "must be 0, or from 4 to 128")
            }
        }
        return spec
    }

    /// Parses and validates the body of a request that indexes a payload field.
    private func index() throws(KraftError) -> Catalog.Command {
        let fields = try call.fields(["field_name", "field_schema"])
        let path = try fields.required("field_name")
        _ = try PayloadPath(path)
        var type = fields["field_schema"]
        if case .object? = type {
            // Other tokenizer settings would change which points match.
            let schema = try call.fields(
                [
                    "type", "is_tenant", "is_principal", "on_disk", "lookup", "range",
                    "enable_hnsw", "tokenizer", "lowercase",
                ],
                refused: [
                    "min_token_len", "max_token_len", "ascii_folding", "phrase_matching",
                    "stopwords", "stemmer",
                ], of: type, at: "field_schema.")
            if try schema.text("tokenizer") ?? "word" != "word" { try schema.refuse(["tokenizer"]) }
            if try schema.flag("lowercase") == false { try schema.refuse(["lowercase"]) }
            type = schema["type"]
        }
        guard case .string(let name)? = type else {
            throw fields.refusal("field_schema", "missing")
        }
        guard CollectionCalls.indexTypes.contains(name) else {
            throw KraftError(.notImplemented, "field_schema: \(name.prefix(40)) isn't supported")
        }
        return .index(call.name, path: path, type: name)
    }

    // MARK: Describing

    /// The collection's info in Qdrant's form. Settings that Kraft lacks have fixed values.
    func describe(_ collection: OpenCollection) async throws(KraftError) -> JSON {
        let spec = collection.spec
        let shards = try await collection.ask(
            ShardQuery(.stats), Selection(nil), call.consistency, call.timeout)
        let (count, indexed) = (
            shards.reduce(0) { $0 + $1.count }, shards.reduce(0) { $0 + $1.indexedCount }
        )
        func graph(_ vector: VectorSpec) -> JSON {
            [
                "m": JSON(vector.linkCount), "ef_construct": JSON(vector.buildEffort),
                "full_scan_threshold": 0,
            ]
        }
        let vectors = spec.vectors.map { vector in
            JSON.Member(
                name: vector.name,
                value: ["size": JSON(vector.size), "distance": .string(vector.distance.rawValue)])
        }
        var schema: [JSON.Member] = []
        for field in collection.indexes.fields {
            let filled = try Selection(["must_not": ["is_empty": ["key": .string(field.path)]]])
            let counts = try await collection.ask(
                ShardQuery(.count), filled, call.consistency, call.timeout)
            schema.append(
                .init(
                    name: field.path,
                    value: [
                        "data_type": .string(field.type),
                        "points": JSON(counts.reduce(0) { $0 + $1.count }),
                    ]))
        }
        return [
            "status": indexed < count ? "yellow" : "green", "optimizer_status": "ok",
            "points_count": JSON(count),
            "indexed_vectors_count": JSON(indexed), "segments_count": JSON(shards.count),
            "payload_schema": .object(schema),
            "keyspace": .string(collection.keyspace.name),
            "config": [
                "params": [
                    "vectors": vectors.map(\.name) == [""] ? vectors[0].value : .object(vectors),
                    "shard_number": JSON(shards.count),
                    "replication_factor": spec.copies.map(JSON.init) ?? .null,
                    "on_disk_payload": false,
                ],
                "hnsw_config": graph(spec.vectors[0]),
                "optimizer_config": [
                    "default_segment_number": 0, "flush_interval_sec": 0,
                    "deleted_threshold": .number(0.33), "vacuum_min_vector_number": 0,
                ],
                "wal_config": ["wal_capacity_mb": 1, "wal_segments_ahead": 0],
            ],
        ]
    }
}

extension CollectionSpec {
    /// The body of a request that creates a collection with this spec.
    package var creation: JSON {
        let named = vectors.map { vector in
            let graph: JSON = [
                "m": JSON(vector.linkCount), "ef_construct": JSON(vector.buildEffort),
            ]
            return JSON.Member(
                name: vector.name,
                value: [
                    "size": JSON(vector.size), "distance": .string(vector.distance.rawValue),
                    "hnsw_config": graph,
                ])
        }
        return [
            "vectors": .object(named), "shard_number": JSON(shardCount),
            "replication_factor": copies.map(JSON.init) ?? .null,
            "shard_field": shardField.map(JSON.string) ?? .null,
            "shard_borders": borders.map { .array($0.map(JSON.string)) } ?? .null,
        ]
    }
}
