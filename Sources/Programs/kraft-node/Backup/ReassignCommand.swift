import ArgumentParser
import KraftBodies
import KraftMultiRaft

/// `kraft-node reassign`: repairs the ownership of keys after `kraft-node recover`. A recovered
/// replica may have missed a split or a move, which leaves keys with no group or with two. The
/// library computes each group's change from the leaders' reports, and this command executes and
/// prints the changes.
struct ReassignCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reassign",
        abstract: "Gives each key exactly one group again, after 'recover'.",
        discussion: """
            A survivor that lacks a split or a move leaves keys with no group, or with two. Keys \
            without a group get one, and are empty there. Of two groups, the one that got the keys \
            last keeps them, and the other deletes its copy. All nodes must run, and all groups must \
            have leaders. If the command is interrupted, run it again.
            """)

    @Option(name: [.long, .customLong("node")], help: NodeList.help) var url: NodeList?
    @Flag(help: "Print one JSON object; all else goes to standard error.") var json = false
    @Option(help: "How long each group may take: milliseconds, or 30s, 2m.") var timeout = 600_000
    @OptionGroup var access: CredentialOptions
    @Option(help: "The keyspace. (default: that of the keys, or the only one)")
    var keyspace: String?
    @Flag(help: "Show what would be done, and change nothing.") var dryRun = false

    /// Without `--group`, because all groups of the keyspace take part.
    private var options: ClusterOptions {
        var options = ClusterOptions()
        options.url = url
        options.json = json
        options.group = []
        options.timeout = timeout
        options.access = access
        return options
    }

    func validate() throws { try options.validate() }

    func run() async throws {
        try await options.namingUnaskedNodes {
            do { try await reassign() } catch let error as KraftError {
                complain(error.message)
                throw BackupCommand.exit(error)
            }
        }
    }

    /// Prints each change, and returns the names of the groups whose keys change.
    static func reassign(_ keyspace: String?, _ options: ClusterOptions, dryRun: Bool) async throws
        -> [JSON]
    {
        let cluster = try await ClusterClient(options, keyspace: keyspace)
        let (nodes, timeout) = (HTTPBackupNodes(cluster), Duration.milliseconds(options.timeout))
        let reached = await nodes.all().map(\.rawValue)
        for member in cluster.info.members
        where member.status != "left" && !reached.contains(member.id) {
            throw KraftError(.unavailable, "node \(member.id) can't be asked, and may own any key")
        }
        var changed: [JSON] = []
        for (change, leader) in try await nodes.reassignment(timeout: timeout) {
            if !dryRun { try await nodes.execute(change, on: leader, timeout: timeout) }
            if change.before != change.after || !change.deleted.isEmpty {
                changed.append(.string(change.group.string))
            }
            if !change.takenBack.isEmpty {
                options.tell(
                    "\(change.group) takes back the keys \(change.takenBack), whose receiver is lost"
                )
            }
            let gained = change.after.subtracting(change.before).subtracting(change.takenBack)
            if !gained.isEmpty {
                options.tell("\(change.group) takes the keys \(gained), whose data is lost")
            }
            if !change.deleted.isEmpty {
                options.tell("\(change.group) deletes its older copy of the keys \(change.deleted)")
            }
        }
        return changed
    }

    private func reassign() async throws {
        let changed: [JSON] = try await ReassignCommand.reassign(keyspace, options, dryRun: dryRun)
        if changed.isEmpty {
            options.tell("nothing to reassign: each key has one group already")
        } else {
            options.tell(dryRun ? "dry run: nothing was changed" : "each key has one group")
        }
        if options.json { say(json: ["groups": .array(changed), "reassigned": .bool(!dryRun)]) }
    }
}
