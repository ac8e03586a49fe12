/// Server-sent events.
extension HTTPAnswer {
    package static let eventsType: String = "text/event-stream"

    /// An answer that consists of events. Without the last header, nginx holds events back until its
    /// buffer is full.
    package static func events(_ body: [UInt8] = []) -> HTTPAnswer {
        HTTPAnswer(
            headers: [
                Header(name: "Content-Type", value: eventsType),
                Header(name: "X-Accel-Buffering", value: "no"),
            ], body: body)
    }

    /// The body of an error's answer as an event.
    package var errorEvent: [UInt8] { "event: error\ndata: ".utf8 + body + "\n\n".utf8 }

    /// Whether this is an error after which the same request may succeed.
    var isTemporaryError: Bool { status == 429 || status == 503 || status == 504 }
}
