import KraftDirectory

extension Keyspaces {
    package func learn(_ leaders: LeaderHints) {
        learn(leaders: leaders.hints.lazy.map { ($0.group, $0.leader) })
    }

    /// Follows the directory's table from one version to another: updates the routing tables, wakes what
    /// waits for a keyspace, and drops the leader hints of groups that are gone.
    package func learn(_ table: DirectoryTable, after old: DirectoryTable) {
        let changed: [GroupName] = table.differences(from: old).groups
        var claims: [GroupName: [Claim]] = [:]
        for group in changed.compactMap(table.group) {
            if let keyspace = group.keyspace, let claim = group.claim {
                claims[keyspace, default: []].append(claim)
            }
        }
        for (name, claims) in claims.sorted(by: { $0.key < $1.key }) {
            guard let host = host(named: name.string) else { continue }
            _ = try? host.table.learn(claims)
            host.table.foundingDelay = nil
            guard table.isReady(keyspace: name) else { continue }
            host.dormancy?.end()
            host.table.endFounding()
        }
        forgetLeaders(of: changed.filter { table.group($0) == nil })
        // A hint may be about a group that came and went between two versions.
        pruneLeaders(above: 2 * table.groupCount) { table.group($0) != nil }
    }
}
