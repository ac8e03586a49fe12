import KraftBodies
import KraftCache
import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// The key-value store's part of a backup, loaded for a restore. It checks that the target cluster
/// can take the keys, and decides which of the cluster's groups get them.
package struct BackupKeys {
    package let manifest: BackupManifest
    package var contents: BackupContents<KeyValueStore>
    /// Whether some group owned other keys than when its cluster began. Its epoch rises with each
    /// change.
    package let haveMoved: Bool
    /// The routing that the backed-up cluster was bootstrapped with; nil if keys have moved since.
    private let routing: BootstrapRouting?

    /// Reads all files. Throws `storage`.
    ///
    /// - `isEarly`: see `BackupFacts.isEarly`. Such a cluster hashed whole keys, and ignored hash
    ///   tags (`{…}`).
    package init(_ manifest: BackupManifest, _ folder: BackupFolder, isEarly: Bool)
        throws(KraftError)
    {
        let named = BootstrapRouting(kind: manifest.router, groupCount: manifest.routedGroups.count)
        let haveMoved =
            manifest.groups.contains { $0.epoch > Epoch.first.rawValue }
            || named?.groups.map(\.string).sorted() != manifest.routedGroups
        let routing = haveMoved ? nil : isEarly ? named?.withWholeKeys : named
        let parts = Dictionary(
            uniqueKeysWithValues: ((try? routing?.router())?.parts ?? []).map {
                ($0.group, $0.part)
            })
        var contents = try folder.contents(
            of: manifest.groups.map(\.file), firstPart: { parts[$0] },
            make: { Cache.makeStoreForBackup() })
        contents.overlap = { known, found in
            var isNew = true
            _ = found.walkKeys(from: 0) { key in
                isNew = known.version(of: key) == .zero
                return isNew
            }
            return !isNew
        }
        (self.manifest, self.contents) = (manifest, contents)
        (self.haveMoved, self.routing) = (haveMoved, routing)
    }

    /// The groups that the backup is for; nil means all groups of any cluster.
    ///
    /// Throws `conflict` if the cluster was bootstrapped with another routing than the backup
    /// needs.
    package func groups(in sharding: ShardingInfo) throws(KraftError) -> [String]? {
        guard let routing else { return nil }
        guard routing.kind.rawValue == sharding.router, manifest.routedGroups == sharding.names
        else {
            throw KraftError(
                .conflict,
                "the backup is of a cluster with router '\(manifest.router)' and "
                    + "\(manifest.routedGroups.count) groups, this one has "
                    + "'\(sharding.router)' and \(sharding.names.count): begin the "
                    + "new cluster with the same --router and --groups")
        }
        guard manifest.groups.count < manifest.routedGroups.count else { return nil }
        let names = manifest.groups.map(\.name)
        // One of the two clusters may hash whole keys, and the other one their tags.
        guard routing != sharding.bootstrap, let router = try? sharding.bootstrap?.router() else {
            return names
        }
        let others = router.parts.filter { !names.contains($0.group.string) }.map { $0.part }
        guard try contents.loads(for: others).allSatisfy({ $0.machine?.keyCount == 0 }) else {
            throw KraftError(
                .conflict,
                "the backup has only some groups, and keys with braces that belong to others here: "
                    + "begin the new cluster with --router \(routing.name)")
        }
        return names
    }

    /// Runs all steps of a restore that need no cluster, and returns the number of keys.
    package func verify() throws(KraftError) -> Int {
        try contents.verify { $0.keyCount }.itemCount
    }
}
