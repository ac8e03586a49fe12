import ArgumentParser
import KraftBodies

/// `kraft-node group replication`: sets a Raft group's replication factor. The cluster adds or
/// removes replicas in the background as a "plan", whose id the command prints.
struct GroupReplicationCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replication", abstract: "Sets how many replicas a group has.",
        discussion: "The plan's id is printed. Not for clusters with --placement manual.")

    @Argument(help: "The group's name.") var name: String
    @Option(help: "How many replicas, 1 to 8.") var copies: Int
    @Flag(help: "Return when it has them; --timeout is the time that it may take.")
    var wait = false
    @OptionGroup var options: ClientOptions

    func run() async throws {
        try await options.begin(
            GroupCommand.path(name) + "/replication", ReplicationRequest(copies: copies),
            isAwaited: wait)
    }
}
