import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Executes the requests of Qdrant's API that read points, for `QdrantCall`: get, retrieve, scroll,
/// count and query. It turns each request into `ShardQuery`s, which `OpenCollection` sends to the
/// shards, and formats the merged hits.
struct ReadCalls {
    /// The limit on a request's offset plus limit, on its search candidates, and on its ids.
    static let pointLimit = 10_000
    private static let batchLimit = 256
    private static let defaultEffort = 64
    private static let unsupportedQueries = [
        "recommend", "discover", "context", "order_by", "fusion", "rrf", "dbsf", "formula",
        "sample", "relevance_feedback", "text",
    ]

    let call: QdrantCall
    let collection: OpenCollection

    private var spec: CollectionSpec { collection.spec }

    func result() async throws(KraftError) -> JSON {
        switch call.operation {
        case .count:
            let selection = try Selection(call.fields(["filter", "exact"])["filter"])
            let shards = try await collection.ask(
                ShardQuery(.count), selection, call.consistency, call.timeout)
            return ["count": JSON(shards.reduce(0) { $0 + $1.count })]
        case .point:
            let id = try PointID(
                UInt64(call.subject).map(JSON.unsigned) ?? .string(call.subject), at: "id")
            let view = try PointView(
                call.fields([], of: [:]), spec, showsPayload: true, showsVectors: true)
            return view.json(try await point(id, view))
        case .retrieve: return try await retrieve()
        case .scroll: return try await scroll()
        case .query: return ["points": .array(try await query(call.body, at: "").points)]
        default:
            let fields = try call.fields(["searches"])
            guard let searches = try fields.list("searches"), searches.count <= ReadCalls.batchLimit
            else {
                throw fields.refusal("searches", "must be a list of up to \(ReadCalls.batchLimit)")
            }
            var (results, size) = ([JSON](), 0)
            for (index, search) in searches.enumerated() {
                let found = try await query(search, at: "searches[\(index)].")
                results.append(["points": .array(found.points)])
                try add(found.sizeBytes, to: &size)
            }
            return .array(results)
        }
    }

    private func add(_ more: Int, to size: inout Int) throws(KraftError) {
        size += more
        guard size > call.answerLimitBytes else { return }
        throw KraftError(
            .tooLarge,
            "the points have over \(call.answerLimitBytes) bytes; ask for fewer, or without vectors"
        )
    }

    // MARK: Lists

    /// Up to `limit` matching points in the order of their ids, read page by page.
    private func list(
        _ selection: Selection, from start: [UInt8] = [], limit: Int, _ view: PointView
    ) async throws(KraftError) -> [Hit] {
        var (query, hits, size) = (view.query(.list), [Hit](), 0)
        query.start = start
        while hits.count < limit {
            query.limit = limit - hits.count
            let page = try await collection.page(query, selection, call.consistency, call.timeout)
            hits += page.hits.prefix(query.limit)
            try add(
                page.hits.prefix(query.limit).reduce(0) { $0 + $1.point.sizeBytes }, to: &size)
            guard let next = page.next else { break }
            query.start = next
        }
        return hits
    }

    private func point(_ id: PointID, _ view: PointView) async throws(KraftError) -> Hit {
        guard let hit = try await list(Selection([id]), limit: 1, view).first else {
            throw .noPoint(id)
        }
        return hit
    }

    private func retrieve() async throws(KraftError) -> JSON {
        let fields = try call.fields(["ids"] + PointView.fields)
        guard let ids = try fields.ids("ids"), ids.count <= ReadCalls.pointLimit else {
            throw fields.refusal("ids", "must be a list of up to \(ReadCalls.pointLimit)")
        }
        let view = try PointView(fields, spec, showsPayload: true)
        var found = Dictionary(
            grouping: try await list(Selection(ids), limit: 10 * ReadCalls.pointLimit, view),
            by: \.id)
        return .array(ids.flatMap { found.removeValue(forKey: $0) ?? [] }.map { view.json($0) })
    }

    private func scroll() async throws(KraftError) -> JSON {
        let fields = try call.fields(
            ["offset", "limit", "filter"] + PointView.fields, refused: ["order_by"])
        let (limit, view) = (
            try fields.integer("limit", in: 1...ReadCalls.pointLimit) ?? 10,
            try PointView(fields, spec, showsPayload: true)
        )
        let start = try fields["offset"].map { id throws(KraftError) in
            try PointID(id, at: "offset").bytes
        }
        let selection = try Selection(fields["filter"])
        var hits = try await list(selection, from: start ?? [], limit: limit + 1, view)
        var next = hits.count > limit ? hits.removeLast().id : nil
        // With a shard field, several points may share an id. A page's offset is only an id, so
        // those points must stay on one page.
        if let id = next, hits.first?.id == id {
            hits = try await list(selection, from: id.bytes, limit: ReadCalls.pointLimit, view)
            next = hits.first { $0.id != id }?.id
        }
        let shown = hits.filter { hit in next.map { hit.id < $0 } ?? true }
        return [
            "points": .array(shown.map { view.json($0) }), "next_page_offset": next?.json ?? .null,
        ]
    }

    // MARK: Searches

    /// Executes one query: a search, or a plain list if it names nothing to be near to.
    private func query(_ json: JSON, at path: String) async throws(KraftError) -> (
        points: [JSON], sizeBytes: Int
    ) {
        let fields = try call.fields(
            [
                "query", "using", "filter", "params", "score_threshold", "limit", "offset",
                "with_prefetch_scores",
            ] + PointView.fields,
            refused: ["prefetch", "lookup_from"], of: json == .null ? [:] : json, at: path)
        let limit = try fields.integer("limit", in: 1...ReadCalls.pointLimit) ?? 10
        let offset = try fields.integer("offset", in: 0...ReadCalls.pointLimit - limit) ?? 0
        let view = try PointView(fields, spec, showsPayload: false)
        var (hits, score): ([Hit], (Hit) -> Float) = ([], { _ in 1 })
        if fields["query"] == nil {
            hits = try await list(Selection(fields["filter"]), limit: offset + limit, view)
        } else {
            let index = try spec.position(of: fields.text("using") ?? "", for: "\(path)using")
            hits = try await search(fields, index, count: offset + limit, view, at: path)
            score = { [distance = spec.vectors[index].distance] in distance.score($0.distance) }
        }
        let shown = hits.dropFirst(offset)
        return (
            shown.map { view.json($0, score: score($0)) },
            shown.reduce(0) { $0 + $1.point.sizeBytes }
        )
    }

    /// Finds the `count` nearest points by the collection's vector at `index`. With `mmr` (maximal
    /// marginal relevance), it picks diverse points among the nearest.
    private func search(
        _ fields: JSONFields, _ index: Int, count: Int, _ view: PointView, at path: String
    ) async throws(KraftError) -> [Hit] {
        var (input, mmr): (JSON, JSONFields?) = (fields["query"] ?? .null, nil)
        if case .object = input, input["indices"] == nil, input["model"] == nil {
            if let other = ReadCalls.unsupportedQueries.first(where: { input[$0] != nil }) {
                throw KraftError(.notImplemented, "\(path)query.\(other): isn't supported")
            }
            let nearest = try JSONFields(input, known: ["nearest", "mmr"], at: "\(path)query.")
            (input, mmr) = (
                nearest["nearest"] ?? .null,
                try nearest.object("mmr", known: ["diversity", "candidates_limit"])
            )
        }
        // The last three parameters are ignored: quantized results are always rescored, and every
        // point is always searchable.
        let params = try fields.object(
            "params", known: ["hnsw_ef", "exact", "quantization", "indexed_only", "acorn"])
        let diversity = try mmr?.number("diversity") ?? 0.5
        if let mmr, !(0...1).contains(diversity) {
            throw mmr.refusal("diversity", "must be from 0 to 1")
        }
        var (query, filter) = (view.query(.search), fields["filter"])
        query.vectorIndex = index
        let shown = try fields.integer("limit") ?? 10
        query.limit =
            try mmr?.integer("candidates_limit", in: 0...1_000) ?? (mmr == nil ? count : shown)
        if mmr != nil, query.limit > 1_000 {
            throw fields.refusal("limit", "with mmr it is 1000 at most")
        }
        query.wantsVectors = query.wantsVectors || mmr != nil
        query.effort =
            try params?.flag("exact") == true
            ? 0
            : params?.integer("hnsw_ef", in: 1...ReadCalls.pointLimit) ?? ReadCalls.defaultEffort
        switch input {
        // The query is a point's id: search near that point, and leave the point itself out.
        case .integer, .unsigned, .string:
            let id = try PointID(input, at: "\(path)query")
            let source = try await point(
                id,
                PointView(call.fields([], of: [:]), spec, showsPayload: false, showsVectors: true))
            guard let vector = source.point.vector(index, of: spec.vectors) else {
                throw KraftError(.badRequest, "\(path)query: point \(id) lacks this vector")
            }
            query.vector = Array(vector)
            filter = ["must": filter ?? [], "must_not": ["has_id": [id.json]]]
        default: query.vector = try spec.vector(input, at: index, for: "\(path)query")
        }
        let (distance, threshold) = (
            spec.vectors[index].distance, try fields.number("score_threshold")
        )
        let sign: Double = distance == .cosine || distance == .dot ? 1 : -1
        let hits = try await collection.search(
            query, Selection(filter), call.consistency, call.timeout
        )
        .prefix { hit in
            threshold.map { sign * Double(distance.score(hit.distance)) > sign * $0 } ?? true
        }
        return mmr == nil
            ? Array(hits) : diverse(Array(hits), index, count: count, Float(diversity))
    }

    /// Picks hits by maximal marginal relevance (Carbonell and Goldstein, 1998). Each pick is near
    /// the query, and far from the earlier picks.
    private func diverse(_ hits: [Hit], _ index: Int, count: Int, _ diversity: Float) -> [Hit] {
        var rest = hits.compactMap { hit in
            hit.point.vector(index, of: spec.vectors).map {
                (hit: hit, vector: $0, gap: Float.infinity)
            }
        }
        var chosen: [Hit] = []
        while chosen.count < count, !rest.isEmpty {
            func cost(_ each: Int) -> Float {
                (1 - diversity) * rest[each].hit.distance - diversity * rest[each].gap
            }
            let best = rest.remove(
                at: chosen.isEmpty ? 0 : rest.indices.min { cost($0) < cost($1) } ?? 0)
            chosen.append(best.hit)
            let vector = Array(best.vector)
            for each in rest.indices {
                rest[each].gap = min(
                    rest[each].gap, spec.vectors[index].distance.between(vector, rest[each].vector))
            }
        }
        return chosen
    }
}
