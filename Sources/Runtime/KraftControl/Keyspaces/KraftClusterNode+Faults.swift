import KraftDirectory

/// Refuses to create a keyspace or a group with a faulty name, machine or schema. One that exists still opens,
/// because releases have accepted these faults.
extension KraftClusterNode {
    /// Checks a SQL machine's schema and the folders of the selected groups, and logs the warnings.
    ///
    /// - Parameter name: The keyspace or group that is being opened.
    /// - Returns: Why this machine may create no keyspace or group; nil if it may.
    func creationFault(
        of machine: any StateMachine.Type, named name: String, on adapter: AdapterControl,
        for isSelected: @escaping @Sendable (GroupName) -> Bool
    ) async throws(KraftError) -> String? {
        guard let type = machine.traits.relational else { return machine.traitFault }
        let findings: SchemaFindings = try await host.check(
            type, named: name, on: adapter, for: isSelected)
        for warning in findings.warnings {
            logger.warning(
                "a part of a SQL schema will fail in use",
                metadata: ["name": "\(name)", "reason": "\(warning)"])
        }
        return findings.faults.first ?? machine.traitFault
    }

    /// Throws unless the group has a replica here, or the directory lists it.
    func refuseCreation(ofGroup name: GroupName, for fault: String, on adapter: AdapterControl)
        async throws(KraftError)
    {
        if await adapter.inspect({ $0.slot(of: name) != nil }) == true { return }
        if await isListed({ $0.group(name) != nil }) { return }
        throw KraftError(.configuration, "the group \(name) can't be created: \(fault)")
    }

    /// Throws unless this node, the directory or a connected node knows the keyspace.
    func refuseCreation(ofKeyspace table: KeyspaceTable, for fault: String) async throws(KraftError)
    {
        let name: GroupName = try GroupName(checking: table.name)
        if await holdsGroups(of: table) { return }
        if await isListed({ $0.keyspace(name) != nil && $0.deletion(of: name) == nil }) { return }
        // With a directory, a description may be that of a deleted keyspace.
        if await !cluster.hasDirectory(), await host.description(of: name) != nil { return }
        if await !claimsOfAllNodes(in: table).isEmpty { return }
        throw KraftError(.configuration, "the keyspace \(name) can't be created: \(fault)")
    }

    private func isListed(_ isThere: (DirectoryTable) -> Bool) async -> Bool {
        guard await cluster.hasDirectory() else { return false }
        if !agent.hasFreshTable || !isThere(agent.table) {
            try? await agent.awaitFreshTable(until: cluster.deadline(nil))
            await agent.catchUp(until: cluster.deadline(nil))
        }
        return isThere(agent.table)
    }
}

extension StateMachine {
    /// Why no keyspace of this machine may be created with this name; nil if one may.
    static func fault(ofKeyspaceName name: String) -> String? {
        // A cache has a machine of Kraft's own, and a name of the program's.
        let isService: Bool = traits.builtIn != nil && !(self is any LockingStateMachine.Type)
        guard !isService, name.hasPrefix(GroupName.servicePrefix) else { return nil }
        return
            "names that begin with \(GroupName.servicePrefix) are reserved for Kraft's services: "
            + "choose another name"
    }
}
