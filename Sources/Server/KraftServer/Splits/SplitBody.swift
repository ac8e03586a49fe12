import KraftDirectory
import KraftMultiRaft

/// The body of a split: empty, or `{"at": key, "name": name}`, both optional.
struct SplitBody: Equatable {
    /// The first key of the new group. Nil: the median.
    var key: KeyBytes?
    /// The new group's name.
    var name: GroupName?

    init(_ body: [UInt8]) throws(HTTPFault) {
        guard !body.isEmpty else { return }
        let fields = try JSONInput.object(body, known: ["at", "name"])
        if let input = fields["at"], input != .null {
            guard case .string(let text) = input, let key = KeyBytes(text) else {
                throw .badRequest(
                    "at: must be a key of 1 to \(KeyBytes.sizeLimitBytes) bytes")
            }
            self.key = key
        }
        if let input = fields["name"], input != .null {
            guard case .string(let text) = input, let name = GroupName(text) else {
                throw .badRequest(
                    "name: a group's name is 1 to 128 of A-Z a-z 0-9 . _ : - and neither . nor ..")
            }
            // After a restart, the group would get the state machine of Kraft's own group.
            guard !name.isInternal else {
                throw .badRequest("name: those that begin with kraft. are Kraft's own")
            }
            self.name = name
        }
    }
}

/// The id of a split's plan. It says all that is needed to look how far the split is.
struct SplitID: Hashable, CustomStringConvertible {
    var parent: GroupName
    var child: GroupName

    init(parent: GroupName, child: GroupName) { (self.parent, self.child) = (parent, child) }

    /// Nil for ids of other plans. No group's name has a comma.
    init?(_ text: String) {
        let parts = text.split(separator: ",", omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0] == "split", let parent = GroupName(String(parts[1])),
            let child = GroupName(String(parts[2]))
        else { return nil }
        self.init(parent: parent, child: child)
    }

    var description: String { "split,\(parent),\(child)" }
}
