import KraftDirectory

extension Keyspaces {
    package func learn(_ leaders: LeaderHints) {
        learn(leaders: leaders.hints.lazy.map { ($0.group, $0.leader) })
    }

    /// Updates the routing tables from the directory, and drops the leader hints of groups that are
    /// gone.
    package func learn(_ table: DirectoryTable) {
        let claims: [GroupName: [Claim]] = table.claimsByKeyspace
        for keyspace in table.keyspaces {
            _ = try? self.table(named: keyspace.name.string)?.learn(claims[keyspace.name] ?? [])
        }
        forgetLeaders { table.group($0) == nil }
    }
}
