import KraftHTTP
import Synchronization

/// One endpoint of the HTTP port: a method, a path pattern, the permission that it needs, and its
/// handler. A ``KraftService`` returns its routes from `start`.
public final class HTTPRoute: Sendable {
    /// Special handling that a route asks for.
    public struct Options: OptionSet, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// The handler looks at `If-…` and `Content-Range` itself. Other routes refuse such
        /// requests, since to ignore a condition could overwrite what the client wants to keep.
        public static let conditions = Options(rawValue: 1)
        /// The handler's task is cancelled when the client stops sending or goes, and when the
        /// server stops. Use it only if all of the route's requests wait: they
        /// have no latency sample, and a full port may close their connections.
        public static let endsWithClient = Options(rawValue: 16)
        /// The route also answers while the server stops.
        static let whileStopping = Options(rawValue: 4)
        /// The handler gets the body while it arrives, as `ServerRequest.parts`.
        static let streamedBody = Options(rawValue: 8)
        /// The answer is short, or the handler reserves memory for it. So the handler also runs while
        /// the port has no memory for answers.
        package static let boundsItsAnswer = Options(rawValue: 32)
        /// The route answers a browser's `EventSource`.
        package static let sendsEvents = Options(rawValue: 64)
    }

    /// Another protocol on the HTTP port, such as that of SQS. A dialect has its own format for
    /// errors, and may select its routes by a header instead of the path.
    public struct Dialect: Sendable {
        let header: StaticString?
        let valueStart: String
        let answer: @Sendable (HTTPFault) -> HTTPAnswer
        /// The error for a `POST /` that lacks the header, if no other route takes it.
        package var faultWithoutHeader: HTTPFault?

        /// - Parameter header: A header's name, in lower case. Requests in which this header begins
        ///   with `valueStart` get the route, whatever their path and query are.
        /// - Parameter answer: converts an error of the server or the handler to this protocol's
        ///   format.
        public init(
            header: StaticString, valueStart: String,
            answer: @escaping @Sendable (HTTPFault) -> HTTPAnswer
        ) {
            (self.header, self.valueStart, self.answer) = (header, valueStart, answer)
        }

        /// Creates a dialect that only changes the format of errors. Its routes are found by their
        /// paths.
        public init(answer: @escaping @Sendable (HTTPFault) -> HTTPAnswer) {
            (header, valueStart, self.answer) = (nil, "", answer)
        }
    }

    typealias LongAnswer = @Sendable (ServerRequest, HTTPConnection, HTTPPort) async -> Void

    let method: String
    /// The method as an enum, which is faster to compare. Nil for rare methods and for `*`.
    let commonMethod: HTTPHead.Method?
    let pattern: PathPattern
    let needs: Permission
    let parameters: [String]
    let bodyLimitBytes: Int
    let options: Options
    let dialect: Dialect?
    /// The index of the route's service in `RouteTable.services`.
    let service = Atomic(0)
    let onLoop: (@Sendable (LoopRequest) throws -> Bool)?
    let answer: @Sendable (ServerRequest) async throws -> HTTPAnswer
    /// Sends an answer that is too large to keep in memory, instead of `answer`.
    let longAnswer: LongAnswer?
    /// Selects the requests that renew a lease.
    let isRenewal: (@Sendable (ServerRequest) -> Bool)?

    /// Creates a route.
    ///
    /// - Parameter method: The HTTP method. A route for `GET` also answers `HEAD`. A route for `*`
    ///   answers all methods, on paths that no other route has.
    /// - Parameter path: A pattern such as `/accounts/{name}/deposits`. A name in braces matches
    ///   one segment, and `{rest...}` all the rest. Traps unless it begins with a slash.
    /// - Parameter needs: What a request's token must allow. There is no default, so no route is
    ///   open by mistake.
    /// - Parameter parameters: The names that the query may have, besides `timeout_ms`. Other names
    ///   are refused.
    /// - Parameter bodyLimitBytes: The size of the longest body that is accepted.
    /// - Parameter onLoop: Is called first, on the node's loop, and must not block. It returns true
    ///   if it handles the request, and false to leave it to `answer`.
    /// - Parameter answer: Runs in a task. An ``HTTPFault`` or a `KraftError` that it throws gets
    ///   its status, and any other error 500.
    public convenience init(
        _ method: String, _ path: String, needs: Permission, parameters: [String] = [],
        bodyLimitBytes: Int = 64 << 10, options: Options = [], dialect: Dialect? = nil,
        onLoop: (@Sendable (LoopRequest) throws -> Bool)? = nil,
        answer: @escaping @Sendable (ServerRequest) async throws -> HTTPAnswer
    ) {
        self.init(
            method, PathPattern(path), needs, parameters, bodyLimitBytes, options, dialect, onLoop,
            answer, nil)
    }

    convenience init(
        _ method: String, _ path: String, needs: Permission, longAnswer: @escaping LongAnswer
    ) {
        self.init(
            method, PathPattern(path), needs, [], 64 << 10, [], nil, nil,
            { _ in throw HTTPRoute.unforwardable },
            longAnswer)
    }

    /// Returns a route that serves the selected requests even while the node's program keeps all
    /// cores busy. Its handler must follow the rules of `ReservedExecutor`.
    package func renewingLeases(
        where isRenewal: @escaping @Sendable (ServerRequest) -> Bool = { _ in true }
    ) -> HTTPRoute {
        HTTPRoute(
            method, pattern, needs, parameters, bodyLimitBytes, options, dialect, onLoop, answer,
            longAnswer, isRenewal: isRenewal)
    }

    private init(
        _ method: String, _ pattern: PathPattern, _ needs: Permission, _ parameters: [String],
        _ bodyLimitBytes: Int,
        _ options: Options, _ dialect: Dialect?,
        _ onLoop: (@Sendable (LoopRequest) throws -> Bool)?,
        _ answer: @escaping @Sendable (ServerRequest) async throws -> HTTPAnswer,
        _ longAnswer: LongAnswer?, isRenewal: (@Sendable (ServerRequest) -> Bool)? = nil
    ) {
        (self.method, self.pattern, self.parameters) = (method, pattern, parameters)
        commonMethod = ["GET": .get, "PUT": .put, "POST": .post, "DELETE": .delete][method]
        (self.needs, self.bodyLimitBytes, self.options) = (needs, bodyLimitBytes, options)
        (self.dialect, self.isRenewal) = (dialect, isRenewal)
        (self.onLoop, self.answer, self.longAnswer) = (onLoop, answer, longAnswer)
    }

    /// Whether the request's body or the answer is too large to keep in memory.
    var isStreamed: Bool { longAnswer != nil || options.contains(.streamedBody) }

    /// Whether the handler waits while the port has no memory for answers. A `GET` runs at once,
    /// because a long answer to it can be dropped and made again. An operator's changes never wait.
    var waitsForMemory: Bool {
        method != "GET" && needs.role != .admin && !options.contains(.boundsItsAnswer)
    }

    /// Whether no request of the route changes anything.
    var isRead: Bool { needs.role == .read && !needs.mayNeedMore }

    func answer(to fault: HTTPFault) -> HTTPAnswer { dialect?.answer(fault) ?? .fault(fault) }

    static let unforwardable = HTTPFault.badRequest("streams can't be forwarded")
}

/// The path of a route. Matching allocates nothing.
struct PathPattern: Sendable, CustomStringConvertible {
    // Placeholders for `{name}` and `{rest...}`. No path has these bytes.
    private static var segment: UInt8 { 0 }
    private static var rest: UInt8 { 1 }

    /// The path, with one of the bytes above for each name in braces.
    private let bytes: [UInt8]

    init(_ path: String) {
        precondition(path.hasPrefix("/"), "the path of a route begins with a slash: \(path)")
        let segments = path.split(separator: "/", omittingEmptySubsequences: false).map { text in
            guard text.hasPrefix("{"), text.hasSuffix("}") else { return Array(text.utf8) }
            return [text.hasSuffix("...}") ? PathPattern.rest : PathPattern.segment]
        }
        bytes = Array(segments.joined(separator: [UInt8(ascii: "/")]))
    }

    /// The path, with `{}` for each name.
    var description: String {
        let text: [UInt8] = bytes.flatMap { $0 > PathPattern.rest ? [$0] : Array("{}".utf8) }
        return String(decoding: text, as: UTF8.self)
    }

    /// Whether a request's path fits the pattern.
    ///
    /// - `visit`: gets the position of each parameter's value, even if the path turns out not to
    ///   match.
    @inline(__always)
    func matches(_ path: UnsafeRawBufferPointer, visit: (Range<Int>) -> Void = { _ in }) -> Bool {
        var index = 0
        for byte in bytes {
            if byte > PathPattern.rest {
                guard index < path.count, path[index] == byte else { return false }
                index += 1
                continue
            }
            let start = index
            if byte == PathPattern.rest { index = path.count }
            while index < path.count, path[index] != UInt8(ascii: "/") { index += 1 }
            visit(start..<index)
        }
        return index == path.count
    }

    /// What stands for each name in a path that matches, still encoded.
    func parts(of path: String) -> [String] {
        var (path, parts) = (path, [String]())
        path.withUTF8 { path in
            _ = matches(UnsafeRawBufferPointer(path)) {
                parts.append(String(decoding: path[$0], as: UTF8.self))
            }
        }
        return parts
    }
}
