/// An order that changes which groups own which keys.
enum KeyChange: Sendable {
    case split(String, into: String)
    case merge(String, into: String)
    case move(String, from: String, to: String, into: String)

    enum Kind: String, CaseIterable, Sendable { case split, merge, move }

    var kind: Kind {
        switch self {
        case .split: .split
        case .merge: .merge
        case .move: .move
        }
    }

    /// The request that orders it.
    var request: (path: String, body: String) {
        switch self {
        case .split(let group, let child):
            ("/v1/groups/\(group)/split", #"{"name":"\#(child)"}"#)
        case .merge(let giver, let receiver):
            ("/v1/groups/\(receiver)/merge", #"{"with":"\#(giver)"}"#)
        case .move(let giver, let start, let end, let receiver):
            (
                "/v1/groups/\(giver)/move",
                // A group that owns the first keys of all has no start.
                start.isEmpty
                    ? #"{"end":"\#(end)","to":"\#(receiver)"}"#
                    : #"{"start":"\#(start)","end":"\#(end)","to":"\#(receiver)"}"#
            )
        }
    }

    /// The plan's id, if it can be told without the answer to the order.
    var plan: String? {
        guard case .split(let group, let child) = self else { return nil }
        return "split,\(group),\(child)"
    }
}
