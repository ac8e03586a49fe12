import KraftHTTP

/// Finds the route of a request. If several routes fit, the first gets the request. `RequestHead`
/// tries three lookups in order: by a header, on the fast path, and the general one that also
/// explains a miss.
struct RouteTable: Sendable {
    static let starting = HTTPFault(.unavailable, "the node's services are starting")

    var routes: [HTTPRoute] = []
    /// The routes of other protocols, such as SQS, that are found by a header instead of the path.
    var dialects: [HTTPRoute] = []
    /// Whether some services are still starting, and will add more routes.
    var isIncomplete = false
    /// The metric labels of the server's own routes and of each service.
    var services: [String] = []

    func dialect(of head: HTTPHead) -> HTTPRoute? {
        dialects.first { route in
            guard route.commonMethod == head.method, let dialect = route.dialect,
                let header = dialect.header
            else {
                return false
            }
            return head[header]?.hasPrefix(dialect.valueStart) == true
        }
    }

    /// The fast path, which makes no strings. It serves requests whose path needs no decoding, and
    /// that have no parameters, preconditions or `Kraft-` headers. Nil for all other requests.
    func route(plain head: HTTPHead) -> HTTPRoute? {
        guard let method = head.method, !head.hasCondition(orNameStartingWith: "kraft-") else {
            return nil
        }
        return head.withTarget { path in
            for byte in path {
                guard (0x21...0x7E).contains(byte), byte != UInt8(ascii: "%"),
                    byte != UInt8(ascii: "?")
                else { return nil }
            }
            return routes.first { $0.commonMethod == method && $0.pattern.matches(path) }
        }
    }

    /// Finds the route for any method and path.
    ///
    /// - `path`: still percent-encoded, without the query.
    ///
    /// Throws `not_found` for unknown paths, `bad_request` for a method that
    /// the path doesn't have, and `unavailable` instead of these while routes are missing.
    func route(_ method: String, _ path: Substring) throws(HTTPFault) -> HTTPRoute {
        guard path.first == "/" else { throw .badRequest("path: must start with '/'") }
        var path = path
        return try path.withUTF8 { route(method, UnsafeRawBufferPointer($0)) }.get()
    }

    private func route(
        _ method: String, _ path: UnsafeRawBufferPointer
    ) -> Result<HTTPRoute, HTTPFault> {
        if let found = routes.first(where: { $0.method == method && $0.pattern.matches(path) }) {
            return .success(found)
        }
        guard !isIncomplete else {
            var fault = RouteTable.starting
            fault.forwardTarget = .anyHolder
            return .failure(fault)
        }
        let fitting = routes.filter { $0.pattern.matches(path) }
        let methods = fitting.map(\.method).filter { $0 != "*" }
        if methods.isEmpty, let any = fitting.first { return .success(any) }
        if method == "POST", path.count == 1,
            let fault = dialects.compactMap(\.dialect?.faultWithoutHeader).first
        {
            return .failure(fault)
        }
        if methods.isEmpty, path.starts(with: "/v1/tokens".utf8) {
            return .failure(.notFound("this node has no tokens: see --admin-token-file"))
        }
        guard !methods.isEmpty else { return .failure(.notFound("no such path")) }
        let allowed = methods.joined(separator: ", ")
        return .failure(
            .badRequest("method: \(method.prefix(20)) isn't one of this path's: \(allowed)"))
    }
}
