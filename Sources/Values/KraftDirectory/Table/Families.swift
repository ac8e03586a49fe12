import KraftRouting

/// A family of keyspaces is a prefix, for which a node's program has declared a state machine. The node reports
/// it among the names that it serves, as `kraft.family.` followed by the prefix.
extension GroupName {
    private static let familyPrefix: String = internalPrefix + "family."
    /// The beginning of the names of the services' keyspaces.
    package static let servicePrefix: String = "kraft-"

    /// - Throws: A refusal if the prefix is illegal, or covers a keyspace of Kraft.
    package init(announcingFamily prefix: String) throws(Refusal) {
        let limit: Int = DirectoryLimits.keyspaceNameBytes - 1
        guard (1...limit).contains(prefix.utf8.count), !prefix.utf8.contains(UInt8(ascii: ".")),
            let name = GroupName(GroupName.familyPrefix + prefix)
        else { throw Refusal(.badRequest, "prefix: 1 to \(limit) of A-Z a-z 0-9 _ : -") }
        guard !prefix.hasPrefix(GroupName.servicePrefix),
            !GroupName.servicePrefix.hasPrefix(prefix),
            !name.announcesFamily(of: GroupName.defaultKeyspace.string)
        else {
            throw Refusal(.badRequest, "prefix: \(prefix) covers names that Kraft has reserved")
        }
        self = name
    }

    /// Whether the keyspace's name is this family's prefix and at least one more character.
    package func announcesFamily(of keyspace: String) -> Bool {
        let prefix: Substring.UTF8View = string.utf8.dropFirst(GroupName.familyPrefix.utf8.count)
        return keyspace.utf8.count > prefix.count && keyspace.utf8.starts(with: prefix)
    }

    fileprivate static let firstFamily: GroupName = legal(familyPrefix)
}

extension NodeReport {
    /// Whether the node can found a keyspace's groups: it has opened the keyspace, or will once that is listed.
    func canFound(_ keyspace: GroupName) -> Bool {
        serves(keyspace)
            || profile?.served.records(from: .firstFamily).lazy
                .prefix { $0.string.hasPrefix(GroupName.firstFamily.string) }
                .contains { $0.announcesFamily(of: keyspace.string) } == true
    }
}

extension DirectoryTable {
    /// Whether the keyspace is listed, and isn't being deleted.
    package func offers(keyspace name: GroupName) -> Bool {
        keyspace(name) != nil && deletion(of: name) == nil
    }
}
