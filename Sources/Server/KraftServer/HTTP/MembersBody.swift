import KraftMultiRaft

/// The body of a membership change: `{"add":[{"node","kind"}],"remove":[node]}`. The default kind
/// is `voter`.
struct MembersBody: Equatable {
    var add: [MembershipChange.Addition] = []
    var remove: [NodeID] = []

    var change: MembershipChange { MembershipChange(add: add, remove: remove) }

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(body, known: ["add", "remove"])
        for (position, item) in try MembersBody.list(fields["add"], "add").enumerated() {
            add.append(try MembersBody.addition(item, "add[\(position)]"))
        }
        for (position, item) in try MembersBody.list(fields["remove"], "remove").enumerated() {
            guard let node = item.node else {
                throw .badRequest("remove[\(position)]: must be a node's id, from 1")
            }
            remove.append(NodeID(node))
        }
        guard !add.isEmpty || !remove.isEmpty else {
            throw .badRequest("add: nothing to add, and nothing to remove")
        }
        var seen: Set<NodeID> = []
        for node in add.map(\.node) + remove where !seen.insert(node).inserted {
            throw .badRequest(
                "\(remove.contains(node) ? "remove" : "add"): node \(node) is listed twice")
        }
    }

    private static func list(
        _ input: JSONInput?, _ name: String
    ) throws(HTTPFault) -> [JSONInput] {
        switch input {
        case nil, .null: return []
        case .array(let items): return items
        default: throw .badRequest("\(name): must be a list")
        }
    }

    private static func addition(
        _ input: JSONInput, _ name: String
    ) throws(HTTPFault) -> MembershipChange.Addition {
        let fields = try input.object(name, known: ["node", "kind"])
        guard let node = fields["node"]?.node else {
            throw .badRequest("\(name).node: must be a node's id, from 1")
        }
        return .init(NodeID(node), try kind(fields["kind"], "\(name).kind"))
    }

    private static func kind(
        _ input: JSONInput?, _ name: String
    ) throws(HTTPFault) -> MemberKind {
        guard let input else { return .voter }
        let kind = MemberKind.allCases.first { .string("\($0)") == input }
        guard let kind else {
            throw .badRequest("\(name): must be voter, learner or witness")
        }
        return kind
    }
}
