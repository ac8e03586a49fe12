import KraftBodies
import KraftMultiRaft
import KraftServer

/// A change that `SessionKeeper` makes to the client sessions of one group: it opens a session,
/// renews (touches) some, or closes one.
///
/// While the cluster has nodes of an earlier release (format 3), a node without a replica of the
/// group forwards the change over HTTP: `{"open": token}`, `{"touch": [id, …]}` or `{"close": id}`.
enum SessionWork: Equatable, Sendable {
    case open(SessionToken)
    case touch([SessionID])
    case close(SessionID)

    private struct Request: JSONBody { var open: String?, touch: [String]?, close: String? }

    init(_ body: [UInt8]) throws(HTTPFault) {
        let request = try Request(body)
        if let token = request.open.flatMap({ SessionToken($0) }) {
            self = .open(token)
        } else if let id = request.close.flatMap(SessionWork.id) {
            self = .close(id)
        } else if let items = request.touch {
            let ids = items.compactMap(SessionWork.id)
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
        case .open(let token): Request(open: token.text).json
        case .touch(let ids): Request(touch: ids.map { "\($0)" }).json
        case .close(let id): Request(close: "\(id)").json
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
