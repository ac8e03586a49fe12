import ArgumentParser
import Foundation
import KraftHarness
import KraftKeyValueService

/// The validated options of `kraft-node demo`.
struct DemoOptions: Sendable {
    var nodes: Int
    var groups: Int
    var dataDirectory: String?
    var seconds: Int
    var keepsRunning = false

    /// Whether the demo goes on after the failover, and lets a node join, a group split and a node
    /// leave. Larger clusters would need minutes to move their replicas. With a kept data folder
    /// the user may start the same nodes again, so no node may leave.
    var hasSecondAct: Bool { nodes <= 5 && groups <= 64 && dataDirectory == nil }
}

/// `kraft-node demo`: runs `Demo` or `Resize` on a cluster of local processes. `Remains` kills the
/// processes however the demo ends. The nodes' data is kept if the demo fails.
struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Starts a cluster, kills a node under load, proves that no write was lost.",
        discussion: """
            Runs real node processes on loopback ports, writes through their Redis ports, kills \
            the node that leads most groups with SIGKILL and starts it again. Then the cluster \
            arranges itself: another node joins and gets its share, the largest group is split, and \
            the node that was killed gives its replicas away and leaves. Half of the writes add one \
            to a counter, so each answer shows whether all earlier ones were kept. At the end all \
            keys are read back, and the digests of all replicas are compared. Up to 64 groups, a queue and a \
            vector search are tried too. Ends with 0, or says \
            what was lost, leaves the nodes' data and ends with 70. Ctrl-C ends it and all its processes.

            With --data-dir, more than 5 nodes or more than 64 groups, no node joins or leaves.

            --resize shows something else: as many nodes as there are join, get their share of replicas \
            and leaders, and leave again, while clients write at a steady rate. A table shows how long \
            that took, how much data was moved in snapshots, and how long writes took, counted from when \
            they were due. Then all keys are read back.
            """)

    @Option(help: "Number of nodes, from 3 to 15.") var nodes = 3
    @Option(help: "Number of groups, from 1 to 10,000. (default: 8; 200 with --resize)")
    var groups: Int?
    @Option(
        help: "Where the nodes keep their data. (default: a folder that only a failed demo leaves)")
    var dataDir: String?
    @Option(
        name: .customLong("for"),
        help: "How many seconds to write before the next node joins, from 1.")
    var seconds = 10
    @Flag(help: "Double the cluster and halve it again, and print what that costs.")
    var resize = false
    @Flag(help: "Leave the cluster running at the end, for a look at its admin page.")
    var keepRunning = false

    func validate() throws {
        guard (3...15).contains(nodes) else { throw ValidationError("nodes: must be 3 to 15") }
        guard (1...BootstrapRouting.groupLimit).contains(groups ?? 1) else {
            throw ValidationError("groups: must be 1 to \(BootstrapRouting.groupLimit)")
        }
        guard (1...86_400).contains(seconds) else {
            throw ValidationError("for: must be 1 to 86400 seconds")
        }
        guard !resize || dataDir == nil else {
            throw ValidationError("resize: nodes leave, so their data can't be kept in --data-dir")
        }
    }

    func run() async throws {
        let options = DemoOptions(
            nodes: nodes, groups: groups ?? (resize ? 200 : 8), dataDirectory: dataDir,
            seconds: seconds, keepsRunning: keepRunning)
        let screen = DemoScreen(terminal: .ofStandardOutput)
        var isClean = false
        var remains: Remains?
        do {
            let made = try dataDir.map(Remains.init(keeping:)) ?? Remains("kraft-demo")
            remains = made
            made.endOnSignals {
                screen.close()
                output("\ninterrupted; nothing was left running\n".utf8)
            }
            isClean =
                try await resize
                ? Resize(options: options, screen, made).run()
                : Demo(options: options, screen).run(made)
        } catch {
            screen.clear()
            complain("the demo failed: \(error)")
        }
        remains?.end(keepsData: !isClean)
        screen.close()
        guard !isClean else { return }
        if let remains { complain("the nodes' data and logs are in \(remains.folder)") }
        throw NodeExit.internalError
    }
}
