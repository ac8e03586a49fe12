import KraftEngineTypes
import KraftRouting
import RaftCore

/// Which members a group should have besides its copies.
///
/// A witness that an operator has added counts as one of the group's copies. A witness that
/// placement manages, because of the keyspace's settings, comes on top of them.
extension DirectoryTable {
    /// The settings of a group's keyspace; empty for a single group.
    package func settings(of group: GroupName) -> KeyspaceSettings {
        self.group(group)?.keyspace.flatMap(keyspace)?.settings ?? KeyspaceSettings()
    }

    /// How many copies placement gives a group. The directory survives as many losses as any group
    /// with data, because no group is repaired without it.
    func wantedCopies(of group: GroupRecord) -> Int {
        guard group.name == .directory else { return group.copies }
        let most: Int = index.mostVoters
        // An even number of voters survives no more losses than the odd number below it.
        return max(group.copies, most.isMultiple(of: 2) ? most - 1 : most)
    }

    /// How many witnesses placement gives a group. Nil if it leaves them to the operator.
    package func wantedWitnesses(of name: GroupName) -> Int? {
        group(name)?.wantedWitnesses(settings(of: name))
    }

    /// The command to propose for one that a program has asked for: see `KeyspaceSettings.replacing`.
    package func completing(_ command: DirectoryCommand) -> DirectoryCommand {
        guard case .setKeyspace(let name, let settings) = command,
            let old = keyspace(name)?.settings
        else { return command }
        return .setKeyspace(name, settings.replacing(old))
    }

    /// How many of a group's members count as its copies; nil if the group wasn't reported.
    func copyCount(of name: GroupName, _ reports: Reports) -> Int? {
        let countsWitnesses: Bool = wantedWitnesses(of: name) == nil
        return reports.group(name)?.members.count {
            $0.kind.isCopy(countingWitnesses: countsWitnesses)
        }
    }
}

extension GroupRecord {
    func wantedWitnesses(_ settings: KeyspaceSettings) -> Int? {
        guard settings.placesWitnesses, !isAnchored, !name.isInternal else { return nil }
        // Witnesses must stay a minority, also in a group that has its own number of copies.
        return min(settings.witnesses ?? (copies == 2 ? 1 : 0), copies - 1)
    }
}

extension MemberKind {
    /// Whether such a member is one of its group's copies.
    package func isCopy(countingWitnesses: Bool) -> Bool {
        self == .voter || self == .witness && countingWitnesses
    }
}

extension GroupName {
    /// The name and the keys of the group that a prefix gets for itself. All nodes derive the same
    /// name, so they can ask for the group at the same time. No split gives a name with `.0.`.
    package static func isolating(_ prefix: String, in keyspace: String) throws(KraftError) -> (
        name: GroupName, part: KeyPart
    ) {
        let bytes: [UInt8] = Array(prefix.utf8)
        guard !bytes.isEmpty, let part = KeyPart(prefix: bytes) else {
            throw KraftError(.badRequest, "prefix: 1 to \(RoutingLimits.borderBytes) bytes")
        }
        let number: UInt64 = bytes.withUnsafeBytes { keyHash($0) }
        guard let name = GroupName("\(keyspace).0.\(number)") else {
            throw KraftError(.badRequest, "'\(keyspace.prefix(128))' is no keyspace's name")
        }
        return (name, part)
    }
}
