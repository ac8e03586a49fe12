import KraftBodies
import KraftMultiRaft

/// The validated body of `POST /v1/groups/{group}/members`: the replicas to add and to remove. It
/// names at least one node, and no node twice.
struct MembersBody: Equatable {
    var add: [MembershipChange.Addition] = []
    var remove: [NodeID] = []

    var change: MembershipChange { MembershipChange(add: add, remove: remove) }

    init(_ body: [UInt8]) throws(HTTPFault) {
        let request = try MembersRequest(body)
        for (position, item) in (request.add ?? []).enumerated() {
            guard let kind = MemberKind.allCases.first(where: { "\($0)" == item.kind ?? "voter" })
            else {
                throw .badRequest("add[\(position)].kind: must be voter, learner or witness")
            }
            add.append(.init(item.node, kind))
        }
        remove = request.remove ?? []
        guard !add.isEmpty || !remove.isEmpty else {
            throw .badRequest("add: nothing to add, and nothing to remove")
        }
        var seen: Set<NodeID> = []
        for node in add.map(\.node) + remove where !seen.insert(node).inserted {
            throw .badRequest(
                "\(remove.contains(node) ? "remove" : "add"): node \(node) is listed twice")
        }
    }
}
