import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Converts between a collection's spec and the bodies of the requests that create and change it.
extension CollectionSpec {
    private static let shardLimit = 256
    private static let shardFields: [String] = [
        "shard_number", "replication_factor", "shard_field", "shard_borders",
    ]
    private static let tuning: [String: CollectionSettings.Kind] = CollectionSettings.params
        .merging(CollectionSettings.others) { $1 }

    static func check(name: String, as field: String) throws(KraftError) {
        guard (1...255).contains(name.utf8.count), ![".", ".."].contains(name),
            !name.utf8.contains(where: { $0 < 32 || #"<>:"/\|?*"#.utf8.contains($0) })
        else {
            throw KraftError(
                .badRequest, field + #": a name is 1 to 255 bytes without < > : " / \ | ? *"#)
        }
    }

    /// Parses and validates the body of a request that creates a collection.
    init(_ name: String, creation body: JSON) throws(KraftError) {
        let stored: [String] = ["vectors", "sparse_vectors"] + CollectionSpec.tuning.keys
        let fields: JSONFields = try JSONFields(
            body == .null ? [:] : body,
            known: stored + CollectionSpec.shardFields + ["sharding_method", "init_from"])
        try fields.refuse(["init_from"])
        try CollectionSettings.check(fields, CollectionSpec.tuning)
        if try fields.text("sharding_method") ?? "auto" != "auto" {
            try fields.refuse(["sharding_method"])
        }
        if try fields.object("strict_mode_config", known: nil)?.flag("enabled") == true {
            try fields.refuse(["strict_mode_config"])
        }
        for name in ["vectors", "sparse_vectors", "metadata"] {
            _ = try fields.object(name, known: nil)
        }
        var named: [JSON.Member] = fields["vectors"]?.members ?? []
        // A collection with a single unnamed vector gives that vector's settings directly.
        if case .string? = fields["vectors"]?["distance"] {
            named = [.init(name: "", value: .object(named))]
        }
        self.init(
            name,
            vectors: try named.map { each throws(KraftError) in try VectorSpec(each, in: fields) })
        let given: [SparseSpec] = try (fields["sparse_vectors"]?.members ?? []).map(SparseSpec.init)
        sparse = given.isEmpty ? nil : given
        try checkVectors(fields)
        try setSharding(fields)
        var kept: [JSON.Member] = body.keeping(stored).members.filter { $0.name != "vectors" }
        kept.append(.init(name: "vectors", value: .object(named)))
        try CollectionSettings.checkSize(of: .object(kept))
        let text: String = JSON.object([]).updated(by: .object(kept)).text
        // An unnamed vector is stored one level deeper than it was sent, which may be too deep to read.
        _ = try JSON(parsing: Array(text.utf8))
        settings = text
    }

    private func checkVectors(_ fields: JSONFields) throws(KraftError) {
        let (names, limit): ([String], Int) = (positions.map(name), CollectionSpec.vectorLimit)
        guard !names.isEmpty else { throw fields.missing("vectors") }
        guard vectors.count <= limit, sparse?.count ?? 0 <= limit,
            vectors.reduce(0, { $0 + $1.size }) <= 2 * VectorSpec.sizeLimit
        else {
            throw fields.refusal(
                "vectors",
                "there may be \(limit), with up to \(2 * VectorSpec.sizeLimit) numbers together, and \(limit) sparse ones"
            )
        }
        guard names.allSatisfy({ $0.utf8.count <= 200 }), Set(names).count == names.count else {
            throw fields.refusal(
                "vectors", "a name has up to 200 bytes, and no sparse vector may have it too")
        }
    }

    private mutating func setSharding(_ fields: JSONFields) throws(KraftError) {
        shardCount =
            try fields.integer("shard_number", in: 1...CollectionSpec.shardLimit) ?? 1
        copies = try fields.integer("replication_factor", in: 1...8)
        shardField = try fields.text("shard_field")
        guard
            shardField.map({
                (1...200).contains($0.utf8.count) && !$0.contains { ".[]\"".contains($0) }
            }) ?? true
        else {
            throw fields.refusal(
                "shard_field", "must be the name of a field at the top of the payload")
        }
        guard fields["shard_borders"] != nil else { return }
        let borders = try fields.texts("shard_borders")
        guard shardField != nil, borders.count < CollectionSpec.shardLimit,
            borders.allSatisfy({ $0.utf8.count <= 200 }),
            zip([""] + borders, borders).allSatisfy({ $0.utf8.lexicographicallyPrecedes($1.utf8) })
        else {
            throw fields.refusal(
                "shard_borders", "must be short texts that ascend, and need a shard_field")
        }
        (self.borders, shardCount) = (borders, borders.count + 1)
    }

    /// The spec after a request that changes the collection.
    func changed(by body: JSON, replicationFactor: Int) throws(KraftError) -> CollectionSpec {
        try CollectionSettings.checkSize(of: body)
        let fields: JSONFields = try JSONFields(
            body == .null ? [:] : body,
            known: ["vectors", "sparse_vectors", "params"] + CollectionSettings.others.keys)
        _ = try fields.object("metadata", known: nil)
        let params: JSONFields? = try fields.object(
            "params", known: ["replication_factor"] + CollectionSettings.params.keys)
        guard try params?.integer("replication_factor") ?? replicationFactor == replicationFactor
        else {
            throw KraftError(
                .notImplemented,
                "params.replication_factor: use POST /v1/groups/{name}/replication on each shard instead"
            )
        }
        for (kind, known) in [
            ("vectors", CollectionSettings.dense), ("sparse_vectors", CollectionSettings.sparse),
        ] {
            let named: JSONFields? = try fields.object(
                kind, known: allSettings[kind]?.members.map(\.name) ?? [])
            for each in fields[kind]?.members ?? [] {
                _ = try named?.object(each.name, known: Array(known.keys))
            }
        }
        let changes: [JSON.Member] =
            body.members.filter { $0.name != "params" }
            + (fields["params"]?.keeping(CollectionSettings.params.keys).members ?? [])
        let parsed: CollectionSpec = try CollectionSpec(
            name, creation: allSettings.updated(by: .object(changes)))
        var spec: CollectionSpec = self
        (spec.vectors, spec.sparse, spec.settings) = (
            parsed.vectors, parsed.sparse, parsed.settings
        )
        return spec
    }

    /// The stored settings. An old collection has none: see `impliedSettings`.
    var allSettings: JSON {
        settings.flatMap { try? JSON(parsing: Array($0.utf8)) } ?? impliedSettings
    }

    /// The body of a request that creates a collection with this spec.
    var creation: JSON { allSettings.updated(by: essentials.keeping(CollectionSpec.shardFields)) }

    /// The part of `creation` in which a collection must equal that of a backup, to take its points.
    var essentials: JSON {
        let dense: JSON = [
            "vectors": .object(vectors.map { JSON.Member(name: $0.name, value: $0.json) }),
            "shard_number": JSON(shardCount),
            "replication_factor": copies.map(JSON.init) ?? .null,
            "shard_field": shardField.map(JSON.string) ?? .null,
            "shard_borders": borders.map { .array($0.map(JSON.string)) } ?? .null,
        ]
        guard let sparse else { return dense }
        let named: [JSON.Member] = sparse.map {
            .init(name: $0.name, value: ["modifier": $0.usesIDF ? "idf" : "none"])
        }
        return .object(dense.members + [.init(name: "sparse_vectors", value: .object(named))])
    }
}

extension VectorSpec {
    var graphJSON: JSON { ["m": JSON(linkCount), "ef_construct": JSON(buildEffort)] }
    var json: JSON {
        ["size": JSON(size), "distance": .string(distance.rawValue), "hnsw_config": graphJSON]
    }

    fileprivate init(_ member: JSON.Member, in outer: JSONFields) throws(KraftError) {
        let fields: JSONFields = try JSONFields(
            member.value,
            known: ["size", "distance", "datatype", "multivector_config"]
                + CollectionSettings.dense.keys,
            at: member.name.isEmpty ? "vectors." : "vectors.\(member.name.excerpt(60)).")
        try CollectionSettings.check(fields, CollectionSettings.dense)
        if fields["multivector_config"] != nil {
            throw KraftError(.notImplemented, "multivector_config: isn't supported")
        }
        if try fields.text("datatype") ?? "float32" != "float32" { try fields.refuse(["datatype"]) }
        guard let size = try fields.integer("size", in: 1...VectorSpec.sizeLimit) else {
            throw fields.missing("size")
        }
        guard let distance = VectorDistance(rawValue: try fields.required("distance")) else {
            throw fields.refusal("distance", "must be Cosine, Dot, Euclid or Manhattan")
        }
        self.init(member.name, size: size, distance)
        // A vector's own graph settings override the collection's.
        for level in [outer, fields] {
            let graph = try level.object("hnsw_config", known: nil)
            linkCount = try graph?.integer("m", in: 0...128) ?? linkCount
            buildEffort = try graph?.integer("ef_construct", in: 4...1_000) ?? buildEffort
            if let graph, (1..<4).contains(linkCount) {
                throw graph.refusal("m", "must be 0, or from 4 to 128")
            }
        }
    }
}

extension SparseSpec {
    fileprivate init(_ member: JSON.Member) throws(KraftError) {
        let fields: JSONFields = try JSONFields(
            member.value, known: Array(CollectionSettings.sparse.keys),
            at: "sparse_vectors.\(member.name.excerpt(60)).")
        try CollectionSettings.check(fields, CollectionSettings.sparse)
        let modifier: String = try fields.text("modifier") ?? "none"
        guard ["none", "idf"].contains(modifier) else {
            throw fields.refusal("modifier", "must be idf or none")
        }
        self.init(member.name, usesIDF: modifier == "idf")
    }
}
