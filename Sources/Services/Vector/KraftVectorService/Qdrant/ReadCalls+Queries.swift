import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Queries: their prefetches, fusion and pages. `ReadCalls+Nearest.swift` has the searches in them.
///
/// A search that begins with the first point brings payloads and vectors along. Any other query ranks only
/// ids, and then reads the points of its page.
extension ReadCalls {
    /// One level of a query: the request itself, or a prefetch.
    struct Stage {
        let fields: JSONFields
        /// The prefix of its fields in error messages.
        let path: String
        /// Its own filter, and those of the levels above it.
        var filters: [JSON?]
        /// How many points it needs.
        let count: Int
        /// Nil if it needs only ids.
        let view: PointView?
    }

    private static let stageFields: [String] = [
        "query", "using", "filter", "params", "score_threshold", "limit", "prefetch",
    ]
    private static let prefetchLimit: (count: Int, depth: Int) = (32, 4)
    private static let unsupportedQueries: [String] = [
        "recommend", "discover", "context", "formula", "sample", "relevance_feedback", "text",
    ]

    /// Executes a query, or one of the older searches.
    func result(of body: JSON, at path: String) async throws(KraftError) -> (
        json: JSON, sizeBytes: Int
    ) {
        let isOlder: Bool = call.operation == .search || call.operation == .searchBatch
        let json: JSON = isOlder ? try query(forSearch: body, at: path) : body == .null ? [:] : body
        let fields: JSONFields = try call.fields(
            ReadCalls.stageFields + ["offset", "with_prefetch_scores"] + PointView.fields,
            refused: ["lookup_from"], of: json, at: path)
        if !ReadCalls.prefetches(of: json).isEmpty {
            try fields.refuseUnlessOff(["with_prefetch_scores"])
        }
        guard ReadCalls.prefetchCount(in: json, depth: 0) <= ReadCalls.prefetchLimit.count else {
            throw fields.refusal(
                "prefetch",
                "there may be \(ReadCalls.prefetchLimit.count), up to \(ReadCalls.prefetchLimit.depth) deep"
            )
        }
        let limit: Int = try fields.integer("limit", in: 1...ReadCalls.pointLimit) ?? 10
        let offset: Int = try fields.integer("offset", in: 0...ReadCalls.pointLimit - limit) ?? 0
        let view: PointView = try PointView(fields, spec, showsPayload: false)
        let named: [JSON] = try ReadCalls.namedPoints(in: json).map { id throws(KraftError) in
            try PointID(id, at: "\(path)query").json
        }
        let others: JSON? = named.isEmpty ? nil : ["must_not": ["has_id": .array(named)]]
        let (ranked, isComplete): ([RankedPoint], Bool) = try await rank(
            Stage(
                fields: fields, path: path, filters: [fields["filter"], others],
                count: offset + limit,
                view: offset == 0 ? view : nil))
        var page: [RankedPoint] = Array(ranked.dropFirst(offset))
        if !isComplete { page = try await completed(page, fields["filter"], view) }
        let sizeBytes: Int = try checkedSize(of: page)
        let points: JSON = .array(
            page.map { view.json($0.hit, score: Float($0.score), order: $0.order) })
        return (isOlder ? points : ["points": points], sizeBytes)
    }

    /// The query that a request of `points/search` stands for.
    private func query(forSearch json: JSON, at path: String) throws(KraftError) -> JSON {
        let shared: [String] = ["filter", "params", "score_threshold", "offset"] + PointView.fields
        let fields: JSONFields = try call.fields(
            shared + ["vector", "limit", "top"], of: json, at: path)
        guard let vector = fields["vector"] else { throw fields.missing("vector") }
        let own: [(String, JSON?)] = [
            ("query", ["nearest": vector["vector"] ?? vector]), ("using", vector["name"]),
            ("limit", fields["limit"] ?? fields["top"]),
        ]
        return .object(
            (own + shared.map { ($0, fields[$0]) }).map { .init(name: $0, value: $1 ?? .null) })
    }

    private static func prefetches(of json: JSON) -> [JSON] { prefetches(in: json["prefetch"]) }

    private static func prefetches(in field: JSON?) -> [JSON] {
        guard let field, field != .null else { return [] }
        return field.items ?? [field]
    }

    /// The ids that a query or its prefetches have in place of vectors. No stage returns these points.
    private static func namedPoints(in json: JSON) -> [JSON] {
        let input: JSON? = json["query"]?["nearest"] ?? json["query"]
        return (input?.isID == true ? [input ?? .null] : [])
            + prefetches(of: json).flatMap(namedPoints)
    }

    /// More than the limit if they are nested too deeply.
    private static func prefetchCount(in json: JSON, depth: Int) -> Int {
        guard depth <= prefetchLimit.depth else { return prefetchLimit.count + 1 }
        return prefetches(of: json).reduce(0) { $0 + 1 + prefetchCount(in: $1, depth: depth + 1) }
    }

    /// Returns a stage's points, best first, and whether they have what its view shows.
    private func rank(_ stage: Stage) async throws(KraftError) -> (
        points: [RankedPoint], isComplete: Bool
    ) {
        var stage: Stage = stage
        let (query, prefetches): (JSON?, [JSON]) = (
            stage.fields["query"], ReadCalls.prefetches(in: stage.fields["prefetch"])
        )
        if let other = ReadCalls.unsupportedQueries.first(where: { query?[$0] != nil }) {
            throw KraftError(.notImplemented, "\(stage.path)query.\(other): isn't supported")
        }
        let fusion: RankFusion? = try RankFusion(
            query ?? .null, sourceCount: prefetches.count, at: stage.path)
        var nearest: Nearest?
        if let query, fusion == nil, query["order_by"] == nil {
            nearest = try await self.nearest(query, in: stage)
        }
        let sources: [[RankedPoint]] = try await run(prefetches, below: stage)
        if let fusion {
            let threshold: Double = try stage.fields.number("score_threshold") ?? -.infinity
            return (
                Array(
                    fusion.merge(sources).prefix(stage.count).prefix {
                        Float($0.score) >= Float(threshold)
                    }), false
            )
        }
        if !sources.isEmpty {
            stage.filters.append(spec.filter(for: sources.joined().map(\.hit)))
            nearest?.query.effort = 0
            nearest?.query.adaptsEffort = false
        }
        let selection: Selection = try Selection(all: stage.filters)
        if let nearest { return try await search(nearest, selection, in: stage) }
        if let order = query?["order_by"] {
            guard try stage.fields.number("score_threshold") == nil else {
                throw stage.fields.refusal("score_threshold", "order_by gives no scores")
            }
            return (
                try await ordered(
                    by: order, selection, limit: stage.count, at: "\(stage.path)query."), false
            )
        }
        let hits: [Hit] = try await list(
            selection, limit: stage.count, stage.view?.query(.list) ?? ShardQuery(.list))
        return (hits.map { RankedPoint(hit: $0, score: 1) }, stage.view != nil)
    }

    private func run(_ prefetches: [JSON], below stage: Stage) async throws(KraftError)
        -> [[RankedPoint]]
    {
        guard !prefetches.isEmpty else { return [] }
        let (path, filters): (String, [JSON?]) = (stage.path, stage.filters)
        let results: [Result<[RankedPoint], KraftError>] = await Array(prefetches.indices).mapAtOnce
        { index in
            do throws(KraftError) {
                let path: String = "\(path)prefetch[\(index)]."
                let fields: JSONFields = try call.fields(
                    ReadCalls.stageFields, refused: ["lookup_from"], of: prefetches[index], at: path
                )
                let count: Int = try fields.integer("limit", in: 1...ReadCalls.pointLimit) ?? 10
                return .success(
                    try await rank(
                        Stage(
                            fields: fields, path: path, filters: filters + [fields["filter"]],
                            count: count, view: nil)
                    ).points)
            } catch {
                return .failure(error)
            }
        }
        return try results.map { result throws(KraftError) in try result.get() }
    }
}
