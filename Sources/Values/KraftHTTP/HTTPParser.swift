/// An incremental HTTP/1.1 parser (RFC 9112), without IO. It splits a byte stream into messages,
/// one event at a time. `HTTPServerStream` uses it for requests, and `HTTPResponseReader` for
/// responses.
///
/// The events don't depend on how the bytes are divided into reads. An offer to upgrade the
/// connection is an ordinary field: this server has no other protocol, so HTTP/1.1 continues.
struct HTTPParser: ~Copyable {
    enum Kind { case requests, responses }

    enum Event: Equatable {
        /// All bytes are used up.
        case starved
        /// The head is complete.
        case head
        /// The message is complete.
        case end
        /// The bytes aren't valid HTTP/1.1, or exceed a limit. Nothing more can be parsed.
        case failed
    }

    /// What comes next.
    private enum State {
        /// Another message. The previous one is kept until the first byte of the next arrives.
        case idle
        case emptyLines
        case firstLine
        case field
        /// `remainingBytes` of a body with a length.
        case body
        case bodyUntilClose
        case chunkSize
        /// `remainingBytes` of a chunk.
        case chunk
        case chunkEnd
        case trailer
        case failed
    }

    /// The limit of a head, and of the trailers: 80 KiB of text, and room for the separators.
    static let headSizeLimitBytes = 84 << 10
    /// The limit of the line that begins a chunk, with its extensions.
    static let chunkLineLimitBytes = 16 << 10

    private let kind: Kind
    private var state = State.idle
    private var lines = HTTPLineSplitter()
    private var heads = HTTPHeadParser()
    private var remainingBytes = 0

    /// The part of the body that was kept and hasn't been taken yet.
    var body: [UInt8] = []
    /// How many bytes of the body are kept at most. The rest is dropped.
    var bodyLimit = 0
    /// How many bytes of the body have arrived.
    private(set) var bodyCount = 0
    /// Set for responses to HEAD requests. They have no body, whatever their heads say.
    var skipsBodies = false

    init(_ kind: Kind) { self.kind = kind }

    var head: HTTPHead { _read { yield heads.head } }

    /// Parses up to the next event, and removes the parsed bytes from `bytes`. After `head`, call
    /// it again even without further bytes, because the message may already be complete.
    mutating func parse(_ bytes: inout UnsafeRawBufferPointer) -> Event {
        while true {
            guard let event = step(&bytes) else { continue }
            if event == .failed {
                noteExceededLimit()
                state = .failed
            }
            return event
        }
    }

    /// After `failed`: the limit that a head has exceeded, in words; nil if the bytes are
    /// malformed.
    private(set) var exceededLimit: String?

    private mutating func noteExceededLimit() {
        guard state == .firstLine || state == .field else { return }
        if lines.budgetBytes < 2 {
            exceededLimit = "its line and headers are over \(HTTPParser.headSizeLimitBytes) bytes"
        } else if head.fieldCount >= HTTPHeadParser.fieldCountLimit {
            exceededLimit = "it has over \(HTTPHeadParser.fieldCountLimit) headers"
        }
    }

    /// The stream has ended. Returns `end` if this completes a message.
    mutating func finish() -> Event {
        switch state {
        case .idle, .emptyLines, .firstLine, .field, .failed: .starved
        case .bodyUntilClose: endMessage()
        case .body where remainingBytes == 0: endMessage()
        case .body, .chunkSize, .chunk, .chunkEnd, .trailer: .failed
        }
    }

    /// Reads one line or one run of the body. Nil if there is nothing to report yet.
    @inline(__always)
    private mutating func step(_ bytes: inout UnsafeRawBufferPointer) -> Event? {
        switch state {
        case .failed: return .failed
        case .idle:
            guard !bytes.isEmpty else { return .starved }
            beginMessage()
        case .emptyLines:
            // Some clients send a line end after a body (section 2.2).
            guard lines.skipLineEnds(&bytes) else { return .failed }
            guard !bytes.isEmpty else { return .starved }
            state = .firstLine
        case .bodyUntilClose:
            keep(bytes.count, of: &bytes)
            return .starved
        case .body, .chunk:
            let count = min(remainingBytes, bytes.count)
            keep(count, of: &bytes)
            remainingBytes -= count
            guard remainingBytes == 0 else { return .starved }
            guard state == .chunk else { return endMessage() }
            // The CRLF after a chunk has usually arrived with it.
            guard bytes.count >= 2, bytes[0] == .cr, bytes[1] == .lf else {
                expect(.chunkEnd, withinBytes: 2)
                return nil
            }
            bytes.advance(by: 2)
            expect(.chunkSize, withinBytes: HTTPParser.chunkLineLimitBytes)
        case .firstLine, .field, .chunkSize, .chunkEnd, .trailer:
            switch lines.next(&bytes) {
            case .line(let line): return read(line)
            case .joined(let line): return line.withUnsafeBytes { read($0) }
            case .starved: return .starved
            case .failed: return .failed
            }
        }
        return nil
    }

    private mutating func read(_ line: UnsafeRawBufferPointer) -> Event? {
        var cursor = HTTPCursor(line)
        switch state {
        case .firstLine:
            state = .field
            let isValid =
                kind == .requests ? heads.readRequestLine(line) : heads.readStatusLine(line)
            return isValid ? nil : .failed
        case .field where line.isEmpty: return endHead()
        case .field: return heads.readField(line) ? nil : .failed
        case .chunkSize:
            guard let size = cursor.chunkSize() else { return .failed }
            remainingBytes = size
            if size > 0 {
                state = .chunk
            } else {
                expect(.trailer, withinBytes: HTTPParser.headSizeLimitBytes)
            }
        case .chunkEnd:
            // The budget has left room for nothing but the CRLF.
            expect(.chunkSize, withinBytes: HTTPParser.chunkLineLimitBytes)
        case .trailer where line.isEmpty: return endMessage()
        case .trailer:
            // Trailers are checked and dropped, so they can't pose as fields of the head.
            guard let field = cursor.field(), !HTTPHeadParser.isFraming(field.name) else {
                return .failed
            }
        case .idle, .emptyLines, .body, .bodyUntilClose, .chunk, .failed:
            preconditionFailure("no line is expected")
        }
        return nil
    }

    private mutating func expect(_ next: State, withinBytes limit: Int) {
        state = next
        lines.budgetBytes = limit
    }

    private mutating func beginMessage() {
        heads.removeAll()
        if !body.isEmpty { body.removeAll(keepingCapacity: body.capacity <= 4_096) }
        (bodyCount, bodyLimit, remainingBytes) = (0, 0, 0)
        expect(.emptyLines, withinBytes: HTTPParser.headSizeLimitBytes)
    }

    /// Decides where the body ends (section 6.3).
    private mutating func endHead() -> Event {
        guard heads.end() else { return .failed }
        let status = heads.head.status
        state = .body
        if kind == .responses, skipsBodies || status < 200 || status == 204 || status == 304 {
            return .head
        }
        if heads.head.isChunked {
            expect(.chunkSize, withinBytes: HTTPParser.chunkLineLimitBytes)
        } else if let length = heads.head.contentLength {
            remainingBytes = length
        } else if kind == .responses {
            state = .bodyUntilClose
            heads.endConnection()
        }
        return .head
    }

    /// Moves `count` bytes to the body, as far as it has room.
    @inline(__always)
    private mutating func keep(_ count: Int, of bytes: inout UnsafeRawBufferPointer) {
        let kept = min(count, bodyLimit - bodyCount)
        if kept > 0 {
            body.append(contentsOf: UnsafeRawBufferPointer(start: bytes.baseAddress, count: kept))
        }
        bodyCount += count
        bytes.advance(by: count)
    }

    private mutating func endMessage() -> Event {
        state = .idle
        return .end
    }
}
