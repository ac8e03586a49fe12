import Logging

/// Turns a group's configurations into one log line for each membership change.
///
/// A change takes up to three configurations, and the engine reports each of them when it is
/// appended and when it is committed. Only the commit of the last one gets a line.
struct MemberStory {
    /// The configuration that the next line is compared with.
    private var known: Raft.Configuration

    /// Nil if there is no configuration.
    ///
    /// - Parameter configurations: Those in a replica's log when it is opened, ascending. Changes
    ///   that end among them get no line, so that a restart doesn't repeat them.
    init?(_ configurations: [Raft.Configuration]) {
        let settled: Raft.Configuration? = configurations.last { $0.membership.goal == nil }
        guard let start = settled ?? configurations.first else { return nil }
        known = start
    }

    /// Takes the last committed configuration. Returns the fields of a line if a change has ended
    /// with other members or kinds than before.
    mutating func advance(to committed: Raft.Configuration) -> Logger.Metadata? {
        guard committed.index > known.index, committed.membership.goal == nil else { return nil }
        let fields: Logger.Metadata = MemberStory.differences(
            from: known.membership, to: committed.membership)
        known = committed
        return fields.isEmpty ? nil : fields
    }

    private static func differences(from old: Membership, to new: Membership) -> Logger.Metadata {
        var added: [String] = []
        var changed: [String] = []
        var removed: [String] = []
        for (position, member) in new.members.enumerated() {
            let kind: MemberKind = new.kind(of: position)
            guard let earlier = old.position(of: member.node) else {
                added.append("\(member.node) (\(kind))")
                continue
            }
            let oldKind: MemberKind = old.kind(of: earlier)
            if oldKind != kind { changed.append("\(member.node) (\(oldKind) to \(kind))") }
        }
        for (position, member) in old.members.enumerated()
        where new.position(of: member.node) == nil {
            removed.append("\(member.node) (\(old.kind(of: position)))")
        }
        var fields: Logger.Metadata = [:]
        for (key, nodes) in [("added", added), ("changed", changed), ("removed", removed)]
        where !nodes.isEmpty {
            fields[key] = .string(nodes.joined(separator: ", "))
        }
        return fields
    }
}
