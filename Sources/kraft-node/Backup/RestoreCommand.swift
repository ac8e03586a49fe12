import ArgumentParser
import Foundation
import KraftAdmin
import KraftHTTPClient
import KraftMultiRaft

struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restores a backup into the empty groups of a cluster.",
        discussion: """
            The cluster must have been begun with the router and the groups of the one that the \
            backup is of, and its groups must be empty. The whole backup is checked before anything \
            changes. Each group is brought down to one member, which takes the state over as a \
            whole, and then gets its other members back, who take it from there. What was \
            interrupted is done again with --group for the groups that are still empty. If groups \
            had been split or merged, or had moved keys, any new cluster will do: its groups get the \
            keys that they own there, but no sessions.
            """)

    @OptionGroup var options: ClusterOptions
    @Option(help: "A folder written by 'backup'.") var from: String
    @Option(
        help: """
            Who shall hold the groups afterwards: 1,2,3. (default: a group's members; of a group with \
            one member, all nodes of the cluster)
            """)
    var members: String?
    @Flag(help: "Check everything, show what would be done, and change nothing.") var dryRun = false

    func validate() throws {
        guard members == nil || memberList != nil else {
            throw ValidationError("members: node numbers, 1,2,3")
        }
    }

    private var memberList: [UInt32]? {
        guard let members else { return nil }
        let parts = members.split(separator: ",", omittingEmptySubsequences: false)
        let nodes = parts.compactMap { UInt32($0) }.filter { $0 > 0 }
        guard nodes.count == parts.count, Set(nodes).count == nodes.count, nodes.count <= 16 else {
            return nil
        }
        return nodes
    }

    func run() async throws {
        do {
            let folder = BackupFolder(from)
            let manifest = try BackupManifest(
                try folder.read(
                    BackupManifest.fileName, limit: BackupManifest.sizeLimitBytes))
            let keys = BackupKeys(manifest: manifest, folder: folder)
            var items = manifest.groups
            if !keys.haveMoved {
                let names = try options.chosen(from: items.map(\.name), "in the backup")
                items = items.filter { names.contains($0.name) }
            }
            var isEarly = false
            for item in items { isEarly = try RestoreCommand.check(item, folder).isEarly }
            print(
                "the backup of cluster '\(manifest.clusterID)' is sound: \(items.count) groups, "
                    + "\(items.reduce(0) { $0 + $1.bytes }) bytes")
            let cluster = try await ClusterClient(
                options.node, timeoutMilliseconds: options.timeout)
            if keys.haveMoved {
                try await restore(keys, into: cluster)
            } else if let sessions = try sessionsToUnite(keys, isEarly: isEarly, cluster) {
                try await restore(keys, into: cluster, sessions: sessions)
            } else {
                try RestoreCommand.check(manifest, fits: cluster)
                let restores = try await restores(of: items.map(\.name), cluster)
                for (restore, item) in zip(restores, items) {
                    try await carryOut(restore, .file(item, folder))
                }
            }
        } catch let error as KraftError {
            complain(error.message)
            throw BackupCommand.exit(error)
        }
    }

    /// One of the two clusters may hash whole keys, and the other one their tags. Returns the backup's
    /// sessions if that puts a key or a retry into another group; otherwise nil.
    ///
    /// - `isEarly`: the backup has format 2.
    private func sessionsToUnite(
        _ keys: BackupKeys, isEarly: Bool, _ cluster: ClusterClient
    ) throws(KraftError) -> BackupSessions? {
        let manifest = keys.manifest
        let named = BootstrapRouting(kind: manifest.router, groupCount: manifest.routedGroups.count)
        guard let old = isEarly ? named?.withWholeKeys : named,
            let new = cluster.sharding.bootstrap,
            old != new, old.withWholeKeys == new.withWholeKeys
        else { return nil }
        let (sessions, isMisplaced) = try keys.survey(BackupKeys.parts(of: cluster.sharding))
        // A session may have written a key with a tag that has been deleted since.
        guard isMisplaced || !sessions.isEmpty else { return nil }
        guard manifest.groups.count == manifest.routedGroups.count else {
            guard isMisplaced else { return nil }
            throw KraftError(
                .conflict,
                "the backup has only some groups, and keys with braces that belong to others here: "
                    + "begin the new cluster with --router \(old.name)")
        }
        return sessions
    }

    /// The groups' files don't fit this cluster's groups, so each group gets the keys that it owns.
    private func restore(
        _ keys: BackupKeys, into cluster: ClusterClient, sessions: BackupSessions? = nil
    ) async throws {
        let names = try options.chosen(from: cluster.sharding.names, "in the cluster")
        let parts = try BackupKeys.parts(of: cluster.sharding).filter { names.contains($0.group) }
        let restores = try await restores(of: parts.map { $0.group }, cluster)
        print(
            "its groups owned other keys: they are divided anew"
                + (sessions == nil ? ", and sessions are left out" : ""))
        let step = keys.groupsAtOnce(of: parts.count)
        for start in stride(from: 0, to: parts.count, by: step) {
            let places = start..<min(start + step, parts.count)
            let stores = try keys.stores(for: parts[places].map { $0.part })
            for (restore, store) in zip(restores[places], stores) {
                try await carryOut(restore, .keys(store, after: keys.lastVersion, sessions))
            }
        }
    }

    /// Throws if one of the groups isn't empty.
    private func restores(
        of groups: [String], _ cluster: ClusterClient
    ) async throws -> [GroupRestore] {
        let restores = groups.map {
            GroupRestore(name: $0, cluster: cluster, members: memberList)
        }
        for restore in restores { try await restore.check() }
        return restores
    }

    private func carryOut(_ restore: GroupRestore, _ content: GroupRestore.Content) async throws {
        print(dryRun ? try await restore.plan(content) : try await restore.run(content))
    }

    /// Reads and checks one group's whole file.
    @discardableResult
    static func check(
        _ item: BackupManifest.Item, _ folder: BackupFolder
    ) throws(KraftError) -> BackupFacts {
        var check = BackupCheck()
        func spoilt(_ reason: String) -> KraftError {
            KraftError(.storage, "\(item.file): \(reason)")
        }
        try folder.read(item.file) { part throws(KraftError) in
            let damage = part.withUnsafeBytes { bytes -> SnapshotDecoder.Damage? in
                do throws(SnapshotDecoder.Damage) {
                    try check.add(bytes)
                    return nil
                } catch {
                    return error
                }
            }
            if let damage { throw spoilt("\(damage)") }
        }
        let facts: BackupFacts
        do throws(SnapshotDecoder.Damage) { facts = try check.finish() } catch {
            throw spoilt("\(error)")
        }
        guard BackupManifest.Item(facts) == item else {
            throw spoilt("not the file described by the manifest")
        }
        return facts
    }

    /// With another routing, keys would be looked up in the wrong groups.
    static func check(_ manifest: BackupManifest, fits cluster: ClusterClient) throws(KraftError) {
        let routing = BootstrapRouting(kind: manifest.router, groupCount: 1)
        guard routing?.kind.rawValue == cluster.sharding.router,
            manifest.routedGroups == cluster.sharding.names
        else {
            throw KraftError(
                .conflict,
                "the backup is of a cluster with router '\(manifest.router)' and "
                    + "\(manifest.routedGroups.count) groups, this one has "
                    + "'\(cluster.sharding.router)' and \(cluster.sharding.names.count): begin the "
                    + "new cluster with the same --router and --groups")
        }
    }
}
