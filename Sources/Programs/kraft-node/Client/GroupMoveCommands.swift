import ArgumentParser
import KraftBodies

/// `kraft-node group merge`: moves all keys of one Raft group into another group. The cluster does
/// this in the background as a "plan", whose id the command prints.
struct GroupMergeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "merge", abstract: "Makes a group take over all keys of another one.",
        discussion: """
            The plan's id is printed. The other group is removed. With --placement manual it stays, without \
            keys; order the merge again if the node that was asked ends meanwhile: what has moved stays moved.
            """)

    @Argument(help: "The group that gets the keys.") var name: String
    @Option(name: .customLong("with"), help: "The group that gives its keys.") var other: String
    @Flag(help: "Return when all keys have moved; --timeout is the time that it may take.")
    var wait = false
    @OptionGroup var options: ClientOptions

    func run() async throws {
        try await options.begin(
            GroupCommand.path(name) + "/merge", MergeRequest(with: other), isAwaited: wait)
    }
}

/// `kraft-node group move`: like `merge`, but for a range of the group's keys.
struct GroupMoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move", abstract: "Moves a range of a group's keys to another group.",
        discussion: "The plan's id is printed. For routers that keep keys in order.")

    @Argument(help: "The group that gives the keys.") var name: String
    @Option(help: "The group that gets them.") var to: String
    @Option(help: "The first key; the group's first one if not said.") var start: String?
    @Option(help: "The key behind the last one; all to the end if not said.") var end: String?
    @Flag(help: "Return when all keys have moved; --timeout is the time that it may take.")
    var wait = false
    @OptionGroup var options: ClientOptions

    func run() async throws {
        try await options.begin(
            GroupCommand.path(name) + "/move", MoveRequest(start: start, end: end, to: to),
            isAwaited: wait)
    }
}
