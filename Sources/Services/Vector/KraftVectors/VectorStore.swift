import KraftBodies
import KraftHTTPClient
import KraftKeyspaces
import KraftVectorMachine

/// The vector collections of a cluster.
///
/// ```swift
/// let store = try VectorStore(nodes: ["127.0.0.1:8001", "127.0.0.1:8002"])
/// try await store.create("notes", size: 3)
/// try await store.upsert([VectorPoint(1, [0.1, 0.9, 0.2], payload: ["lang": "en"])], in: "notes")
/// let nearest = try await store.search("notes", near: [0, 1, 0], filter: .key("lang", is: "en"))
/// ```
///
/// Calls about a collection that doesn't exist throw `notFound`. A write of several points
/// isn't atomic: if it throws `outcomeUnknown`, some of the points may have been written. After any
/// other error, no point has changed.
///
/// A collection holds points, each with an id, a vector and a JSON payload. Its points are spread
/// over shards, and each shard is a Raft group. A search asks all shards that can have a match, and
/// merges their nearest points. Searches are approximate by default, but they see every write that
/// has returned, unless `consistency` is lowered to `local`.
///
/// A store made with `init(nodes:tls:token:timeout:)` sends its calls over HTTP. A server's own
/// process gets one from its vector service instead.
public struct VectorStore: Sendable {
    package typealias Send =
        @Sendable (VectorOperation, _ collection: String, JSON, ReadConsistency, Duration)
        async throws(KraftError) -> JSON

    /// How long each call may take. A write gets this time for each batch of up to 1,000 points.
    public var timeout: Duration
    /// What reads guarantee. `bounded` counts as `linearizable`.
    public var consistency = ReadConsistency.linearizable
    private let send: Send

    package init(timeout: Duration, send: @escaping Send) {
        (self.timeout, self.send) = (timeout, send)
    }

    /// Creates a client for a program outside the cluster. It connects on first use.
    ///
    /// - Parameter nodes: The nodes' HTTP addresses, as `host:port`. If a node fails, the next node
    ///   is tried.
    /// - Parameter tls: The certificates, if the nodes use TLS.
    /// - Parameter token: The access token, if the cluster requires tokens.
    /// - Parameter timeout: How long each call may take.
    /// - Throws: `configuration` if an address is invalid.
    public init(
        nodes: [String], tls: TLSCertificates? = nil, token: String? = nil,
        timeout: Duration = .seconds(5)
    ) throws(KraftError) {
        let nodes = try HTTPNodes(nodes, ClientCredentials(tls: tls, token: token))
        self.init(timeout: timeout) {
            operation, name, body, consistency, timeout throws(KraftError) in
            let path = operation.path.split(separator: "/").map {
                $0 == "{name}" ? PercentCoding.encode(name.utf8) : String($0)
            }
            var request = NodeRequest(
                HTTPMethod(rawValue: operation.method) ?? .post, "/" + path.joined(separator: "/"),
                query: [.lease: "&consistency=lease", .local: "&consistency=local"][consistency]
                    ?? "",
                body: body == .null ? nil : Array(body.text.utf8))
            (request.isWrite, request.consistency) = (operation.isWrite, consistency)
            let answer = try await nodes.ask(request, deadline: .now + timeout).body
            guard let result = try? VectorOperation.parse(answer)["result"]
            else {
                throw KraftError(
                    operation.isWrite ? .outcomeUnknown : .unavailable, "the answer can't be read")
            }
            return result
        }
    }

    @discardableResult
    private func call(_ operation: VectorOperation, _ name: String, _ body: JSON = .null)
        async throws(KraftError) -> JSON
    {
        // A write begins with a read of the catalog, whose refusal would name the wrong remedy.
        if operation.isWrite { try await PlainCall.write.admit() }
        return try await send(operation, name, body, consistency, timeout)
    }

    private func points(_ json: JSON?) throws(KraftError) -> [VectorPoint] {
        guard case .array(let items)? = json else {
            throw KraftError(.unavailable, "the answer has no points")
        }
        return try items.map(VectorPoint.init(answer:))
    }

    // MARK: Collections

    /// The names of all collections, sorted.
    public func names() async throws(KraftError) -> [String] {
        let all = try await JSONFields(call(.list, ""), known: nil).list("collections") ?? []
        return try all.map { item throws(KraftError) in
            try JSONFields(item, known: nil).required("name")
        }
    }

    /// Creates an empty collection.
    ///
    /// - Parameter collection: The collection's name.
    /// - Parameter size: How many numbers each vector has.
    /// - Parameter distance: How the nearness of two vectors is measured.
    /// - Parameter sharding: How the points are spread over shards.
    /// - Parameter copies: How many replicas each shard has; nil for the cluster's policy.
    /// - Parameter sparse: If set, each point may also have a sparse vector.
    /// - Throws: `conflict` if the collection exists.
    public func create(
        _ collection: String, size: Int, distance: VectorDistance = .cosine,
        sharding: Sharding = .byID(shards: 1), copies: Int? = nil, sparse: SparseWeighting? = nil
    ) async throws(KraftError) {
        var (count, field, borders): (Int, JSON, JSON) = (1, .null, .null)
        switch sharding {
        case .byID(let shards): count = shards
        case .byHash(let name, let shards): (count, field) = (shards, .string(name))
        case .byRange(let name, let texts):
            (count, field, borders) = (
                texts.count + 1, .string(name), .array(texts.map(JSON.string))
            )
        }
        let sparse: JSON? = sparse.map {
            .object([
                .init(name: VectorPoint.sparseName, value: $0 == .idf ? ["modifier": "idf"] : [:])
            ])
        }
        try await call(
            .create, collection,
            [
                "vectors": ["size": .integer(Int64(size)), "distance": .string(distance.rawValue)],
                "shard_number": .integer(Int64(count)), "shard_field": field,
                "shard_borders": borders, "sparse_vectors": sparse ?? .null,
                "replication_factor": copies.map { .integer(Int64($0)) } ?? .null,
            ])
    }

    /// Deletes a collection with all its points.
    ///
    /// - Returns: False if no collection has this name. An alias doesn't count, and stays.
    @discardableResult
    public func drop(_ collection: String) async throws(KraftError) -> Bool {
        try await call(.drop, collection) == true
    }

    /// Indexes a key of the payloads, to speed up filters on its values. With `byWords`, it indexes
    /// the words of its texts instead.
    public func index(_ key: String, in collection: String, byWords: Bool = false)
        async throws(KraftError)
    {
        try await call(
            .createIndex, collection,
            ["field_name": .string(key), "field_schema": byWords ? "text" : "keyword"])
    }

    // MARK: Writing

    /// Adds points, replacing any that have the same ids. Searches see them once this returns.
    ///
    /// - Throws: `outcomeUnknown` if some of the points may have been written.
    public func upsert(_ points: [VectorPoint], in collection: String) async throws(KraftError) {
        try await call(.upsert, collection, ["points": .array(points.map(\.json))])
    }

    /// Deletes the points that match a filter.
    public func delete(_ filter: PointFilter, in collection: String) async throws(KraftError) {
        try await call(.delete, collection, ["filter": filter.json])
    }

    /// Sets these fields in the payloads of the matching points, and keeps the other fields. Null
    /// removes a field.
    public func setPayload(_ fields: JSON, of filter: PointFilter, in collection: String)
        async throws(KraftError)
    {
        try await call(.setPayload, collection, ["payload": fields, "filter": filter.json])
    }

    // MARK: Reading

    /// Finds the points that are nearest to a vector.
    ///
    /// - Parameter collection: The collection's name.
    /// - Parameter vector: Must have the size of the collection's vectors.
    /// - Parameter limit: The most points to return.
    /// - Parameter offset: How many of the nearest points to skip.
    /// - Parameter filter: Only points that match it are considered.
    /// - Parameter threshold: Only points with a better score are returned.
    /// - Parameter effort: How many candidates each shard looks for. A higher effort finds more of
    ///   the truly nearest points, and 0 makes the search exact.
    /// - Parameter withVectors: Whether the points include their vectors.
    /// - Returns: The points, nearest first.
    public func search(
        _ collection: String, near vector: [Float], limit: Int = 10, offset: Int = 0,
        filter: PointFilter? = nil,
        threshold: Float? = nil, effort: Int? = nil, withVectors: Bool = false
    ) async throws(KraftError) -> [VectorPoint] {
        let body: JSON = [
            "query": .floats(vector), "limit": .integer(Int64(limit)),
            "offset": .integer(Int64(offset)),
            "filter": filter?.json ?? .null,
            "score_threshold": threshold.map { .number(Double($0)) } ?? .null,
            "params": effort.map { $0 == 0 ? ["exact": true] : ["hnsw_ef": .integer(Int64($0))] }
                ?? .null,
            "with_payload": true, "with_vector": .bool(withVectors),
        ]
        return try await points(call(.query, collection, body)["points"])
    }

    /// Finds the points whose sparse vectors match `sparse` best. With `vector` it is a hybrid search,
    /// which merges that ranking with the one by nearness.
    ///
    /// - Parameter collection: The collection's name.
    /// - Parameter sparse: A point matches only if it has a number at one of its positions.
    /// - Parameter vector: Must have the size of the collection's vectors.
    /// - Parameter fusion: How a hybrid search merges the rankings.
    /// - Parameter limit: The most points to return. Each ranking has four times as many, up to 10,000.
    /// - Parameter filter: Only points that match it are considered.
    /// - Returns: The points, best first.
    public func search(
        _ collection: String, matching sparse: SparseVector, near vector: [Float]? = nil,
        fusion: Fusion = .rrf, limit: Int = 10, filter: PointFilter? = nil
    ) async throws(KraftError) -> [VectorPoint] {
        var (query, name, sources): (JSON, JSON, JSON) = (
            sparse.json, .string(VectorPoint.sparseName), .null
        )
        if let vector {
            let depth: JSON = .integer(4 * Int64(min(max(limit, 1), 2_500)))
            sources = [
                ["query": query, "using": name, "limit": depth],
                ["query": .floats(vector), "limit": depth],
            ]
            (query, name) = (["fusion": .string(fusion.rawValue)], .null)
        }
        let body: JSON = [
            "query": query, "using": name, "prefetch": sources, "limit": .integer(Int64(limit)),
            "filter": filter?.json ?? .null, "with_payload": true,
        ]
        return try await points(call(.query, collection, body)["points"])
    }

    /// One page of points, in the order of their ids. To get the next page, pass `next` as `start`.
    /// `next` is nil on the last page.
    public func points(
        in collection: String, _ filter: PointFilter? = nil, from start: PointID? = nil,
        limit: Int = 100, withVectors: Bool = false
    ) async throws(KraftError) -> (points: [VectorPoint], next: PointID?) {
        let page = try await call(
            .scroll, collection,
            [
                "filter": filter?.json ?? .null, "offset": start?.json ?? .null,
                "limit": .integer(Int64(limit)), "with_vector": .bool(withVectors),
            ])
        return (try points(page["points"]), try? PointID(page["next_page_offset"] ?? .null, at: ""))
    }

    /// The number of points that match a filter, or of all points.
    public func count(in collection: String, _ filter: PointFilter? = nil) async throws(KraftError)
        -> Int
    {
        try await JSONFields(
            call(.count, collection, ["filter": filter?.json ?? .null]), known: nil
        ).integer("count") ?? 0
    }
}
