import KraftBodies
import KraftMultiRaft
import KraftServer

/// Identifies a session, in which a client can retry a write without applying it twice. The text
/// has 16 hex digits of its id, a hyphen, and its time to live in milliseconds. Opaque to clients.
/// Because it includes the time to live, every node that sees a session in use knows how often to
/// renew (touch) it in the other groups.
///
/// A brief session needs no opening and no renewal, and ends about a minute after its creation. Its
/// token has `b` and the creation time instead of the time to live.
struct SessionToken: Hashable, Sendable {
    var id: SessionID
    var ttlMilliseconds: UInt64
    /// When a brief session was created; nil for other sessions.
    private(set) var startTime: GroupTime?

    static let ttlDefaultMilliseconds: UInt64 = 60_000
    static let ttlRange: ClosedRange<UInt64> = 1_000...SessionChange.ttlLimitMilliseconds

    var text: String { startTime.map { "\(id)-b\($0.milliseconds)" } ?? "\(id)-\(ttlMilliseconds)" }
    var timeToLive: Duration { .milliseconds(Int64(ttlMilliseconds)) }

    /// The response body of `POST /v1/sessions`.
    var json: JSON {
        var info = SessionInfo()
        (info.session, info.ttlMs, info.brief) = (
            text, ttlMilliseconds, startTime == nil ? nil : true
        )
        return info.json
    }

    init(id: SessionID, ttlMilliseconds: UInt64) {
        self.id = id
        self.ttlMilliseconds = ttlMilliseconds
    }

    init(brief id: SessionID, born startTime: GroupTime) {
        self.init(id: id, ttlMilliseconds: SessionToken.ttlDefaultMilliseconds)
        self.startTime = startTime
    }

    /// Nil if the text isn't a token that a client can have received.
    init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].utf8.count == 16, let id = UInt64(parts[0], radix: 16),
            id != 0
        else { return nil }
        if let ttl = UInt64(parts[1]), SessionToken.ttlRange.contains(ttl) {
            self.init(id: SessionID(id), ttlMilliseconds: ttl)
        } else if let startTime = UInt64(parts[1].dropFirst()),
            startTime < SessionTag.startTimeLimit.milliseconds
        {
            self.init(brief: SessionID(id), born: GroupTime(milliseconds: startTime))
        } else {
            return nil
        }
        guard self.text == text else { return nil }
    }
}

/// A write's session and its sequence number there.
struct SessionUse: Hashable, Sendable {
    var token: SessionToken
    var sequence: UInt64

    var tag: SessionTag {
        token.startTime.map { SessionTag(brief: token.id, born: $0, number: sequence) }
            ?? SessionTag(session: token.id, sequence: sequence)
    }

    static func read(_ request: ServerRequest) throws(HTTPFault) -> SessionUse? {
        try read(
            session: request.header("kraft-session"), sequence: request.header("kraft-sequence"))
    }

    /// Parses the headers `Kraft-Session` and `Kraft-Sequence`.
    ///
    /// - Returns: Nil if both are missing.
    /// - Throws: `bad_request` if only one is present or one is invalid.
    static func read(session: String?, sequence: String?) throws(HTTPFault) -> SessionUse? {
        guard session != nil || sequence != nil else { return nil }
        guard let session, let sequence else {
            throw .badRequest("Kraft-Session and Kraft-Sequence must be used together")
        }
        guard let token = SessionToken(session) else {
            throw .badRequest("Kraft-Session: must be a value returned by POST /v1/sessions")
        }
        let digits = sequence.utf8.allSatisfy {
            (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
        }
        guard digits, let number = UInt64(sequence),
            SessionTag(session: token.id, sequence: number).isValid
        else { throw .badRequest("Kraft-Sequence: must be a whole number, 1 or more") }
        return SessionUse(token: token, sequence: number)
    }
}
