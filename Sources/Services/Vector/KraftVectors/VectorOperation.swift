import KraftBase
import KraftBodies

/// The requests of Qdrant's REST interface that Kraft's vector service supports. The server builds
/// its routes from this list, and clients build their requests from it. The raw value is the HTTP
/// method, and the path after `/collections`.
package enum VectorOperation: String, CaseIterable, Sendable {
    case list = "GET "
    case create = "PUT /{name}"
    case describe = "GET /{name}"
    case update = "PATCH /{name}"
    case exists = "GET /{name}/exists"
    case drop = "DELETE /{name}"
    case createIndex = "PUT /{name}/index"
    case dropIndex = "DELETE /{name}/index/{field}"
    case upsert = "PUT /{name}/points"
    case retrieve = "POST /{name}/points"
    case scroll = "POST /{name}/points/scroll"
    case count = "POST /{name}/points/count"
    case delete = "POST /{name}/points/delete"
    case setPayload = "POST /{name}/points/payload"
    case overwritePayload = "PUT /{name}/points/payload"
    case deletePayload = "POST /{name}/points/payload/delete"
    case clearPayload = "POST /{name}/points/payload/clear"
    case query = "POST /{name}/points/query"
    case queryBatch = "POST /{name}/points/query/batch"
    case search = "POST /{name}/points/search"
    case searchBatch = "POST /{name}/points/search/batch"
    case updateVectors = "PUT /{name}/points/vectors"
    case deleteVectors = "POST /{name}/points/vectors/delete"
    case batch = "POST /{name}/points/batch"
    case aliases = "GET /{name}/aliases"
    case changeAliases = "POST /aliases"
    case point = "GET /{name}/points/{id}"

    /// The most JSON values in a request's body. A whole vector counts as one value.
    package static let valueLimit: Int = 2_000_000
    /// The longest string in a request. Neither a filter nor a point may be larger.
    private static let textLimitBytes: Int = 4 << 20
    /// The most points that a write lists, in all its operations and filters. Each point costs a
    /// command, however small it is.
    private static let pointLimit: JSONItemLimit = JSONItemLimit(
        100_000, in: ["points", "ids", "has_id"],
        except: ["payload", "payloads", "vector", "vectors", "metadata"])

    /// Parses the body of a request for this operation, and throws `tooLarge` beyond its limits.
    package func parseRequest(_ body: [UInt8], valueLimit: Int = valueLimit) throws(KraftError)
        -> JSON
    {
        guard !body.isEmpty else { return .null }
        return try Self.parse(
            body, valueLimit: valueLimit, itemLimit: isWrite ? Self.pointLimit : nil,
            textLimitBytes: Self.textLimitBytes)
    }

    /// Parses the body of a request or an answer. The numbers of its vectors become floats at once.
    package static func parse(
        _ body: [UInt8], valueLimit: Int = .max, itemLimit: JSONItemLimit? = nil,
        textLimitBytes: Int = .max
    ) throws(KraftError) -> JSON {
        try JSON(
            parsing: body, valueLimit: valueLimit,
            floats: (
                within: ["vector", "vectors", "query"],
                except: ["payload", "payloads", "filter", "metadata"]
            ),
            exactField: "indices", itemLimit: itemLimit, textLimitBytes: textLimitBytes)
    }

    package var method: String { String(rawValue.prefix { $0 != " " }) }
    package var path: String { "/collections" + rawValue.dropFirst(method.count + 1) }

    package func path(of collection: String) -> String {
        path.replacing("{name}", with: PercentCoding.encode(collection.utf8))
    }

    package var isWrite: Bool {
        method != "GET"
            && ![.retrieve, .scroll, .count, .query, .queryBatch, .search, .searchBatch].contains(
                self)
    }
}
