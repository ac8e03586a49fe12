import ArgumentParser
import KraftBodies
import KraftMultiRaft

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

    @OptionGroup var options: ClusterOptions
    @Option(help: "The keyspace. (default: that of the keys, or the only one)")
    var keyspace: String?
    @Flag(help: "Show what would be done, and change nothing.") var dryRun = false

    func validate() throws {
        guard options.group.isEmpty else {
            throw ValidationError("group: all groups of the keyspace take part")
        }
    }

    func run() async throws {
        do { try await reassign() } catch let error as KraftError {
            complain(error.message)
            throw BackupCommand.exit(error)
        }
    }

    private func reassign() async throws {
        let cluster = try await ClusterClient(options, keyspace: keyspace)
        guard cluster.format >= .withGroupRules else {
            throw KraftError(
                .conflict,
                "this needs format \(FormatVersion.withGroupRules): start all nodes of the cluster "
                    + "with this version")
        }
        let (nodes, timeout) = (HTTPBackupNodes(cluster), Duration.milliseconds(options.timeout))
        let reached = await nodes.all().map(\.rawValue)
        for member in cluster.info.members
        where member.status != "left" && !reached.contains(member.id) {
            throw KraftError(.unavailable, "node \(member.id) can't be asked, and may own any key")
        }
        var changed: [JSON] = []
        for (change, leader) in try await nodes.reassignment(timeout: timeout) {
            if !dryRun { try await nodes.carryOut(change, on: leader, timeout: timeout) }
            if change.before != change.after { changed.append(.string(change.group.string)) }
            if case let gained = change.after.subtracting(change.before), !gained.isEmpty {
                options.tell("\(change.group) takes the keys \(gained), whose data is lost")
            }
            if case let lost = change.before.subtracting(change.after), !lost.isEmpty {
                options.tell("\(change.group) deletes its older copy of the keys \(lost)")
            }
        }
        options.tell(dryRun ? "dry run: nothing was changed" : "each key has one group")
        if options.json { say(json: ["groups": .array(changed), "reassigned": .bool(!dryRun)]) }
    }
}
