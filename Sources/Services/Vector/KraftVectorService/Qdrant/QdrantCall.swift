import KraftMultiRaft
import KraftServer
import KraftVectorMachine
import KraftVectors

/// One request to the vector service, which speaks Qdrant's API. It comes from an HTTP client or
/// from this process. `result` dispatches it to `CollectionCalls`, `ReadCalls` or `WriteCalls`.
struct QdrantCall: Sendable {
    let collections: Collections
    let operation: VectorOperation
    /// The collection's name.
    let name: String
    let body: JSON
    let consistency: ReadConsistency
    let timeout: Duration
    /// The point id or field name in the request's path, if it has one.
    var subject = ""
    /// Whether the client may see the collection with a given name.
    var shows: @Sendable (String) -> Bool = { _ in true }

    /// The limit on the total size of the points in one answer.
    var answerLimitBytes = 64 << 20

    /// An estimate of the most memory that building the answer takes: 64 KiB for each point that
    /// the request asks for, up to a limit.
    var memoryBytes: Int {
        guard !operation.isWrite else { return 0 }
        var requests = [body]
        if case .array(let searches)? = body["searches"] { requests = searches }
        let count = requests.reduce(0) { sum, request in
            if case .array(let ids)? = request["ids"] { return sum + ids.count }
            guard case .integer(let limit)? = request["limit"] else { return sum + 10 }
            return sum + Int(min(max(limit, 0), 1 << 20))
        }
        return min(count << 16, 4 * answerLimitBytes)
    }

    /// The fields of `json`, or of the request's body.
    ///
    /// - `refused`: fields that Qdrant supports and Kraft doesn't.
    func fields(
        _ known: [String], refused: [String] = [], of json: JSON? = nil, at path: String = ""
    ) throws(KraftError) -> JSONFields {
        let refused = refused + ["shard_key"]
        let fields = try JSONFields(
            json ?? (body == .null ? [:] : body), known: known + refused, at: path)
        try fields.refuse(refused)
        return fields
    }

    func result() async throws(KraftError) -> JSON {
        switch operation {
        case .list, .create, .exists, .drop, .createIndex, .dropIndex:
            return try await CollectionCalls(call: self).result()
        case .query, .queryBatch:
            if let result = await optimisticResult() { return try result.get() }
        default: break
        }
        let collection = try await collections.existing(
            name, operation.isWrite ? .linearizable : consistency, timeout)
        if operation == .describe {
            return try await CollectionCalls(call: self).describe(collection)
        }
        guard operation.isWrite else {
            return try await ReadCalls(call: self, collection: collection).result()
        }
        try await WriteCalls(call: self, collection: collection).perform()
        return QdrantCall.completed
    }

    /// Searches optimistically in the open collection of this name, while it checks the name in the
    /// catalog. The two reads then share one round trip to the other nodes. Returns nil if no such
    /// collection is open, or if the catalog doesn't confirm it.
    private func optimisticResult() async -> Result<JSON, KraftError>? {
        guard let known = collections.ifOpen(named: name) else { return nil }
        let asking = Task { () -> Result<JSON, KraftError> in
            do throws(KraftError) {
                return .success(try await ReadCalls(call: self, collection: known).result())
            } catch {
                return .failure(error)
            }
        }
        defer { asking.cancel() }
        do throws(KraftError) {
            guard
                try await collections.spec(name, consistency, timeout)?.number == known.spec.number
            else { return nil }
        } catch {
            return .failure(error)
        }
        return await asking.value
    }

    static let completed: JSON = ["status": "completed"]
}

extension JSON {
    init(_ number: Int) { self = .integer(Int64(number)) }

    /// The items of an array, including an array that was parsed as floats.
    var items: [JSON]? {
        if case .floats(let floats) = self { return floats.map { .number(Double($0)) } }
        return if case .array(let items) = self { items } else { nil }
    }
}

extension JSONFields {
    func ids(_ name: String) throws(KraftError) -> [PointID]? {
        guard let items = try list(name) else { return nil }
        return try items.indices.map { index throws(KraftError) in
            try PointID(items[index], at: "\(name)[\(index)]")
        }
    }
}

extension CollectionSpec {
    /// The largest magnitude of a vector's component. It keeps distances from overflowing.
    private static let numberLimit: Float = 1e15

    /// The index of the vector with this name. `owner` begins the error message.
    func position(of name: String, for owner: @autoclosure () -> String) throws(KraftError) -> Int {
        guard let index = vectors.firstIndex(where: { $0.name == name }) else {
            let known = vectors.map { JSON.string($0.name).text }.joined(separator: ", ")
            throw KraftError(
                .badRequest,
                "\(owner()): no vector is called \(JSON.string(String(name.prefix(60))).text); the collection has \(known)"
            )
        }
        return index
    }

    /// Validates a vector, and returns it as it is stored: normalized, if the distance is cosine.
    func vector(_ json: JSON, at index: Int, for owner: @autoclosure () -> String)
        throws(KraftError) -> [Float]
    {
        guard case .floats(let floats) = json == [] ? .floats([]) : json else {
            let kinds = ["indices": "sparse vectors", "model": "vectors from a model"].filter {
                json[$0.key] != nil
            }.map(\.value)
            guard let kind = json.items?.first?.items == nil ? kinds.first : "multivectors" else {
                throw KraftError(.badRequest, "\(owner()): a vector must be a list of numbers")
            }
            throw KraftError(.notImplemented, "\(owner()): \(kind) aren't supported")
        }
        guard floats.count == vectors[index].size else {
            throw KraftError(
                .badRequest,
                "\(owner()): Vector dimension error: expected dim: \(vectors[index].size), got \(floats.count)"
            )
        }
        if let bad = floats.firstIndex(where: { !(abs($0) <= CollectionSpec.numberLimit) }) {
            throw KraftError(
                .badRequest, "\(owner()): number \(bad) of the vector is NaN, null or beyond ±1e15")
        }
        guard vectors[index].distance == .cosine else { return floats.map(\.self) }
        let length = floats.reduce(0) { $0 + Double($1) * Double($1) }.squareRoot()
        return floats.map { length > 0 ? Float(Double($0) / length) : 0 }
    }

    /// Validates a point's payload and size. The size includes all of the collection's vectors, so
    /// a payload can be checked without reading the point's vectors.
    func check(_ point: StoredPoint, _ id: PointID) throws(KraftError) {
        // A payload that is nested too deeply, or has a field twice, would later be read as empty.
        do { if !point.payload.isEmpty { _ = try JSON(parsing: point.payload) } } catch {
            throw KraftError(.badRequest, "point \(id): its payload: \(error.message)")
        }
        guard vectors.reduce(point.payload.count, { $0 + 4 * $1.size }) > StoredPoint.sizeLimitBytes
        else { return }
        throw KraftError(
            .tooLarge, "point \(id): over \(StoredPoint.sizeLimitBytes) bytes with its vectors")
    }
}
