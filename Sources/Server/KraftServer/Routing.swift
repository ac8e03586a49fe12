import KraftMultiRaft

// What the server's handlers need to know about the routing of keys to groups, and the HTTP error
// for a request about a group that this node doesn't hold.

extension KraftMultiRaft {
    /// Whether a group owns keys or is in the cluster's directory, and so must exist on some node.
    func isRouted(_ group: GroupName) -> Bool { cluster.mustExist(group) }

    /// The routing of the keyspace that a group belongs to.
    func router(of group: GroupName) -> Router? { keyspaces.table(of: group)?.router }

    /// The groups that own keys, in all keyspaces.
    var keyHolders: [GroupName] {
        keyspaces.tables.map(\.router).flatMap { router in
            router.holders.map { router.owners[$0].group }
        }
    }
}

extension HTTPFault {
    /// The answer to an error of a request about a group. A group in the routing is never
    /// `not_found`, because it must exist somewhere. If this node doesn't hold it, others may.
    static func ofGroup(
        _ error: KraftError, _ name: GroupName, isRouted: Bool, _ book: AddressBook
    ) async -> HTTPFault {
        var error = error
        if error.group == nil { error.group = name }
        guard error.code == .notFound else { return await book.fault(error) }
        var fault = HTTPFault.inGroup(name, .notFound, error.message)
        if isRouted { fault = .inGroup(name, .unavailable, error.message) }
        fault.forwardTarget = .anyHolder
        return fault
    }
}
