import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Executes the requests of Qdrant's API on whole collections, such as creating one or adding an
/// index, for `QdrantCall`. A change is validated here, and becomes one command to the `Catalog`,
/// the replicated list of collections.
struct CollectionCalls {
    private static let indexTypes = [
        "keyword", "integer", "float", "bool", "text", "uuid", "datetime",
    ]

    let call: QdrantCall

    func result() async throws(KraftError) -> JSON {
        let collections = call.collections
        switch call.operation {
        case .list:
            let names = try await collections.all(call.consistency, call.timeout).map(\.name)
                .filter { call.allows(.read, $0) }.sorted()
            return ["collections": .array(names.map { ["name": .string($0)] })]
        case .exists:
            guard let spec = try await collections.spec(call.name, call.consistency, call.timeout)
            else { return ["exists": false] }
            return [
                "exists": true, "keyspace": .string(VectorService.keyspace(spec.number)),
                "created_with": spec.essentials,
            ]
        case .drop:
            guard case .done = try await collections.change(.delete(call.name), call.timeout) else {
                return false
            }
            return true
        case .create:
            try CollectionSpec.check(name: call.name, as: "collection")
            var spec = try CollectionSpec(call.name, creation: call.body)
            // Read the catalog first. After that this node knows whether the cluster places
            // replicas automatically, which `voters` depends on.
            _ = try await collections.spec(call.name, .linearizable, call.timeout)
            spec.voters = await collections.voters(for: spec)
            guard let collection = try await change(.create(spec)) else { throw .catalogIsFull }
            // Wait for the shards now, so that the first write needn't. If this fails, that write
            // will report the error.
            _ = try? await collections.open(collection).ask(
                ShardQuery(.stats), Selection(nil), .linearizable, call.timeout)
            return true
        case .update:
            try await update { spec async throws(KraftError) in
                let factor: Int = await collections.replicationFactor(of: spec, call.timeout)
                spec = try spec.changed(by: call.body, replicationFactor: factor)
            }
            return true
        case .createIndex:
            let field: IndexedField = try index()
            try await setIndex(at: field.path, to: field)
        default: try await setIndex(at: call.subject, to: nil)
        }
        return QdrantCall.completed
    }

    private func setIndex(at path: String, to field: IndexedField?) async throws(KraftError) {
        try await update { spec in
            spec.indexes.removeAll { $0.path.utf8.elementsEqual(path.utf8) }
            if let field { spec.indexes.append(field) }
        }
    }

    /// Changes the spec, and begins again if another request has changed it meanwhile.
    private func update(_ edit: (inout CollectionSpec) async throws(KraftError) -> Void)
        async throws(KraftError)
    {
        let deadline: ContinuousClock.Instant = .now + call.timeout
        while deadline > .now {
            guard
                var spec = try await call.collections.spec(
                    call.name, .linearizable, deadline.timeLeft)
            else {
                throw .noCollection(call.name)
            }
            try await edit(&spec)
            guard let changed = try await change(.update(spec)) else { continue }
            call.collections.ifOpen(changed)?.latest.update(to: changed)
            return
        }
        throw KraftError(.unavailable, "others keep changing the collection")
    }

    /// Nil if an update has come too late.
    private func change(_ command: Catalog.Command) async throws(KraftError) -> CollectionSpec? {
        switch try await call.collections.change(command, call.timeout) {
        case .done(let spec): return spec
        case .stale, .switched: return nil
        case .exists: throw KraftError(.conflict, "Collection `\(call.name)` already exists!")
        case .missing: throw .noCollection(call.name)
        case .full: throw .catalogIsFull
        }
    }

    /// Parses and validates the body of a request that indexes a payload field.
    private func index() throws(KraftError) -> IndexedField {
        let fields = try call.fields(["field_name", "field_schema"])
        let path = try fields.required("field_name")
        _ = try PayloadPath(path)
        var json: JSON = fields["field_schema"] ?? [:]
        if case .string = json { json = ["type": json] }
        let kinds: [String: CollectionSettings.Kind] = [
            "is_tenant": .flag, "is_principal": .flag, "on_disk": .flag, "memory": .any,
            "lookup": .flag, "range": .flag,
            "enable_hnsw": .flag, "lowercase": .flag, "tokenizer": .any, "min_token_len": .count,
            "max_token_len": .count,
        ]
        // Other tokenizer settings would change which points match.
        let schema = try call.fields(
            ["type"] + kinds.keys,
            refused: [
                "ascii_folding", "phrase_matching", "stopwords", "stemmer", "prefix", "nested",
                "scoring",
            ],
            of: json, at: "field_schema.")
        try CollectionSettings.check(schema, kinds)
        try CollectionSettings.checkSize(of: json)
        if try schema.text("tokenizer") ?? "word" != "word" { try schema.refuse(["tokenizer"]) }
        if try schema.flag("lowercase") == false { try schema.refuse(["lowercase"]) }
        guard let type = try schema.text("type") else {
            throw fields.missing("field_schema")
        }
        guard CollectionCalls.indexTypes.contains(type) else {
            throw KraftError(.notImplemented, "field_schema: \(type.excerpt(40)) isn't supported")
        }
        var field: IndexedField = IndexedField(path, type: type)
        (field.shortestWord, field.longestWord) = (
            try schema.integer("min_token_len"), try schema.integer("max_token_len")
        )
        if case .object? = fields["field_schema"] {
            field.settings = JSON.object([]).updated(by: json).text
        }
        return field
    }
}

extension KraftError {
    static let catalogIsFull: KraftError = KraftError(
        .badRequest,
        "a cluster has up to \(Catalog.collectionLimit) collections, with \(CollectionSpec.indexLimit) indexes each, and \(Catalog.aliasLimit) aliases and 2 MiB of settings together"
    )
}
