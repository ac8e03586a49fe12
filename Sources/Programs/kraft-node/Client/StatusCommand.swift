import ArgumentParser
import KraftBodies

/// `kraft-node status`: prints the cluster's health and a table of its nodes, as one node sees
/// them.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Shows the cluster as one node sees it.")

    @OptionGroup var options: ClientOptions

    func run() async throws {
        let client = try options.client
        let health = try await client.send(.get, "/v1/health").json(HealthInfo.self)
        // Read the members after the health, so that the table shows no node as alive that the
        // health calls dead.
        let info = try await client.send(.get, "/v1/cluster/info").json(ClusterInfo.self)
        options.show(
            ["status": .string(health.status), "cluster": info.json, "health": health.json],
            lines: StatusCommand.lines(info, health))
        try options.exit(for: health.status)
    }

    static func lines(_ info: ClusterInfo, _ health: HealthInfo) -> [String] {
        var lines = ["cluster \(info.clusterId), seen from node \(info.localId): \(health.status)"]
        lines += health.reasons.map { "  \($0)" } + (health.warnings ?? []).map { "warning: \($0)" }
        var table = TextTable("node", "address", "status", "leads", "replicas", "version", "format")
        for member in info.members {
            table.add(
                "\(member.id)", member.addr ?? "-", member.state, "\(member.leads)",
                "\(member.replicas)", member.version ?? "-", member.format.map { "\($0)" } ?? "-")
        }
        lines += table.lines
        guard let format = info.format else { return lines }
        let lagging = (info.lagging ?? []).map { "node \($0)" }.joined(separator: ", ")
        return lines + [
            "format \(format) is in use"
                + (lagging.isEmpty ? "" : "; not upgraded or not reached: \(lagging)")
        ]
    }
}

extension MemberInfo {
    var state: String { status + (maintenance == true ? ", maintenance" : "") }
}
