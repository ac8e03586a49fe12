import KraftMultiRaft
import KraftServer
import KraftVectorMachine
import KraftVectors

/// Executes the requests of Qdrant's API that change points, for `QdrantCall`: upserts, deletes,
/// edits of payloads and vectors, and batches of these. Each request is fully validated before its first command is proposed. Each point
/// has its own command, so a request isn't atomic.
struct WriteCalls {
    /// A request that is valid, and needs only to be executed.
    private enum Write {
        case commands([PointCommand])
        case edit(Edit)
    }

    /// A change that depends on each point's present state.
    private struct Edit {
        let selection: Selection
        /// The points that must exist. If there are any, `selection` has exactly these.
        let ids: [PointID]
        /// Whether an id may stand for only one point, although a shard field allows several.
        var needsDistinctIDs: Bool = false
        let growthBytes: Int
        let readsVectors: Bool
        let command: (Hit) throws(KraftError) -> PointCommand
    }

    private static let batchLimit: Int = 10_000
    /// The most payload keys that one operation deletes.
    private static let keyLimit: Int = 10_000
    private static let batchOperations: [String: VectorOperation] = [
        "upsert": .upsert, "delete": .delete, "set_payload": .setPayload,
        "overwrite_payload": .overwritePayload,
        "delete_payload": .deletePayload, "clear_payload": .clearPayload,
        "update_vectors": .updateVectors,
        "delete_vectors": .deleteVectors,
    ]

    private var call: QdrantCall
    private let collection: OpenCollection
    private let spec: CollectionSpec

    init(call: QdrantCall, collection: OpenCollection) {
        (self.call, self.collection, spec) = (call, collection, collection.spec)
    }

    func result() async throws(KraftError) -> JSON {
        let writes: [Write] = call.operation == .batch ? try batch() : [try write()]
        var progress = OpenCollection.Progress()
        for write in writes { try await perform(write, &progress) }
        return call.operation == .batch
            ? .array(writes.map { _ in QdrantCall.completed }) : QdrantCall.completed
    }

    private func perform(_ write: Write, _ progress: inout OpenCollection.Progress)
        async throws(KraftError)
    {
        switch write {
        case .commands(let commands): try await collection.write(commands, &progress, call.timeout)
        case .edit(let edit):
            do { try await checkPoints(of: edit) } catch { throw progress.failure(error) }
            for selection in try selections(of: edit) {
                try await collection.change(
                    selection, growingBy: edit.growthBytes, readsVectors: edit.readsVectors,
                    &progress, call.timeout, edit.command)
            }
        }
    }

    /// Divides a long list of ids, because the shards parse the whole selection for each page. With a
    /// shard field it stays whole, since each part would cost a scan.
    private func selections(of edit: Edit) throws(KraftError) -> [Selection] {
        let count: Int = OpenCollection.batchLimit.count
        guard edit.ids.count > count, spec.shardField == nil else { return [edit.selection] }
        let ids: [PointID] = Set(edit.ids).sorted()
        return try stride(from: 0, to: ids.count, by: count).map { start throws(KraftError) in
            try Selection(Array(ids[start...].prefix(count)))
        }
    }

    private func batch() throws(KraftError) -> [Write] {
        let fields: JSONFields = try call.fields(["operations"])
        guard let items = try fields.list("operations"), items.count <= WriteCalls.batchLimit else {
            throw fields.refusal("operations", "must be a list of up to \(WriteCalls.batchLimit)")
        }
        return try items.indices.map { index throws(KraftError) in
            guard case .object(let members) = items[index], members.count == 1,
                let operation = WriteCalls.batchOperations[members[0].name]
            else {
                let names: String = WriteCalls.batchOperations.keys.sorted().joined(separator: ", ")
                throw fields.refusal("operations[\(index)]", "must have one of \(names)")
            }
            var part: WriteCalls = self
            (part.call.operation, part.call.body) = (operation, members[0].value)
            do throws(KraftError) { return try part.write() } catch {
                throw KraftError(error.code, "operations[\(index)]: \(error.message)")
            }
        }
    }

    private func write() throws(KraftError) -> Write {
        guard call.operation != .upsert else { return .commands(try upserts()) }
        guard call.operation != .updateVectors else { return .edit(try vectorUpdates()) }
        let own: [String] =
            [
                .setPayload: ["payload", "key"], .overwritePayload: ["payload"],
                .deletePayload: ["keys"], .deleteVectors: ["vector"],
            ][call.operation] ?? []
        let fields = try call.fields(
            ["points", "filter"] + own, refused: ["key"].filter { !own.contains($0) })
        let ids: [PointID]? = try fields.ids("points")
        let readsVectors: Bool = call.operation == .deleteVectors
        let command: (Hit) throws(KraftError) -> PointCommand =
            readsVectors ? try vectorDeletion(fields) : try payloadChange(fields)
        guard (ids == nil) != (fields["filter"] == nil) else {
            throw fields.refusal("points", "give either points or a filter")
        }
        // Without a shard field the ids are the keys, so nothing needs to be read first.
        if call.operation == .delete, let ids, spec.shardField == nil {
            return .commands(ids.map { PointCommand(.delete, $0.bytes) })
        }
        return .edit(
            Edit(
                selection: try Selection(ids.map(Selection.filter) ?? fields["filter"]),
                ids: call.operation == .delete ? [] : ids ?? [],
                growthBytes: fields["payload"].map(CollectionSpec.stored)?.count ?? 0,
                readsVectors: readsVectors, command: command))
    }

    /// Throws `notFound` unless all of an edit's ids exist.
    private func checkPoints(of edit: Edit) async throws(KraftError) {
        var query = ShardQuery(.list)
        query.limit = 10_000
        var found: Set<PointID> = []
        var start: [UInt8]? = edit.ids.isEmpty && !edit.needsDistinctIDs ? nil : []
        while let next = start {
            query.start = next
            let page = try await collection.page(query, edit.selection, .linearizable, call.timeout)
            for hit in page.hits where !found.insert(hit.id).inserted && edit.needsDistinctIDs {
                throw KraftError(
                    .badRequest,
                    "point \(hit.id): several points have this id; name its \(spec.shardField ?? "") in update_filter"
                )
            }
            start = page.next
        }
        if let id = Set(edit.ids).subtracting(found).min() { throw .noPoint(id) }
    }

    /// The request's change, as a function from a point's payload to its next payload. Nil deletes
    /// the point.
    private func edit(_ fields: JSONFields) throws(KraftError) -> (JSON) -> JSON? {
        switch call.operation {
        case .delete: return { _ in nil }
        case .clearPayload: return { _ in [:] }
        case .deletePayload:
            guard fields["keys"] != nil else { throw fields.missing("keys") }
            let paths = try fields.paths("keys", limit: WriteCalls.keyLimit)
            guard !paths.contains(where: \.endsWithIndex) else {
                throw fields.refusal(
                    "keys",
                    "an item can't be deleted by its index, because a retry would delete the next")
            }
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

    private func payloadChange(_ fields: JSONFields) throws(KraftError) -> (Hit) throws(KraftError)
        -> PointCommand
    {
        let edit: (JSON) -> JSON? = try edit(fields)
        return { [spec] hit throws(KraftError) in
            guard let payload = edit(hit.point.json) else {
                return PointCommand(.delete, hit.key, expecting: hit.point.payloadHash)
            }
            guard try spec.key(of: hit.id, payload: payload) == hit.key else {
                throw KraftError(
                    .badRequest,
                    "point \(hit.id): \(spec.shardField ?? "") says where it is, and can't be changed"
                )
            }
            var point = StoredPoint()
            point.payload = CollectionSpec.stored(payload: payload)
            var whole: StoredPoint = hit.point
            whole.payload = point.payload
            try spec.check(whole, hit.id)
            return PointCommand(.setPayload, hit.key, point, expecting: hit.point.payloadHash)
        }
    }

    // MARK: Vectors

    private func vectorChange(_ change: @escaping (PointID, inout PointVectors) -> Void)
        -> (Hit) throws(KraftError) -> PointCommand
    {
        { [spec] hit throws(KraftError) in
            var vectors: PointVectors = PointVectors(of: hit.point, spec.vectors)
            change(hit.id, &vectors)
            let point: StoredPoint = StoredPoint(vectors)
            var whole: StoredPoint = point
            whole.payload = hit.point.payload
            try spec.check(whole, hit.id)
            return PointCommand(.setVectors, hit.key, point, expecting: hit.point.contentHash)
        }
    }

    private func vectorUpdates() throws(KraftError) -> Edit {
        let fields: JSONFields = try call.fields(["points", "update_filter"])
        guard let items = try fields.list("points") else {
            throw fields.missing("points")
        }
        var updates: [PointID: PointVectors] = [:]
        for (index, item) in items.enumerated() {
            let point: JSONFields = try JSONFields(
                item, known: ["id", "vector"], at: "points[\(index)].")
            let id: PointID = try PointID(point["id"] ?? .null, at: "points[\(index)].id")
            updates[id, default: PointVectors()].replace(
                by: try spec.vectors(point["vector"], of: id))
        }
        let (ids, filter): ([PointID], JSON?) = (Array(updates.keys), fields["update_filter"])
        return Edit(
            selection: try Selection(all: [filter, Selection.filter(ids: ids)]),
            ids: filter == nil ? ids : [], needsDistinctIDs: spec.shardField != nil, growthBytes: 0,
            readsVectors: true,
            command: vectorChange { [updates] in $1.replace(by: updates[$0] ?? PointVectors()) })
    }

    private func vectorDeletion(_ fields: JSONFields) throws(KraftError) -> (Hit) throws(KraftError)
        -> PointCommand
    {
        let positions: [CollectionSpec.Position] = try fields.texts("vector").map {
            name throws(KraftError) in
            try spec.position(of: name, for: "vector")
        }
        guard !positions.isEmpty else { throw fields.refusal("vector", "must name a vector") }
        return vectorChange { _, vectors in
            for position in positions {
                switch position {
                case .dense(let index): vectors.dense[index] = nil
                case .sparse(let index): vectors.sparse[index] = nil
                }
            }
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
        guard let ids = try batch.ids("ids") else { throw batch.missing("ids") }
        let payloads = try batch.list("payloads")
        let named: [JSON.Member] =
            if case .object(let members)? = batch["vectors"] { members } else {
                [.init(name: "", value: batch["vectors"] ?? .null)]
            }
        guard named.allSatisfy({ $0.value.itemCount == ids.count }),
            payloads?.count ?? ids.count == ids.count
        else {
            throw batch.refusal("ids", "there must be as many vectors and payloads")
        }
        // A column that was parsed as floats has no vectors.
        let columns: [(name: String, vectors: [JSON]?)] = named.map {
            if case .array(let items) = $0.value { ($0.name, items) } else { ($0.name, nil) }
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
        var point = StoredPoint(try spec.vectors(vectors, of: id))
        guard case .object(let members) = payload == .null ? [:] : payload ?? [:] else {
            throw KraftError(.badRequest, "point \(id): its payload must be an object")
        }
        point.payload = CollectionSpec.stored(payload: .object(members))
        try spec.check(point, id)
        return PointCommand(.put, try spec.key(of: id, payload: .object(members)), point)
    }
}

extension KraftError {
    static func noPoint(_ id: PointID) -> KraftError {
        KraftError(.notFound, "No point with id \(id) found")
    }
}
