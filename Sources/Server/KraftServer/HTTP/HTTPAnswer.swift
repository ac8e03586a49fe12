import KraftBodies

/// The response that a route's handler returns: a status, headers and a complete body. The server
/// adds the headers that every response has, such as `Date` and `Content-Length`.
public struct HTTPAnswer: Sendable, Equatable {
    /// The HTTP status code.
    public var status = 200
    /// The headers to send besides those that the server adds.
    public var headers: [Header] = []
    /// The complete body of the response.
    public var body: [UInt8]
    /// If set, it writes the body instead, and the connection ends with it.
    package var stream: Stream?

    /// Makes a body of unknown length, such as server-sent events. The writer is cancelled when the
    /// client goes, and when the server stops.
    package final class Stream: Sendable, Equatable {
        /// Sends a part, and waits until the client has room for more. False if the client is gone, or
        /// its token is no longer valid.
        package typealias Send = @Sendable ([UInt8]) async -> Bool

        /// Sends a part at once. Does nothing and returns false unless it is called on the server's loop,
        /// and the client has room.
        package typealias SendNow = @Sendable ([UInt8]) -> Bool
        package typealias Write = @Sendable (Send, @escaping SendNow) async -> Void

        let write: Write

        package init(_ write: @escaping Write) { self.write = write }

        package static func == (a: Stream, b: Stream) -> Bool { a === b }
    }

    public struct Header: Sendable, Equatable {
        public var name: String
        public var value: String

        public init(name: String, value: String) { (self.name, self.value) = (name, value) }
    }

    /// Creates a response with a complete body.
    ///
    /// - Parameter headers: The headers to send besides those that the server adds.
    public init(status: Int = 200, headers: [Header] = [], body: [UInt8]) {
        (self.status, self.headers, self.body) = (status, headers, body)
    }

    /// Creates the answer that `make` returns, or the error answer for the fault that it throws.
    public init(_ make: () async throws(HTTPFault) -> HTTPAnswer) async {
        do { self = try await make() } catch { self = .fault(error) }
    }

    /// An answer with a JSON body.
    public static func json(_ json: JSON, status: Int = 200) -> HTTPAnswer {
        HTTPAnswer(
            status: status, headers: [Header(name: "Content-Type", value: "application/json")],
            body: Array(json.text.utf8))
    }

    package static func body(_ body: some JSONBody, status: Int = 200) -> HTTPAnswer {
        .json(body.json, status: status)
    }

    /// An answer whose body is the text in UTF-8.
    public static func text(_ text: String, contentType: String) -> HTTPAnswer {
        HTTPAnswer(
            headers: [Header(name: "Content-Type", value: contentType)], body: Array(text.utf8))
    }

    /// The answer for an error: its status, a JSON body, and the headers that the status requires.
    public static func fault(_ fault: HTTPFault) -> HTTPAnswer {
        var answer = HTTPAnswer.json(fault.json, status: fault.status)
        if fault.status == 429 {
            answer.headers.append(
                Header(name: "Retry-After", value: "\(HTTPFault.retryAfterSeconds)"))
        }
        if fault.status == 401 {
            answer.headers.append(Header(name: "WWW-Authenticate", value: "Bearer"))
        }
        if fault.forwardTarget != nil {
            answer.headers.append(Header(name: ServerRequest.forwardHeader, value: "true"))
        }
        return answer
    }

    /// The value of a header. Ignores the case of its name.
    public func header(_ name: String) -> String? {
        headers.first { $0.name.lowercased() == name.lowercased() }?.value
    }
}
