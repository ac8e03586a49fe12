import KraftDirectory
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

/// The body of a group's home: `{"datacenter"}`, which is null for none.
struct HomeBody: Equatable {
    var datacenter: String?

    init(_ body: [UInt8]) throws(HTTPFault) {
        switch try JSONInput.object(body, known: ["datacenter"])["datacenter"] {
        case .string(let name): datacenter = name
        case .null: break
        default: throw .badRequest("datacenter: must be a name, or null")
        }
    }
}

/// The body of a new group: `{"name","replicas"?,"start"?,"end"?|"prefix"?}`.
struct NewGroupBody: Equatable {
    var name: GroupName
    var replicas: [NodeID] = []
    /// Nil if the body names no keys.
    var part: KeyPart?

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(
            body, known: ["name", "replicas", "start", "end", "prefix"])
        name = try fields.newGroup("name")
        if let input = fields["replicas"], input != .null {
            guard case .array(let items) = input, case let nodes = items.compactMap(\.node),
                nodes.count == items.count, (1...8).contains(nodes.count)
            else { throw .badRequest("replicas: must be a list of 1 to 8 ids of nodes") }
            replicas = nodes.map { NodeID($0) }
        }
        if ["start", "end"].contains(where: { fields[$0] ?? .null != .null }) {
            part = try fields.range()
        }
        guard fields["prefix"] ?? .null != .null else { return }
        guard part == nil else { throw .badRequest("prefix: can't be given with start or end") }
        guard let prefix = try fields.key("prefix") else { throw .badRequest("prefix: is empty") }
        part = KeyPart(prefix: Array(prefix.utf8))
    }
}

/// The body of a split: empty, or `{"at": key, "name": name}`, both optional.
struct SplitBody: Equatable {
    /// The first key of the new group. Nil: the median.
    var key: String?
    /// The new group's name.
    var name: GroupName?

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.optionalObject(body, known: ["at", "name"])
        guard fields["at"] != .string("") else { throw .notKey("at") }
        key = try fields.key("at")
        if fields["name"] ?? .null != .null { name = try fields.newGroup("name") }
    }
}

/// The body of a merge: `{"with": name}`, the group whose keys are taken over.
struct MergeBody: Equatable {
    var other: GroupName

    init(_ body: [UInt8]) throws(HTTPFault) {
        other = try JSONInput.object(body, known: ["with"]).group("with")
    }
}

/// The body of a move: `{"start": key, "end": key, "to": name}`.
struct MoveBody: Equatable {
    var part: KeyPart
    var receiver: GroupName

    init(_ body: [UInt8]) throws(HTTPFault) {
        let fields = try JSONInput.object(body, known: ["start", "end", "to"])
        (receiver, part) = (try fields.group("to"), try fields.range())
    }
}

extension HTTPFault {
    fileprivate static func notKey(_ field: String) -> HTTPFault {
        .badRequest("\(field): must be a key of 1 to \(KeyBytes.sizeLimitBytes) bytes")
    }
}

extension [String: JSONInput] {
    func group(_ field: String) throws(HTTPFault) -> GroupName {
        guard case .string(let text)? = self[field], let name = GroupName(text) else {
            throw .badRequest(
                "\(field): must be a group's name, which is 1 to 128 of A-Z a-z 0-9 . _ : - and "
                    + "neither . nor ..")
        }
        return name
    }

    fileprivate func newGroup(_ field: String) throws(HTTPFault) -> GroupName {
        let name = try group(field)
        guard !name.isInternal else {
            throw .badRequest("\(field): those that begin with kraft. are Kraft's own")
        }
        return name
    }

    /// Nil if it is missing or empty.
    fileprivate func key(_ field: String) throws(HTTPFault) -> String? {
        guard let input = self[field], input != .null, input != .string("") else { return nil }
        guard case .string(let text) = input, KeyBytes(text) != nil else { throw .notKey(field) }
        return text
    }

    /// From `start` to before `end`. Without one, there is no border on that side.
    fileprivate func range() throws(HTTPFault) -> KeyPart {
        let (start, end) = (try key("start") ?? "", try key("end"))
        guard let part = KeyPart(.key, from: [UInt8](start.utf8), to: end.map { [UInt8]($0.utf8) })
        else {
            throw .badRequest("end: must be behind start")
        }
        return part
    }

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
