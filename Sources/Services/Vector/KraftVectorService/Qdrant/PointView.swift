import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Which parts of each point a Qdrant request wants returned, from its fields `with_payload` and
/// `with_vector`. `ReadCalls` uses it to ask the shards for only those parts, and to format their
/// hits as JSON.
struct PointView {
    static let fields = ["with_payload", "with_vector", "with_vectors"]

    private let vectors: [VectorSpec]
    /// The payload paths to keep or to drop. Nil if no payload is returned.
    private let payload: (paths: [PayloadPath], keeps: Bool)?
    /// The indexes of the vectors to return. Nil if no vectors are returned.
    private let vectorIndexes: [Int]?

    /// - `showsPayload`, `showsVectors`: the defaults, for a request that doesn't choose.
    init(
        _ fields: JSONFields, _ spec: CollectionSpec, showsPayload: Bool, showsVectors: Bool = false
    ) throws(KraftError) {
        vectors = spec.vectors
        switch fields["with_payload"] ?? .bool(showsPayload) {
        case .bool(let isShown): payload = isShown ? ([], false) : nil
        case .array: payload = (try fields.texts("with_payload").map(PayloadPath.init), true)
        default:
            let selector = try fields.object("with_payload", known: ["include", "exclude"])
            let keeps = selector?["include"] != nil
            payload = (
                try selector?.texts(keeps ? "include" : "exclude").map(PayloadPath.init) ?? [],
                keeps
            )
        }
        let name = fields["with_vector"] == nil ? "with_vectors" : "with_vector"
        if case .bool(let isShown) = fields[name] ?? .bool(showsVectors) {
            vectorIndexes = isShown ? Array(vectors.indices) : nil
        } else {
            vectorIndexes = Set(
                try fields.texts(name).map { each throws(KraftError) in
                    try spec.position(of: each, for: name)
                }
            ).sorted()
        }
        guard payload?.paths.count ?? 0 <= 1_000 else {
            throw fields.refusal("with_payload", "has over 1000 keys")
        }
    }

    func query(_ work: ShardQuery.Work) -> ShardQuery {
        var query = ShardQuery(work)
        (query.wantsPayloads, query.wantsVectors) = (payload != nil, vectorIndexes != nil)
        return query
    }

    func json(_ hit: Hit, score: Float? = nil) -> JSON {
        var members = [JSON.Member(name: "id", value: hit.id.json)]
        if let score {
            members += [
                .init(name: "version", value: 0),
                .init(name: "score", value: .number(Double(score))),
            ]
        }
        if let (paths, keeps) = payload {
            members.append(
                .init(
                    name: "payload",
                    value: paths.isEmpty && !keeps
                        ? hit.point.json : hit.point.json.selecting(paths, keeps: keeps)))
        }
        guard let vectorIndexes else { return .object(members) }
        let named = vectorIndexes.compactMap { index in
            hit.point.vector(index, of: vectors).map {
                JSON.Member(name: vectors[index].name, value: .floats(Array($0)))
            }
        }
        return .object(
            members + [
                .init(
                    name: "vector",
                    value: named.map(\.name) == [""] ? named[0].value : .object(named))
            ])
    }
}
