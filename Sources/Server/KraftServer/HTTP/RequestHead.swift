import KraftHTTP
import KraftKeyValue
import KraftMultiRaft

/// What a request's head asks for, parsed before its body arrives.
struct RequestHead: Sendable {
    var endpoint: Endpoint
    var parameters = QueryParameters()
    var timeout = Duration.milliseconds(QueryParameters.timeoutDefaultMilliseconds)
    /// The session of a write.
    var session: SessionUse?
    /// Another node has forwarded the request. It must not be forwarded again.
    var isForwarded = false
    /// They decide on the status of the answer.
    private(set) var preconditions: Preconditions?
    /// What a write asks of its key's version, unless `if_version` in `parameters` says it all.
    private(set) var condition: VersionCondition?

    init(_ head: HTTPHead) throws(HTTPFault) {
        if let endpoint = Endpoint(plain: head) {
            self.endpoint = endpoint
            return
        }
        let parts = head.target.split(
            separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        endpoint = try Endpoint(method: head.effectiveMethod, path: parts.first ?? "")
        parameters = try QueryParameters(
            parts.count > 1 ? parts[1] : "", known: endpoint.parameterNames)
        timeout = try parameters.timeout()
        isForwarded = head["kraft-forwarded"] != nil
        try readPreconditions(head)
    }

    private mutating func readPreconditions(_ head: HTTPHead) throws(HTTPFault) {
        guard let found = try Preconditions(head) else { return }
        guard endpoint.isOnKey else {
            throw .badRequest("If-Match, If-None-Match: only requests about one key can have them")
        }
        preconditions = found
        guard endpoint.isWrite else { return }
        var all = found.condition
        if let version = try parameters.unsigned("if_version") {
            all = all.and(.oneOf([LogIndex(version)]))
        }
        // Nodes of format 3 ignore the headers and can't apply a `GuardedCommand`, but know this.
        if let version = all.ifVersion, endpoint.parameterNames.contains("if_version") {
            parameters.set("if_version", to: "\(version.rawValue)")
        } else if !all.isAlwaysTrue {
            condition = all
        }
    }

    /// Reads the headers about sessions. Only writes have them.
    mutating func readSession(_ head: HTTPHead) throws(HTTPFault) {
        guard endpoint.isWrite else { return }
        session = try SessionUse.read(
            session: head["kraft-session"], sequence: head["kraft-sequence"])
    }

    /// Refuses a body that is too long before it is read.
    func checkBodyLength(_ head: HTTPHead) throws(HTTPFault) {
        let limit = endpoint.bodySizeLimitBytes
        guard (head.contentLength ?? 0) <= limit else {
            throw .tooLarge("body: over \(limit) bytes")
        }
    }
}

extension HTTPHead {
    /// HEAD is handled like GET. `HTTPServerStream` leaves out the body of the answer.
    var effectiveMethod: String { method == .head ? "GET" : methodName }
}

extension Endpoint {
    /// Recognizes the most frequent requests without creating any strings: those on a key that
    /// needs no decoding, without parameters, conditions or Kraft's own headers. Nil for all others.
    init?(plain head: HTTPHead) {
        guard let method = head.method, method == .put || method == .get || method == .delete,
            !head.hasCondition(orNameStartingWith: "kraft-"),
            let key = head.withTarget(Endpoint.plainKey)
        else { return nil }
        switch method {
        case .put: self = .putKey(key)
        case .get: self = .getKey(key)
        default: self = .deleteKey(key)
        }
    }

    private static let keyPrefix = Array("/v1/kv/".utf8)

    private static func plainKey(_ target: UnsafeRawBufferPointer) -> KeyValueStore.Key? {
        let start = keyPrefix.count
        guard target.count > start else { return nil }
        for place in 0..<start where target[place] != keyPrefix[place] { return nil }
        for place in start..<target.count {
            switch target[place] {
            case UInt8(ascii: "%"), UInt8(ascii: "/"), UInt8(ascii: "?"): return nil
            case 0x21...0x7E: break
            default: return nil
            }
        }
        return KeyValueStore.Key(copying: UnsafeRawBufferPointer(rebasing: target[start...]))
    }
}
