import KraftEngineTypes
import KraftRouting

/// The names that Kraft reserves for its own groups, and the rule that ties a group's name to its
/// keyspace (a named set of keys that several groups serve).
extension GroupName {
    /// The group that replicates the directory, the cluster's metadata.
    public static let directory = legal(internalPrefix + "directory")

    /// The keyspace that stores the access tokens.
    static let tokens: GroupName = legal("kraft")

    /// The keyspace that is meant where none is named: in a request, or in a group's name. The
    /// directory's entries and released routes depend on this name, so it must never change.
    package static let defaultKeyspace: GroupName = legal("kv")  // released: in formats and routes

    /// The keyspace part of a group name such as `accounts.7` or `accounts.2.5`. Nil unless only
    /// digits and dots follow the first dot.
    package var keyspaceInName: GroupName? {
        let bytes = string.utf8
        guard let dot = bytes.firstIndex(of: UInt8(ascii: ".")),
            bytes[dot...].allSatisfy({ $0 == UInt8(ascii: ".") || (48...57).contains($0) })
        else { return nil }
        return GroupName(String(string[..<dot]))
    }

    static func legal(_ text: String) -> GroupName {
        guard let name = GroupName(text) else {
            preconditionFailure("\(text) must be a legal name")
        }
        return name
    }
}
