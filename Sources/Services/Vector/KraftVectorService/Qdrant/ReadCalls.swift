import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Executes the requests of Qdrant's API that read points, for `QdrantCall`: get, retrieve, scroll,
/// count and query (`ReadCalls+Queries.swift`). It turns each request into `ShardQuery`s, which `OpenCollection` sends to the
/// shards, and formats the merged hits.
struct ReadCalls: Sendable {
    /// The limit on a request's offset plus limit, on its search candidates, and on its ids.
    static let pointLimit = 10_000
    private static let batchLimit = 256

    let call: QdrantCall
    let collection: OpenCollection

    let spec: CollectionSpec

    init(call: QdrantCall, collection: OpenCollection) {
        (self.call, self.collection, spec) = (call, collection, collection.spec)
    }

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
            return view.json(try await point(id, view.query(.list)))
        case .retrieve: return try await retrieve()
        case .scroll: return try await scroll()
        case .query, .search: return try await result(of: call.body, at: "").json
        default:
            let fields = try call.fields(["searches"])
            guard let searches = try fields.list("searches"), searches.count <= ReadCalls.batchLimit
            else {
                throw fields.refusal("searches", "must be a list of up to \(ReadCalls.batchLimit)")
            }
            var (results, size) = ([JSON](), 0)
            for (index, search) in searches.enumerated() {
                let found = try await result(of: search, at: "searches[\(index)].")
                results.append(found.json)
                try add(found.sizeBytes, to: &size)
            }
            return .array(results)
        }
    }

    /// The size of an answer's points, each counted as often as it is listed. Throws beyond the limit.
    @discardableResult
    func checkedSize(of points: [RankedPoint]) throws(KraftError) -> Int {
        var size: Int = 0
        for point in points { try add(point.hit.point.sizeBytes, to: &size) }
        return size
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
    func list(
        _ selection: Selection, from start: [UInt8] = [], limit: Int, _ query: ShardQuery
    ) async throws(KraftError) -> [Hit] {
        var (query, hits, size) = (query, [Hit](), 0)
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

    func point(_ id: PointID, _ query: ShardQuery) async throws(KraftError) -> Hit {
        guard let hit = try await list(Selection([id]), limit: 1, query).first else {
            throw .noPoint(id)
        }
        return hit
    }

    private func retrieve() async throws(KraftError) -> JSON {
        if let name = ["points", "batch"].first(where: { call.body[$0] != nil }) {
            throw KraftError(
                .badRequest, "\(name): POST retrieves points by their ids; use PUT to store points")
        }
        let fields = try call.fields(["ids"] + PointView.fields)
        guard let ids = try fields.ids("ids"), ids.count <= ReadCalls.pointLimit else {
            throw fields.refusal("ids", "must be a list of up to \(ReadCalls.pointLimit)")
        }
        let view = try PointView(fields, spec, showsPayload: true)
        var found = Dictionary(
            grouping: try await list(
                Selection(ids), limit: 10 * ReadCalls.pointLimit, view.query(.list)),
            by: \.id)
        return .array(ids.flatMap { found.removeValue(forKey: $0) ?? [] }.map { view.json($0) })
    }

    private func scroll() async throws(KraftError) -> JSON {
        let fields = try call.fields(
            ["offset", "limit", "filter", "order_by"] + PointView.fields)
        let (limit, view) = (
            try fields.integer("limit", in: 1...ReadCalls.pointLimit) ?? 10,
            try PointView(fields, spec, showsPayload: true)
        )
        let start = try fields["offset"].map { id throws(KraftError) in
            try PointID(id, at: "offset").bytes
        }
        let selection = try Selection(fields["filter"])
        if let order = fields["order_by"] {
            guard start == nil else {
                throw fields.refusal("offset", "can't go with order_by; use its start_from")
            }
            let points: [RankedPoint] = try await completed(
                ordered(by: order, selection, limit: limit, at: ""), fields["filter"], view)
            try checkedSize(of: points)
            return [
                "points": .array(points.map { view.json($0.hit, order: $0.order) }),
                "next_page_offset": .null,
            ]
        }
        var hits = try await list(selection, from: start ?? [], limit: limit + 1, view.query(.list))
        var next = hits.count > limit ? hits.removeLast().id : nil
        // With a shard field, several points may share an id. A page's offset is only an id, so
        // those points must stay on one page.
        if let id = next, hits.first?.id == id {
            hits = try await list(
                selection, from: id.bytes, limit: ReadCalls.pointLimit, view.query(.list))
            next = hits.first { $0.id != id }?.id
        }
        let shown = hits.filter { hit in next.map { hit.id < $0 } ?? true }
        return [
            "points": .array(shown.map { view.json($0) }), "next_page_offset": next?.json ?? .null,
        ]
    }

    // MARK: Ranked points

    /// The first matching points in the order of an `order_by`, without payloads and vectors.
    func ordered(by json: JSON, _ selection: Selection, limit: Int, at path: String)
        async throws(KraftError) -> [RankedPoint]
    {
        var json: JSON = json
        if case .string = json { json = ["key": json] }
        let fields: JSONFields = try JSONFields(
            json, known: ["key", "direction", "start_from"], at: "\(path)order_by.")
        let (key, direction): (String, String) = (
            try fields.required("key"), try fields.text("direction") ?? "asc"
        )
        _ = try PayloadPath(key)
        guard ["asc", "desc"].contains(direction) else {
            throw fields.refusal("direction", "must be asc or desc")
        }
        let start: OrderValue? = fields["start_from"].flatMap(OrderValue.init)
        guard start != nil || fields["start_from"] == nil else {
            throw fields.refusal("start_from", "must be a number or a date")
        }
        let order: PointOrder = PointOrder(by: key, isDescending: direction == "desc", from: start)
        var query: ShardQuery = ShardQuery(.list)
        (query.extras.order, query.limit, query.wantsPayloads) = (order, limit, true)
        let entries: [PointOrder.Entry] = try await collection.ask(
            query, selection, call.consistency, call.timeout
        )
        .flatMap(\.hits).compactMap { hit in OrderValue(hit.point.json).map { ($0, hit) } }
        return order.first(limit, of: entries).map {
            RankedPoint(hit: $0.hit, score: 1, order: $0.value)
        }
    }

    /// Reads what the view shows of these points. It leaves out those that no longer match the filter.
    func completed(_ points: [RankedPoint], _ filter: JSON?, _ view: PointView)
        async throws(KraftError) -> [RankedPoint]
    {
        guard !view.isBare, !points.isEmpty else { return points }
        let ids: [PointID] = points.map(\.hit.id)
        // Other tenants' points with these ids would count against the answer's size. But a filter's limits
        // may leave no room for the tenants, or even for the ids.
        let both: Selection? =
            (try? Selection(all: [filter, spec.filter(for: points.map(\.hit))]))
            ?? (try? Selection(all: [filter, Selection.filter(ids: ids)]))
        let selection: Selection = if let both { both } else { try Selection(ids) }
        let hits: [Hit] = try await list(
            selection, limit: 10 * ReadCalls.pointLimit, view.query(.list))
        let byKey: [[UInt8]: Hit] = Dictionary(hits.map { ($0.key, $0) }) { first, _ in first }
        return points.compactMap { point in
            byKey[point.hit.key].map {
                RankedPoint(hit: $0, score: point.score, order: point.order)
            }
        }
    }
}
