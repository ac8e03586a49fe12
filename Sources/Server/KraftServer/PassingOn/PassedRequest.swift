import KraftHTTP
import KraftKeyValue
import KraftMultiRaft

/// A request that is forwarded to another node.
struct PassedRequest: Sendable, Equatable {
    var method: String
    /// Still percent-encoded, without the query.
    var path: String
    var parameters: QueryParameters
    /// The headers that matter to the other node.
    var headers: [HTTPAnswer.Header] = []
    var body: [UInt8] = []
    /// See `RequestHead.condition`. The other node reads it from the headers.
    var condition: VersionCondition?

    /// A request with this header isn't forwarded again. In a request, it names the node that
    /// forwarded it. In a response, it names the node that answered.
    static let forwardedHeader = "Kraft-Forwarded"
    /// In the answer to a forwarded request: nothing was done, so ask another node.
    static let elsewhereHeader = "Kraft-Elsewhere"

    /// Keeps conditions and Kraft's own headers, except those about forwarding.
    init(_ head: HTTPHead, _ parameters: QueryParameters, body: [UInt8]) {
        method = head.effectiveMethod
        path = String(head.target.prefix { $0 != "?" })
        (self.parameters, self.body) = (parameters, body)
        for place in 0..<head.fieldCount
        where head.hasName(at: place, startingWith: "kraft-") || head.isCondition(at: place) {
            let name = head.name(at: place)
            guard name.lowercased() != PassedRequest.forwardedHeader.lowercased() else { continue }
            headers.append(.init(name: name, value: head.value(at: place)))
        }
    }

    init(
        method: String, path: String, parameters: QueryParameters,
        headers: [HTTPAnswer.Header] = [], body: [UInt8] = []
    ) {
        (self.method, self.path, self.parameters) = (method, path, parameters)
        (self.headers, self.body) = (headers, body)
    }

    /// The request as HTTP. Nil if it can't be represented.
    func bytes(timeout: Duration, from node: NodeID) -> [UInt8]? {
        let fields = headers.map { (name: $0.name, value: $0.value) }
        let head = HTTPRequestHead.bytes(
            method, target(timeout: timeout), host: "kraft",
            fields: fields + [(name: PassedRequest.forwardedHeader, value: "\(node)")],
            bodyCount: body.count)
        return head.map { $0 + body }
    }

    /// Whether the request can safely be repeated, even if an earlier answer was lost.
    var isRead: Bool { method == "GET" }

    /// Path and query, with the remaining time as the timeout.
    func target(timeout: Duration) -> String {
        "\(path)?\(parameters.text(timeout: timeout))"
    }
}
