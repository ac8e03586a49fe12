import KraftRouting

/// A node takes writes with tokens only while it reaches their group. So that group outlives as many failures as a cluster of
/// this size can, and never fewer than a group with data.
extension DirectoryTable {
    /// Each node reads the tokens five times a second, and each read asks all replicas.
    private static let usualTokenCopiesLimit = 7

    var tokenCopies: Int {
        let staying = nodes.count { $0.mode == .active || $0.mode == .maintenance }
        let odd = staying.isMultiple(of: 2) ? staying - 1 : staying
        let most = groups.lazy.filter { !$0.name.isInternal }.map(\.copies).max() ?? 0
        return max(policy.copies, most, min(odd, DirectoryTable.usualTokenCopiesLimit))
    }

    /// The command that gives the tokens that many copies; nil if they have them, or there are no tokens.
    var tokenCopiesChange: DirectoryCommand? {
        guard var settings = keyspace(.tokens)?.settings else { return nil }
        let (wanted, stated) = (tokenCopies, settings.copies ?? policy.copies)
        let actual = groups.first { $0.keyspace == .tokens && !$0.isAnchored }?.copies ?? stated
        guard stated != wanted || actual != wanted else { return nil }
        // Only a change of the setting reaches a group whose number was set by hand, so that takes two commands.
        settings.copies = stated == wanted ? actual : wanted
        return .setKeyspace(.tokens, settings)
    }
}
