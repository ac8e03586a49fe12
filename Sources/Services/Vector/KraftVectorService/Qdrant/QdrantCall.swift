import KraftMultiRaft
import KraftServer
import KraftVectorMachine
import KraftVectors

/// One request to the vector service, which speaks Qdrant's API. It comes from an HTTP client or
/// from this process. `result` dispatches it to `CollectionCalls`, `ReadCalls` or `WriteCalls`.
struct QdrantCall: Sendable {
    let collections: Collections
    var operation: VectorOperation
    /// The collection's name.
    let name: String
    var body: JSON
    let consistency: ReadConsistency
    let timeout: Duration
    /// The point id or field name in the request's path, if it has one.
    var subject = ""
    /// Whether the client has a role for the collection or alias with a given name.
    var allows: @Sendable (AccessRole, String) -> Bool = { _, _ in true }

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
            guard case .integer(let limit)? = request["limit"] ?? request["top"] else {
                return sum + 10
            }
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
        try fields.refuseUnlessOff(refused)
        return fields
    }

    func result() async throws(KraftError) -> JSON {
        switch operation {
        case .list, .create, .update, .exists, .drop, .createIndex, .dropIndex:
            return try await CollectionCalls(call: self).result()
        case .aliases: return try await aliases(of: name)
        case .changeAliases: return try await changeAliases()
        case .query, .queryBatch, .search, .searchBatch:
            if let result = await optimisticResult() { return try result.get() }
        default: break
        }
        let collection = try await collections.existing(
            name, operation.isWrite ? .linearizable : consistency, timeout)
        if operation == .describe {
            return try await describe(collection)
        }
        guard operation.isWrite else {
            return try await ReadCalls(call: self, collection: collection).result()
        }
        return try await WriteCalls(call: self, collection: collection).result()
    }

    /// Searches optimistically in the open collection of this name, while it checks the name in the
    /// catalog. The two reads then share one round trip to the other nodes. Returns nil if no such
    /// collection is open, or if the catalog doesn't confirm it.
    private func optimisticResult() async -> Result<JSON, KraftError>? {
        guard let known = collections.ifOpen(named: name) else { return nil }
        let spec: CollectionSpec = known.spec
        let asking = Task { () -> Result<JSON, KraftError> in
            do throws(KraftError) {
                return .success(try await ReadCalls(call: self, collection: known).result())
            } catch {
                return .failure(error)
            }
        }
        defer { asking.cancel() }
        do throws(KraftError) {
            guard let found = try await collections.spec(name, consistency, timeout),
                found.number == spec.number,
                found.revision == spec.revision
            else { return nil }
        } catch {
            return .failure(error)
        }
        return await asking.value
    }

    static let completed: JSON = ["operation_id": 0, "status": "completed"]
}

extension JSON {
    init(_ number: Int) { self = .integer(Int64(number)) }

    /// Whether a query is a point's id, and not a vector.
    var isID: Bool {
        switch self {
        case .integer, .unsigned, .string: true
        default: false
        }
    }

    /// The number of `items`, which for floats would take far more memory than the request.
    var itemCount: Int? {
        if case .floats(let floats) = self { floats.count } else { items?.count }
    }

    /// The items of an array, including an array that was parsed as floats.
    var items: [JSON]? {
        if case .floats(let floats) = self { return floats.map { .number(Double($0)) } }
        return if case .array(let items) = self { items } else { nil }
    }
}

extension JSONFields {
    /// Like `refuse`, but a flag that is false asks for nothing either.
    func refuseUnlessOff(_ names: [String]) throws(KraftError) {
        try refuse(names.filter { self[$0] != false })
    }

    /// Counts the paths before it parses them, because each takes many times the size of its text.
    func paths(_ name: String, limit: Int) throws(KraftError) -> [PayloadPath] {
        guard try list(name)?.count ?? 0 <= limit else {
            throw refusal(name, "has over \(limit) keys")
        }
        return try texts(name).map(PayloadPath.init)
    }

    func ids(_ name: String) throws(KraftError) -> [PointID]? {
        guard let items = try list(name) else { return nil }
        return try items.indices.map { index throws(KraftError) in
            try PointID(items[index], at: "\(name)[\(index)]")
        }
    }
}
