import KraftRouting

/// Chooses the number of replicas of the group that stores the access tokens, with which clients
/// authenticate. The scheduler proposes `tokenCopiesChange` whenever it isn't nil.
///
/// A node accepts writes with tokens only while it can reach that group. The group therefore
/// tolerates as many failures as the cluster's size allows, up to a limit, and never fewer than a
/// group with data.
extension DirectoryTable {
    /// The usual limit on the number of replicas. Each node reads the tokens five times a second,
    /// and each read involves all replicas.
    private static let usualTokenCopiesLimit = 7

    /// The wanted number of replicas. It follows the number of nodes, rounded down to an odd
    /// number, because an even number of voters tolerates no more failures.
    var tokenCopies: Int {
        let staying = nodes.count { $0.mode == .active || $0.mode == .maintenance }
        let odd = staying.isMultiple(of: 2) ? staying - 1 : staying
        let most = index.mostCopies
        return max(policy.copies, most, min(odd, DirectoryTable.usualTokenCopiesLimit))
    }

    /// The command that gives the tokens' group `tokenCopies` replicas. Nil if it is set to that
    /// number already, or if the cluster has no tokens.
    var tokenCopiesChange: DirectoryCommand? {
        guard var settings = keyspace(.tokens)?.settings else { return nil }
        let (wanted, stated) = (tokenCopies, settings.copies ?? policy.copies)
        let actual = groups(of: .tokens).first { !$0.isAnchored }?.copies ?? stated
        guard stated != wanted || actual != wanted else { return nil }
        // If the group's number was set by hand, only a change of the keyspace's setting overrides
        // it. That takes two commands: first to the group's number, and then to the wanted number.
        settings.copies = stated == wanted ? actual : wanted
        return .setKeyspace(.tokens, settings)
    }
}
