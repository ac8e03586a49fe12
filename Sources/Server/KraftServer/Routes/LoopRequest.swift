import KraftMultiRaft

/// A request that a route answers on the node's event loop, which saves a task and two thread
/// switches.
///
/// Use it only on the loop. A handler that accepts the request must call either `answer` or
/// `runTask` exactly once, immediately or in a later callback. After that the request is invalid.
public struct LoopRequest {
    let connection: HTTPConnection

    /// A small number that no other open request of the port has: an index for the handler's own
    /// table.
    public var place: Int { connection.tableIndex }

    public var body: [UInt8] { connection.body }

    /// How long the request may take.
    public var timeout: Duration { connection.timeout }

    /// The complete request. This makes strings, which costs about as much as the rest of a simple
    /// request.
    public var whole: ServerRequest { connection.whole }

    /// Whether the request consists of only a simple path and a body: see `withPlainPart`.
    public var isPlain: Bool { connection.isPlain }

    /// Calls `body` with what stands in the path for the route's first name in braces. Returns nil
    /// without a call if there is more to the request: an escape in its path, parameters,
    /// conditions, or headers that begin with `Kraft-`.
    public func withPlainPart<Result>(_ body: (UnsafeRawBufferPointer) -> Result?) -> Result? {
        connection.withPlainPart(body)
    }

    /// The context of the request's span, if it has one.
    package var trace: TraceContext? { connection.span?.context }
    /// The method and the path's pattern.
    package var routeName: String? { connection.routeName }

    /// Where a node's HTTP port is; nil if that isn't known.
    public func address(of node: NodeID) -> String? { connection.port.address(of: node) }

    /// Answers the request.
    public func answer(_ answer: HTTPAnswer) { connection.answer(answer) }

    /// Answers with status 200, and makes no strings for the headers.
    public func answer(body: [UInt8], headers: (Headers) -> Void) {
        connection.answer(body: body, headers: headers)
    }

    /// Leaves the request to the route's async handler. Nothing may have taken effect.
    public func runTask() { connection.runTask() }

    /// Adds headers to an answer. Valid only during the call that gets it.
    public struct Headers {
        let connection: HTTPConnection

        public func add(_ name: String, _ value: String) { connection.addField(name, value) }

        /// Adds `start`, the number in decimal, and `end`, without making a string. Together they
        /// must be whole header lines, each with `\r\n` at its end.
        public func add(_ start: StaticString, _ number: UInt64, _ end: StaticString) {
            connection.addField(start, number, end)
        }
    }
}
