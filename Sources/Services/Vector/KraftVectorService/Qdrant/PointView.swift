import KraftMultiRaft
import KraftServer
import KraftVectorMachine

/// Which parts of each point a Qdrant request wants returned, from its fields `with_payload` and
/// `with_vector`. `ReadCalls` uses it to ask the shards for only those parts, and to format their
/// hits as JSON.
struct PointView {
    static let fields = ["with_payload", "with_vector", "with_vectors"]
    private static let keyLimit: Int = 1_000

    private let spec: CollectionSpec
    /// The payload paths to keep or to drop. Nil if no payload is returned.
    private let payload: (paths: [PayloadPath], keeps: Bool)?
    /// The vectors to return. Nil if none are returned.
    private let positions: [CollectionSpec.Position]?

    /// - `showsPayload`, `showsVectors`: the defaults, for a request that doesn't choose.
    init(
        _ fields: JSONFields, _ spec: CollectionSpec, showsPayload: Bool, showsVectors: Bool = false
    ) throws(KraftError) {
        self.spec = spec
        switch fields["with_payload"] ?? .bool(showsPayload) {
        case .bool(let isShown): payload = isShown ? ([], false) : nil
        case .array: payload = (try fields.paths("with_payload", limit: PointView.keyLimit), true)
        default:
            let selector = try fields.object("with_payload", known: ["include", "exclude"])
            let keeps = selector?["include"] != nil
            payload = (
                try selector?.paths(keeps ? "include" : "exclude", limit: PointView.keyLimit) ?? [],
                keeps
            )
        }
        let name = fields["with_vector"] == nil ? "with_vectors" : "with_vector"
        if case .bool(let isShown) = fields[name] ?? .bool(showsVectors) {
            positions = isShown ? spec.positions : nil
        } else {
            let named: Set<CollectionSpec.Position> = Set(
                try fields.texts(name).map { each throws(KraftError) in
                    try spec.position(of: each, for: name)
                }
            )
            positions = spec.positions.filter(named.contains)
        }
    }

    /// Whether the answer has nothing but ids and scores.
    var isBare: Bool { payload == nil && positions == nil }

    func query(_ work: ShardQuery.Work) -> ShardQuery {
        var query = ShardQuery(work)
        (query.wantsPayloads, query.wantsVectors) = (payload != nil, positions != nil)
        return query
    }

    func json(_ hit: Hit, score: Float? = nil, order: OrderValue? = nil) -> JSON {
        var members = [JSON.Member(name: "id", value: hit.id.json)]
        if let order { members.append(.init(name: "order_value", value: order.json)) }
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
        guard let positions else { return .object(members) }
        let named = positions.compactMap { position in
            let json: JSON? =
                switch position {
                case .dense(let index):
                    hit.point.vector(index, of: spec.vectors).map { .floats(Array($0)) }
                case .sparse(let index): hit.point.sparse(index, of: spec.vectors)?.json
                }
            return json.map { JSON.Member(name: spec.name(at: position), value: $0) }
        }
        return .object(
            members + [
                .init(
                    name: "vector",
                    value: named.map(\.name) == [""] ? named[0].value : .object(named))
            ])
    }
}
