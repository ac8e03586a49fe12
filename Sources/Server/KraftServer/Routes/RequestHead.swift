import KraftHTTP

/// The route, query parameters and timeout of an HTTP request. They are parsed from the request
/// line and headers, so a bad request is refused before its body is read.
struct RequestHead: Sendable {
    let route: HTTPRoute
    private(set) var parameters = QueryParameters()
    private(set) var timeout = Duration.milliseconds(QueryParameters.timeoutDefaultMilliseconds)
    /// Whether the request took the fast path: its target is a path that needs no decoding, and it
    /// has neither a precondition nor any of Kraft's own headers.
    let isPlain: Bool

    init(_ head: HTTPHead, _ table: RouteTable) throws(HTTPFault) {
        if let route = table.dialect(of: head) {
            (self.route, isPlain) = (route, false)
            return
        }
        if let route = table.route(plain: head) {
            (self.route, isPlain) = (route, true)
            return
        }
        let parts = head.target.split(
            separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        (route, isPlain) = (try table.route(head.effectiveMethod, parts.first ?? ""), false)
        parameters = try QueryParameters(parts.count > 1 ? parts[1] : "", known: route.parameters)
        timeout = try parameters.timeout()
        guard !route.options.contains(.conditions) else { return }
        for index in 0..<head.fieldCount where head.isCondition(at: index) {
            throw .badRequest("\(head.name(at: index).prefix(40)): not supported on this path")
        }
    }

    /// Refuses a body that is too long before it is read.
    func checkBodyLength(_ head: HTTPHead) throws(HTTPFault) {
        guard (head.contentLength ?? 0) <= route.bodyLimitBytes else {
            throw .tooLarge("body: over \(route.bodyLimitBytes) bytes")
        }
    }
}

extension HTTPHead {
    /// HEAD is handled like GET. `HTTPServerStream` leaves out the body of the answer.
    var effectiveMethod: String { method == .head ? "GET" : methodName }
}
