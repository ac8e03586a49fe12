import KraftHTTP
import KraftLoop
import KraftMultiRaft

/// A request whose body is complete, as a route's handler gets it.
public struct ServerRequest: Sendable {
    /// The HTTP method. A `HEAD` request has `GET` here.
    public var method: String
    /// The port's memory budget for answers. Nil unless the request has come through a port.
    package var memory: MemoryBudget?
    /// The path, still percent-encoded and without the query.
    public var path: String
    public var parameters: QueryParameters
    /// The headers that are forwarded with the request: conditions, and those that begin with
    /// `Kraft-`.
    public var forwardedHeaders: [HTTPAnswer.Header] = []
    public var body: [UInt8] = []
    /// When the client's `timeout_ms` ends.
    public var deadline = ContinuousClock.now
    /// Whether another node has forwarded the request. A request is forwarded only once.
    public private(set) var isForwarded = false
    /// The identity of the request's token. Nil without a token, and if another node has checked
    /// it.
    public internal(set) var identity: AccessIdentity?
    /// Whether the request came over TLS.
    public internal(set) var isEncrypted = false
    /// Nil for a request that this node has made itself.
    private(set) var head: HTTPHead?
    var pattern: PathPattern?
    /// The body of a route with `streamedBody`.
    var parts: PartQueue?
    /// Nil unless a connection runs the request in a task.
    var poll: LongPoll?

    /// A request with this header isn't forwarded again. In a request, it names the node that
    /// forwarded it. In a response, it names the node that answered.
    static let forwardedHeader = "Kraft-Forwarded"
    /// In the answer to a forwarded request: nothing was done, so ask another node.
    static let forwardHeader = "Kraft-Elsewhere"

    init(_ head: HTTPHead, _ request: RequestHead, body: [UInt8]) {
        method = head.effectiveMethod
        path = String(head.target.prefix { $0 != "?" })
        (parameters, pattern) = (request.parameters, request.route.pattern)
        (self.head, self.body) = (head, body)
        for index in 0..<head.fieldCount
        where head.hasName(at: index, startingWith: "kraft-") || head.isCondition(at: index) {
            let name = head.name(at: index)
            if name.lowercased() == "kraft-forwarded" {
                isForwarded = true
            } else {
                forwardedHeaders.append(
                    .init(name: name, value: head.value(at: index)))
            }
        }
    }

    /// Creates a request to send to another node. Set its `deadline` before you send it.
    public init(
        method: String, path: String, parameters: QueryParameters = QueryParameters(),
        headers: [HTTPAnswer.Header] = [], body: [UInt8] = []
    ) {
        (self.method, self.path, self.parameters) = (method, path, parameters)
        (forwardedHeaders, self.body) = (headers, body)
    }

    /// The time until the deadline.
    public var timeout: Duration { max(.zero, deadline - .now) }

    /// The value of a header, by its name in lower case. If the header is repeated, its values are
    /// joined by commas.
    public func header(_ name: StaticString) -> String? { head?[name] }

    /// All headers, in their order.
    public var headers: [HTTPAnswer.Header] {
        guard let head else { return [] }
        return (0..<head.fieldCount).map {
            .init(name: head.name(at: $0), value: head.value(at: $0))
        }
    }

    /// The query as it was sent, without its `?`.
    public var rawQuery: String { String((head?.target ?? "").drop { $0 != "?" }.dropFirst()) }

    /// The decoded value of a path parameter, which is a name in braces in the route's path.
    ///
    /// - Parameter position: 0 for the route's first parameter. Traps if there is no such
    ///   parameter.
    /// - Returns: The bytes, or nil if their encoding is broken.
    public func bytes(at position: Int) -> [UInt8]? {
        PercentCoding.decode((pattern?.parts(of: path) ?? [])[position])
    }

    /// Like ``bytes(at:)``, as text. Throws `bad_request` unless it is percent-encoded UTF-8.
    public func text(at position: Int) throws(HTTPFault) -> String {
        guard let text = bytes(at: position).flatMap({ String(validating: $0, as: UTF8.self) })
        else { throw .badRequest("path: not percent-encoded UTF-8") }
        return text
    }

    /// The group that the first name in braces stands for. Throws `bad_request` if no group can
    /// have that name.
    public func group() throws(HTTPFault) -> GroupName {
        try GroupName((try? text(at: 0)) ?? "", in: "name")
    }

    /// The body as JSON. Throws `badRequest` with the name of a field that is missing, unknown,
    /// repeated, or of another type.
    public func decode<Body: Decodable>(_ type: Body.Type) throws(KraftError) -> Body {
        try JSON(parsing: body).decode(type)
    }

    /// Throws `badRequest` unless the body is empty or an object without fields.
    func checkNoFields() throws(KraftError) {
        guard case .object(let fields) = body.isEmpty ? [:] : try JSON(parsing: body) else {
            throw KraftError(.badRequest, "body: must be an object")
        }
        if let name = fields.first?.name {
            throw KraftError(.badRequest, "\(name.excerpt(40)): no such field here")
        }
    }

    // MARK: Forwarding

    /// The request as HTTP/1.1 bytes, for another node. Nil if it can't be represented.
    func bytes(timeout: Duration, from node: NodeID) -> [UInt8]? {
        var fields = forwardedHeaders.map { (name: $0.name, value: $0.value) }
        fields += TraceContext.current?.fields.map { (name: $0, value: $1) } ?? []
        fields.append((ServerRequest.forwardedHeader, "\(node)"))
        let head = HTTPRequestHead.bytes(
            method, target(timeout: timeout), host: "kraft",
            fields: fields,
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
