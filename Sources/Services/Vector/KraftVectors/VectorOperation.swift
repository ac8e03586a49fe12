import KraftBodies

/// The requests of Qdrant's REST interface that Kraft's vector service supports. The server builds
/// its routes from this list, and clients build their requests from it. The raw value is the HTTP
/// method, and the path after `/collections`.
package enum VectorOperation: String, CaseIterable, Sendable {
    case list = "GET "
    case create = "PUT /{name}"
    case describe = "GET /{name}"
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
    case point = "GET /{name}/points/{id}"

    /// The fields of a body in which arrays of numbers are vectors. `JSON(parsing:floats:)` parses
    /// those directly into floats.
    package static let floats = (
        within: ["vector", "vectors", "query"], except: ["payload", "payloads", "filter"]
    )

    package var method: String { String(rawValue.prefix { $0 != " " }) }
    package var path: String { "/collections" + rawValue.dropFirst(method.count + 1) }

    package func path(of collection: String) -> String {
        path.replacing("{name}", with: PercentCoding.encode(collection.utf8))
    }

    package var isWrite: Bool {
        method != "GET" && ![.retrieve, .scroll, .count, .query, .queryBatch].contains(self)
    }
}
