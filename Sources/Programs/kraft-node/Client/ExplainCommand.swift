import ArgumentParser
import Foundation
import KraftBodies

/// `kraft-node explain`: asks a node for its diagnosis of the cluster, a group, a key or a node. It
/// prints each finding with its remedy, and a table of the replicas if the answer has any.
struct ExplainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract:
            "Says why the cluster, a group, a key or a node isn't healthy, and what would help.",
        discussion: "The node asks all others that it hears. It needs no quorum.")

    @Option(help: "Only this group.") var group: String?
    @Option(help: "Only the group that owns this key.") var key: String?
    @Option(help: "The key's keyspace. (default: kv, or the first)") var keyspace: String?
    @Option(help: "Only this node.") var node: UInt32?
    @OptionGroup var options: ClientOptions

    func validate() throws {
        guard [group != nil, key != nil, node != nil].count(where: { $0 }) <= 1 else {
            throw ValidationError("give only one of --group, --key and --node")
        }
    }

    func run() async throws {
        let query = [("key", key), ("keyspace", keyspace), ("node", node.map { "\($0)" })]
            .compactMap { name, value in value.map { (name, $0) } }
        let answer = try await options.client.send(
            .get, (group.map(GroupCommand.path) ?? "/v1/cluster") + "/explain", query: query)
        let info = try answer.json(ExplanationInfo.self)
        options.show(answer, lines: ExplainCommand.lines(info))
        try options.exit(for: info.status)
    }

    static func lines(_ info: ExplanationInfo) -> [String] {
        var lines = [info.summary]
        for finding in info.findings {
            let since = finding.sinceUnixMs.map {
                ", since \(Date(timeIntervalSince1970: Double($0) / 1_000).ISO8601Format())"
            }
            let example = finding.groupCount > 1 ? finding.group.map { " (\($0) is one)" } : nil
            let severity: String = finding.status == "healthy" ? "warning" : finding.status
            lines += [
                "", "\(severity): \(finding.text)\(example ?? "")\(since ?? "")",
                "  \(finding.remedy)",
            ]
        }
        guard !info.replicas.isEmpty else { return lines }
        var table = TextTable(
            "node", "kind", "state", "has", "applied", "behind", "for (ms)", "holds up the commit")
        for replica in info.replicas {
            let numbers = [
                replica.matchIndex, replica.appliedIndex, replica.lagEntries, replica.lagMs,
            ].map { $0.map { "\($0)" } ?? "-" }
            table.add(
                "\(replica.node)", replica.kind, replica.state, numbers[0], numbers[1], numbers[2],
                numbers[3], replica.holdsUpCommit ? "yes" : "no")
        }
        return lines + [""] + table.lines
    }
}
