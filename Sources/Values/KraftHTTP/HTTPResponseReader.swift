/// The client's side of an HTTP/1.1 connection: it parses responses, and does no IO.
///
/// The client sends one request at a time. It calls `expect` before each request, passes incoming
/// bytes to `receive`, and then polls `next` for events.
package struct HTTPResponseReader: ~Copyable {
    package enum Event: Equatable, Sendable {
        /// More bytes are needed.
        case none
        /// The response has begun: see `head`.
        case head
        /// More of the body has arrived: call `takeBody`.
        case part
        /// The response is complete.
        case end
        /// The bytes aren't valid HTTP/1.1.
        case malformed
    }

    private var parser = HTTPParser(.responses)
    private var input: [UInt8] = []
    private var inputStart = 0
    private var isInBody = false

    package init() {}

    package var head: HTTPHead { _read { yield parser.head } }

    /// Must be called before each request. A response to HEAD has no body.
    package mutating func expect(bodiless: Bool) { parser.skipsBodies = bodiless }

    package mutating func receive(_ bytes: UnsafeRawBufferPointer) {
        input.append(contentsOf: bytes)
    }

    /// Call this until it returns `none`, `end` or `malformed`.
    package mutating func next() -> Event {
        while isInBody || inputStart < input.count {
            switch parse() {
            case .failed: return .malformed
            case .head:
                isInBody = true
                // An interim response has no body and can be ignored.
                if parser.head.status < 200 { continue }
                parser.bodyLimit = .max
                return .head
            case .end:
                isInBody = false
                if parser.head.status < 200 { continue }
                return .end
            case .starved: return parser.body.isEmpty ? .none : .part
            }
        }
        return .none
    }

    private mutating func parse() -> HTTPParser.Event {
        var event = HTTPParser.Event.starved
        let rest = input.withUnsafeBytes { bytes in
            var bytes = UnsafeRawBufferPointer(rebasing: bytes[inputStart...])
            event = parser.parse(&bytes)
            return bytes.count
        }
        inputStart = input.count - rest
        if rest == 0 {
            input.removeAll(keepingCapacity: input.capacity <= 1 << 20)
            inputStart = 0
        }
        return event
    }

    /// The part of the body that has arrived since the last call. The last part may arrive together
    /// with `end`.
    package mutating func takeBody() -> [UInt8] {
        var part: [UInt8] = []
        swap(&part, &parser.body)
        return part
    }

    /// The server has closed the connection. Returns `end` if this completes the response.
    package mutating func finish() -> Event {
        switch parser.finish() {
        case .end: .end
        case .starved, .head: .none
        case .failed: .malformed
        }
    }
}
