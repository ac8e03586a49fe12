import ArgumentParser

/// `kraft-bench directory`: what the directory's leader spends in clusters of several sizes.
struct DirectorySizeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "directory",
        abstract:
            "Measures the directory's leader among modelled nodes: when idle, for one change, and after its election.",
        discussion:
            "The directory, its scheduler and the node agents are real. No Raft group, network or disk runs."
    )

    @Option(help: "Numbers of nodes.") var nodes = CountList([10, 100, 300])
    @Option(help: "Numbers of groups, with three replicas each.") var groups = CountList([
        1_000, 100_000,
    ])
    @Flag(help: "Print JSON instead of a table.") var json: Bool = false

    func validate() throws {
        try require("--nodes", nodes, 3...1_000)
        try require("--groups", groups, 100...1_000_000)
    }

    func run() async throws {
        let rows: [DirectoryRun.Result] = try nodes.counts.flatMap { nodeCount in
            try groups.counts.map {
                try DirectoryRun(nodeCount: nodeCount, groupCount: $0).measure()
            }
        }
        let head: [String] = [
            "nodes", "groups", "idle CPU/s", "received/s", "sent/s", "CPU for one split",
            "CPU after an election",
        ]
        let lines: [[String]] = rows.map {
            [
                "\($0.nodeCount)", Report.count(Double($0.groupCount)),
                Report.time($0.idle.microseconds), Report.bytes($0.idle.receivedBytes),
                Report.bytes($0.idle.sentBytes), Report.time($0.change.microseconds),
                Report.time($0.election.microseconds),
            ]
        }
        print(try json ? Report.json(rows) : Report.columns(head, lines))
    }
}
