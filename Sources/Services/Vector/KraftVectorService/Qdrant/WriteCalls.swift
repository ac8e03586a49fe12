import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Executes the requests of Qdrant's API that change points, for `QdrantCall`: upserts, deletes and
/// payload edits. Each request is fully validated before its first command is proposed. Each point
/// has its own command, so a request isn't atomic.
struct WriteCalls {
    let call: QdrantCall
    let collection: OpenCollection

    private var spec: CollectionSpec { collection.spec }

    func perform() async throws(KraftError) {
        var progress = OpenCollection.Progress()
        guard call.operation != .upsert else {
            try await collection.write(upserts(), &progress, call.timeout)
            return
        }
        let own =
            [
                .setPayload: ["payload", "key"], .overwritePayload: ["payload"],
                .deletePayload: ["keys"],
            ][call.operation] ?? []
        let fields = try call.fields(
            ["points", "filter"] + own, refused: ["key"].filter { !own.contains($0) })
        let (ids, edit) = (try fields.ids("points"), try edit(fields))
        guard (ids == nil) != (fields["filter"] == nil) else {
            throw fields.refusal("points", "give either points or a filter")
        }
        // Without a shard field the ids are the keys, so nothing needs to be read first.
        if call.operation == .delete, let ids, spec.shardField == nil {
            try await collection.write(
                ids.map { PointCommand(.delete, $0.bytes) }, &progress, call.timeout)
            return
        }
        let selection = if let ids { try Selection(ids) } else { try Selection(fields["filter"]) }
        if call.operation != .delete, let ids { try await requireAll(ids, selection) }
        try await collection.change(
            selection, growingBy: fields["payload"]?.text.utf8.count ?? 0, call.timeout, edit)
    }

    /// Throws `notFound` unless all these points exist.
    private func requireAll(_ ids: [PointID], _ selection: Selection) async throws(KraftError) {
        var query = ShardQuery(.list)
        query.limit = 10_000
        var (missing, start): (Set<PointID>, [UInt8]?) = (Set(ids), [])
        while let next = start {
            query.start = next
            let page = try await collection.page(query, selection, .linearizable, call.timeout)
            missing.subtract(page.hits.map(\.id))
            start = page.next
        }
        if let id = missing.min() { throw .noPoint(id) }
    }

    /// The request's change, as a function from a point's payload to its next payload. Nil deletes
    /// the point.
    private func edit(_ fields: JSONFields) throws(KraftError) -> (JSON) -> JSON? {
        switch call.operation {
        case .delete: return { _ in nil }
        case .clearPayload: return { _ in [:] }
        case .deletePayload:
            guard fields["keys"] != nil else { throw fields.refusal("keys", "missing") }
            let paths = try fields.texts("keys").map(PayloadPath.init)
            return { $0.selecting(paths, keeps: false) }
        default:
            guard case .object(let members)? = fields["payload"] else {
                throw fields.refusal("payload", "must be an object")
            }
            guard call.operation == .setPayload else { return { _ in .object(members) } }
            let path = try fields.text("key").map(PayloadPath.init)
            guard path?.hasWildcard != true else {
                throw KraftError(.notImplemented, "key: [] isn't supported here")
            }
            return { $0.merging(members, at: path) }
        }
    }

    // MARK: Upserts

    /// The commands of an upsert. If several points have the same key, the last of them wins.
    private func upserts() throws(KraftError) -> [PointCommand] {
        let fields = try call.fields(
            ["points", "batch", "update_mode"], refused: ["update_filter"])
        if try fields.text("update_mode") ?? "upsert" != "upsert" {
            try fields.refuse(["update_mode"])
        }
        let (listed, batch) = (
            try fields.list("points"),
            try fields.object("batch", known: ["ids", "vectors", "payloads"])
        )
        guard (listed == nil) != (batch == nil) else {
            throw fields.refusal("points", "give either points or a batch")
        }
        var commands = try batch.map(commands) ?? []
        for (index, item) in (listed ?? []).enumerated() {
            let point = try JSONFields(
                item, known: ["id", "vector", "payload"], at: "points[\(index)].")
            commands.append(
                try command(
                    PointID(point["id"] ?? .null, at: "points[\(index)].id"), point["vector"],
                    point["payload"]))
        }
        var keys = Set<[UInt8]>()
        return commands.reversed().filter { keys.insert($0.key).inserted }.reversed()
    }

    /// Parses the columnar form of an upsert, with one list each of ids, vectors and payloads.
    private func commands(of batch: JSONFields) throws(KraftError) -> [PointCommand] {
        guard let ids = try batch.ids("ids") else { throw batch.refusal("ids", "missing") }
        let payloads = try batch.list("payloads")
        let named: [JSON.Member] =
            if case .object(let members)? = batch["vectors"] { members } else {
                [.init(name: "", value: batch["vectors"] ?? .null)]
            }
        let columns = named.map { (name: $0.name, vectors: $0.value.items) }
        guard columns.allSatisfy({ $0.vectors?.count == ids.count }),
            payloads?.count ?? ids.count == ids.count
        else {
            throw batch.refusal("ids", "there must be as many vectors and payloads")
        }
        return try ids.indices.map { index throws(KraftError) in
            try command(
                ids[index],
                .object(columns.map { .init(name: $0.name, value: $0.vectors?[index] ?? .null) }),
                payloads?[index])
        }
    }

    private func command(_ id: PointID, _ vectors: JSON?, _ payload: JSON?) throws(KraftError)
        -> PointCommand
    {
        guard let vectors else {
            throw KraftError(.badRequest, "point \(id): its vector is missing")
        }
        var named = [JSON.Member(name: "", value: vectors)]
        if case .object(let members) = vectors, vectors["indices"] == nil, vectors["model"] == nil {
            named = members
        }
        let indexed = try named.map { each throws(KraftError) in
            if each.value["indices"] != nil {
                throw KraftError(.notImplemented, "point \(id): sparse vectors aren't supported")
            }
            return (try spec.position(of: each.name, for: "point \(id)"), each.value)
        }
        var point = StoredPoint()
        for (index, json) in indexed.sorted(by: { $0.0 < $1.0 }) {
            let vector = try spec.vector(json, at: index, for: "point \(id)")
            point.floats = point.floats.isEmpty ? vector : point.floats + vector
            point.mask |= 1 << index
        }
        guard case .object(let members) = payload == .null ? [:] : payload ?? [:] else {
            throw KraftError(.badRequest, "point \(id): its payload must be an object")
        }
        point.json = .object(members)
        try spec.check(point, id)
        return PointCommand(.put, try spec.key(of: id, payload: .object(members)), point)
    }
}

extension KraftError {
    static func noPoint(_ id: PointID) -> KraftError {
        KraftError(.notFound, "No point with id \(id) found")
    }
}
