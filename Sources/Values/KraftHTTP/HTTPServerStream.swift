/// The server's side of an HTTP/1.1 connection: bytes in, requests and bytes out.
///
/// The stream is a value without sockets, clocks or tasks. So it runs on the node's event loop,
/// also serves requests that another node forwards, and can be tested without a network. Its owner
/// drives it:
///
/// 1. Pass incoming bytes to `receive`, then call `next` until it returns `none`.
/// 2. On `head`, call `collectBody` or `streamBody`, or answer at once. The owner can thus refuse a
///    request before it buffers the body.
/// 3. On `request`, `tooLarge` or `malformed`, write an answer with `beginAnswer`, `addField`,
///    `endHead`, `addBody` and `endAnswer`. Then call `next` again until it returns `none`.
/// 4. Send `output`, and remove the bytes that were sent. If `isEnding`, close the connection
///    afterwards.
///
/// Requests are answered one after the other. Pipelined requests wait in a buffer, so the owner
/// should stop reading while `waitingByteCount` is high.
///
/// The stream handles keep-alive, `Expect: 100-continue` and `HEAD`. If a request is answered
/// early, the rest of its body is read and dropped to keep the connection, up to `dropLimitBytes`.
package struct HTTPServerStream: ~Copyable {
    package enum Event: Equatable, Sendable {
        /// Nothing to do until more bytes arrive or the current request is answered.
        case none
        /// A request has begun: see `head`. Choose how to handle its body with `collectBody` or
        /// `streamBody`, or answer at once.
        case head
        /// The body exceeds the limit given to `collectBody`. Answer the request.
        case tooLarge
        /// More of a streamed body has arrived: call `takeBody`.
        case part
        /// The request is complete. Answer it.
        case request
        /// The bytes aren't valid HTTP/1.1. Answer that; the connection ends afterwards.
        case malformed
    }

    private enum Phase {
        case head
        /// The owner has to choose how to handle the body.
        case decision
        case collecting
        case streaming
        /// The request was answered before its body had arrived. The rest of the body is dropped.
        case dropping
        /// The request is complete but hasn't been answered yet.
        case answering
        case ended
    }

    /// How much of a refused body is read in order to keep the connection.
    package static let dropLimitBytes = 4 << 20

    private var parser = HTTPParser(.requests)
    private var phase = Phase.head
    private var input: [UInt8] = []
    private var inputStart = 0
    private var bodyLimit = 0
    /// Whether the connection closes after the current answer.
    private var isLast = false

    /// Bytes for the client. The owner removes them once they are sent.
    package var output: [UInt8] = []

    package init() {}

    /// The head of the current request.
    package var head: HTTPHead { _read { yield parser.head } }
    /// The body of the current request. Complete after the event `request`.
    package var body: [UInt8] { _read { yield parser.body } }
    /// After `malformed`: the limit that the head has exceeded, in words; nil if there is none.
    package var exceededLimit: String? { parser.exceededLimit }

    /// Received bytes that haven't been parsed yet.
    package var waitingByteCount: Int { input.count - inputStart }
    /// All received bytes that are still in memory, parsed or not.
    var keptByteCount: Int { input.count }

    /// Whether the connection ends after `output` has been sent.
    package var isEnding: Bool { phase == .ended }

    /// Whether a client that has stopped sending may still get an answer.
    package var isAnswering: Bool { phase == .answering || phase == .decision }

    /// Whether a request has begun but isn't complete yet.
    package var isReceiving: Bool {
        switch phase {
        case .head: waitingByteCount > 0 || isInHead
        case .collecting, .streaming, .dropping: true
        case .decision, .answering, .ended: false
        }
    }
    /// Whether a part of a head has been parsed.
    package private(set) var isInHead = false

    // MARK: In

    package mutating func receive(_ bytes: UnsafeRawBufferPointer) {
        guard phase != .ended else { return }
        input.append(contentsOf: bytes)
    }

    package mutating func next() -> Event {
        while true {
            switch phase {
            case .decision, .answering, .ended: return .none
            case .head where waitingByteCount == 0: return .none
            case .head, .collecting, .streaming, .dropping: break
            }
            let event = parse()
            switch (event, phase) {
            case (.failed, .dropping):
                // The request has already been answered.
                phase = .ended
                return .none
            case (.failed, .collecting) where parser.bodyCount > bodyLimit:
                // The limit was exceeded first, as it would be if the bytes had come one by one.
                isLast = true
                phase = .decision
                return .tooLarge
            case (.failed, _):
                isLast = true
                phase = .decision
                return .malformed
            case (.head, _):
                isInHead = false
                phase = .decision
                isLast = !parser.head.isKeptAlive
                return .head
            case (.end, .dropping):
                phase = .head
            case (.end, _):
                phase = .answering
                return parser.bodyCount > bodyLimit ? .tooLarge : .request
            case (.starved, .head):
                isInHead = true
                return .none
            case (.starved, .collecting) where parser.bodyCount > bodyLimit:
                phase = .decision
                return .tooLarge
            case (.starved, .streaming): return parser.body.isEmpty ? .none : .part
            case (.starved, .dropping) where parser.bodyCount > HTTPServerStream.dropLimitBytes:
                phase = .ended
                return .none
            case (.starved, _): return .none
            }
        }
    }

    private mutating func parse() -> HTTPParser.Event {
        var event = HTTPParser.Event.starved
        let waiting = waitingByteCount
        let rest = input.withUnsafeBytes { bytes in
            var bytes = UnsafeRawBufferPointer(rebasing: bytes[inputStart...])
            event = parser.parse(&bytes)
            return bytes.count
        }
        inputStart += waiting - rest
        if rest == 0 {
            // Don't keep the memory of a burst forever.
            input.removeAll(keepingCapacity: input.capacity <= 64 << 10)
            inputStart = 0
        } else if inputStart >= 64 << 10, inputStart >= rest {
            // A client that never pauses would fill the memory. Moving the rest costs little.
            input.removeFirst(inputStart)
            inputStart = 0
        }
        return event
    }

    /// Collects the whole body. If it exceeds `limit`, `next` returns `tooLarge`.
    package mutating func collectBody(limit: Int) {
        precondition(phase == .decision, "there is no new request")
        bodyLimit = limit
        parser.bodyLimit = limit
        begin(.collecting)
    }

    /// Reports each part of the body as it arrives.
    package mutating func streamBody() {
        precondition(phase == .decision, "there is no new request")
        bodyLimit = .max
        parser.bodyLimit = .max
        begin(.streaming)
    }

    private mutating func begin(_ phase: Phase) {
        self.phase = phase
        if expectsContinue { output.append("HTTP/1.1 100 Continue\r\n\r\n") }
    }

    /// Some clients wait up to a second for an interim response before they send the body.
    /// HTTP/1.0 has no interim responses (RFC 9110, section 10.1.1).
    private var expectsContinue: Bool {
        parser.head.hasBody && !parser.head.isVersion10
            && parser.head["expect"]?.lowercased() == "100-continue"
    }

    /// The part of a streamed body that has arrived since the last call.
    package mutating func takeBody() -> [UInt8] {
        var part: [UInt8] = []
        swap(&part, &parser.body)
        return part
    }

    // MARK: Out

    /// Begins the answer to the current request. Call `addField` for each field, then `endHead`,
    /// `addBody` for the body, and `endAnswer`.
    package mutating func beginAnswer(_ status: Int) {
        if phase == .collecting || phase == .streaming || phase == .decision {
            // The rest is too long to be worth reading, or may never arrive.
            let isLong = (parser.head.contentLength ?? 0) > HTTPServerStream.dropLimitBytes
            if isLong || phase == .decision && expectsContinue { isLast = true }
        }
        output.append("HTTP/1.1 ")
        output.append(decimal: status)
        output.append(" ")
        output.append(HTTPStatus.reason(status))
        output.append("\r\n")
    }

    package mutating func addField(_ name: String, _ value: String) {
        output.append(contentsOf: name.utf8)
        output.append(": ")
        output.append(contentsOf: value.utf8)
        output.append("\r\n")
    }

    /// Adds a field whose value is a number, without making a string.
    ///
    /// - Parameter start: The text before the digits, with the field's name.
    /// - Parameter end: The text after the digits, with the line end.
    package mutating func addField(_ start: StaticString, _ number: UInt64, _ end: StaticString) {
        output.append(start)
        output.append(decimal: number)
        output.append(end)
    }

    /// Ends the answer's head.
    ///
    /// - Parameter bodyCount: The body's length in bytes.
    /// - Parameter lines: Further fields, already encoded, each with its line end.
    package mutating func endHead(bodyCount: Int, _ lines: [UInt8]) {
        output.append("Content-Length: ")
        output.append(decimal: bodyCount)
        output.append("\r\n")
        endHead(lines)
    }

    /// Ends the head of an answer that has no body by its status, such as 304.
    package mutating func endHead(_ lines: [UInt8]) {
        output.append(contentsOf: lines)
        if isLast {
            output.append("Connection: close\r\n")
        } else if parser.head.isVersion10 {
            output.append("Connection: keep-alive\r\n")
        }
        output.append("\r\n")
    }

    package mutating func addBody(_ bytes: some Collection<UInt8>) {
        // The answer to HEAD has the same head as the answer to GET, but no body.
        if parser.head.method != .head { output.append(contentsOf: bytes) }
    }

    /// The answer is complete. `next` continues with the next request.
    package mutating func endAnswer() {
        switch phase {
        case _ where isLast: phase = .ended
        case .answering: phase = .head
        case .decision, .collecting, .streaming:
            parser.bodyLimit = 0
            phase = .dropping
        case .head, .dropping, .ended: preconditionFailure("there is no request to answer")
        }
    }

    /// Closes the connection after the current request. Call it while a request is in progress: the
    /// next head resets it.
    package mutating func endSoon() { isLast = true }
}
