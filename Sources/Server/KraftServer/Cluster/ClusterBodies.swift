import KraftBodies
import KraftDirectory
import KraftMultiRaft

// The bodies of requests that create, split or move groups. Each type parses the JSON, validates
// its fields, and throws `bad_request` with the name of a wrong field. `ArrangementRoutes` uses
// them.

/// A `NewGroupRequest` that has been checked.
struct NewGroupBody: Equatable {
    var name: GroupName
    var replicas: [NodeID]
    /// The keys that the group is to own; nil if the body names none.
    var part: KeyPart?

    init(_ body: [UInt8]) throws(HTTPFault) {
        let request = try NewGroupRequest(body)
        (name, replicas) = (try GroupName(new: request.name), request.replicas ?? [])
        guard request.replicas == nil || (1...8).contains(replicas.count) else {
            throw .badRequest("replicas: must be a list of 1 to 8 ids of nodes")
        }
        if request.start != nil || request.end != nil {
            part = try KeyPart(start: request.start, end: request.end)
        }
        guard let prefix = request.prefix else { return }
        guard part == nil else { throw .badRequest("prefix: can't be given with start or end") }
        part = KeyPart(prefix: try KeyBytes(prefix, in: "prefix").bytes)
    }
}

/// A `SplitRequest` that has been checked.
struct SplitBody: Equatable {
    /// The first key of the new group. Nil splits at the median key.
    var key: String?
    /// The new group's name.
    var name: GroupName?
    var isForced: Bool

    init(_ body: [UInt8]) throws(HTTPFault) {
        let request = try SplitRequest(body)
        (key, isForced) = (request.at, request.force ?? false)
        if let key { _ = try KeyBytes(key, in: "at") }
        if let text = request.name { name = try GroupName(new: text) }
    }
}

/// A `MoveRequest` that has been checked.
struct MoveBody: Equatable {
    var part: KeyPart
    var receiver: GroupName

    init(_ body: [UInt8]) throws(HTTPFault) {
        let request = try MoveRequest(body)
        receiver = try GroupName(request.to, in: "to")
        part = try KeyPart(start: request.start, end: request.end)
    }
}

extension GroupName {
    fileprivate init(new text: String) throws(HTTPFault) {
        try self.init(text, in: "name")
        guard !isInternal else {
            throw .badRequest("name: those that begin with kraft. are Kraft's own")
        }
    }
}

extension KeyPart {
    /// The keys from `start` (inclusive) to `end` (exclusive). A missing or empty bound leaves that
    /// side open.
    fileprivate init(start: String?, end: String?) throws(HTTPFault) {
        func border(_ text: String?, _ field: String) throws(HTTPFault) -> [UInt8]? {
            guard let text, !text.isEmpty else { return nil }
            return try KeyBytes(text, in: field).bytes
        }
        guard
            let part = KeyPart(
                .key, from: try border(start, "start") ?? [], to: try border(end, "end"))
        else {
            throw .badRequest("end: must be behind start")
        }
        self = part
    }
}
