import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// The operations on one key. Each operation has its own HTTP route.
enum KeyAction: CaseIterable {
    case get, put, delete, append, increment

    func route(
        onLoop: @escaping @Sendable (LoopRequest) throws -> Bool,
        answer: @escaping @Sendable (ServerRequest) async throws -> HTTPAnswer
    ) -> HTTPRoute {
        let (method, suffix, parameters): (String, String, [String]) =
            switch self {
            case .get: ("GET", "", ["consistency", "max_staleness_ms"])
            case .put: ("PUT", "", ["ttl_ms", "if_version"])
            case .delete: ("DELETE", "", ["if_version"])
            case .append: ("POST", "/append", [])
            case .increment: ("POST", "/increment", ["by"])
            }
        let hasValue = self == .put || self == .append
        let role: Permission = self == .get ? .read : .write
        return HTTPRoute(
            method, "/v1/kv/{key}" + suffix, needs: role.pathKey(of: KeyValueService.keyspace),
            parameters: parameters,
            bodyLimitBytes: hasValue ? KeyValueStore.valueSizeLimitBytes : 64 << 10,
            options: [.conditions, .boundsItsAnswer], onLoop: onLoop, answer: answer)
    }

    /// Catches paths with further segments, to tell the client that a slash in a key must be
    /// escaped.
    static let strayRoute = HTTPRoute("*", "/v1/kv/{key}/{rest...}", needs: .read.noKeys) { _ in
        throw HTTPFault.badRequest("key: a '/' in a key is written %2F")
    }
}

/// A parsed request on one key, with the session and preconditions from its headers.
struct KeyCall {
    /// The request to forward to another node if this node can't answer.
    private(set) var request: ServerRequest
    let work: KeyRequest
    /// The session of a write.
    let session: SessionUse?
    /// `If-Match` and `If-None-Match`, which can change the answer's status.
    let preconditions: Preconditions?

    init(_ action: KeyAction, _ request: ServerRequest) throws(HTTPFault) {
        guard let bytes = request.bytes(at: 0) else {
            throw .badRequest("key: not percent-encoded")
        }
        guard let key = KeyValueStore.Key(bytes) else {
            throw .badRequest("key: must be 1 to \(KeyValueStore.keySizeLimitBytes) bytes")
        }
        self.request = request
        preconditions = try Preconditions(request.forwardedHeaders)
        session = action == .get ? nil : try SessionUse.read(request)
        var condition: VersionCondition?
        if action != .get, var all = preconditions?.condition {
            if let version = try request.parameters.unsigned("if_version") {
                all = all.and(.oneOf([LogIndex(version)]))
            }
            // A command with `if_version` is shorter than a `GuardedCommand`, so use it where it says
            // the same.
            if let version = all.ifVersion, action == .put || action == .delete {
                self.request.parameters.set("if_version", to: "\(version.rawValue)")
            } else if !all.isAlwaysTrue {
                condition = all
            }
        }
        work = try KeyRequest(
            action, key, self.request.parameters, body: request.body, condition: condition)
    }
}
