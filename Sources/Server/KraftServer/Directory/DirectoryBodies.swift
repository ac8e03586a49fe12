import KraftMultiRaft

/// The body of `/v1/cluster/maintenance`: `{"node_id","enabled"}`.
struct MaintenanceBody: Equatable {
    var node: NodeID
    var isEnabled: Bool

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(body, known: ["node_id", "enabled"])
        node = try fields.node("node_id")
        guard let isEnabled = try fields.flag("enabled") else {
            throw .badRequest("enabled: missing")
        }
        self.isEnabled = isEnabled
    }
}

/// The body of a migration: `{"group","from","to"}`.
struct MigrationBody: Equatable {
    var group: GroupName
    var from: NodeID
    var to: NodeID

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(body, known: ["group", "from", "to"])
        guard case .string(let text)? = fields["group"], let group = GroupName(text) else {
            throw .badRequest("group: must be a group's name")
        }
        self.group = group
        (from, to) = (try fields.node("from"), try fields.node("to"))
    }
}

/// The body of a change of a group's replication: `{"copies"}`.
struct ReplicationBody: Equatable {
    var copies: Int

    init(_ body: [UInt8]) throws(HTTPFault) {
        guard let copies = try JSONInput.object(body, known: ["copies"]).count("copies") else {
            throw .badRequest("copies: missing")
        }
        self.copies = copies
    }
}

extension [String: JSONInput] {
    func node(_ field: String) throws(HTTPFault) -> NodeID {
        guard let node = self[field]?.node else {
            throw .badRequest("\(field): must be a node's id, from 1")
        }
        return NodeID(node)
    }

    /// Nil if there is none.
    func flag(_ field: String) throws(HTTPFault) -> Bool? {
        switch self[field] {
        case nil, .null: return nil
        case .bool(let value): return value
        default: throw .badRequest("\(field): must be true or false")
        }
    }

    package func count(_ field: String) throws(HTTPFault) -> Int? {
        guard let input = self[field], input != .null else { return nil }
        guard let count = input.integer, count >= 0 else {
            throw .badRequest("\(field): must be a whole number from 0 on")
        }
        return Int(count)
    }

    /// At most a year.
    func milliseconds(_ field: String) throws(HTTPFault) -> Nanoseconds? {
        guard let count = try count(field) else { return nil }
        let limit = 365 * 86_400_000
        guard count <= limit else { throw .badRequest("\(field): at most \(limit)") }
        return .milliseconds(UInt64(count))
    }
}
