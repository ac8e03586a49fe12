import KraftMultiRaft

extension KraftMultiRaft {
    /// Whether keys are mapped to a group of this name, so that it must exist somewhere.
    func isRouted(_ group: GroupName) -> Bool {
        router(of: group)?.owners.contains { $0.group == group } ?? false
    }

    /// The routing of the keyspace that a group belongs to.
    func router(of group: GroupName) -> Router? { keyspaces.table(of: group)?.router }

    /// The groups that own keys, in all keyspaces.
    var keyHolders: [GroupName] {
        keyspaces.tables.map(\.router).flatMap { router in
            router.holders.map { router.owners[$0].group }
        }
    }

    func sizes(of groups: [GroupName]) async -> [GroupName: GroupMeters.Size] {
        await stateSizes(of: groups).mapValues {
            .init(keyCount: $0.keyCount, byteCount: $0.byteCount)
        }
    }
}
