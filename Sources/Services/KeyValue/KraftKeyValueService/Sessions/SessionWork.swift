import KraftMultiRaft
import KraftServer

/// What one node asks another to do with sessions in a group that it doesn't have itself:
/// `{"open": token}`, `{"touch": [id, …]}` or `{"close": id}`.
enum SessionWork: Equatable, Sendable {
    case open(SessionToken)
    case touch([SessionID])
    case close(SessionID)

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(body, known: ["open", "touch", "close"])
        if case .string(let text)? = fields["open"], let token = SessionToken(text) {
            self = .open(token)
        } else if case .string(let text)? = fields["close"], let id = SessionWork.id(text) {
            self = .close(id)
        } else if case .array(let items)? = fields["touch"] {
            let ids = items.compactMap { item in
                if case .string(let text) = item { SessionWork.id(text) } else { nil }
            }
            guard ids.count == items.count else { throw .badRequest("touch: must be sessions") }
            self = .touch(ids)
        } else {
            throw .badRequest("body: must open, touch or close sessions")
        }
    }

    private static func id(_ text: String) -> SessionID? {
        UInt64(text, radix: 16).flatMap { $0 > 0 ? SessionID($0) : nil }
    }

    var json: JSON {
        switch self {
        case .open(let token): ["open": .string(token.text)]
        case .touch(let ids): ["touch": .array(ids.map { .string("\($0)") })]
        case .close(let id): ["close": .string("\(id)")]
        }
    }

    var change: SessionChange {
        switch self {
        case .open(let token): .open(token.id, ttlMilliseconds: token.ttlMilliseconds)
        case .touch(let ids): .touch(ids)
        case .close(let id): .close(id)
        }
    }
}
