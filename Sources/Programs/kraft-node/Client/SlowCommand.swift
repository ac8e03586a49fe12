import ArgumentParser
import Foundation
import KraftServer

/// `kraft-node slow`: prints the cluster's slowest recent requests, and where their time went.
struct SlowCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "slow",
        abstract: "Lists the slowest recent requests, and where their time went.",
        discussion: "The node asks all others that it hears. It needs no quorum.")

    @OptionGroup var options: ClientOptions

    func run() async throws {
        let answer = try await options.client.send(.get, "/v1/cluster/slow")
        let list: SlowRequestList = try answer.json(SlowRequestList.self)
        var table: TextTable = TextTable(
            "time", "node", "request", "group", "outcome", "attempts", "ms", "phases (ms)", "trace")
        for item in list.requests {
            let phases: [String] = item.phases.filter { $0.ms >= item.durationMs / 100 }.map {
                phase in
                let node: UInt32? = phase.name == "remote" ? item.remoteNode : nil
                return
                    "\(node.map { "remote (node \($0))" } ?? phase.name): \(String(format: "%.1f", phase.ms))"
            }
            table.add(
                Date(timeIntervalSince1970: Double(item.unixMs) / 1_000).ISO8601Format(),
                "\(item.node)",
                item.request ?? item.operation, item.group ?? "-", item.outcome, "\(item.attempts)",
                String(format: "%.1f", item.durationMs), phases.joined(separator: ", "),
                item.traceId ?? "-")
        }
        let gaps: [String] = list.silentNodes.map {
            "node \($0) hasn't answered, so its requests are missing"
        }
        options.show(
            answer,
            lines: (list.requests.isEmpty ? ["no slow request is known"] : table.lines) + gaps)
    }
}
