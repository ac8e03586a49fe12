import ArgumentParser
import Foundation
import KraftBodies
import KraftHTTPClient
import KraftKeyValueService
import KraftLoop
import KraftMultiRaft
import KraftServer

/// `kraft-node backup`: downloads the state of a running cluster's groups into a folder.
///
/// It normally takes a "cut": a state that all groups had at the same moment, which `ClusterBackup`
/// coordinates. With `--group`, it downloads each group from
/// its leader separately. The manifest is written last, and marks the backup as complete.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Writes the whole state of groups to a folder.",
        discussion: """
            The backup holds the state that all groups had at one moment while the command ran. One \
            file a group, all checked as they come, and last a manifest: a folder without one is no \
            backup. With --group, each group is taken at another moment. --to - writes one group's \
            file to standard output.
            """)

    @OptionGroup var options: ClusterOptions
    @Option(help: "A new or empty folder. Use - for standard output, with one --group.")
    var to: String
    @Option(help: "The keyspace to back up. (default: those of all services, or the only one)")
    var keyspace: String?
    @Flag(help: "Also back up the tokens. Needs a token of the admin token file.")
    var tokens = false
    @Option(help: "Leave out the keyspace of a collection that can't be read. May be repeated.")
    var without: [String] = []

    func validate() throws {
        guard to != "-" || options.group.count == 1 else {
            throw ValidationError("to: - needs exactly one --group")
        }
        guard to != "-" || !tokens else { throw ValidationError("tokens: --to must be a folder") }
        for name in without
        where !CompanionRestore.services.contains(where: { $0.mayLeaveOut(name) }) {
            throw ValidationError(
                "without: \(name) isn't the keyspace of a collection, such as kraft-vectors-1")
        }
    }

    func run() async throws { try await options.namingUnaskedNodes(backUpWithProgress) }

    private func backUpWithProgress() async throws {
        guard to != "-" else { return try await backUp() }
        try await ProgressLine.showing(
            { [to] in "\(Words.size(BackupCommand.size(of: to))) written" }, backUpWithFailover)
    }

    /// Begins again if a backup fails and another of the given nodes is now the first that is ready.
    /// A failed attempt removes its files, so a backup never mixes two attempts.
    private func backUpWithFailover() async throws {
        var used: String? = try await options.firstReadyURL()
        for _ in try options.nodes.dropFirst() {
            do { return try await backUp() } catch let exit as ExitCode {
                guard exit == NodeExit.unreachable, let next = try await options.firstReadyURL(),
                    next != used
                else { throw exit }
                complain("the backup begins again through \(next)")
                used = next
            }
        }
        try await backUp()
    }

    private static func size(of folder: String) -> UInt64 {
        ((try? FileManager.default.subpathsOfDirectory(atPath: folder)) ?? []).reduce(0) {
            $0
                + ((try? FileManager.default.attributesOfItem(atPath: "\(folder)/\($1)"))?[.size]
                    as? UInt64 ?? 0)
        }
    }

    private func backUp() async throws {
        do {
            let begun = BackupCommand.unixMilliseconds
            let cluster = try await ClusterClient(options, keyspace: keyspace)
            if keyspace == nil, cluster.otherKeyspace != nil, let all = cluster.sharding.keyspaces,
                all.count > 1
            {
                throw KraftError(
                    .badRequest, "keyspace: say which one: \(all.joined(separator: ", "))")
            }
            let names = try options.chosen(from: cluster.sharding.names, "in the cluster")
            if to == "-" {
                let download = BackupDownload(cluster: cluster, group: names[0])
                // Bytes that were written can't be taken back, so there is only one attempt.
                try await BackupDownload.repeating(names[0], attemptLimit: 1) {
                    _ = try await download.run { part in output(part) }
                }
                return
            }
            var saved: BackupTokens?
            if tokens {
                saved = try await BackupTokens(of: cluster.entry)
            } else if await BackupTokens.exist(on: cluster.entry) {
                complain("the cluster's tokens aren't backed up: --tokens takes them along")
            }
            let folder = BackupFolder(to)
            let unfinished = try UnfinishedBackup(to)
            var isWhole: Bool = false
            defer { if !isWhole { unfinished.abandon() } }
            var items: [BackupManifest.Item] = []
            var companions: [String] = []
            if options.group.isEmpty {
                do {
                    (items, companions) = try await takeCut(
                        of: cluster, into: unfinished, begun: begun)
                } catch {
                    await offerToLeaveOut(in: cluster, after: error)
                    throw error
                }
            } else {
                if names.count > 1 { complain("warning: with --group, \(BackupCommand.notOneCut)") }
                for name in names { items.append(try await back(up: name, cluster, into: folder)) }
            }
            try finish(
                folder, with: items, of: cluster, begun: begun, companions: companions, saved: saved
            )
            isWhole = true
            try unfinished.finish(keyspaces: companions)
            if let saved { options.tell("tokens: \(saved.count)") }
            options.tell(
                "\(items.count) groups\(companions.map { ", \($0)" }.joined()) are in \(to)")
            guard options.json else { return }
            say(json: [
                "to": .string(to), "groups": try JSON(encoding: items),
                "keyspaces": .array(companions.map(JSON.string)),
            ])
        } catch let error as KraftError {
            complain(error.message)
            throw BackupCommand.exit(error)
        }
    }

    private func offerToLeaveOut(in cluster: ClusterClient, after error: any Error) async {
        guard keyspace == nil, (error as? KraftError)?.code != .storage,
            await cluster.groups().contains(where: { $0.keyspace?.hasPrefix("kraft-") == true })
        else { return }
        for service in CompanionRestore.services {
            for (name, owner) in await service.unreadable(in: BackupCluster(cluster, options))
            where !without.contains(name) {
                complain(
                    "\(owner) can't be read, so nothing is backed up. --without \(name) backs up all else"
                )
            }
        }
    }

    /// Backs up the main keyspace and its "companions" in one cut. The companions are the keyspaces
    /// of the other services, such as queues. Each gets a subfolder with its own manifest.
    private func takeCut(
        of cluster: ClusterClient, into unfinished: UnfinishedBackup, begun: Int64
    ) async throws -> (items: [BackupManifest.Item], companions: [String]) {
        func companions(warns: Bool = false) async throws -> [String] {
            guard keyspace == nil, cluster.otherKeyspace == nil else { return [] }
            // A node may lack some keyspaces, and all nodes that hold a keyspace may be down. So
            // ask every node, and the services too.
            let held = await cluster.groups().compactMap(\.keyspace)
            var names = try await Set(held + (cluster.entry.sharding(of: nil).keyspaces ?? []))
            // These lists leave out the groups of a node that is slow or down.
            for name in NodeRunner.services(nil).filter({ $0 is any BackupParticipant }).compactMap(
                \.keyspaces.first)
            where !names.contains(name) {
                let search = KeyspaceSearch(cluster: cluster, keyspace: name, warns: warns)
                if try await search.findsGroups() { names.insert(name) }
            }
            for service in CompanionRestore.services {
                names.formUnion(
                    try await service.keyspaces(beyond: names, in: BackupCluster(cluster, options)))
            }
            return names.filter { $0.hasPrefix("kraft-") && !without.contains($0) }.sorted()
        }
        for name in without { complain("warning: the backup leaves \(name) out") }
        let names = try await companions(warns: true)
        var (clients, parts): (_, [ClusterBackup.Part]) = (
            [cluster], [(HTTPBackupNodes(cluster), BackupFolder(to))]
        )
        for name in names {
            let client: ClusterClient = try await cluster.with(keyspace: name)
            clients.append(client)
            parts.append((HTTPBackupNodes(client), try unfinished.folder(of: name)))
        }
        let items = try await ClusterBackup(parts, timeout: .milliseconds(options.timeout)).run()
            .map { $0.map(BackupManifest.Item.init) }
        for item in items.joined() { report(item) }
        if let added = try await companions().first(where: { !names.contains($0) }) {
            throw KraftError(
                .unavailable,
                "the keyspace \(added) was made meanwhile. Run the command again")
        }
        for index in parts.indices.dropFirst() {
            try finish(
                BackupFolder("\(to)/\(names[index - 1])"), with: items[index], of: clients[index],
                begun: begun,
                companions: [])
        }
        return (items[0], names)
    }

    /// Writes the manifest, which says that a backup is whole.
    private func finish(
        _ folder: BackupFolder, with items: [BackupManifest.Item], of cluster: ClusterClient,
        begun: Int64,
        companions: [String], saved: BackupTokens? = nil
    ) throws {
        var manifest = BackupManifest(
            clusterID: cluster.info.clusterId, begunUnixMilliseconds: begun,
            endedUnixMilliseconds: BackupCommand.unixMilliseconds,
            router: cluster.sharding.bootstrap?.name ?? cluster.sharding.router,
            routedGroups: cluster.sharding.names, groups: items)
        (manifest.keyspace, manifest.companions) = (
            cluster.otherKeyspace, companions.isEmpty ? nil : companions
        )
        manifest.tokensChecksum = try saved?.write(into: folder)
        var draft = try folder.begin(BackupManifest.fileName)
        try draft.append(try manifest.encoded())
        try draft.finish()
    }

    static let notOneCut =
        "the backup isn't one cut. It holds each group at another moment, and may have a write "
        + "without an earlier one, or half a transaction"

    private func report(_ item: BackupManifest.Item) {
        options.tell("\(item.name): up to \(item.index), \(item.bytes) bytes")
    }

    private func back(
        up name: String, _ cluster: ClusterClient, into folder: BackupFolder
    ) async throws -> BackupManifest.Item {
        let item = try await BackupDownload.repeating(name) {
            () async throws -> BackupManifest.Item in
            var draft = try folder.begin(BackupManifest.Item.fileName(of: name))
            let download = BackupDownload(cluster: cluster, group: name)
            let facts = try await download.run { part in
                try draft.append(part)
            }
            try draft.finish()
            return BackupManifest.Item(facts)
        }
        report(item)
        return item
    }

    static var unixMilliseconds: Int64 { Int64(Date().timeIntervalSince1970 * 1_000) }

    static func exit(_ error: KraftError) -> ExitCode {
        switch error.code {
        case .badRequest, .conflict, .notFound, .tooLarge: NodeExit.usage
        case .storage: NodeExit.storage
        default: NodeExit.unreachable
        }
    }
}

/// Downloads one group's backup: from its leader, or else through the address that was given.
struct BackupDownload {
    struct Failure: Error {
        var message: String
        /// Whether a retry may succeed.
        var isTransient: Bool
        var exit: ExitCode
    }

    let cluster: ClusterClient
    let group: String

    /// Repeats a download if necessary, perhaps from another leader. Each attempt begins anew.
    static func repeating<Result>(
        _ group: String, attemptLimit: Int = 5, _ attempt: () async throws -> Result
    ) async throws -> Result {
        var attempts = 0
        while true {
            attempts += 1
            do {
                return try await attempt()
            } catch let failure as Failure {
                complain("\(group): \(failure.message)")
                guard failure.isTransient, attempts < attemptLimit else { throw failure.exit }
                try await Task.sleep(for: .milliseconds(300))
            }
        }
    }

    /// Downloads the backup, passes its bytes to `sink`, and verifies them. Throws `Failure`, or
    /// the error of `sink`.
    @discardableResult
    @_optimize(none)  // The optimizer of Swift 6.3 crashes on this function.
    func run(_ sink: ([UInt8]) throws -> Void) async throws -> BackupFacts {
        let (leader, client) = try await cluster.leader(of: group)
        var check = BackupCheck()
        func receive(_ part: [UInt8]) throws {
            if let damage = part.withUnsafeBytes({ BackupDownload.add($0, to: &check) }) {
                throw BackupDownload.damageFailure(damage, client)
            }
            try sink(part)
        }
        // Any node with the group's data can stream it, but the one that is reached may have none.
        let parts: PartQueue? =
            cluster.direct[leader] == nil ? try? await request(client) : try await request(client)
        if let parts {
            try await read(parts, receive)
        } else {
            try await ForwardedDownload(cluster: cluster, group: group, leader: NodeID(leader)).run(
                receive)
        }
        do throws(SnapshotDecoder.Damage) {
            let facts = try check.finish()
            if facts.owner.name.string == group { return facts }
            throw SnapshotDecoder.Damage(offset: 0, reason: "it belongs to another group")
        } catch {
            throw BackupDownload.damageFailure(error, client)
        }
    }

    private func read(_ parts: PartQueue, _ receive: ([UInt8]) throws -> Void) async throws {
        let iterator = parts.makeAsyncIterator()
        while true {
            let part: [UInt8]?
            do {
                part = try await iterator.next()
            } catch {
                throw Failure(
                    message: "it was interrupted: \(error)", isTransient: true,
                    exit: NodeExit.unreachable)
            }
            guard let part else { return }
            try receive(part)
        }
    }

    private static func add(
        _ bytes: UnsafeRawBufferPointer, to check: inout BackupCheck
    ) -> SnapshotDecoder.Damage? {
        do throws(SnapshotDecoder.Damage) {
            try check.add(bytes)
            return nil
        } catch {
            return error
        }
    }

    private static func damageFailure(_ damage: SnapshotDecoder.Damage, _ client: NodeClient)
        -> Failure
    {
        Failure(
            message: "the data from \(client.url) is \(damage)", isTransient: true,
            exit: NodeExit.storage)
    }

    private func request(_ client: NodeClient) async throws -> PartQueue {
        let path = "\(GroupCommand.path(group))/backup?timeout_ms=\(client.timeoutMilliseconds)"
        let response: HTTPClientAnswer
        let parts: PartQueue
        do {
            (response, parts) = try await HTTPClient.shared.stream(
                HTTPClientRequest(.get, client.url + path, credentials: client.credentials),
                timeout: .milliseconds(client.timeoutMilliseconds + 2_000))
        } catch {
            throw Failure(
                message: "\(client.url) can't be reached: \(error)", isTransient: true,
                exit: NodeExit.unreachable)
        }
        guard response.status == 200 else {
            var answer: HTTPClientAnswer = response
            do { for try await part in parts { answer.body += part } } catch { answer.body = [] }
            let error = try? answer.json(ErrorInfo.self).error
            throw Failure(
                message: error.map { "\($0.code): \($0.message)" } ?? "status \(answer.status)",
                isTransient: [429, 503].contains(answer.status),
                exit: NodeClient.exit(status: answer.status))
        }
        return parts
    }
}
