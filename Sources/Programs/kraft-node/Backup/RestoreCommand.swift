import ArgumentParser
import Foundation
import KraftBodies
import KraftKeyValueService
import KraftMultiRaft
import KraftServer

/// `kraft-node restore`: loads a backup into the empty groups of a running cluster.
///
/// It checks the whole backup before it changes anything. `ClusterRestore` then closes the
/// key-value store's groups, loads them and opens them again. `CompanionRestore` does the same for
/// the keyspaces of the other services, such as queues. Access tokens are restored last.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restores a backup into the empty groups of a cluster.",
        discussion: """
            The cluster must have been begun with the router and the groups of the one that the \
            backup is of, and its groups must be empty. If groups had been split or merged, or had \
            moved keys, any new cluster will do. The whole backup is checked before anything \
            changes. The groups then serve nothing until all of them are whole. If the command is \
            interrupted, run it again.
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
    @Flag(help: "Only read and check the backup's files. No cluster is needed.") var verify = false
    @Flag(help: "Also restore the backup's tokens. Needs a token of the admin token file.")
    var tokens = false

    func validate() throws {
        guard members == nil || memberList != nil else {
            throw ValidationError("members: node numbers, 1,2,3")
        }
    }

    private var isCheck: Bool { dryRun || verify }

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
        try await options.namingUnaskedNodes {
            try await ProgressLine.showing(
                { [isCheck] in
                    isCheck ? "checking the backup" : "checking and restoring the backup"
                }, restore)
        }
        if options.json { say(json: ["from": .string(from), "restored": .bool(!isCheck)]) }
    }

    private func restore() async throws {
        do {
            guard let saved = try readTokens(), !verify else { return try await restoreData() }
            let node = try await ClusterClient(options).entry
            try await BackupTokens.checkAccess(to: node)
            complain("warning: tokens that another cluster has revoked since the backup come back")
            // Restore the data before the tokens. Otherwise clients could write to the empty
            // groups, and make the restore fail.
            try await restoreData()
            guard !dryRun else { return }
            let count = try await saved.restore(into: node)
            let rest: String =
                count < saved.count ? "; the others are present, revoked or expired" : ""
            options.tell("\(count) of \(saved.count) tokens were added\(rest)")
        } catch let error as KraftError {
            complain(error.message)
            throw BackupCommand.exit(error)
        }
    }

    /// Reads and checks the backup's tokens, if `--tokens` or `--verify` asks for that.
    private func readTokens() throws(KraftError) -> BackupTokens? {
        let folder = BackupFolder(from)
        guard let checksum = try folder.manifest().tokensChecksum else {
            guard tokens else { return nil }
            throw KraftError(.badRequest, "tokens: the backup was made without --tokens")
        }
        guard tokens || verify else {
            complain("the backup's tokens aren't restored: --tokens takes them along")
            return nil
        }
        let saved = try BackupTokens(in: folder, checksum: checksum)
        options.tell("the file of tokens is sound: \(saved.count) tokens")
        return saved
    }

    private func restoreData() async throws {
        try RestoreMemory.checkOwn(forBackup: from, readsOneGroup: verify || !options.group.isEmpty)
        if verify {
            if try CompanionRestore(from, tell: options.tell).onlyContent == nil { _ = try read() }
            return
        }
        var others =
            options.group.isEmpty ? try CompanionRestore(from, tell: options.tell) : nil
        if let others, let content = others.onlyContent {
            var memory = RestoreMemory()
            try await memory.check(in: ClusterClient(options), beside: others)
            for step in try await others.steps(options, isDryRun: dryRun) where !dryRun {
                try await step(.opening)
            }
            return options.tell(
                "the \(content) \(dryRun ? "can be" : "are") restored")
        }
        var keys = try read()
        others?.shareDecisions(with: &keys.contents)
        let cluster = try await ClusterClient(options)
        guard cluster.otherKeyspace == nil else {
            throw KraftError(.conflict, "the cluster has no key-value store")
        }
        let known = Set(cluster.info.members.map(\.id))
        if let unknown = memberList?.first(where: { !known.contains($0) }) {
            throw KraftError(.conflict, "members: node \(unknown) is not in the cluster")
        }
        var only = try keys.groups(in: cluster.sharding)
        if !options.group.isEmpty {
            only = try options.chosen(
                from: only ?? cluster.sharding.names,
                keys.haveMoved ? "in the cluster" : "in the backup")
        }
        try await perform(keys, only: only, cluster, beside: others)
    }

    /// Reads and checks the key-value store's part of the backup, and prints a summary.
    private func read() throws(KraftError) -> BackupKeys {
        let folder = BackupFolder(from)
        let manifest = try folder.manifest()
        if let keyspace = manifest.keyspace {
            throw KraftError(
                .conflict,
                "the backup is of the keyspace \(keyspace), whose state machine only its own program has: call "
                    + "KraftMultiRaft.restore there")
        }
        var isEarly = false
        for item in manifest.groups { isEarly = try folder.check(item).isEarly }
        let keys = try BackupKeys(manifest, folder, isEarly: isEarly)
        let keyCount: Int = try keys.verify()
        options.tell(
            "the backup of cluster '\(manifest.clusterID)' is sound: \(manifest.groups.count) "
                + "groups, \(manifest.groups.reduce(0) { $0 + $1.bytes }) bytes, "
                + "\(keyCount) keys")
        if !keys.contents.isOneCut { complain("warning: \(BackupCommand.notOneCut)") }
        if keys.haveMoved, let gap = keys.contents.gap {
            complain("warning: the backup doesn't have all keys: \(gap)")
        }
        if case let count = keys.contents.openTransactionCount, count > 0 {
            options.tell("\(count) transactions were open: those that were committed take effect")
        }
        return keys
    }

    private func perform(
        _ keys: BackupKeys, only: [String]?, _ cluster: ClusterClient,
        beside others: CompanionRestore?
    ) async throws {
        var restore = ClusterRestore(
            keys.contents, into: HTTPBackupNodes(cluster), only: only,
            timeout: .milliseconds(options.timeout))
        restore.dataToDelete =
            "its keys (kv scan lists them, and kv delete removes one"
            + (only == nil ? "; Redis' FLUSHALL removes all)" : ")")
        let groups = try await restore.check(mayCancel: !dryRun)
        let members = try await members(of: groups, cluster)
        var memory = RestoreMemory()
        try await restore.rehearse(for: groups) { (group, load) throws(KraftError) in
            let keyCount: Int = load.machine?.keyCount ?? 0
            let name = group.mark.name.string
            memory.add(load.memoryBytes, on: (members[name]?.holders ?? []).map { NodeID($0) })
            if dryRun {
                let nodes = (members[name]?.nodes ?? []).map { "\($0)" }.joined(separator: ",")
                options.tell(
                    "\(name): \(keyCount) keys to node \(group.leader), "
                        + "then to all of \(nodes)")
            }
        }
        try await memory.check(
            in: cluster, beside: others,
            countsPresentData: only != nil && groups.allSatisfy(\.mark.isEmpty))
        let steps = try await others?.steps(options, isDryRun: dryRun) ?? []
        guard !dryRun else { return }
        // Change the members first, while the groups are empty and cheap to move.
        try await RestoredMembers.perform(Array(members.values), in: cluster)
        // Take all keyspaces through each phase together, so that none opens before all are loaded.
        for phase in steps.isEmpty ? [.opening] : RestorePhase.allCases {
            for step in steps { try await step(phase) }
            try await restore.run(upTo: phase)
        }
        if !steps.isEmpty {
            let contents: [String] = CompanionRestore.services.map(\.contentName)
            options.tell(
                "\(steps.count) keyspaces of \(contents.joined(separator: " and ")): restored")
        }
        for group in groups { options.tell("\(group.mark.name): restored") }
    }

    private func members(
        of groups: [LedGroup], _ cluster: ClusterClient
    ) async throws -> [String: RestoredMembers] {
        var members: [String: RestoredMembers] = [:]
        for (leader, led) in Dictionary(grouping: groups, by: \.leader) {
            let names = Set(led.map(\.mark.name.string))
            var found: [GroupInfo] = []
            if let client = cluster.direct[leader.rawValue] {
                found = try await client.send(.get, "/v1/groups").json([GroupInfo].self)
            } else {
                for name in names { found.append(try await cluster.group(name)) }
            }
            for group in found where names.contains(group.name) {
                members[group.name] = RestoredMembers(group, wanted: memberList, in: cluster.info)
            }
        }
        return members
    }
}
