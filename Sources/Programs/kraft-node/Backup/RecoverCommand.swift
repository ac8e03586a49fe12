import ArgumentParser
import Foundation
import KraftBodies
import KraftMultiRaft

/// `kraft-node recover`: revives groups that have lost their majority for good, by making this node
/// their only member. Acknowledged writes may be lost. It works on the data folder of a stopped
/// node. `LostQuorum` does the work, and this command validates the flags and prints the plan.
/// With `--snapshots` it works on running nodes instead: see `VolumeRecovery`.
struct RecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract:
            "Revives groups that have lost their majority, restored volumes, or the directory.",
        discussion: """
            With --snapshots, it makes one cluster of the running nodes in --url, whose volumes were \
            restored from snapshots or copied from another cluster. Each group continues from its \
            newest replica, and all other nodes must be in --lost. If it is interrupted, run it again.

            With --directory, the running nodes rebuild the cluster's directory after most or all of its \
            replicas were lost. Silent nodes on which it may still work must be in --lost, and are \
            expelled from the cluster with their replicas.

            With --data-dir, it makes one node the only member of groups that have lost their majority. \
            The node must not run. First --inspect on each node that is left: the one with the \
            greatest last term, then last index, knows most. Then --dry-run with --lost there, which \
            says what may be lost; then without --dry-run. The lost nodes leave the cluster with it; \
            their folders must not be used again. On other nodes that are left, --forget removes \
            the replica that doesn't count any more; then they can be added to the group again.

            Writes that the lost nodes acknowledged and this one never got are gone. Copy the data \
            folder before. Exit codes: 0 fine, 64 usage, or a node runs, 66 no log there, 70 a group \
            can't be recovered, 74 the disk.
            """)

    @Option(help: "The data folder of this node.") var dataDir: String?
    @Flag(help: "Make one cluster of running nodes on restored or copied volumes.")
    var snapshots: Bool = false
    @Flag(help: "Rebuild the lost directory, through a running node in --url.")
    var directory: Bool = false
    @Option(help: "With --snapshots: the HTTP ports of all nodes, as host:port,…") var url:
        NodeList?
    @Option(help: "With --snapshots: how long each step may take: milliseconds, or 30s, 2m.")
    var timeout: Int = 600_000
    @Flag(help: "With --snapshots: go on without groups whose data no listed node has.")
    var acceptLoss: Bool = false
    @OptionGroup var access: CredentialOptions
    @Option(help: "A group. May be repeated.") var group: [String] = []
    @Flag(help: "All groups on this node that have lost their majority.") var all = false
    @Option(help: "Nodes that will never come back with their data: 1,2.") var lost: String?
    @Flag(help: "Only show the state of this node's replicas.") var inspect = false
    @Flag(help: "Show what would be done and what may be lost, and change nothing.")
    var dryRun = false
    @Flag(help: "Remove this node's replicas of the groups, which were recovered elsewhere.")
    var forget = false
    @Flag(help: "Also accept damaged replicas, which may lack entries that they acknowledged.")
    var acceptDamage = false
    @Flag(help: "Print the replicas as JSON, as they were before; all else goes to standard error.")
    var json = false

    private func tell(_ line: String) { if json { complain(line) } else { say(line) } }

    private var options: ClusterOptions {
        var options = ClusterOptions()
        (options.url, options.json, options.group) = (url, json, [])
        (options.timeout, options.access) = (timeout, access)
        return options
    }

    func validate() throws {
        if directory {
            guard !snapshots, dataDir == nil, group.isEmpty, !all, !inspect, !dryRun,
                !forget, !acceptDamage, !acceptLoss
            else {
                throw ValidationError(
                    "--directory takes no options about folders or groups, and has no dry run")
            }
            guard lost == nil || lostNodes != nil else {
                throw ValidationError("lost: list the nodes that are permanently lost, such as 1,2")
            }
            return try options.validate()
        }
        if snapshots {
            // KRAFT_URL doesn't count, because it may name only some nodes, or the originals.
            guard url?.urls.isEmpty == false else {
                throw ValidationError("--snapshots needs all nodes in --url")
            }
            guard dataDir == nil, group.isEmpty, !all, !inspect, !forget, !acceptDamage
            else { throw ValidationError("--snapshots takes no options about folders or groups") }
            guard lost == nil || lostNodes != nil else {
                throw ValidationError("lost: list the nodes that aren't in --url, such as 4,5")
            }
            return try options.validate()
        }
        guard dataDir != nil, url == nil, !acceptLoss else {
            throw ValidationError("give --data-dir, or --snapshots with --url, or --directory")
        }
        guard !(inspect && forget), !(inspect && dryRun) else {
            throw ValidationError("--inspect can't be combined with other options")
        }
        if inspect { return }
        guard all != !group.isEmpty else { throw ValidationError("give --group, or --all") }
        if forget {
            guard lost == nil, !all else {
                throw ValidationError("--forget needs --group, and no --lost")
            }
            return
        }
        guard lostNodes?.isEmpty == false else {
            throw ValidationError("lost: list the nodes that are permanently lost, such as 1,2")
        }
    }

    private var lostNodes: [NodeID]? {
        let parts = (lost ?? "").split(separator: ",", omittingEmptySubsequences: false)
        let nodes = parts.compactMap { UInt32($0) }.filter { $0 > 0 }
        return nodes.count == parts.count ? nodes.map { NodeID($0) } : nil
    }

    func run() async throws {
        if let dataDir { return try run(on: dataDir) }
        if directory { return try await rebuildDirectory() }
        do {
            try await VolumeRecovery(options, lost: lostNodes ?? [], acceptsLoss: acceptLoss).run(
                isDry: dryRun)
        } catch let error as KraftError {
            complain(error.message)
            throw error.code == .unavailable ? NodeExit.unreachable : NodeExit.internalError
        }
    }

    private func rebuildDirectory() async throws {
        var client = ClientOptions()
        (client.url, client.givenTimeout, client.json) = (url, timeout, json)
        (client.access, client.detailedExitCodes) = (access, false)
        let info: RebuildInfo = try await client.client.post(
            "/v1/cluster/rebuild-directory", RebuildRequest(lost: lostNodes)
        )
        .json(RebuildInfo.self)
        let advice: String =
            "no node remembered its settings: set the policy, homes and numbers of copies again"
        client.show(
            info.json, lines: ["the directory is rebuilt"] + (info.settingsKept ? [] : [advice]))
    }

    private func run(on dataDir: String) throws {
        do throws(KraftError) {
            // Changing the log converts a folder of an older format, so first record what that
            // format implies.
            if !inspect, !dryRun { try NodeRecordFile(directory: dataDir).migrate() }
            let quorum = try LostQuorum(dataDir, onlyReads: inspect || dryRun)
            if json { say(json: RecoverText.json(quorum)) }
            if inspect {
                for line in RecoverText.inspection(quorum) where !json { say(line) }
            } else if forget {
                try forgetGroups(quorum)
            } else {
                try recover(quorum, lostNodes ?? [])
            }
        } catch {
            complain(error.message)
            throw RecoverCommand.exit(error)
        }
    }

    private func names(_ quorum: LostQuorum) throws(KraftError) -> [GroupName] {
        var names: [GroupName] = []
        for text in group {
            guard let name = GroupName(text) else {
                throw KraftError(.badRequest, "group: '\(text)' isn't a valid group name")
            }
            guard quorum.groups.contains(where: { $0.name == name }) else {
                throw KraftError(.badRequest, "\(name): no such group on node \(quorum.node)")
            }
            if !names.contains(name) { names.append(name) }
        }
        return names
    }

    private func forgetGroups(_ quorum: LostQuorum) throws(KraftError) {
        let names = try names(quorum)
        if !dryRun { try quorum.forget(names) }
        for name in names {
            tell("\(name): \(dryRun ? "would be" : "is") forgotten on node \(quorum.node)")
        }
    }

    private func recover(_ quorum: LostQuorum, _ lost: [NodeID]) throws(KraftError) {
        var losses: [QuorumLoss] = []
        for name in all ? quorum.groups.map(\.name) : try names(quorum) {
            let loss = try quorum.loss(of: name, lost: lost, acceptsDamage: acceptDamage)
            losses.append(loss)
            for line in RecoverText.plan(loss) { tell(line) }
        }
        let possible = losses.filter { $0.blockingReason == nil }
        // If groups were named, all of them must be recoverable.
        guard !possible.isEmpty, all || possible.count == losses.count else {
            throw KraftError(.conflict, "nothing was changed: see above")
        }
        guard !dryRun else {
            tell("dry run: nothing was changed")
            return
        }
        try quorum.recover(possible.map(\.name), lost: lost, acceptsDamage: acceptDamage) {
            recovered in
            tell(
                "\(recovered.name): recovered; node \(quorum.node) is its only member, it ends with "
                    + "\(recovered.last.index) of term \(recovered.last.term)")
        }
        let additions: [String] = lost.map { "'kraft-node member add \($0) --timeout 10m'" }
        tell(
            "start node \(quorum.node), then the lost nodes on empty folders, with their usual "
                + "--peers or with --join. With --placement manual, "
                + "also add them to the groups: " + additions.joined(separator: ", "))
        tell("if groups were ever split or merged, then run 'kraft-node reassign'")
    }

    static func exit(_ error: KraftError) -> ExitCode {
        switch error.code {
        case .notFound: LogCommand.noInput
        case .unavailable, .badRequest: NodeExit.usage
        case .storage: NodeExit.storage
        default: NodeExit.internalError
        }
    }
}

/// The output of `recover`.
enum RecoverText {
    static func inspection(_ quorum: LostQuorum) -> [String] {
        var table = TextTable(
            "group", "members", "last term", "last index", "known", "term", "state")
        for group in quorum.groups {
            let loss = QuorumLoss(of: group, on: quorum.node, lost: [])
            table.add(
                group.name.string, members(loss.members), "\(loss.last.term)",
                "\(loss.last.index)", "\(loss.known)", "\(loss.term)", state(group))
        }
        return ["node \(quorum.node)"] + table.lines
    }

    static func json(_ quorum: LostQuorum) -> JSON {
        let groups: [JSON] = quorum.groups.map { group in
            let loss = QuorumLoss(of: group, on: quorum.node, lost: [])
            return [
                "name": .string(group.name.string),
                "members": .array(loss.members.map { .node($0.node) }),
                "last_term": .unsigned(loss.last.term.rawValue),
                "last_index": .unsigned(loss.last.index.rawValue),
                "known": .unsigned(loss.known.rawValue), "term": .unsigned(loss.term.rawValue),
                "state": .string(state(group)),
            ]
        }
        return ["node": .node(quorum.node), "groups": .array(groups)]
    }

    private static func state(_ group: LogReport.Group) -> String {
        if group.isWitness { return "witness" }
        return group.isDamaged ? "damaged" : "sound"
    }

    private static func members(_ members: [GroupStatus.Member]) -> String {
        members.map { $0.kind == .voter ? "\($0.node)" : "\($0.node):\($0.kind)" }
            .joined(separator: ",")
    }

    private static func list(_ nodes: [NodeID]) -> String {
        nodes.map { "\($0)" }.joined(separator: ",")
    }

    /// What is known, what may be lost, and what else has to be done.
    static func plan(_ loss: QuorumLoss) -> [String] {
        var lines = ["\(loss.name): members \(members(loss.members))"]
        if let blockingReason = loss.blockingReason {
            return lines + ["  can't be recovered: \(blockingReason)"]
        }
        lines.append(
            "  node \(loss.node)'s log ends with \(loss.last.index) of term \(loss.last.term)")
        lines.append("  up to \(loss.known) all is known to have been committed")
        if loss.last.index > loss.known {
            lines.append(
                "  \(loss.known.next) to \(loss.last.index): kept and taken for committed, also what "
                    + "nobody was told of")
        }
        lines.append(
            "  lost: whatever nodes \(list(loss.lost)) acknowledged beyond \(loss.last.index)")
        if loss.term > loss.last.term {
            lines.append(
                "  there was an election in term \(loss.term) that left no entries here: its leader "
                    + "may have acknowledged writes")
        }
        if loss.isDamaged {
            lines.append("  DAMAGED: entries that this node had acknowledged may be gone, too")
        }
        if !loss.survivors.isEmpty {
            lines.append(
                "  nodes \(list(loss.survivors)) are left, too: go on only if none of them has a "
                    + "greater last term, or the same and a greater last index (recover --inspect); "
                    + "then 'recover --forget' there")
        }
        return lines
    }
}
