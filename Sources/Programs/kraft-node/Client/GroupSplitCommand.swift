import ArgumentParser
import KraftBodies

/// `kraft-node group split`: splits a Raft group's keys in two. The cluster does this in the
/// background as a "plan", whose id the command prints.
struct GroupSplitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "split", abstract: "Divides a group's keys between it and a new group.",
        discussion: """
            The plan's id is printed. The new group serves its keys a moment later.

            With the routers range and prefix, the new group gets the key --at and all that follow. With \
            hash and consistent-hash it gets the keys whose hashes follow that of --at, which nobody can \
            foresee: leave --at out, and each group gets half of the data.
            """)

    @Argument(help: "The group's name.") var name: String
    @Option(help: "The new group's first key; the median if not said.") var at: String?
    @Option(name: .customLong("name"), help: "The new group's name; chosen if not said.")
    var newName: String?
    @Flag(help: "Split a group with linked keys although the cluster's upgrade isn't done.")
    var force: Bool = false
    @Flag(
        help: "Return when the new group serves its keys; --timeout is the time that it may take.")
    var wait = false
    @OptionGroup var options: ClientOptions

    func run() async throws {
        try await options.begin(
            GroupCommand.path(name) + "/split", SplitRequest(at: at, name: newName, force: force),
            isAwaited: wait
        )
    }
}
